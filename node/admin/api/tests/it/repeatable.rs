//! Tests that creations can be repeated, and that every write says whether it changed something.

use posthouse_api::operations;
use posthouse_directory::Rights;
use serde_json::{Value, json};

use crate::support::{Client, PASSWORD, TestNode, TestResponse};

/// The operations that respond with 201 and are not in [`creations`], each with the reason.
const UNREPEATED: &[(&str, &str)] = &[
    ("/alerts/silences", "it counts from now"),
    ("/backups", "it starts a download"),
    ("/cluster/invites", "each one admits one node"),
    ("/directories", "a join changes the external directory"),
    ("/restores", "it starts a job"),
    ("/retained-mailboxes/{id}/user", "it consumes the retained mailbox"),
    ("/users/{id}/internet-calendars", "the test node can reach no feed"),
];

/// The path of an operation, its body, and a field with a value that makes another object of that
/// name.
type Creation = (&'static str, Value, Option<(&'static str, Value)>);

fn creations(owner: &str, backups: &str) -> Vec<Creation> {
    let described = || Some(("description", json!("other")));
    let relay = json!({"host": "mx.partner.test", "user": "u", "password": "one"});
    let pop = json!({"host": "pop.partner.test", "user": "u", "disabled": true, "deliver_to": "ben@example.test"});
    let origin = json!({"kind": "imap", "host": "old.partner.test", "port": 993});
    let migration = |at_once| json!({"name": "old", "origins": [origin], "at_once": at_once});
    let location = json!({"kind": "folder", "path": backups});
    vec![
        (
            "/access-rules",
            json!({"name": "office", "services": ["pop3"], "networks": ["10.0.0.0/8"]}),
            Some(("services", json!([]))),
        ),
        (
            "/alerts/channels",
            json!({"name": "ops", "kind": "json", "url": "https://hooks.partner.test/1"}),
            Some(("url", json!("https://hooks.partner.test/2"))),
        ),
        (
            "/aliases",
            json!({"name": "Orders", "targets": ["ben@example.test", "pal@partner.test"]}),
            Some(("targets", json!(["ben"]))),
        ),
        (
            "/api-tokens",
            json!({"name": "ansible", "role": "full", "owner": owner}),
            Some(("role", json!("read_only"))),
        ),
        ("/archive/holds", json!({"address": "*", "reason": "Case"}), Some(("since", json!(1000)))),
        (
            "/backup-plans",
            json!({"name": "nightly", "location": location, "passphrase": PASSWORD, "paused": true}),
            Some(("rehearsal_days", json!(3))),
        ),
        (
            "/collection",
            json!({"settings": pop, "password": "one"}),
            Some(("password", json!("two"))),
        ),
        ("/contacts", json!({"name": "pal", "addresses": ["pal@partner.test"]}), described()),
        ("/domains", json!({"name": "Bücher.test"}), described()),
        ("/etrn", json!({"server": relay, "domains": ["example.test"], "every": 30}), described()),
        ("/groups", json!({"name": "sales", "members": [owner]}), described()),
        ("/mailing-lists", json!({"name": "news"}), described()),
        ("/migrations", json!({"settings": migration(2)}), Some(("settings", migration(3)))),
        ("/resources", json!({"name": "attic", "room": true}), Some(("room", json!(false)))),
        ("/shared-mailboxes", json!({"name": "desk", "members": ["ben"]}), described()),
        (
            "/sources",
            json!({"directory_domain": "ad.example.test", "bind_name": "r", "bind_password": "one"}),
            Some(("bind_password", json!("two"))),
        ),
        ("/sources/scim", json!({"name": "cloud"}), None),
        ("/templates", json!({"name": "staff"}), described()),
        (
            "/users",
            json!({"name": "dora", "password": PASSWORD}),
            Some(("rights", json!("read_only"))),
        ),
        (
            "/users/{id}/app-passwords",
            json!({"name": "phone", "services": ["imap"]}),
            Some(("services", json!(["smtp"]))),
        ),
        ("/users/{id}/calendars", json!({"name": "Trips", "kind": "calendar"}), None),
        ("/users/{id}/folders", json!({"name": "Notices"}), None),
    ]
}

