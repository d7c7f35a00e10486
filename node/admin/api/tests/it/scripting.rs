//! Tests what scripts rely on: addresses in paths, refusal of unknown fields, versions and
//! repeated requests.

use posthouse_directory::Rights;
use serde_json::{Value, json};

use crate::{calendars::send, support::TestNode};

/// The collections of accounts, with the fields that creating one needs besides the name.
fn collections() -> [(&'static str, Value); 7] {
    [
        ("users", json!({})),
        ("groups", json!({})),
        ("aliases", json!({"targets": ["x@remote.example"]})),
        ("contacts", json!({})),
        ("resources", json!({"room": true})),
        ("mailing-lists", json!({})),
        ("shared-mailboxes", json!({})),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_name_may_have_the_suffix_of_a_command_unless_another_list_needs_it() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    for (name, status, expected) in [
        ("it-help", 201, "it-help@example.test"),
        ("it", 409, "it-help@example.test belongs to the mailing list it-help@"),
        ("it-help-owner", 409, "belongs to the mailing list it-help@example.test"),
        ("it-owner", 201, "it-owner@example.test"),
        ("postmaster", 422, "reserved"),
    ] {
        let body = json!({ "name": name });
        let response = send(&mut admin, "POST", "mailing-lists", body, status).await;
        assert!(response.to_string().contains(expected), "{name}: {response}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn creation_refuses_unknown_fields_and_paths_accept_names() {
    let node = TestNode::start().await;
    node.user("clerk", Rights::OwnDomain, node.domain("other.test").await).await;
    let mut clerk = node.login("clerk@other.test").await;
    let mut admin = node.command_line();
    for (collection, mut body) in collections() {
        body["name"] = json!(collection);
        let mut misspelt = body.clone();
        misspelt["Display_nam"] = json!("x");
        let refusal = send(&mut admin, "POST", collection, misspelt, 422).await;
        assert!(refusal["remedy"].as_str().unwrap().contains("\"display_name\""), "{refusal}");
        let created = send(&mut admin, "POST", collection, body, 201).await;

        let route = collection.replace("shared-mailboxes", "users");
        for name in [collection.to_owned(), format!("{}@EXAMPLE.test", collection.to_uppercase())] {
            let found = send(&mut admin, "GET", &format!("{route}/{name}"), Value::Null, 200).await;
            assert_eq!(found["id"], created["id"], "{name}");
        }
        let hidden = format!("{route}/{collection}@example.test");
        let hidden = send(&mut clerk, "GET", &hidden, Value::Null, 404).await;
        let missing = format!("{route}/nobody@example.test");
        assert_eq!(hidden, send(&mut clerk, "GET", &missing, Value::Null, 404).await);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn path_names_exactly_one_account_of_its_kind() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let body = json!({"name": "anna", "addresses": ["a.berg"]});
    let anna = send(&mut admin, "POST", "users", body, 201).await;
    send(&mut admin, "POST", "groups", json!({"name": "sales"}), 201).await;
    let found = send(&mut admin, "GET", "users/a.berg%40example.test", Value::Null, 200).await;
    assert_eq!(found["id"], anna["id"]);
    for name in ["anna+shop@example.test", "sales", "anna@remote.example", "@"] {
        send(&mut admin, "DELETE", &format!("users/{name}"), Value::Null, 404).await;
    }
    send(&mut admin, "POST", "users/anna/delegates", json!({"who": "sales"}), 200).await;
    send(&mut admin, "DELETE", "users/anna/delegates/sales", Value::Null, 204).await;
    send(&mut admin, "GET", "domains/example.test/senders", Value::Null, 200).await;
    send(&mut admin, "GET", "domains/remote.example/senders", Value::Null, 404).await;
    send(&mut admin, "DELETE", "users/anna/folders/inbox", Value::Null, 400).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_is_created_disabled_on_request() {
    let node = TestNode::start().await;
    let body = json!({"name": "anna", "enabled": false, "person": {"phone": "1"}});
    let created = send(&mut node.command_line(), "POST", "users", body, 201).await;
    assert_eq!(created["enabled"], false);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replacement_with_an_unknown_field_changes_nothing() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let anna = send(&mut admin, "POST", "users", json!({"name": "anna"}), 201).await;
    send(&mut admin, "PUT", "users/anna", anna, 200).await;
    let forward = json!([{"do": "forward", "with": "x@remote.example"}]);
    let rule = json!({"name": "r", "condition": [], "actions": forward});
    let flow = json!({"name": "r", "decision": "hold", "disabeld": true, "conditions": []});
    for (path, body, field, nearest) in [
        ("users/anna/rules", json!({"rules": [rule]}), "rules.condition", "rules.conditions"),
        ("mail-rules", json!({"rules": [flow]}), "rules.disabeld", "rules.disabled"),
        ("users/anna", json!({"name": "anna", "person": {"fone": "1"}}), "person.fone", "phone"),
        ("senders", json!({"blok": ["x@remote.example"]}), "blok", "block"),
    ] {
        let before = send(&mut admin, "GET", path, Value::Null, 200).await;
        let refusal = send(&mut admin, "PUT", path, body, 422).await;
        assert_eq!(refusal["field"], field);
        assert!(refusal["remedy"].as_str().unwrap().contains(nearest), "{refusal}");
        assert_eq!(send(&mut admin, "GET", path, Value::Null, 200).await, before);
    }
}
