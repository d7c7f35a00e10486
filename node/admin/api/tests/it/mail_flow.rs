//! TLS policies, mail flow rules and journaling.

use axum::http::StatusCode;
use posthouse_store::{NewDelivery, OutgoingMessage, SpoolId, directive::Directive};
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_queue_entry_stays_only_for_its_journal_report() {
    let node = TestNode::start().await;
    let mut client = node.command_line();
    let stores = &node.context.stores;
    let store = stores.in_store(stores.all()[0]);
    let copy = Directive::Copy(vec!["audit@far.test".into()]);
    let journal = Directive::Journal { to: "journal@far.test".into(), recipients: Vec::new() };
    for (id, directive, remaining) in [(1, copy, &[][..]), (2, journal, &["(journal)"])] {
        let text = b"Subject: a\r\n\r\nx\r\n".to_vec();
        let OutgoingMessage { delivery, envelope, recipients: mut relay, message } =
            OutgoingMessage::new(id, "anna@example.test", &["pal@far.test".into()], text);
        relay.push(directive.into());
        let new = NewDelivery { delivery, envelope, local: Vec::new(), relay, message };
        store.deliver_once(new).await.unwrap();
        let entry = store.spool(SpoolId(0), 1, None).await.unwrap().remove(0);
        let response = client.send("DELETE", &format!("/api/v1/queue/{}", entry.id.0), None).await;
        assert_eq!(response.status, StatusCode::NO_CONTENT);
        let spool = store.spool(SpoolId(0), 1, None).await.unwrap();
        let states = spool.iter().flat_map(|entry| &entry.recipients);
        let left: Vec<_> = states.map(|state| state.recipient.address.as_str()).collect();
        assert_eq!(left, remaining);
    }
}
