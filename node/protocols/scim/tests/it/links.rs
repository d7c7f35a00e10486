//! Tests that a client keeps working when its users are linked to local accounts and unlinked again.

use posthouse_cluster::LEVEL;
use posthouse_directory::{
    AccountKind, AccountMerge, AccountOrigin, Change, DeliveryTarget, RetainedMailbox, User,
};
use serde_json::{Value, json};

use crate::support::{Fixture, account_id};

#[tokio::test]
async fn resource_keeps_its_id_while_its_account_is_linked_and_made_local() {
    let (fixture, client) = Fixture::start().await;
    fixture.change(Change::SetLevel(LEVEL)).await;
    let local = fixture.add_local("anna", "", AccountKind::User(User::default())).await;
    let resource = client.add_user("anna").await;
    let (keep, twin) = (account_id(&local), account_id(&resource));
    let path = format!("Users/{resource}");
    let group = json!({"displayName": "Sales", "members": [{"value": resource}]});
    let group = client.create("Groups", group).await;
    assert!(!fixture.account(&resource).state.is_in_use());
    let targets = fixture.directory.resolve("anna@example.test").targets;
    assert_eq!(targets, [DeliveryTarget::Mailbox(keep)]);
    assert_eq!(fixture.directory.user_by_login("anna@example.test").unwrap().id, keep);

    let merge = Change::Merge(vec![AccountMerge { keep, twin, takes_entry: true }]);
    fixture.change(Change::All(vec![Change::put(twin, &RetainedMailbox::default()), merge])).await;
    let title = |value: &str| json!([{"op": "replace", "path": "title", "value": value}]);
    let stored_title = || fixture.account(&local).user().unwrap().person.title.clone();
    assert_eq!(client.patch("Users", &resource, title("Buyer")).await, 200);
    assert_eq!(stored_title(), "Buyer");
    assert_eq!(client.get(&path).await["id"], resource.as_str());
    assert_eq!(client.members(&group).await, [resource.as_str()]);
    assert_eq!(client.send("GET", &format!("Users/{local}"), Value::Null).await.0, 404);

    fixture.change(Change::MakeLocal(keep)).await;
    assert_eq!(client.patch("Users", &resource, title("Seller")).await, 200);
    assert_eq!(stored_title(), "Buyer");
    assert_eq!(client.add_member(&group, &client.add_user("ben").await).await, 200);
    assert!(client.members(&group).await.contains(&resource));
    assert_eq!(client.delete("Users", &resource).await, 204);
    assert_eq!(client.send("GET", &path, Value::Null).await.0, 404);
    let account = fixture.account(&local);
    assert!(account.origin == AccountOrigin::Local && account.state.is_in_use());
    assert_eq!(client.add_member(&group, &client.add_user("eva").await).await, 200);
}
