//! Tests the conflicts that an earlier release has stored.

use posthouse_api_types::{
    AccountInput, AddressOwnerInput, AliasConversionInput, AliasInput, UserForwarding,
};
use posthouse_directory::{
    Account, AccountId, AccountKind, AliasInfo, Change, DeliveryTarget, GroupInfo, new_id,
};
use posthouse_testkit::{TestNode, allow_all_recipients};

use super::{convert, list, resolve};
use crate::{
    AccountError, account, aliases,
    removal::{RemovalParams, remove_user},
    tests::context,
    user_forwarding,
};

async fn previous_release() -> TestNode {
    TestNode::builder().users(&["anna", "ben", "chen"]).previous_data().start().await
}

async fn add(node: &TestNode, name: &str, addresses: &[&str], kind: AccountKind) -> AccountId {
    let id = AccountId(new_id());
    let addresses = addresses.iter().map(|one| (*one).to_owned()).collect();
    let account = Account { addresses, ..Account::new(id, node.domain, name, kind) };
    node.change(Change::PutAccount(Box::new(account))).await;
    id
}

async fn add_alias(node: &TestNode, name: &str, targets: &[&str]) -> AccountId {
    let targets = targets.iter().map(|one| (*one).to_owned()).collect();
    add(node, name, &[], AccountKind::Alias(AliasInfo { targets })).await
}

fn id(node: &TestNode, user: &str) -> AccountId {
    AccountId(node.mailbox(user).0)
}

fn address(node: &TestNode, local: &str) -> String {
    account::qualified(&node.directory, node.domain, local)
}

fn targets(node: &TestNode, local: &str) -> Vec<DeliveryTarget> {
    node.directory.resolve(&address(node, local)).targets
}

#[tokio::test]
async fn new_conflict_is_refused_before_the_cluster_is_updated() {
    let node = previous_release().await;
    let input = AliasInput { account: AccountInput::named("anna"), targets: vec!["ben".into()] };
    let refusal = aliases::create(&context(&node, None), &input).await.err();
    assert!(matches!(refusal, Some(AccountError::AddressTaken { .. })), "{refusal:?}");
}

#[tokio::test]
async fn aliases_of_users_become_their_forwarding_and_reach_the_same_recipients() {
    let node = previous_release().await;
    add_alias(&node, "anna", &["anna", "x@y.example"]).await;
    add_alias(&node, "ben", &["chen"]).await;
    node.raise_level().await;
    let admin = context(&node, None);
    let reached = || {
        ["anna", "ben"].map(|name| {
            let mut all: Vec<_> = targets(&node, name).iter().map(|to| format!("{to:?}")).collect();
            all.sort();
            all
        })
    };
    let before = reached();
    assert_eq!(targets(&node, "ben"), [DeliveryTarget::Mailbox(id(&node, "chen"))]);

    for (dry_run, remaining) in [(true, 2), (false, 0)] {
        let input = AliasConversionInput { address: None, dry_run };
        assert_eq!(convert(&admin, &input).await.unwrap().len(), 2);
        assert_eq!(list(&admin).len(), remaining);
        assert_eq!(reached(), before);
    }
    let expected = UserForwarding { to: vec!["x@y.example".into()], copy: true };
    assert_eq!(user_forwarding::view(&node.directory, id(&node, "anna")), Some(expected));
}

#[tokio::test]
async fn user_whom_the_alias_reaches_indirectly_keeps_a_copy() {
    let node = previous_release().await;
    let members = vec![id(&node, "anna"), id(&node, "chen")];
    let team = AccountKind::Group(GroupInfo { members, ..GroupInfo::default() });
    add(&node, "team", &["team"], team).await;
    add_alias(&node, "anna", &["team"]).await;
    add_alias(&node, "desk", &["ben", "chen"]).await;
    add_alias(&node, "ben", &["desk"]).await;
    node.raise_level().await;
    let input = AliasConversionInput { address: None, dry_run: false };
    assert_eq!(convert(&context(&node, None), &input).await.unwrap().len(), 2);
    for name in ["anna", "ben"] {
        assert!(targets(&node, name).contains(&DeliveryTarget::Mailbox(id(&node, name))), "{name}");
    }
}

#[tokio::test]
async fn chosen_owner_keeps_the_address_unless_another_needs_it_as_a_name() {
    let node = previous_release().await;
    let (anna, ben) = (id(&node, "anna"), id(&node, "ben"));
    let members = GroupInfo { members: vec![ben], ..GroupInfo::default() };
    let group = add(&node, "copies", &["anna"], AccountKind::Group(members)).await;
    add_alias(&node, "anna", &["chen"]).await;
    node.raise_level().await;
    let admin = context(&node, None);
    let found = list(&admin);
    assert_eq!((found.len(), found[0].owners.len(), found[0].convertible), (1, 3, false));

    let choice = |owner: AccountId| AddressOwnerInput { address: "anna".into(), owner: owner.0 };
    let refusal = resolve(&admin, &choice(group)).await.unwrap_err().to_string();
    assert!(refusal.contains("rename the user first"), "{refusal}");
    resolve(&admin, &choice(anna)).await.unwrap();
    assert_eq!(targets(&node, "anna"), [DeliveryTarget::Mailbox(anna)]);
    assert!(list(&admin).is_empty());
}

#[tokio::test]
async fn deletion_of_a_user_does_not_resume_the_external_forward_of_an_alias() {
    let node = previous_release().await;
    add_alias(&node, "anna", &["ben", "home@remote.example"]).await;
    node.raise_level().await;
    let calendar = node.calendar_service(allow_all_recipients());
    let anna = id(&node, "anna").0;
    remove_user(&context(&node, None), &calendar, anna, &RemovalParams::default()).await.unwrap();
    assert_eq!(targets(&node, "anna"), [DeliveryTarget::Mailbox(id(&node, "ben"))]);
}
