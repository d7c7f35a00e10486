//! Tests that a client cannot affect accounts outside its source or grant administrative rights.

use posthouse_directory::{
    AccountKind, AliasInfo, Change, DomainId, GroupInfo, Rights, User, new_id,
};
use serde_json::{Value, json};

use crate::support::{Fixture, MAIL_GROUP, account_id};

fn with_address(address: &str) -> Value {
    json!({"userName": "new@corp.test", "emails": [{"value": address}]})
}

#[tokio::test]
async fn accounts_outside_the_source_are_invisible_and_keep_their_addresses() {
    let (fixture, client) = Fixture::start().await;
    let local = fixture.add_local("admin", "", AccountKind::User(User::default())).await;
    fixture.add_local("team", "team", AccountKind::Group(GroupInfo::default())).await;
    let targets = vec!["admin".to_owned()];
    fixture.add_local("info", "", AccountKind::Alias(AliasInfo { targets })).await;
    let other = fixture.add_source().await;
    let leaver =
        other.create("Users", json!({"userName": "gone@example.test", "active": false})).await;
    other.create("Users", json!({"userName": "ben@other.test"})).await;
    let group = client.create("Groups", json!({"displayName": "Own"})).await;

    for id in [&local, &leaver] {
        for method in ["GET", "PUT", "DELETE"] {
            let body = json!({"userName": "new@example.test"});
            assert_eq!(client.send(method, &format!("Users/{id}"), body).await.0, 404);
        }
        assert_eq!(client.add_member(&group, id).await, 400);
    }
    for name in ["admin", "team", "info", "gone", "ben"] {
        let address = format!("{name}@Example.test");
        for (endpoint, body) in [
            ("Users", json!({"userName": address})),
            ("Users", json!({"userName": format!("{name}@corp.test")})),
            ("Users", with_address(&address)),
            ("Groups", json!({"displayName": "New", MAIL_GROUP: {"mail": address}})),
        ] {
            // The name of a local user leads to a twin, which the tests of links cover.
            if name == "admin" && body["userName"] != "new@corp.test" && endpoint == "Users" {
                continue;
            }
            assert_eq!(client.send("POST", endpoint, body.clone()).await.0, 409, "{body}");
        }
    }
    assert_eq!(client.get("Users").await["totalResults"], 0);
}

#[tokio::test]
async fn user_name_never_resolves_to_another_user() {
    let (_fixture, client) = Fixture::start().await;
    client.create("Users", json!({"userName": "anna@example.test", "active": false})).await;
    assert_eq!(client.send("POST", "Users", with_address("anna@example.test")).await.0, 409);
    client.create("Users", with_address("ben@example.test")).await;
    assert_eq!(client.send("POST", "Users", json!({"userName": "ben@example.test"})).await.0, 409);
}

#[tokio::test]
async fn address_that_became_local_is_not_taken_and_does_not_block_deactivation() {
    let (fixture, client) = Fixture::start().await;
    let id = client.create("Users", with_address("team@later.test")).await;
    fixture.add_domain(DomainId(new_id()), "later.test").await;
    fixture.add_local("team", "team@later.test", AccountKind::Group(GroupInfo::default())).await;
    let disable = json!([{"op": "replace", "path": "active", "value": false}]);
    assert_eq!(client.patch("Users", &id, disable).await, 200);
    let account = fixture.account(&id);
    assert!(account.addresses.is_empty() && !account.state.is_in_use());
}

#[tokio::test]
async fn administrative_rights_cannot_be_passed_on() {
    let (fixture, client) = Fixture::start().await;
    let [anna, ben] = [client.add_user("anna").await, client.add_user("ben").await];
    let inner = json!({"displayName": "Inner", "members": [{"value": anna}]});
    let inner = client.create("Groups", inner).await;
    let outer = json!({"displayName": "Outer", "members": [{"value": inner}]});
    let outer = client.create("Groups", outer).await;
    fixture.change(Change::SetRights { account: account_id(&outer), rights: Rights::Full }).await;

    assert_eq!(
        [client.add_member(&outer, &ben).await, client.add_member(&inner, &ben).await],
        [403; 2]
    );
    let rename = json!([{"op": "replace", "path": "userName", "value": "other@example.test"}]);
    assert_eq!(client.patch("Users", &anna, rename).await, 403);
    let rights = || [&anna, &ben].map(|id| fixture.directory.rights(account_id(id)));
    assert_eq!(rights(), [Rights::Full, Rights::None]);
    assert_eq!(
        client.patch("Groups", &inner, json!([{"op": "remove", "path": "members"}])).await,
        200
    );
    assert_eq!(rights(), [Rights::None; 2]);
}
