//! Tests named senders, dynamic groups, and the filters of the user and group lists.

use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, AccountKind, AccountSite, Change, Rights};
use posthouse_filter::rules::sending_lock;
use serde_json::{Value, json};

use crate::support::{Client, TestNode};

async fn started() -> (TestNode, Client) {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let client = node.login("admin").await;
    (node, client)
}

async fn ok(admin: &mut Client, method: &str, path: &str, body: Value) -> Value {
    let response = admin.send(method, &format!("/api/v1/{path}"), Some(body)).await;
    assert!(response.status.is_success(), "{method} {path}: {}", response.text());
    response.json()
}

async fn assert_refused(
    admin: &mut Client,
    (method, path, body): (&str, &str, Value),
    reason: &str,
) {
    let response = admin.send(method, &format!("/api/v1/{path}"), Some(body.clone())).await;
    let text = response.text();
    assert!(response.status.is_client_error() && text.contains(reason), "{path} {body}: {text}");
}

async fn add_user(admin: &mut Client, name: &str, department: &str) -> Value {
    ok(admin, "POST", "users", json!({"name": name, "person": {"department": department}})).await
}

fn id(account: &Value) -> AccountId {
    AccountId(account["id"].as_str().unwrap().parse().unwrap())
}

fn path(kind: &str, account: &Value) -> String {
    format!("{kind}/{}", id(account).0)
}

