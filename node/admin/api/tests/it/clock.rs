//! Tests the confirmation of the clock.

use posthouse_api_types::ClusterNode;
use posthouse_directory::{Change, DocumentSpace, Rights};
use serde_json::json;

use crate::support::TestNode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreadable_time_pauses_expiry_until_a_full_administrator_confirms_the_clock() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    node.user("clerk", Rights::OwnDomain, node.domain).await;
    let space = DocumentSpace::GuardedTime;
    node.change(Change::PutDocument { space, key: vec![0; 16], value: Some("7".into()) }).await;
    let mut admin = node.login("admin").await;
    assert_eq!(admin.send("POST", "/api/v1/retention/runs", None).await.status.as_u16(), 409);
    let now = node.context.env.clock.now().0;
    for (user, now, status) in
        [("clerk", now, 403), ("admin", now - 86_400_000, 422), ("admin", now, 200)]
    {
        let body = Some(json!({"now": now}));
        let response = node.login(user).await.send("POST", "/api/v1/clock/confirm", body).await;
        assert_eq!(response.status.as_u16(), status, "{}", response.text());
        assert_eq!(admin.get("/api/v1/clock").await.json()["paused"], status != 200);
    }
    assert!(admin.get("/api/v1/audit").await.text().contains("confirmed the clock"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confirmation_is_refused_unless_most_reachable_nodes_agree_with_the_clock() {
    const DAY_MS: i64 = 86_400_000;
    let node = TestNode::start().await;
    let space = DocumentSpace::GuardedTime;
    node.change(Change::PutDocument { space, key: vec![0; 16], value: Some("7".into()) }).await;
    let mut admin = node.command_line();
    let member = |reachable, difference| ClusterNode {
        reachable,
        clock_difference_ms: Some(difference),
        ..ClusterNode::default()
    };
    for (third, status) in
        [(member(true, DAY_MS), 409), (member(false, 0), 409), (member(true, 0), 200)]
    {
        let nodes = vec![member(true, 0), member(true, DAY_MS), third];
        node.cluster.responses.lock().status.nodes = nodes;
        let body = Some(json!({"now": node.context.env.clock.now().0}));
        let response = admin.send("POST", "/api/v1/clock/confirm", body).await;
        assert_eq!(response.status.as_u16(), status, "{}", response.text());
        assert_eq!(response.text().contains("differs from those of other nodes"), status == 409);
        assert_eq!(admin.get("/api/v1/clock").await.json()["paused"], status == 409);
    }
}
