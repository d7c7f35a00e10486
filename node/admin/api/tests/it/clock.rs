//! Tests the confirmation of the clock.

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
