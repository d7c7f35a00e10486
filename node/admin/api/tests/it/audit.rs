//! Tests the entries that actions leave in the audit log, and how they are found and exported.

use posthouse_directory::{Change, Rights};
use serde_json::{Value, json};

use crate::{
    calendars::send,
    support::{Client, TestNode},
};

async fn audit(client: &mut Client, query: &str) -> Vec<Value> {
    let found = send(client, "GET", &format!("audit?{query}"), Value::Null, 200).await;
    found.as_array().unwrap().clone()
}

async fn actions(client: &mut Client, query: &str) -> Vec<Value> {
    audit(client, query).await.into_iter().map(|line| line["action"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_action_leaves_one_entry_with_its_values() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let forward = json!({"rules": [{"name": "Copy", "actions": [
        {"do": "forward", "with": "x@remote.example"}]}]});
    for (method, path, body, expected) in [
        (
            "POST",
            "users",
            json!({"name": "anna", "password": "a good password 1", "quota_bytes": 1000}),
            "created user anna@example.test (state: none → enabled; password: changed; quota: none → 1000 bytes",
        ),
        ("POST", "users/anna/sign-out", json!({}), "signed out anna everywhere"),
        ("PUT", "users/anna/rules", forward, "redirects: added x@remote.example"),
        ("PUT", "users/anna/rules", json!({"rules": []}), "redirects: removed x@remote.example"),
        (
            "PUT",
            "domains/example.test/senders",
            json!({"block": ["a@b.example"]}),
            "blocked: added a@b.example",
        ),
        (
            "PUT",
            "appearance",
            json!({"forward_outside": false}),
            "changed the user permissions of all domains (allowed forwarding to external addresses: none → no)",
        ),
    ] {
        let latest = audit(&mut admin, "limit=1").await.remove(0);
        let response = admin.send(method, &format!("/api/v1/{path}"), Some(body)).await;
        assert!(response.status.is_success(), "{path}: {}", response.text());
        let lines = audit(&mut admin, "limit=2").await;
        let text = lines[0]["text"].as_str().unwrap();
        assert!(text.contains(expected) && !text.contains("credential"), "{text}");
        assert_eq!(lines[1], latest, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_are_found_by_object_value_and_period() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let anna = send(&mut admin, "POST", "users", json!({"name": "anna"}), 201).await;
    send(&mut admin, "POST", "users", json!({"name": "joanna"}), 201).await;
    send(&mut admin, "POST", "groups", json!({"name": "sales", "members": [anna["id"]]}), 201)
        .await;
    let mut renamed = anna;
    renamed["name"] = json!("berg");
    send(&mut admin, "PUT", "users/anna", renamed, 200).await;
    node.change(Change::Audit("exported the mailbox berg@example.test".into())).await;
    let expected = [
        "exported the mailbox berg@example.test",
        "changed user berg@example.test",
        "created group sales@example.test",
        "created user anna@example.test",
    ];
    assert_eq!(actions(&mut admin, "object=berg").await, expected);
    assert_eq!(actions(&mut admin, "object=Anna@example.test").await, expected);
    assert_eq!(actions(&mut admin, "search=added%20ANNA@").await, expected[2..3]);

    let at = audit(&mut admin, "limit=1").await[0]["at"].as_u64().unwrap();
    for (period, count) in [
        (format!("since={at}"), 1),
        (format!("since={}", at + 1), 0),
        (format!("until={at}"), 0),
        (format!("until={}", at + 1), 1),
    ] {
        assert_eq!(audit(&mut admin, &format!("search=exported&{period}")).await.len(), count);
    }
    send(&mut admin, "GET", "audit?since=2&until=1", Value::Null, 422).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_has_every_match_as_text_and_needs_the_right_to_read() {
    let node = TestNode::start().await;
    let notes = (0..4_100).map(|number| Change::Audit(format!("=SUM(\"{number}\";1)")));
    node.change(Change::All(notes.collect())).await;
    let csv = node.command_line().get("/api/v1/audit/export?search=sum(").await.text();
    let lines = Vec::from_iter(csv.lines());
    assert_eq!(lines.len(), 1 + 4_100);
    assert!(lines[0].starts_with("\u{feff}\"Entry\";"), "{}", lines[0]);
    assert!(lines[4_100].ends_with(r#";"'=SUM(""0"";1)";"""#), "{}", lines[4_100]);

    for (name, rights, status) in [
        ("auditor", Rights::ReadOnly, 200),
        ("clerk", Rights::OwnDomain, 403),
        ("desk", Rights::HelpDesk, 403),
    ] {
        node.user(name, rights, node.domain).await;
        let response = node.login(name).await.get("/api/v1/audit/export").await;
        assert_eq!(response.status.as_u16(), status, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entry_of_a_setting_restores_its_previous_value() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let path = "settings/ldap.time_limit_seconds";
    for value in [44, 55] {
        send(&mut admin, "PUT", path, json!({"value": value}), 200).await;
    }
    let lines = audit(&mut admin, "object=ldap.time_limit_seconds").await;
    assert_eq!(lines.len(), 2);
    for (line, previous) in lines.iter().zip([44, 30]) {
        let path = format!("settings/{}", line["revert"]["name"].as_str().unwrap());
        let body = json!({"value": line["revert"]["value"]});
        assert_eq!(send(&mut admin, "PUT", &path, body, 200).await["value"], previous);
    }
}
