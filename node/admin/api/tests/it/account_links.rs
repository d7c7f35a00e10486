//! Tests the operations that link accounts. The service's own tests cover the rules.

use posthouse_cluster::LEVEL;
use posthouse_directory::{Change, SourceId, SourceKind, SourceSpec, new_id};
use serde_json::json;

use crate::{sources::sync_leaver, support::TestNode};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recreated_user_is_reported_linked_and_made_local() {
    let node = TestNode::start().await;
    let source = SourceId(new_id());
    let spec = SourceSpec {
        directory_domain: "ad.test".into(),
        ..SourceSpec::new(source, node.domain, "office", SourceKind::ActiveDirectory)
    };
    node.change(Change::SetLevel(LEVEL)).await;
    node.change(Change::PutSource(Box::new(spec))).await;
    let former = sync_leaver(&node, source, None).await;
    let twin = sync_leaver(&node, source, Some(former)).await;
    let mut client = node.command_line();
    let status = client.get("/api/v1/status").await.text();
    assert!(status.contains("belong to existing accounts (1)"), "{status}");
    assert_eq!(client.get(&format!("/api/v1/account-matches?from={}", source.0)).await.status, 422);

    let found = client.get("/api/v1/account-matches").await.json();
    assert_eq!(found["items"][0]["evidence"], json!(["address", "name"]), "{found}");
    assert_eq!(found["items"][0]["doubts"], json!(["weak_evidence"]));
    let body = json!({"pairs": found["items"][0]["pairs"]});
    let linked = client.send("POST", "/api/v1/account-links", Some(body)).await.json();
    assert_eq!(linked[0]["mail"], "leaver@example.test", "{linked}");
    assert!(node.context.directory.account(twin).is_none());
    assert_eq!(client.get(&format!("/api/v1/users/{}", former.0)).await.json()["enabled"], true);

    let body = json!({"accounts": [former.0]});
    let local = client.send("POST", "/api/v1/account-links/make-local", Some(body)).await.json();
    assert!(local[0]["password"].is_string(), "{local}");
    let entries = client.get(&format!("/api/v1/former-entries?account={}", former.0)).await.json();
    assert_eq!(entries.as_array().unwrap().len(), 2, "{entries}");
}