async fn names(admin: &mut Client, path: &str) -> Vec<String> {
    let response = admin.get(&format!("/api/v1/{path}")).await;
    assert!(response.status.is_success(), "{path}: {}", response.text());
    let name = |item: &Value| item["name"].as_str().unwrap().to_owned();
    response.json()["items"].as_array().unwrap().iter().map(name).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn named_senders_are_validated_and_outlive_the_last_sender() {
    let (node, mut admin) = started().await;
    let anna = add_user(&mut admin, "anna", "").await;
    let with = |named: Value| json!({"name": "all", "addresses": ["all"], "named_senders": named});
    for (named, reason) in [
        (json!({"external": ["not an address"]}), "neither an email address nor a domain"),
        (json!({"external": ["*@partner.test"]}), "neither an email address nor a domain"),
        (json!({"external": ["anna@example.test"]}), "is not external"),
        (json!({"accounts": [node.domain.0]}), "no user or group"),
    ] {
        assert_refused(&mut admin, ("POST", "groups", with(named)), reason).await;
    }
    let external = json!({"external": ["@Partner.test", "Bob@far.test"]});
    let group = ok(&mut admin, "POST", "groups", with(external)).await;
    assert_eq!(group["named_senders"]["external"], json!(["bob@far.test", "partner.test"]));

    let path = path("groups", &group);
    ok(&mut admin, "PUT", &path, with(json!({"accounts": [anna["id"]]}))).await;
    node.change(Change::RemoveAccount(id(&anna))).await;
    let read = admin.get(&format!("/api/v1/{path}")).await.json();
    let saved = ok(&mut admin, "PUT", &path, read).await;
    assert_eq!((&saved["senders"], &saved["sender_accounts"]), (&json!("some"), &json!([])));
    let ben = id(&add_user(&mut admin, "ben", "").await);
    for sender in [None, Some(ben)] {
        let closed = node.context.directory.restricted_recipient("all@example.test", sender);
        assert_eq!(closed, Ok(Some(id(&group))));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dynamic_group_refuses_manual_members_and_privileges() {
    let (_node, mut admin) = started().await;
    let anna = add_user(&mut admin, "anna", "Sales").await;
    let ben = add_user(&mut admin, "ben", "Support").await;
    assert_eq!(names(&mut admin, "group-preview?department=sal*").await, ["anna"]);
    let condition = json!({"department": "sal*"});
    let sales =
        ok(&mut admin, "POST", "groups", json!({"name": "sales", "condition": condition})).await;
    assert_eq!((&sales["kind"], &sales["member_count"]), (&json!("dynamic"), &json!(1)));
    let outer =
        ok(&mut admin, "POST", "groups", json!({"name": "outer", "members": [sales["id"]]})).await;
    let inner = ok(&mut admin, "POST", "groups", json!({"name": "inner"})).await;
    let admins = json!({"name": "admins", "rights": "full", "members": [inner["id"]]});
    ok(&mut admin, "POST", "groups", admins).await;
    let [sales_path, outer_path, inner_path] =
        [&sales, &outer, &inner].map(|one| path("groups", one));

    for request in [
        ("POST", &*format!("{sales_path}/members"), json!({"add": [ben["id"]]})),
        ("POST", &*format!("{sales_path}/members"), json!({"remove": [anna["id"]]})),
        ("PUT", &*sales_path, json!({"name": "sales", "members": [ben["id"]]})),
        ("PATCH", &*path("users", &ben), json!({"join": [sales["id"]]})),
    ] {
        assert_refused(&mut admin, request, "change the condition").await;
    }
    for request in [
        ("PUT", &*sales_path, json!({"name": "sales", "rights": "full"})),
        (
            "PUT",
            &*outer_path,
            json!({"name": "outer", "rights": "help_desk", "members": [sales["id"]]}),
        ),
        ("PUT", &*inner_path, json!({"name": "inner", "condition": {}})),
        ("PUT", &*inner_path, json!({"name": "inner", "members": [outer["id"]]})),
        ("POST", &*format!("{inner_path}/members"), json!({"add": [outer["id"]]})),
        ("PUT", &*path("proxies", &outer), json!({})),
    ] {
        assert_refused(&mut admin, request, "cannot confer an admin role").await;
    }

    // A client that does not know conditions writes back the members that it has read.
    let unchanged = json!({"name": "sales", "members": [anna["id"]]});
    assert_eq!(ok(&mut admin, "PUT", &sales_path, unchanged).await["kind"], "dynamic");
    assert_eq!(names(&mut admin, "groups?kind=dynamic").await, ["sales"]);
    let fixed = json!({"name": "sales", "members": [ben["id"]], "condition": null});
    assert_eq!(ok(&mut admin, "PUT", &sales_path, fixed).await["members"][0]["name"], "ben");
    assert!(names(&mut admin, "groups?kind=dynamic").await.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domain_administrator_selects_only_own_users() {
    let (node, mut admin) = started().await;
    let other = node.domain("other.test").await;
    node.user("zoe", Rights::None, other).await;
    node.user("local", Rights::OwnDomain, node.domain).await;
    let all = ok(&mut admin, "POST", "groups", json!({"name": "all", "condition": {}})).await;
    assert_eq!(all["member_count"], 3);

    let mut local = node.login("local").await;
    assert_eq!(names(&mut local, "group-preview").await, ["admin", "local"]);
    let own = ok(&mut local, "POST", "groups", json!({"name": "own", "condition": {}})).await;
    assert_eq!(own["member_count"], 2);
    let foreign = json!({"name": "foreign", "condition": {"domain": other.0}});
    assert_refused(&mut local, ("POST", "groups", foreign), "no such domain").await;
    let send_as = json!({"name": "all", "members_may_send_as": true});
    assert_refused(&mut local, ("PUT", &path("groups", &all), send_as), "other domains").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_user_is_restored_without_editing_dynamic_groups() {
    let (node, mut admin) = started().await;
    let anna = add_user(&mut admin, "anna", "Sales").await;
    let sales = json!({"name": "sales", "condition": {"department": "Sales"}});
    let sales = ok(&mut admin, "POST", "groups", sales).await;
    let removal = admin.send("DELETE", &format!("/api/v1/{}", path("users", &anna)), None).await;
    assert!(removal.status.is_success(), "{}", removal.text());
    assert!(node.context.directory.groups(id(&anna)).is_empty());

    let restore = format!("{}/user", path("retained-mailboxes", &anna));
    ok(&mut admin, "POST", &restore, json!({"name": "anna"})).await;
    assert_eq!(node.context.directory.groups(id(&anna)), [id(&sales)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_shared_mailbox_is_restored_as_a_shared_mailbox() {
    let (node, mut admin) = started().await;
    let info = ok(&mut admin, "POST", "shared-mailboxes", json!({"name": "info"})).await;
    let removal = admin.send("DELETE", &format!("/api/v1/{}", path("users", &info)), None).await;
    assert!(removal.status.is_success(), "{}", removal.text());

    let restore = format!("{}/user", path("retained-mailboxes", &info));
    let body = json!({"name": "info", "password": "plum orbit canyon fiddle"});
    let restored = ok(&mut admin, "POST", &restore, body).await;
    assert_eq!(restored["not_restored"], json!(["the password: a shared mailbox has none"]));
    assert!(node.context.directory.account(id(&info)).unwrap().is_shared_mailbox());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn user_list_and_export_follow_the_filters() {
    let (node, mut admin) = started().await;
    let directory = &node.context.directory;
    let anna = add_user(&mut admin, "anna", "Sales").await;
    let ben = add_user(&mut admin, "ben", "Sales").await;
    let carl = json!({"name": "carl", "person": {"title": "Head of Sales"}});
    let carl = ok(&mut admin, "POST", "users", carl).await;
    let mut dora =
        Account::clone(&directory.account(id(&add_user(&mut admin, "dora", "").await)).unwrap());
    if let AccountKind::User(user) = &mut dora.kind {
        user.expires = Some(Timestamp(1));
    }
    node.change(Change::PutAccount(Box::new(dora))).await;
    ok(&mut admin, "PATCH", &path("users", &ben), json!({"enabled": false})).await;
    node.change(sending_lock::set_locked(id(&carl), true, node.context.env.clock.now())).await;
    node.change(Change::put(id(&anna), &AccountSite { site: "berlin".into() })).await;
    let inner = json!({"name": "inner", "members": [anna["id"], ben["id"]]});
    let inner = ok(&mut admin, "POST", "groups", inner).await;
    let outer =
        ok(&mut admin, "POST", "groups", json!({"name": "outer", "members": [inner["id"]]})).await;
    let group = format!("group={}", id(&outer).0);

    let cases: [(&str, &[&str]); 11] = [
        ("search=SALES&search_job=true", &["anna", "ben", "carl"]),
        ("search=sales", &[]),
        ("status=enabled", &["admin", "anna"]),
        ("status=disabled", &["ben"]),
        ("status=locked", &["carl"]),
        ("status=expired", &["dora"]),
        ("site=berlin", &["anna"]),
        ("source=directory", &[]),
        ("source=local&search=head&search_job=true", &["carl"]),
        (&group, &["anna", "ben"]),
        (&format!("{group}&status=enabled"), &["anna"]),
    ];
    for (query, expected) in cases {
        assert_eq!(names(&mut admin, &format!("users?{query}")).await, expected, "{query}");
        let export = admin.get(&format!("/api/v1/users/export?{query}")).await.json();
        assert_eq!(export["users"], expected.len(), "{query}");
    }
    for query in ["status=asleep", "source=elsewhere"] {
        assert!(admin.get(&format!("/api/v1/users?{query}")).await.status.is_client_error());
    }
}
