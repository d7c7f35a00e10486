//! TLS policies, mail flow rules and journaling.

use axum::http::StatusCode;
use serde_json::json;

use crate::support::TestNode;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_policy_is_validated_and_stored_under_the_canonical_domain() {
    let node = TestNode::start().await;
    let mut client = node.command_line();
    for (domain, body, is_accepted) in [
        ("a..test", json!({"level": "encrypt"}), false),
        ("a.test", json!({"level": "verify", "ca": "no certificate"}), false),
        ("Bank.TEST", json!({"level": "verify", "subdomains": true}), true),
    ] {
        let response =
            client.send("PUT", &format!("/api/v1/tls-policies/{domain}"), Some(body)).await;
        assert_eq!(response.status.is_success(), is_accepted, "{domain}: {}", response.text());
    }
    let policy = json!({"level": "verify", "ca": "", "subdomains": true, "inbound": false});
    let listed = client.get("/api/v1/tls-policies").await.json();
    assert_eq!(listed, json!([{"domain": "bank.test", "policy": policy}]));
    for status in [StatusCode::NO_CONTENT, StatusCode::NOT_FOUND] {
        let response = client.send("DELETE", "/api/v1/tls-policies/bank.test", None).await;
        assert_eq!(response.status, status);
    }
}