async fn repeatably(client: &mut Client, method: &str, path: &str, body: &Value) -> TestResponse {
    let headers = [("x-posthouse-request", "1"), ("x-posthouse-repeatable", "1")];
    client.send_with(method, &format!("/api/v1{path}"), Some(body.clone()), &headers).await
}

fn outcome(response: &TestResponse) -> (u16, &str) {
    (response.status.as_u16(), response.header("x-posthouse-changed"))
}

async fn audit_log(client: &mut Client) -> Value {
    let response = client.get("/api/v1/audit").await;
    assert_eq!(response.status, 200);
    response.json()
}

#[test]
fn every_creation_is_repeated_or_has_a_reason_not_to_be() {
    let document: Value = serde_json::from_str(&posthouse_api::openapi()).unwrap();
    let creates = |path: &&str| !document["paths"][*path]["post"]["responses"]["201"].is_null();
    let posts = operations().iter().filter(|one| one.method == "POST").map(|one| one.path);
    // Users create their own credentials and calendars in webmail, not with commands.
    let found: Vec<_> =
        posts.filter(creates).filter(|path| !path.starts_with("/session")).collect();
    let mut known: Vec<_> = creations("", "").into_iter().map(|(path, ..)| path).collect();
    known.extend(UNREPEATED.iter().map(|(path, _)| *path));
    known.sort_unstable();
    assert_eq!(found, known);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn same_object_again_changes_nothing_and_a_different_one_is_refused() {
    let (node, backups) = (TestNode::start().await, tempfile::tempdir().unwrap());
    let owner = node.user("anna", Rights::Full, node.domain).await.0.to_string();
    let ben = node.user("ben", Rights::None, node.domain).await.0.to_string();
    let mut client = node.command_line();
    let public = "/api/v1/domains/example.test/public-folders";
    let public = client.send("POST", public, None).await.json();
    for (template, body, other) in creations(&owner, backups.path().to_str().unwrap()) {
        let is_public = template.ends_with("/folders");
        let id = if is_public { public["mailbox"].as_str().unwrap() } else { ben.as_str() };
        let path = template.replace("{id}", id);
        let first = repeatably(&mut client, "POST", &path, &body).await;
        assert_eq!(outcome(&first), (201, "true"), "{template}: {}", first.text());

        let log = audit_log(&mut client).await;
        let again = repeatably(&mut client, "POST", &path, &body).await;
        assert_eq!(outcome(&again), (200, "false"), "{template}: {}", again.text());
        assert_eq!(again.json()["id"], first.json()["id"], "{template}");
        assert!(["token", "password"].iter().all(|secret| again.json()[secret].is_null()));

        if let Some((field, value)) = other {
            let mut different = body.clone();
            different[field] = value;
            let refusal = repeatably(&mut client, "POST", &path, &different).await.json();
            assert_eq!(refusal["code"], "name_taken", "{template}: {refusal}");
            assert!(refusal["message"].as_str().unwrap().contains(field), "{template}: {refusal}");
        }
        // Two contacts, rooms, calendars or app passwords may have the same name.
        if !template.starts_with("/users/") && !matches!(template, "/contacts" | "/resources") {
            let plain = client.send("POST", &format!("/api/v1{path}"), Some(body)).await;
            assert!(plain.status.is_client_error(), "{template}: {}", plain.text());
        }
        assert_eq!(audit_log(&mut client).await, log, "{template}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn omitting_a_field_that_the_object_has_asks_for_a_different_object() {
    let node = TestNode::start().await;
    let ben = node.user("ben", Rights::None, node.domain).await.0;
    let app_passwords = format!("/users/{ben}/app-passwords");
    let rule =
        json!({"name": "r", "services": ["pop3"], "networks": ["10.0.0.0/8"], "disabled": true});
    let mut client = node.command_line();
    for (path, body, fields) in [
        ("/access-rules", rule, vec!["services", "networks", "disabled"]),
        ("/archive/holds", json!({"address": "*", "reason": "Case", "since": 1000}), vec!["since"]),
        ("/templates", json!({"name": "t", "rights": "read_only"}), vec!["rights"]),
        (app_passwords.as_str(), json!({"name": "phone", "services": ["imap"]}), vec!["services"]),
    ] {
        let first = repeatably(&mut client, "POST", path, &body).await;
        assert_eq!(first.status, 201, "{path}: {}", first.text());
        for field in fields {
            let mut shorter = body.clone();
            shorter.as_object_mut().unwrap().remove(field);
            let refusal = repeatably(&mut client, "POST", path, &shorter).await.json();
            assert_eq!(refusal["code"], "name_taken", "{path} {field}: {refusal}");
            assert!(refusal["message"].as_str().unwrap().ends_with(field), "{path}: {refusal}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simultaneous_creations_make_one_object() {
    let node = TestNode::start().await;
    let (mut one, mut two, body) = (node.command_line(), node.command_line(), json!({"name": "t"}));
    let (first, second) = tokio::join!(
        repeatably(&mut one, "POST", "/templates", &body),
        repeatably(&mut two, "POST", "/templates", &body),
    );
    let mut outcomes = [outcome(&first), outcome(&second)];
    outcomes.sort_unstable();
    assert_eq!(outcomes, [(200, "false"), (201, "true")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_write_changes_nothing_and_is_not_audited() {
    let node = TestNode::start().await;
    node.user("ben", Rights::None, node.domain).await;
    let mut client = node.command_line();
    let relay = |password| json!({"host": "mx.partner.test", "user": "u", "password": password});
    for (method, path, body) in [
        ("PATCH", "/users/ben", json!({"description": "Sales"})),
        ("PUT", "/users/ben/forwarding", json!({"to": ["pal@partner.test"], "copy": true})),
        ("PATCH", "/users/ben", json!({"enabled": false})),
        (
            "PUT",
            "/domains/example.test",
            json!({"name": "example.test", "primary": true, "description": "Main"}),
        ),
        ("PUT", "/script", json!({"text": "keep;"})),
        ("PUT", "/relay", relay("one")),
        ("PUT", "/relay", relay("two")),
    ] {
        let first = repeatably(&mut client, method, path, &body).await;
        assert_eq!(outcome(&first).1, "true", "{path} {body}: {}", first.text());
        let log = audit_log(&mut client).await;
        let again = repeatably(&mut client, method, path, &body).await;
        assert_eq!(outcome(&again).1, "false", "{path} {body}: {}", again.text());
        assert_eq!(audit_log(&mut client).await, log, "{path} {body}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsuitable_field_is_named_without_the_parsers_position() {
    let node = TestNode::start().await;
    node.user("ben", Rights::None, node.domain).await;
    for (body, message) in [
        (json!({"name": "b"}), r#"unknown field "name" in this operation"#),
        (json!({"published": 1}), r#"the field "published" is invalid: expected a boolean"#),
    ] {
        let problem = node.command_line().send("PATCH", "/api/v1/users/ben", Some(body)).await;
        assert_eq!(problem.json()["message"], message);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hold_is_not_repeated_once_its_address_has_a_new_owner() {
    let node = TestNode::start().await;
    let mut client = node.command_line();
    let hold = json!({"address": "ben@example.test", "reason": "Case"});
    assert_eq!(repeatably(&mut client, "POST", "/archive/holds", &hold).await.status, 201);
    node.user("ben", Rights::None, node.domain).await;
    let refusal = repeatably(&mut client, "POST", "/archive/holds", &hold).await.json();
    assert_eq!(refusal["status"], 409, "{refusal}");
    assert!(refusal["remedy"].as_str().unwrap().contains("different reason"), "{refusal}");
    let other = json!({"address": "ben@example.test", "reason": "Case, second mailbox"});
    assert_eq!(repeatably(&mut client, "POST", "/archive/holds", &other).await.status, 201);
}
