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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_are_validated_and_never_lose_their_scope_silently() {
    let node = TestNode::start().await;
    let mut client = node.command_line();
    let rule = |name: &str, mut fields: serde_json::Value| {
        fields["name"] = json!(name);
        fields["conditions"] = json!([{"field": "subject", "how": "contains", "text": "x"}]);
        fields
    };
    let inbound = rule("in", json!({"decision": "hold"}));
    let outbound = rule("out", json!({"decision": "hold", "scope": "outbound"}));
    for (rules, error) in [
        (json!([rule("r", json!({"decision": "copy"}))]), "must have an address"),
        (json!([rule("r", json!({"decision": "copy", "address": "a b"}))]), "not an email address"),
        (
            json!([rule("r", json!({"decision": "copy", "address": "no@example.test"}))]),
            "no recipient",
        ),
        (json!([rule("r", json!({"decision": "junk", "scope": "internal"}))]), "not for inbound"),
        (json!([inbound, outbound]), ""),
        (json!([inbound, rule("out", json!({"decision": "hold"}))]), "would lose its scope"),
        (json!([inbound, rule("renamed", json!({"decision": "hold"}))]), "would lose its scope"),
        (json!([inbound, outbound, rule("new", json!({"decision": "junk"}))]), ""),
        (json!([inbound, rule("out", json!({"decision": "hold", "scope": "inbound"}))]), ""),
        (json!([inbound, outbound]), ""),
        (json!([inbound]), ""),
    ] {
        let response =
            client.send("PUT", "/api/v1/mail-rules", Some(json!({"rules": rules}))).await;
        assert_eq!(response.status.is_success(), error.is_empty(), "{rules}: {}", response.text());
        assert!(response.text().contains(error), "{rules}: {}", response.text());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn journal_address_must_be_external() {
    let node = TestNode::start().await;
    let mut client = node.command_line();
    for (address, is_accepted) in [("", false), ("a@example.test", false), ("a@archive.test", true)]
    {
        let body = json!({"address": address, "scopes": ["internal"]});
        client.send("PUT", "/api/v1/journaling", Some(body.clone())).await;
        assert_eq!(client.get("/api/v1/journaling").await.json() == body, is_accepted, "{address}");
    }
}
