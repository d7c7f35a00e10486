//! Tests that the help desk sees no content, and that each role is told what it may do.

use posthouse_api::operations;
use posthouse_archive::SearchRight;
use posthouse_directory::{AccountId, Actor, Rights};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::StoredScript;
use posthouse_store::{DeletedItemRetention, Flags, MailboxId, Message, NewItem, UidSet};
use serde_json::{Value, json};

use crate::{
    calendars::send,
    mobile_devices::connect,
    support::{Client, PASSWORD, TestNode},
};

/// Occurs in every text that the help desk must not see.
const MARKER: &str = "c0nfidential";

/// Gives a user a deleted message, mail rules and an out-of-office reply.
async fn fill_mailbox(node: &TestNode, user: AccountId) {
    let text = format!(
        "From: {MARKER} <{MARKER}@far.test>\r\nTo: {MARKER}@near.test\r\nSubject: {MARKER}\r\n\
         Message-ID: <{MARKER}@far.test>\r\n\r\n{MARKER}\r\n"
    );
    let received = node.context.env.clock.now();
    let item = NewItem { message: Message(text.into()), flags: Flags::default(), received };
    let mailbox = node.context.stores.mailbox(MailboxId(user.0));
    let appended = mailbox.append("INBOX", vec![item]).await.unwrap();
    mailbox.remove_items(appended.folder, UidSet::from_uids(appended.uids)).await.unwrap();
    let rules = json!({
        "rules": [{"name": MARKER,
            "conditions": [{"field": format!("x-{MARKER}"), "text": MARKER}],
            "actions": [{"do": "move", "with": "Projects"},
                {"do": "forward", "with": "ben@example.test"}]}],
        "away": {"enabled": true, "subject": MARKER, "text": MARKER, "outside": MARKER,
            "html": format!("<p>{MARKER}</p>"), "ends_at": "2099-01-01T00:00:00Z"}});
    send(&mut node.command_line(), "PUT", &format!("users/{}/rules", user.0), rules, 200).await;
}

