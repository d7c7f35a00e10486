//! Tests the deliverability overview, provider routes, and the findings about outbound mail and spam.

use std::time::Duration;

use posthouse_directory::{Change, Relay, Rights};
use serde_json::{Value, json};

use crate::{calendars::send, support::TestNode};

const ROUTE: &str = "deliverability/routes/outlook";

async fn get(node: &TestNode, path: &str) -> Value {
    send(&mut node.command_line(), "GET", path, Value::Null, 200).await
}

async fn finding(node: &TestNode, kind: &str) -> Option<Value> {
    let status = get(node, "status").await;
    status["problems"].as_array().unwrap().iter().find(|one| one["kind"] == kind).cloned()
}

/// Stores a record as the queue or the filter does.
async fn record(node: &TestNode, space: &str, key: &str, value: Value) {
    let expires = node.context.env.clock.now().after(Duration::from_hours(1));
    let (space, key, value) = (space.to_owned(), key.into(), Some(value.to_string().into_bytes()));
    node.change(Change::PutEphemeral { space, key, value, expires, only_new: false }).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusal_is_shown_without_its_recipient_and_the_provider_can_be_routed() {
    let node = TestNode::start().await;
    let (mut admin, now) = (node.command_line(), node.context.env.clock.now());
    let refusal = json!({
        "destination": {"provider": "outlook"}, "cause": "block_list", "node": "mail.example.test",
        "sender_domain": null, "domains": ["far.test"], "reply": "550 <anna@far.test> listed",
        "since": now, "last": now, "count": 3,
    });
    record(&node, "destination refusals", "outlook", json!([refusal])).await;
    let found = finding(&node, "delivery_refused").await.unwrap();
    let message = "mail to Outlook.com is refused because of a block list (recipients at \
        far.test): \"550 <...@far.test> listed\"";
    assert_eq!([&found["message"], &found["page"]], [message, "/deliverability"]);
    let outlook = get(&node, "deliverability").await["providers"][1].take();
    assert_eq!(outlook["refusals"][0]["reply"], "550 <...@far.test> listed");

    let relay = json!({"host": "relay.test", "user": "company", "password": "canary"});
    send(&mut admin, "PUT", ROUTE, relay, 200).await;
    let outlook = get(&node, "deliverability").await["providers"][1].take();
    assert_eq!(outlook["route"], json!({"host": "relay.test", "port": 587}));
    assert_eq!(get(&node, "relay").await["host"], "");

    send(&mut admin, "DELETE", ROUTE, Value::Null, 204).await;
    assert_eq!(get(&node, ROUTE).await["host"], "");
    let audit = get(&node, "audit").await.to_string();
    assert!(audit.contains("mail for Outlook.com is sent through the smart host relay.test:587"));
    assert!(audit.contains("removed the route for Outlook.com") && !audit.contains("canary"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn password_of_a_route_is_sealed_and_stays_with_its_host() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let test = |provider: &str| json!({"provider": provider, "recipient": "a@far.test"});
    for (method, path, body, status) in [
        ("PUT", ROUTE, json!({"host": "a.test", "user": "u", "password": "canary"}), 200),
        ("PUT", ROUTE, json!({"host": "a.test", "user": "u", "port": 2525}), 200),
        ("PUT", ROUTE, json!({"host": "b.test", "user": "u"}), 422),
        ("PUT", "deliverability/routes/google", json!({"host": "a.test", "user": "u"}), 422),
        ("PUT", "deliverability/routes/other", json!({"host": "a.test"}), 404),
        ("GET", ROUTE, Value::Null, 200),
        ("POST", "relay/test", test("outlook"), 200),
        ("POST", "relay/test", test("google"), 422),
        ("GET", "deliverability?days=0", Value::Null, 422),
    ] {
        let response = send(&mut admin, method, path, body, status).await;
        assert!(!response.to_string().contains("canary"), "{response}");
    }
    let stored = node.context.directory.provider_relay("outlook").unwrap().unwrap();
    let password = node.context.auth.unseal(Relay::SECRET_CONTEXT, &stored.password).unwrap();
    assert_eq!((stored.port, password.as_slice()), (2525, b"canary".as_slice()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_and_listings_raise_findings() {
    let node = TestNode::start().await;
    for (key, failure) in [
        ("dmarc", json!({"type": "dmarc", "addresses": ["192.0.2.25"]})),
        ("tls", json!({"type": "tls", "cause": "certificate_expired", "hosts": []})),
    ] {
        let problem = json!({
            "reporter": "google.com", "domain": "example.test", "failure": failure,
            "failed": 9, "passed": 1, "since": 0, "until": 0,
        });
        record(&node, "reported problems", key, json!({"until": 0, "problem": problem})).await;
    }
    let listing = json!({"list": "bl.test", "address": "192.0.2.25", "confirmed": 0});
    record(&node, "own listings", "bl.test", listing).await;
    for (kind, subject, text) in [
        ("dmarc_failures", "example.test", "9 of 10 messages"),
        ("tls_failures", "example.test", "the certificate had expired"),
        ("address_listed", "192.0.2.25", "listed by bl.test"),
    ] {
        let found = finding(&node, kind).await.expect(kind);
        assert_eq!(found["subject"], subject);
        assert!(found["message"].as_str().unwrap().contains(text), "{found}");
    }
    let overview = get(&node, "deliverability").await;
    assert_eq!(overview["reports"].as_array().unwrap().len(), 2);
    assert_eq!(overview["listings"][0]["list"], "bl.test");
    // This node has no resolver.
    let checked = get(&node, "deliverability/requirements").await;
    assert_eq!(checked["domains"][0]["checks"][0]["state"], "not_checked");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn untrained_filter_is_reported_while_no_list_is_queried() {
    let node = TestNode::start().await;
    let list = |enabled: bool| json!({"lists": [{"zone": "bl.test", "kind": "addresses", "enabled": enabled}]});
    for (patch, is_reported) in
        [(json!({"lists_declined": true}), true), (list(true), false), (list(false), true)]
    {
        send(&mut node.command_line(), "PATCH", "spam-filter", patch.clone(), 200).await;
        let found = finding(&node, "spam_filter_untrained").await;
        assert_eq!(found.is_some(), is_reported, "{patch}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn spamhaus_key_replaces_the_earlier_zones_and_stays_secret() {
    let node = TestNode::start().await;
    node.user("reader", Rights::ReadOnly, node.domain).await;
    let mut admin = node.command_line();
    let lists = json!({"lists": [
        {"zone": "zen.spamhaus.org", "kind": "addresses", "enabled": false, "score": 40},
        {"zone": "bl.test", "kind": "addresses", "enabled": true},
    ]});
    send(&mut admin, "PATCH", "spam-filter", lists, 200).await;
    let [first, second] = ["a", "b"].map(|letter| format!("canary{}", letter.repeat(20)));
    let (first, second) = (first.as_str(), second.as_str());
    let disable = json!({"lists": [
        {"zone": "zen.dq.spamhaus.net", "kind": "addresses", "enabled": false, "score": 40},
    ]});
    for (patch, key, is_enabled) in [
        (json!({"spamhaus_key": first}), first, true),
        (json!({"spamhaus_key": ""}), "", true),
        (json!({"spamhaus_key": first}), first, true),
        (disable, first, false),
        (json!({"spamhaus_key": second}), second, false),
    ] {
        let view = send(&mut admin, "PATCH", "spam-filter", patch.clone(), 200).await;
        let parent = if key.is_empty() { "spamhaus.org" } else { "dq.spamhaus.net" };
        let [zen, dbl] = ["zen", "dbl"].map(|list| format!("{list}.{parent}"));
        let row = |list: &Value| json!([list["zone"], list["enabled"], list["score"]]);
        let found: Value = view["lists"].as_array().unwrap().iter().map(row).collect();
        let expected = json!([["bl.test", true, null], [zen, is_enabled, 40], [dbl, true, null]]);
        assert_eq!(found, expected, "{patch}");
        assert_eq!(view["has_spamhaus_key"], !key.is_empty(), "{patch}");
        assert!(posthouse_filter::spamhaus::holds_key(&node.context.directory, key), "{patch}");
    }
    let shown = json!("zen.dq.spamhaus.net, bl.test");
    let saved =
        send(&mut admin, "PUT", "settings/filter.dnsbl", json!({"value": shown}), 200).await;
    assert_eq!(saved["value"], shown);
    let stored = node.context.directory.text("filter.dnsbl");
    assert_eq!(stored, format!("{second}.zen.dq.spamhaus.net, bl.test"));
    let error = send(&mut admin, "PATCH", "spam-filter", json!({"spamhaus_key": "canary"}), 422);
    assert!(!error.await.to_string().contains("canary"));
    let mut reader = node.login("reader").await;
    for path in ["audit", "spam-filter", "settings", "status"] {
        for client in [&mut reader, &mut admin] {
            let text = send(client, "GET", path, Value::Null, 200).await.to_string();
            assert!(!text.contains("canary"), "{path}: {text}");
        }
    }
}
