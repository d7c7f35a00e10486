//! Tests the sites of users and rooms, the rules of a source, and moves to a site.

use posthouse_cluster::LEVEL;
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Change, NodeInfo, Rights, SourceId, StoreId,
    StoreInfo, SyncBatch, User, new_id,
};
use serde_json::{Value, json};

use crate::support::{Client, TestNode};

/// Starts a node whose directory has store 1 in the site `main`, and stores 2 and 3 in `branch`.
async fn two_sites() -> (TestNode, Client) {
    let node = TestNode::start().await;
    for (id, site) in [(1, "main"), (2, "branch"), (3, "branch")] {
        let host = format!("n{id}.example.test");
        let info = NodeInfo { id, host, site: site.into(), level: LEVEL, ..NodeInfo::default() };
        let store =
            StoreInfo { id: StoreId(id), home: id, replicas: vec![id], ..Default::default() };
        node.change(Change::All(vec![Change::PutNode(info), Change::PutStore(store)])).await;
    }
    let client = node.command_line();
    (node, client)
}

async fn call(client: &mut Client, method: &str, path: &str, body: Value, status: u16) -> Value {
    let body = Some(body).filter(|body| !body.is_null());
    let response = client.send(method, &format!("/api/v1/{path}"), body).await;
    assert_eq!(response.status, status, "{method} {path}: {}", response.text());
    response.json()
}

/// Adds a source whose users have their mailboxes in store 1, and returns the path of its rules.
async fn add_source(node: &TestNode, users: &[(&str, &str)]) -> String {
    let body = json!({"directory_domain": "ad.test", "bind_name": "r", "bind_password": "secret",
        "default_site": "main"});
    let created = call(&mut node.command_line(), "POST", "sources", body, 201).await;
    let source = SourceId(created["id"].as_str().unwrap().parse().unwrap());
    let now = node.context.env.clock.now();
    let account = |(name, unit): &(&str, &str)| Account {
        origin: AccountOrigin::Mapped {
            source,
            key: name.as_bytes().to_vec(),
            dn: format!("CN={name},OU={unit},DC=test"),
        },
        created: now,
        changed: now,
        ..Account::new(
            AccountId(new_id()),
            node.domain,
            *name,
            AccountKind::User(User { store: Some(StoreId(1)), ..User::default() }),
        )
    };
    let upserts = users.iter().map(account).collect();
    let batch = SyncBatch { source, upserts, disables: Vec::new(), watermark: None, problem: None };
    node.change(Change::Sync(Box::new(batch))).await;
    format!("sources/{}/sites", source.0)
}