async fn read(client: &mut Client, user: AccountId, part: &str) -> Value {
    send(client, "GET", &format!("users/{}/{part}", user.0), Value::Null, 200).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn help_desk_sees_groups_devices_rules_and_deleted_items_without_content() {
    let folder = tempfile::tempdir().unwrap();
    let retention = DeletedItemRetention { days: 30, on_hold: false };
    let node = TestNode::start_with_retention(folder.path(), retention).await;
    node.user("desk", Rights::HelpDesk, node.domain).await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    let ben = node.user("ben", Rights::None, node.domain).await;
    let (mut admin, mut desk) = (node.command_line(), node.login("desk").await);
    send(&mut admin, "POST", "groups", json!({"name": "sales", "members": [anna.0]}), 201).await;
    connect(&node, anna, "Appl1").await;
    fill_mailbox(&node, anna).await;
    let text = format!(r#"if header :is "subject" "{MARKER}" {{ redirect "anna@example.test"; }}"#);
    let script = StoredScript { name: MARKER.to_owned(), text, active: true };
    let documents = MailboxDocuments::new(&node.context.directory, &node.context.stores, ben);
    documents.change(Actor::Account(ben), script.put(ben.0)).await.unwrap();

    for (user, part, pointer, expected) in [
        (anna, "memberships", "/groups/0/name", json!("sales")),
        (anna, "devices", "/items/0/device_id", json!("Appl1")),
        (anna, "rules/summary", "/rules/0/conditions", json!(1)),
        (anna, "rules/summary", "/rules/0/actions/0", json!({"do": "move", "folder": "Projects"})),
        (anna, "rules/summary", "/forwards", json!(["ben@example.test"])),
        (anna, "rules/summary", "/away_enabled", json!(true)),
        (anna, "rules/summary", "/has_custom_script", json!(false)),
        (ben, "rules/summary", "/has_custom_script", json!(true)),
        (ben, "rules/summary", "/forwards", json!(["anna@example.test"])),
        (anna, "recoverable-items/summary", "/folders/0/items", json!(1)),
        (anna, "recoverable-items/summary", "/latest/0/folder/name", json!("INBOX")),
    ] {
        let found = read(&mut desk, user, part).await;
        assert_eq!(found.pointer(pointer), Some(&expected), "{part}{pointer}: {found}");
    }
    for (user, part) in [(anna, "rules"), (anna, "recoverable-items"), (ben, "rules")] {
        assert!(read(&mut admin, user, part).await.to_string().contains(MARKER), "{part}");
    }
    assert_no_read_has_marker(&mut desk, &[anna, ben]).await;
}

/// Tries every read, so that it also covers the operations that the help desk is given later.
async fn assert_no_read_has_marker(desk: &mut Client, users: &[AccountId]) {
    let reads = operations().iter().filter(|one| one.method == "GET");
    for operation in reads.filter(|one| !one.need.is_granted_by(Rights::None)) {
        for user in users {
            let path = format!("/api/v1{}", operation.path.replace("{id}", &user.0.to_string()));
            let text = desk.get(&path).await.text();
            assert!(!text.contains(MARKER), "{path}: {text}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn help_desk_sees_no_notes_about_people() {
    let node = TestNode::start().await;
    node.user("desk", Rights::HelpDesk, node.domain).await;
    node.user("reader", Rights::ReadOnly, node.domain).await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    let ben = node.user("ben", Rights::None, node.domain).await;
    let mut admin = node.command_line();
    // The notes are in the opposite order of the names.
    for (user, note) in [(anna, format!("z {MARKER}")), (ben, format!("a {MARKER}"))] {
        let change = json!({"enabled": false, "because": note, "description": note});
        send(&mut admin, "PATCH", &format!("users/{}", user.0), change, 200).await;
    }
    let domain = json!({"name": "other.test", "description": MARKER});
    send(&mut admin, "POST", "domains", domain, 201).await;
    let sign_in = json!({"name": "anna", "password": PASSWORD});
    send(&mut node.client(), "POST", "session", sign_in, 401).await;

    let (mut desk, mut reader) = (node.login("desk").await, node.login("reader").await);
    let user = format!("users/{}", anna.0);
    for (path, pointer, for_desk) in [
        (user.as_str(), "/disabled_because", json!("")),
        (user.as_str(), "/description", json!("")),
        (user.as_str(), "/on_hold", Value::Null),
        ("users?search=anna", "/items/0/disabled_because", json!("")),
        ("users?status=disabled&sort=description", "/items/0/name", json!("anna")),
        ("domains", "/1/description", json!("")),
        ("failures", "/items/0/reason", json!("the account is disabled")),
    ] {
        for (client, is_desk) in [(&mut desk, true), (&mut reader, false)] {
            let found = send(client, "GET", path, Value::Null, 200).await;
            let value = found.pointer(pointer).unwrap_or(&Value::Null);
            assert_eq!(*value == for_desk, is_desk, "{path}{pointer}: {found}");
        }
    }
    let by_state = send(&mut desk, "GET", "users?status=disabled&sort=state", Value::Null, 200);
    assert_eq!(by_state.await["items"][0]["name"], "anna");
    assert_no_read_has_marker(&mut desk, &[anna]).await;

    send(&mut admin, "PATCH", &user, json!({"enabled": true}), 200).await;
    let own =
        send(&mut node.login("anna").await, "GET", "session/failures", Value::Null, 200).await;
    assert_eq!(own[0]["reason"], "the account is disabled");
}

async fn is_accepted(client: &mut Client, method: &str, path: &str, body: Value) -> bool {
    let body = Some(body).filter(|body| !body.is_null());
    let response = client.send(method, &format!("/api/v1/{path}"), body).await;
    let is_accepted = response.status.is_success();
    assert!(is_accepted || response.status == 403, "{method} {path}: {}", response.text());
    is_accepted
}

async fn listed_as_changeable(client: &mut Client, list: &str, id: AccountId) -> Value {
    let page = send(client, "GET", list, Value::Null, 200).await;
    let mut items = page["items"].as_array().unwrap().iter();
    items.find(|item| item["id"] == json!(id.0)).unwrap()["changeable"].clone()
}

/// Creates one user for each role, and signs them in.
async fn callers(node: &TestNode) -> Vec<(Rights, Client)> {
    let mut callers = Vec::new();
    for (name, role) in [
        ("clerk", Rights::OwnDomain),
        ("desk", Rights::HelpDesk),
        ("reader", Rights::ReadOnly),
        ("admin", Rights::Full),
    ] {
        node.user(name, role, node.domain).await;
        callers.push((role, node.login(name).await));
    }
    callers
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn permissions_for_a_user_are_what_the_operations_accept() {
    use Rights::{Full, HelpDesk, OwnDomain, ReadOnly};
    let node = TestNode::start().await;
    let mut callers = callers(&node).await;
    let searcher = node.user("searcher", Rights::None, node.domain).await;
    node.change(SearchRight::set(searcher, Some(&SearchRight { domains: None }))).await;
    for (user, may_unlock) in [
        (node.user("anna", Rights::None, node.domain).await, &[OwnDomain, HelpDesk, Full][..]),
        (node.user("ben", OwnDomain, node.domain).await, &[OwnDomain, Full]),
        (node.user("cleo", HelpDesk, node.domain).await, &[Full]),
        (node.user("dirk", ReadOnly, node.domain).await, &[Full]),
        (node.user("eva", Full, node.domain).await, &[Full]),
        (searcher, &[Full]),
    ] {
        for (role, client) in &mut callers {
            let path = format!("accounts/{}/permissions", user.0);
            let told = send(client, "GET", &path, Value::Null, 200).await;
            assert_eq!(told["unlock"], may_unlock.contains(role), "{role:?}");
            assert_eq!(listed_as_changeable(client, "users", user).await, told["change"]);
            let password = json!({"password": format!("purple {role:?} 8 staple")});
            for (permission, method, part, body) in [
                ("change", "PATCH", "", json!({"description": "changed"})),
                ("reset_password", "PUT", "/password", password),
                ("unlock", "POST", "/unlock", Value::Null),
                ("unlock", "POST", "/sign-out", Value::Null),
                ("see_summaries", "GET", "/rules/summary", Value::Null),
                ("see_summaries", "GET", "/recoverable-items/summary", Value::Null),
            ] {
                let path = format!("users/{}{part}", user.0);
                let accepted = is_accepted(client, method, &path, body).await;
                assert_eq!(told[permission], accepted, "{role:?}: {method} {path}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domain_administrator_is_told_which_groups_and_aliases_are_out_of_reach() {
    let node = TestNode::start().await;
    node.user("clerk", Rights::OwnDomain, node.domain).await;
    node.user("admin", Rights::Full, node.domain).await;
    let mut clerk = node.login("clerk").await;
    for (kind, body, expected) in [
        ("groups", json!({"name": "sales"}), true),
        ("groups", json!({"name": "desks", "rights": "help_desk"}), false),
        ("aliases", json!({"name": "info", "targets": ["clerk"]}), true),
        ("aliases", json!({"name": "boss", "targets": ["admin"]}), false),
    ] {
        let created = send(&mut node.command_line(), "POST", kind, body, 201).await;
        let id = created["id"].as_str().unwrap();
        let path = format!("accounts/{id}/permissions");
        assert_eq!(send(&mut clerk, "GET", &path, Value::Null, 200).await["change"], expected);
        let path = format!("{kind}/{id}");
        assert_eq!(is_accepted(&mut clerk, "DELETE", &path, Value::Null).await, expected);
    }
    let outsider = node.user("anna", Rights::None, node.domain("other.test").await).await;
    let path = format!("accounts/{}/permissions", outsider.0);
    send(&mut clerk, "GET", &path, Value::Null, 404).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retained_mailboxes_are_listed_as_changeable_for_those_who_can_open_them() {
    use Rights::{Full, HelpDesk, OwnDomain};
    let node = TestNode::start().await;
    let mut callers = callers(&node).await;
    for (name, had, may_open) in
        [("anna", Rights::None, &[OwnDomain, Full][..]), ("cleo", HelpDesk, &[Full])]
    {
        let user = node.user(name, had, node.domain).await;
        let path = format!("users/{}?remove_mailbox=false", user.0);
        assert!(is_accepted(&mut node.command_line(), "DELETE", &path, Value::Null).await);
        let path = format!("retained-mailboxes/{}/folders", user.0);
        for (role, client) in callers.iter_mut().filter(|(role, _)| *role != HelpDesk) {
            let accepted = is_accepted(client, "GET", &path, Value::Null).await;
            assert_eq!(accepted, may_open.contains(role), "{role:?}: {name}");
            assert_eq!(listed_as_changeable(client, "retained-mailboxes", user).await, accepted);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_lists_the_roles_that_the_caller_can_assign() {
    let node = TestNode::start().await;
    for (at, (caller, mut client)) in callers(&node).await.into_iter().enumerate() {
        let mut accepted = Vec::new();
        for role in ["none", "own_domain", "help_desk", "read_only", "full"] {
            let group = json!({"name": format!("{role}{at}"), "rights": role});
            if is_accepted(&mut client, "POST", "groups", group).await {
                accepted.push(role);
            }
        }
        let session = send(&mut client, "GET", "session", Value::Null, 200).await;
        assert_eq!(session["grantable_roles"], json!(accepted), "{caller:?}");
    }
}
