//! Tests the history of the configuration, the restore of an object, and the pinned file.

use posthouse_directory::{Change, DocumentSpace, Rights};
use serde_json::{Value, json};

use crate::{
    calendars::send,
    support::{Client, TestNode},
};

const SECRET: &str = "hush-hush 4711";

async fn history(client: &mut Client, query: &str) -> Vec<Value> {
    let page = send(client, "GET", &format!("config/history?{query}"), Value::Null, 200).await;
    assert!(page["warning"].is_null(), "{page}");
    page["changes"].as_array().unwrap().clone()
}

async fn export(client: &mut Client) -> Value {
    send(client, "GET", "config", Value::Null, 200).await["text"].take()
}

async fn set_recipients(client: &mut Client, value: u32) {
    send(client, "PUT", "settings/smtp.max_recipients", json!({ "value": value }), 200).await;
}

async fn restore(client: &mut Client, change: &Value, input: Value, status: u16) -> Value {
    send(client, "POST", &format!("config/history/{}/restore", change["id"]), input, status).await
}

async fn plan(client: &mut Client, change: &Value) -> Value {
    send(client, "POST", &format!("config/history/{}/plan", change["id"]), json!({}), 200).await
}

async fn pin(client: &mut Client, input: Value) -> Value {
    send(client, "PUT", "config/pin", input, 200).await
}

