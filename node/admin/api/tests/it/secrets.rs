//! Tests that only full administrators see the secrets that are part of settings.

use posthouse_directory::Rights;
use serde_json::json;

use crate::support::TestNode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_only_administrator_sees_no_access_key() {
    let node = TestNode::start().await;
    node.user("reader", Rights::ReadOnly, node.domain).await;
    let (mut full, mut reader) = (node.command_line(), node.login("reader").await);
    for name in ["filter.dnsbl", "filter.uribl"] {
        let value = json!({ "value": "canary.zen.dq.example.net" });
        let response = full.send("PUT", &format!("/api/v1/settings/{name}"), Some(value)).await;
        assert!(response.status.is_success(), "{}", response.text());
    }
    for path in ["/api/v1/settings", "/api/v1/spam-filter"] {
        assert!(full.get(path).await.text().contains("canary.zen.dq.example.net"), "{path}");
        let text = reader.get(path).await.text();
        assert!(
            text.contains("[redacted].zen.dq.example.net") && !text.contains("canary"),
            "{text}"
        );
    }
}
