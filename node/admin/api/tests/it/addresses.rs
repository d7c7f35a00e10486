//! Tests that an address has one owner, the primary address, and moves between domains.

use posthouse_directory::{
    Account, AccountId, AccountOrigin, Change, DeliveryTarget, Rights, SourceId, new_id,
};
use serde_json::{Value, json};

use crate::{
    calendars::send,
    support::{Client, TestNode},
};

/// Reads an object, replaces some fields and writes it back.
async fn edit(client: &mut Client, path: &str, fields: Value, status: u16) -> Value {
    let mut object = send(client, "GET", path, Value::Null, 200).await;
    object.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    send(client, "PUT", path, object, status).await
}

fn reaches(node: &TestNode, address: &str, user: AccountId) -> bool {
    node.context.directory.resolve(address).targets == [DeliveryTarget::Mailbox(user)]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_kind_of_account_is_refused_a_taken_address_until_it_takes_it_over() {
    let node = TestNode::start().await;
    node.user("ben", Rights::None, node.domain).await;
    let mut admin = node.command_line();
    for (address, kind, mut body) in [
        ("a", "users", json!({"name": "a"})),
        ("b", "users", json!({"name": "berg", "addresses": ["B@example.test"]})),
        ("c", "shared-mailboxes", json!({"name": "c"})),
        ("d", "groups", json!({"name": "sales", "addresses": ["d"]})),
        ("e", "resources", json!({"name": "room", "room": true, "addresses": ["e"]})),
        ("f", "contacts", json!({"name": "desk", "addresses": ["f"]})),
        ("g", "aliases", json!({"name": "g", "targets": ["x@remote.example"]})),
        ("h-help", "mailing-lists", json!({"name": "h"})),
    ] {
        let alias = json!({"name": address, "targets": ["ben"]});
        let alias = send(&mut admin, "POST", "aliases", alias, 201).await;
        let problem = send(&mut admin, "POST", kind, body.clone(), 409).await;
        let owner = &problem["owners"][0];
        assert_eq!((&owner["id"], &owner["obstacle"]), (&alias["id"], &Value::Null), "{problem}");
        assert!(problem.to_string().contains(&format!("the alias {address}@")), "{problem}");
        body["take_over"] = json!(true);
        send(&mut admin, "POST", kind, body, 201).await;
        let path = format!("aliases/{}", alias["id"].as_str().unwrap());
        send(&mut admin, "GET", &path, Value::Null, 404).await;
    }
    let alias = json!({"name": "ben", "targets": ["a"], "take_over": true});
    let problem = send(&mut admin, "POST", "aliases", alias, 409).await;
    assert!(problem.to_string().contains("posthouse user forward ben@example.test a"), "{problem}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domain_administrator_neither_learns_nor_displaces_an_owner_in_another_domain() {
    let node = TestNode::start().await;
    node.user("clerk", Rights::OwnDomain, node.domain("branch.test").await).await;
    let owner = json!({"name": "hidden", "addresses": ["info@branch.test"]});
    send(&mut node.command_line(), "POST", "users", owner, 201).await;
    let mut clerk = node.login("clerk@branch.test").await;
    let body = json!({"name": "desk", "addresses": ["info"], "take_over": true});
    let response = clerk.send("POST", "/api/v1/users", Some(body)).await;
    assert_eq!(response.status.as_u16(), 409, "{}", response.text());
    assert!(!response.text().contains("hidden"), "{}", response.text());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn primary_address_changes_only_on_request() {
    let node = TestNode::start().await;
    let mut admin = node.command_line();
    let body = json!({"name": "support", "addresses": ["hilfe"]});
    let created = send(&mut admin, "POST", "shared-mailboxes", body, 201).await;
    assert_eq!(created["mail"], "support@example.test");
    let path = format!("users/{}", created["id"].as_str().unwrap());
    assert_eq!(edit(&mut admin, &path, json!({}), 200).await["changed"], created["changed"]);
    for (fields, primary, addresses) in [
        (json!({"addresses": ["aide", "hilfe"]}), "support", json!(["aide", "hilfe"])),
        (json!({"primary_address": "help"}), "help", json!(["help", "aide", "hilfe"])),
        (json!({"addresses": ["aide", "help"]}), "help", json!(["help", "aide"])),
        (json!({"primary_address": ""}), "support", json!(["help", "aide"])),
        (json!({"primary_address": "aide"}), "aide", json!(["aide", "help"])),
        (json!({"addresses": ["help"]}), "support", json!(["help"])),
        (json!({"name": "desk"}), "desk", json!(["help", "support"])),
        (
            json!({"name": "x", "primary_address": "desk"}),
            "desk",
            json!(["desk", "help", "support"]),
        ),
    ] {
        let user = edit(&mut admin, &path, fields.clone(), 200).await;
        assert_eq!(user["mail"], format!("{primary}@example.test"), "{fields}");
        assert_eq!(user["addresses"], addresses, "{fields}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn primary_address_of_a_mapped_user_follows_the_directory_unless_it_is_chosen() {
    let node = TestNode::start().await;
    let local = node.user("ben", Rights::None, node.domain).await;
    let source = SourceId(new_id());
    let anna = Account {
        id: AccountId(new_id()),
        name: "anna".into(),
        addresses: vec!["anna.berg@example.test".into()],
        origin: AccountOrigin::Mapped { source, key: vec![1], dn: "cn=anna".into() },
        ..Account::clone(&node.context.directory.account(local).unwrap())
    };
    node.change(Change::PutAccount(Box::new(anna))).await;
    let mut admin = node.command_line();
    for (fields, chosen, mail) in [
        (json!({"addresses": ["ab", "anna.berg@example.test"]}), "", "anna.berg@example.test"),
        (json!({"primary_address": "ab"}), "ab@example.test", "ab@example.test"),
        (json!({}), "ab@example.test", "ab@example.test"),
        (json!({"primary_address": ""}), "", "anna.berg@example.test"),
    ] {
        let user = edit(&mut admin, "users/anna", fields.clone(), 200).await;
        assert_eq!(
            json!([user["primary_address"], user["mail"]]),
            json!([chosen, mail]),
            "{fields}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn moved_account_keeps_its_addresses_and_its_primary_address_follows() {
    let node = TestNode::start().await;
    let branch = node.domain("branch.test").await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    node.user("clerk", Rights::OwnDomain, node.domain).await;
    node.user("keeper", Rights::OwnDomain, branch).await;
    let mut admin = node.command_line();
    edit(&mut admin, "users/anna", json!({"primary_address": "a.berg"}), 200).await;
    let group = json!({"name": "sales", "addresses": ["sales"], "members": [anna.0]});
    send(&mut admin, "POST", "groups", group, 201).await;

    let to_branch = json!({"domain": branch.0});
    edit(&mut node.login("clerk").await, "users/anna", to_branch.clone(), 404).await;
    assert_eq!(edit(&mut admin, "users/clerk", to_branch.clone(), 422).await["field"], "domain");
    let user = edit(&mut admin, "users/anna", to_branch, 200).await;
    let group = json!({"domain": branch.0, "members": [anna.0]});
    let group = edit(&mut admin, "groups/sales", group, 200).await;
    assert_eq!([&user["mail"], &group["mail"]], ["a.berg@branch.test", "sales@branch.test"]);
    for local in ["anna", "a.berg", "sales"] {
        for host in ["example.test", "branch.test"] {
            assert!(reaches(&node, &format!("{local}@{host}"), anna), "{local}@{host}");
        }
    }
    let mut keeper = node.login("keeper@branch.test").await;
    edit(&mut keeper, "users/anna", json!({"description": "Oslo"}), 200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn international_domain_is_accepted_as_typed() {
    const STORED: &str = "ida@xn--bcher-kva.test";
    let node = TestNode::start().await;
    let domain = node.domain("bücher.test").await;
    node.user("ida", Rights::None, domain).await;
    node.user("clerk", Rights::OwnDomain, domain).await;
    let mut clerk = node.login("clerk@bücher.test").await;
    for (path, pointer) in [
        ("users/ida@B%C3%BCcher.test", "/mail"),
        ("users?search=ida@b%C3%BCcher.test", "/items/0/mail"),
        ("resolve?address=ida@b%C3%BCcher.test", "/targets/0/address"),
    ] {
        let found = send(&mut clerk, "GET", path, Value::Null, 200).await;
        assert_eq!(found.pointer(pointer), Some(&json!(STORED)), "{path}");
    }
    edit(&mut clerk, "users/ida", json!({"addresses": ["info@Bücher.test"]}), 200).await;
    let hold = json!({"address": "Ida@Bücher.test", "reason": "Audit"});
    let hold = send(&mut node.command_line(), "POST", "archive/holds", hold, 201).await;
    assert_eq!(hold["address"], STORED);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn aliases_and_addresses_can_have_international_local_parts() {
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    let mut admin = node.command_line();
    edit(&mut admin, "users/anna", json!({"addresses": ["Jörg"]}), 200).await;
    send(&mut admin, "POST", "aliases", json!({"name": "Grüße", "targets": ["jörg"]}), 201).await;
    for address in ["jörg@example.test", "GRU\u{308}ßE@example.test"] {
        assert!(reaches(&node, address, anna), "{address}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domain_cannot_be_given_a_name_of_one_label() {
    let node = TestNode::start().await;
    node.domain("legacy").await;
    let mut admin = node.command_line();
    let problem = send(&mut admin, "POST", "domains", json!({"name": "foo"}), 422).await;
    assert_eq!(problem["field"], "name");
    edit(&mut admin, "domains/example.test", json!({"name": "foo"}), 422).await;
    edit(&mut admin, "domains/legacy", json!({"aliases": ["localhost"]}), 200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domain_name_in_use_is_removed_only_with_a_confirmation() {
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    node.domain("empty.test").await;
    let mut admin = node.command_line();
    let domain = "domains/example.test";
    edit(&mut admin, domain, json!({"aliases": ["unused.test", "used.test"]}), 200).await;
    edit(&mut admin, "users/anna", json!({"primary_address": "ab@used.test"}), 200).await;
    edit(&mut admin, domain, json!({"aliases": ["used.test"]}), 200).await;
    let problem = edit(&mut admin, domain, json!({"aliases": []}), 409).await;
    assert!(problem.to_string().contains("the primary address of anna@"), "{problem}");
    edit(&mut admin, domain, json!({"aliases": [], "force": true}), 200).await;
    assert!(reaches(&node, "ab@example.test", anna));

    edit(&mut admin, domain, json!({"aliases": ["ruled.test"]}), 200).await;
    let rules =
        json!({"rules": [{"actions": [{"do": "forward", "with": "postmaster@ruled.test"}]}]});
    send(&mut admin, "PUT", "users/anna/rules", rules, 200).await;
    let problem = edit(&mut admin, domain, json!({"aliases": []}), 409).await;
    assert!(problem.to_string().contains("the rules of anna@"), "{problem}");

    let alias = json!({"name": "info", "targets": ["x@empty.test"]});
    send(&mut admin, "POST", "aliases", alias, 201).await;
    let problem = send(&mut admin, "DELETE", "domains/empty.test", Value::Null, 409).await;
    assert_eq!(problem["code"], "domain_name_in_use");
    send(&mut admin, "DELETE", "domains/empty.test?force=true", Value::Null, 204).await;
}