/// Compares with the pinned file, and returns the message of the finding.
async fn drift(node: &TestNode) -> Option<String> {
    let status = send(&mut node.command_line(), "GET", "config/pin", Value::Null, 200).await;
    let findings = posthouse_health::findings::findings(&node.context.health).await;
    let finding = findings.into_iter().find(|finding| finding.kind.name == "config_drift");
    assert_eq!(status["pin"]["differs"] == true, finding.is_some(), "{status}");
    finding.map(|finding| finding.message)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_has_each_change_with_its_author_and_no_secret() {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let bob = node.user("bob", Rights::None, node.domain).await;
    let (mut admin, mut command) = (node.login("admin").await, node.command_line());
    assert!(history(&mut admin, "").await.is_empty(), "the first recording is a baseline");

    send(&mut admin, "POST", "groups", json!({"name": "sales", "members": [bob.0]}), 201).await;
    send(&mut command, "PATCH", "users/admin", json!({"description": "Ada"}), 200).await;
    let changes = history(&mut admin, "").await;
    let summary =
        |change: &Value| json!([change["step"]["object"], change["step"]["action"], change["who"]]);
    assert_eq!(changes.len(), 2, "{changes:?}");
    for expected in [
        json!([r#"groups."sales@example.test""#, "add", "admin@example.test"]),
        json!([r#"users."admin@example.test""#, "change", "command line"]),
    ] {
        assert!(changes.iter().any(|change| summary(change) == expected), "{changes:?}");
    }

    // The removal of a member changes the group without any request for it.
    node.change(Change::RemoveAccount(bob)).await;
    let relay = json!({"host": "smtp.provider.example", "user": "us", "password": SECRET});
    send(&mut admin, "PUT", "relay", relay, 200).await;
    let of_group = history(&mut admin, "object=SALES").await;
    assert_eq!(of_group.len(), 2);
    let members = &of_group[0]["step"]["fields"][0];
    assert!(members["before"].as_str().unwrap().contains("bob@example.test"), "{members}");

    let directory = &node.context.directory;
    let stored = directory.documents(DocumentSpace::ConfigHistory, &[]);
    let audit = directory.search_audit_log(None, 1, |_| true).await.unwrap();
    let all = history(&mut admin, "").await;
    let text = json!(all).to_string();
    assert!(text.contains("smtp.provider.example") && !text.contains(SECRET), "{text}");
    let first = send(&mut admin, "GET", "config/history?limit=2", Value::Null, 200).await;
    assert_eq!(first["changes"], json!(all[..2]));
    assert_eq!(history(&mut admin, &format!("before={}", first["next"])).await, all[2..]);
    assert_eq!(directory.documents(DocumentSpace::ConfigHistory, &[]), stored, "an idle write");
    assert_eq!(directory.search_audit_log(None, 1, |_| true).await.unwrap(), audit);

    history(&mut node.login("admin").await, "").await;
    assert_ne!(directory.search_audit_log(None, 1, |_| true).await.unwrap(), audit);
    assert_eq!(directory.documents(DocumentSpace::ConfigHistory, &[]), stored, "a sign-in");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_puts_back_one_object_and_never_deletes_a_mailbox() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    set_recipients(&mut admin, 111).await;
    history(&mut admin, "").await;
    set_recipients(&mut admin, 222).await;
    let change = history(&mut admin, "").await.remove(0);
    let anna = node.user("anna", Rights::None, node.domain).await;

    let approved = plan(&mut admin, &change).await;
    set_recipients(&mut admin, 333).await;
    restore(&mut admin, &change, json!({"plan": approved["id"]}), 412).await;
    let approved = plan(&mut admin, &change).await;
    for (input, changed, value) in [
        (json!({"plan": approved["id"]}), true, 111),
        (json!({}), false, 111),
        (json!({"state": "after"}), true, 222),
    ] {
        assert_eq!(restore(&mut admin, &change, input, 200).await["changed"], changed);
        assert_eq!(node.context.directory.integer("smtp.max_recipients"), value);
    }
    assert_eq!(history(&mut admin, "object=settings").await.len(), 4);

    let addition = history(&mut admin, "object=anna").await.remove(0);
    assert!(plan(&mut admin, &addition).await["unmanaged"][0]["protection"].is_string());
    assert_eq!(restore(&mut admin, &addition, json!({}), 200).await["changed"], false);
    assert!(node.context.directory.account(anna).is_some());
    restore(&mut admin, &json!({"id": 999}), json!({}), 404).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn difference_from_the_pinned_file_is_a_finding_while_it_lasts() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    set_recipients(&mut admin, 111).await;
    let text = export(&mut admin).await;

    let refused = pin(&mut admin, json!({"text": "[setings]\n"})).await;
    assert_eq!([&refused["changed"], &refused["errors"][0]["line"]], [&json!(false), &json!(1)]);
    for changed in [true, false] {
        let pinned = pin(&mut admin, json!({ "text": text })).await;
        assert_eq!(pinned["changed"], changed);
        assert_eq!([&pinned["pin"]["text"], &pinned["pin"]["differs"]], [&text, &json!(false)]);
    }
    for (value, differs) in [(222, true), (111, false)] {
        set_recipients(&mut admin, value).await;
        assert_eq!(drift(&node).await.is_some(), differs);
    }

    // Pruning would not remove the user, who is a difference nevertheless.
    node.user("anna", Rights::None, node.domain).await;
    assert!(drift(&node).await.unwrap().contains("anna@example.test"));
    assert_eq!(pin(&mut admin, json!({"text": text, "prune": false})).await["changed"], true);
    assert_eq!(drift(&node).await, None);

    set_recipients(&mut admin, 222).await;
    assert_eq!(pin(&mut admin, json!({ "text": text })).await["pin"]["differs"], true);
    for changed in [true, false] {
        let unpinned = send(&mut admin, "DELETE", "config/pin", Value::Null, 200).await;
        assert_eq!(unpinned["changed"], changed);
    }
    assert_eq!(drift(&node).await, None);
    assert!(node.context.directory.documents(DocumentSpace::ConfigPin, &[]).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_read_records_no_removal_and_is_not_taken_for_no_difference() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    send(&mut admin, "PUT", "relay", json!({"host": "smtp.provider.example"}), 200).await;
    send(&mut admin, "PUT", "networks/office", json!({"networks": "192.0.2.0/24"}), 200).await;
    history(&mut admin, "").await;
    let text = export(&mut admin).await;
    pin(&mut admin, json!({ "text": text })).await;

    // The list of network groups omits an unreadable one, and reading the relay host fails.
    let damaged =
        [(DocumentSpace::Networks, b"office".to_vec()), (DocumentSpace::Relay, vec![0; 16])];
    for (space, key) in damaged {
        node.change(Change::PutDocument { space, key, value: Some("[".to_owned()) }).await;
        let page = send(&mut admin, "GET", "config/history", Value::Null, 200).await;
        assert!(page["warning"].is_string() && page["changes"] == json!([]), "{page}");
    }
    send(&mut admin, "GET", "config/pin", Value::Null, 409).await;
    let findings = posthouse_health::findings::findings(&node.context.health).await;
    assert!(findings.iter().any(|finding| finding.key() == "not_checked/pinned file"));
}