/// Formats the given fields of each item.
fn table(items: &Value, fields: &[&str]) -> Vec<String> {
    let row = |item: &Value| {
        let cells: Vec<_> = fields.iter().map(|field| item[*field].to_string()).collect();
        cells.join(" ").replace('"', "").replace("@example.test", "")
    };
    items.as_array().unwrap().iter().map(row).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_are_previewed_and_mailboxes_move_only_on_request() {
    let (node, mut admin) = two_sites().await;
    let users = [("anna", "Main"), ("ben", "Branch"), ("cleo", "Branch"), ("dirk", "Branch")];
    let path = add_source(&node, &users).await;
    let rules = json!({"default_site": "main", "rules": [
        {"kind": "office", "value": "Nowhere", "site": "main"},
        {"kind": "ou", "value": "ou=branch,dc=test", "site": "branch"}]});

    let preview = format!("{path}/preview?offset=2");
    let preview = call(&mut admin, "POST", &preview, rules.clone(), 200).await;
    assert_eq!((&preview["total"], &preview["misplaced"]), (&json!(4), &json!(3)));
    assert_eq!(
        table(&preview["items"], &["name", "site", "reason", "rule", "mailbox_site", "state"]),
        ["dirk branch rule 2 main misplaced", "anna main default null main in_site"]
    );
    let stored = call(&mut admin, "GET", &path, Value::Null, 200).await;
    assert_eq!(stored, json!({"default_site": "main", "rules": []}));

    call(&mut admin, "PUT", &path, rules, 200).await;
    assert!(node.context.directory.moves().is_empty());
    let list = call(&mut admin, "GET", "users?sort=site", Value::Null, 200).await;
    assert_eq!(
        table(&list["items"], &["name", "effective_site", "mailbox_site"]),
        ["ben branch main", "cleo branch main", "dirk branch main", "anna main main"]
    );

    let [ben, anna] = [0, 3].map(|row| &list["items"][row]["id"]);
    for (input, queued, skipped) in [
        (json!({"accounts": [ben, anna, ben]}), &["ben"][..], "anna in_site"),
        (json!({"all": true}), &["cleo", "dirk"], "ben moving"),
    ] {
        let moves = call(&mut admin, "POST", "sites/moves", input, 200).await;
        assert_eq!(table(&moves["queued"], &["name"]), queued);
        assert_eq!(table(&moves["skipped"], &["name", "state"]), [skipped]);
    }
    let mut targets: Vec<_> = node.context.directory.moves().iter().map(|one| one.to.0).collect();
    targets.sort_unstable();
    assert_eq!(targets, [2, 2, 3]);
    let misplaced = call(&mut admin, "GET", "sites/misplaced", Value::Null, 200).await;
    assert_eq!((&misplaced["total"], &misplaced["moving"]), (&json!(3), &json!(3)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_sites_and_rules_are_refused() {
    let (node, mut admin) = two_sites().await;
    let path = add_source(&node, &[]).await;
    let scim = call(&mut admin, "POST", "sources/scim", json!({"name": "entra"}), 201).await;
    let scim = format!("sources/{}/sites", scim["id"].as_str().unwrap());
    let rule = |kind: &str, value: &str, site: &str| json!({"rules": [{"kind": kind, "value": value, "site": site}]});
    let sites = "choose one of these sites: branch, main";
    let unknown = new_id().to_string();
    for (method, path, body, expected) in [
        ("PUT", path.as_str(), json!({"default_site": "paris"}), sites),
        ("PUT", &path, rule("office", "Paris", "paris"), sites),
        ("PUT", &path, rule("office", " ", "main"), "rule 1: a value"),
        ("PUT", &path, rule("ou", "Hamburg", "main"), "full distinguished name"),
        ("PUT", &path, rule("ou", "OU=Hamburg", "main"), "full distinguished name"),
        ("PUT", &path, rule("group", "sales", "main"), "ID of a group"),
        ("PUT", &path, rule("group", &unknown, "main"), "group does not exist"),
        ("PUT", &scim, rule("ou", "OU=Hamburg,DC=test", "main"), "SCIM connection has no"),
        ("POST", "users", json!({"name": "eva", "site": "paris"}), sites),
        ("POST", "resources", json!({"name": "r", "room": true, "site": "paris"}), sites),
        ("POST", "templates", json!({"name": "t", "site": "paris"}), sites),
        ("POST", "sites/moves", json!({}), "either accounts or all"),
        ("POST", "sites/moves", json!({"all": true, "accounts": [unknown]}), "either accounts"),
    ] {
        let problem = call(&mut admin, method, path, body, 422).await.to_string();
        assert!(problem.contains(expected), "{path}: {problem}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn site_without_a_store_is_reported_and_blocks_no_edit() {
    let (node, mut admin) = two_sites().await;
    let path = format!("users/{}", node.user("eva", Rights::None, node.domain).await.0);
    call(&mut admin, "PATCH", &path, json!({"site": "branch"}), 200).await;
    node.change(Change::All([2, 3].map(|id| Change::RetireStore(StoreId(id))).into())).await;

    let misplaced = call(&mut admin, "GET", "sites/misplaced", Value::Null, 200).await;
    assert!(misplaced["warnings"][0].as_str().unwrap().contains("\"branch\" has no store"));
    let moves = call(&mut admin, "POST", "sites/moves", json!({"all": true}), 200).await;
    assert_eq!(table(&moves["skipped"], &["name", "reason", "state"]), ["eva account no_store"]);
    for (site, expected) in [(json!("branch"), "branch"), (Value::Null, "branch"), (json!(""), "")]
    {
        let user = call(&mut admin, "PUT", &path, json!({"name": "eva", "site": site}), 200).await;
        assert_eq!(user["site"], expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_templates_and_imports_have_a_site() {
    let (_node, mut admin) = two_sites().await;
    for (name, site, expected) in [("r1", "branch", "branch"), ("r2", "", "main")] {
        let input = json!({"name": name, "room": true, "site": site});
        let room = call(&mut admin, "POST", "resources", input, 201).await;
        assert_eq!((&room["site"], &room["mailbox_site"]), (&json!(site), &json!(expected)));
    }
    let template = json!({"name": "staff", "site": "main"});
    let template = call(&mut admin, "POST", "templates", template, 201).await;
    let text = "Name;MailboxSite\neva;\nfinn;paris\n";
    let import = json!({"text": text, "template": template["id"], "make": [2, 3]});
    let report = call(&mut admin, "POST", "users/import", import, 200).await;
    assert!(report["rows"][1].to_string().contains("MailboxSite: the site"), "{report}");
    let users = call(&mut admin, "GET", "users", Value::Null, 200).await;
    assert_eq!(table(&users["items"], &["name", "site"]), ["eva main"]);
}
