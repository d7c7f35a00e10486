//! Tests saves that are based on an outdated read, and creations that are repeated.

use posthouse_directory::{Change, NodeInfo, Rights};
use serde_json::{Value, json};

use crate::{
    calendars::send,
    support::{TestNode, web_ui::WEB_UI},
};

const CSRF: (&str, &str) = (posthouse_api_types::CSRF_HEADER, "1");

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
async fn version_of_the_services_covers_their_settings_but_not_their_status() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let first = admin.get("/api/v1/services").await;
    send(&mut admin, "PUT", "services/pop3s", json!({"enabled": false}), 200).await;
    let saved = admin.get("/api/v1/services").await;
    assert_ne!(saved.header("etag"), first.header("etag"));

    let (host, site) = ("n2.example.test".to_owned(), "main".to_owned());
    node.change(Change::PutNode(NodeInfo { id: 2, host, site, ..NodeInfo::default() })).await;
    let later = admin.get("/api/v1/services").await;
    assert_ne!(later.json(), saved.json());
    assert_eq!(later.header("etag"), saved.header("etag"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeated_creation_makes_one_item_and_belongs_to_its_sender() {
    let node = TestNode::start().await;
    node.user("root", Rights::Full, node.domain("other.test").await).await;
    let (mut admin, mut root) = (node.command_line(), node.login("root@other.test").await);
    let create = async |client: &mut crate::support::Client, name: &str, key: &str| {
        let (body, headers) = (json!({"name": name}), [("idempotency-key", key), CSRF]);
        client.send_with("POST", "/api/v1/groups", Some(body), &headers).await
    };
    let first = create(&mut admin, "sales", "1").await;
    let again = create(&mut admin, "sales", "1").await;
    assert_eq!((again.status.as_u16(), again.json()), (201, first.json()));
    assert!(create(&mut admin, "sales", "2").await.status.is_client_error());
    assert_eq!(create(&mut root, "sales", "1").await.status, 409);
    assert_eq!(create(&mut admin, "support", "1").await.json()["name"], "support");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn creation_that_is_repeated_at_another_node_runs_only_if_it_had_failed() {
    let mut node = TestNode::start().await;
    node.user("root", Rights::Full, node.domain("other.test").await).await;
    let create = async |node: &TestNode, path: &str, body: Value| {
        let mut root = node.login("root@other.test").await;
        let response =
            root.send_with("POST", path, Some(body), &[("idempotency-key", "1"), CSRF]).await;
        (response.status.as_u16(), response.json()["code"].as_str().map(str::to_owned))
    };
    let group = async |node: &TestNode| create(node, "/api/v1/groups", json!({"name": "a"})).await;
    let invalid = async |node: &TestNode| create(node, "/api/v1/groups", json!({"name": ""})).await;
    let refused = invalid(&node).await;
    assert!(matches!(refused.0, 400 | 422), "{refused:?}");
    assert_eq!(group(&node).await, (201, None));

    node.router = posthouse_api::router(node.context.clone(), &WEB_UI);
    assert_eq!(group(&node).await, (409, Some("repeated".into())));
    assert_eq!(invalid(&node).await, refused);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn change_between_the_check_and_the_save_stops_the_save() {
    use posthouse_directory::{Actor, SettingChange, key};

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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_change_of_a_block_list_from_the_same_version_is_refused() {
    let node = TestNode::start().await;
    let (mut admin, path) = (node.command_line(), "/api/v1/spam-filter");
    let version = admin.get(path).await.header("etag").to_owned();
    for (enabled, status) in [(false, 200), (true, 412)] {
        let list = json!({"zone": "bl.example.test", "kind": "addresses", "enabled": enabled});
        let body = json!({"rules": {}, "lists": [list]});
        let saved = admin.send_with("PATCH", path, Some(body), &[("if-match", &version)]).await;
        assert_eq!(saved.status, status, "{}", saved.text());
    }
}
