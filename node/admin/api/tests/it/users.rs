//! Tests the mailbox usage in the list of users, and the addresses of deleted users.

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Change, DeliveryTarget, Rights};
use posthouse_store::{Flags, MailboxId, Message, NewItem, Request};
use serde_json::{Value, json};

use crate::support::{Client, TestNode};

async fn started() -> (TestNode, Client) {
    let node = TestNode::start().await;
    node.user("admin", Rights::Full, node.domain).await;
    let client = node.login("admin").await;
    (node, client)
}

async fn add_user(admin: &mut Client, body: Value) -> AccountId {
    let response = admin.send("POST", "/api/v1/users", Some(body)).await;
    assert_eq!(response.status.as_u16(), 201, "{}", response.text());
    AccountId(response.json()["id"].as_str().unwrap().parse().unwrap())
}

async fn append(node: &TestNode, user: AccountId, bytes: usize) {
    let header = "Subject: 1\r\n\r\n";
    let text = format!("{header}{}", "x".repeat(bytes - header.len()));
    let messages = vec![NewItem {
        message: Message(text.into()),
        flags: Flags { system: 0, keywords: Vec::new() },
        received: Timestamp(1),
    }];
    let request = Request::Append { mailbox: MailboxId(user.0), folder: "INBOX".into(), messages };
    node.context.stores.request(request).await.unwrap();
}

/// Returns one field of each listed user.
async fn column(admin: &mut Client, query: &str, field: &str) -> Value {
    let page = admin.get(&format!("/api/v1/users?{query}")).await.json();
    page["items"].as_array().unwrap().iter().map(|user| user[field].clone()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_are_listed_and_sorted_with_their_usage() {
    let (node, mut admin) = started().await;
    let anna = add_user(&mut admin, json!({"name": "anna", "quota_bytes": 1000})).await;
    let ben = add_user(&mut admin, json!({"name": "ben", "quota_bytes": 100_000})).await;
    append(&node, anna, 900).await;
    append(&node, ben, 2000).await;

    assert_eq!(column(&mut admin, "", "used_bytes").await, json!([0, 900, 2000]));
    let quotas = column(&mut admin, "", "effective_quota_bytes").await;
    assert_eq!(quotas, json!([null, 1000, 100_000]));
    for (query, names) in [
        ("sort=used_bytes&descending=true", json!(["ben", "anna", "admin"])),
        ("sort=used_bytes&descending=true&limit=1", json!(["ben"])),
        ("sort=quota_bytes", json!(["anna", "ben", "admin"])),
        ("sort=quota_used&descending=true", json!(["anna", "ben", "admin"])),
    ] {
        assert_eq!(column(&mut admin, query, "name").await, names, "{query}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_usage_is_absent() {
    let (node, mut admin) = started().await;
    let anna = add_user(&mut admin, json!({"name": "anna"})).await;
    let request = Request::DiscardMailbox { mailbox: MailboxId(anna.0) };
    node.context.stores.request(request).await.unwrap();

    let page = admin.get("/api/v1/users?sort=used_bytes").await.json();
    assert_eq!(page["items"][0]["name"], "anna");
    assert!(page["items"][0].get("used_bytes").is_none(), "{page}");
    assert_eq!(page["items"][1]["used_bytes"], 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_can_keep_the_addresses_as_aliases_of_the_recipient() {
    let (node, mut admin) = started().await;
    let anna = add_user(&mut admin, json!({"name": "anna", "addresses": ["a.berg"]})).await;
    let ben = add_user(&mut admin, json!({"name": "ben"})).await;
    let info = json!({"name": "info", "targets": ["anna"]});
    assert!(admin.send("POST", "/api/v1/aliases", Some(info)).await.status.is_success());
    let without_recipient = format!("/api/v1/users/{}?keep_addresses=true", anna.0);
    assert_eq!(admin.send("DELETE", &without_recipient, None).await.status.as_u16(), 422);

    let path = format!("{without_recipient}&mail_to={}", ben.0);
    let planned = admin.send("DELETE", &format!("{path}&dry_run=true"), None).await.json();
    assert_eq!(planned["aliases"], json!(["anna@example.test", "a.berg@example.test"]));
    let targets = |address: &str| node.context.directory.resolve(address).targets;
    assert_eq!(targets("anna@example.test"), [DeliveryTarget::Mailbox(anna)]);

    let done = admin.send("DELETE", &path, None).await.json();
    assert_eq!(done["aliases"], planned["aliases"], "{done}");
    let repeated = admin.send("DELETE", &path, None).await.json();
    assert_eq!(repeated["aliases"], json!([]), "{repeated}");
    assert_eq!(targets("anna@example.test"), [DeliveryTarget::Mailbox(ben)]);

    // The cluster removes the account when the transfer is complete.
    node.change(Change::RemoveAccount(anna)).await;
    for address in ["anna@example.test", "a.berg@example.test", "info@example.test"] {
        assert_eq!(targets(address), [DeliveryTarget::Mailbox(ben)], "{address}");
    }
}
