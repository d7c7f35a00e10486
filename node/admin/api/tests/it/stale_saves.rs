//! Tests saves that are based on an outdated read, and creations that are repeated.

use posthouse_directory::Rights;
use serde_json::{Value, json};

use crate::{calendars::send, support::TestNode};

/// Returns a request that contains the text.
type Body<'a> = &'a dyn Fn(&'static str) -> Value;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_save_from_the_same_version_is_refused() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    send(&mut admin, "POST", "users", json!({"name": "anna"}), 201).await;
    send(&mut admin, "PUT", "networks/office", json!({"networks": "192.0.2.0/24"}), 200).await;
    let rule = |name| json!({"rules": [{"name": name, "actions": [{"do": "read"}]}]});
    let condition = json!({"field": "subject", "how": "contains", "text": "x"});
    let flow =
        |name| json!({"rules": [{"name": name, "decision": "hold", "conditions": [condition]}]});
    let block = |name| json!({"block": [format!("{name}.example")]});
    let script = |name| json!({"text": format!("# {name}")});
    let user = |name| json!({"name": "anna", "display_name": name});
    let network = |name| json!({"networks": "192.0.2.0/24", "description": name});
    let cases: [(&str, &str, Body<'_>); 7] = [
        ("users/anna/rules", "users/anna/rules", &rule),
        ("mail-rules", "mail-rules", &flow),
        ("senders", "senders", &block),
        ("domains/example.test/senders", "domains/example.test/senders", &block),
        ("script", "script", &script),
        ("users/anna", "users/anna", &user),
        ("networks", "networks/office", &network),
    ];
    for (read, save, body) in cases {
        let (read, save) = (format!("/api/v1/{read}"), format!("/api/v1/{save}"));
        let version = admin.get(&read).await.header("etag").to_owned();
        for (name, status) in [("first", 200), ("second", 412)] {
            let saved =
                admin.send_with("PUT", &save, Some(body(name)), &[("if-match", &version)]).await;
            assert_eq!(saved.status, status, "{save}: {}", saved.text());
        }
        assert!(admin.get(&read).await.text().contains("first"), "{save}");
        assert_eq!(admin.send("PUT", &save, Some(body("unconditional"))).await.status, 200);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_creation_makes_one_item_and_belongs_to_its_sender() {
    let node = TestNode::start().await;
    node.user("root", Rights::Full, node.domain("other.test").await).await;
    let (mut admin, mut root) = (node.command_line(), node.login("root@other.test").await);
    let create = async |client: &mut crate::support::Client, name: &str, key: &str| {
        let (body, headers) = (json!({"name": name}), [("idempotency-key", key)]);
        client.send_with("POST", "/api/v1/groups", Some(body), &headers).await
    };
    let first = create(&mut admin, "sales", "1").await;
    let again = create(&mut admin, "sales", "1").await;
    assert_eq!((again.status.as_u16(), again.json()), (201, first.json()));
    assert!(create(&mut admin, "sales", "2").await.status.is_client_error());
    assert_ne!(create(&mut root, "sales", "1").await.json()["id"], first.json()["id"]);
    assert_eq!(create(&mut admin, "support", "1").await.json()["name"], "support");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn change_between_the_check_and_the_save_stops_the_save() {
    use posthouse_directory::{Actor, Change, SettingChange, key};

    let node = TestNode::start().await;
    let directory = &node.context.directory;
    let set = |days: u64| {
        let (name, value) = (key::QUARANTINE_RETENTION_DAYS.to_owned(), Some(days.to_string()));
        directory.change(Actor::System("test".into()), Change::Set(SettingChange { name, value }))
    };
    for (is_overtaken, days) in [(true, 5), (false, 7)] {
        let guard = directory.change_guard().await;
        if is_overtaken {
            set(5).await.unwrap();
        }
        let saved = guard.run(async { (set(6).await.is_ok(), set(7).await.is_ok()) }).await;
        assert_eq!(saved, (!is_overtaken).then_some((true, true)));
        assert_eq!(directory.integer(key::QUARANTINE_RETENTION_DAYS), days);
    }
}
