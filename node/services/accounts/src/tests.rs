//! Tests of the service without the API, whose own tests cover the individual rules.

use posthouse_api_types::{AccountInput, AccountStateInput, UserInput};
use posthouse_directory::{DomainId, Rights, User, new_id};
use posthouse_testkit::{TestNode, actor, allow_all_recipients};

use crate::{
    AccountError, AdminContext, Administrator, Conflict,
    removal::{RemovalParams, remove_user},
    user_state, users,
};

pub(crate) fn context(node: &TestNode, domain_scope: Option<DomainId>) -> AdminContext {
    let rights = if domain_scope.is_some() { Rights::OwnDomain } else { Rights::Full };
    AdminContext {
        directory: node.directory.clone(),
        auth: node.auth.clone(),
        stores: node.stores.clone(),
        env: node.env.clone(),
        caller: Administrator { actor: actor(), rights, domain_scope },
    }
}

#[tokio::test]
async fn new_user_has_a_mailbox_that_is_retained_after_removal() {
    let node = TestNode::builder().start().await;
    let admin = context(&node, None);
    let calendar = node.calendar_service(allow_all_recipients());
    let input = UserInput { account: AccountInput::named("anna"), ..UserInput::default() };
    let anna = users::create(&admin, input, &[]).await.unwrap().id;
    node.deliver(node.mailbox("anna"), b"Subject: Welcome\r\n\r\nHello\r\n").await;
    assert_eq!(node.inbox("anna").await.len(), 1);

    assert!(
        remove_user(&admin, &calendar, anna.0, &RemovalParams::default()).await.unwrap().is_none()
    );
    assert!(node.directory.account(anna).is_none());
    assert!(node.directory.retained_mailbox(anna).unwrap().is_some());
}

#[tokio::test]
async fn domain_administrator_is_limited_by_domain_and_rights() {
    let node = TestNode::builder().users(&["anna"]).start().await;
    let root = node.add_user("root", User { rights: Rights::Full, ..User::default() }).await;
    let anna = node.mailbox("anna").0;
    let local = context(&node, Some(node.domain));
    let foreign = context(&node, Some(DomainId(new_id())));
    let disable = AccountStateInput { enabled: false, because: String::new() };

    let result = user_state::set_state(&local, root.0, &disable).await;
    assert!(matches!(result, Err(AccountError::Forbidden(_))), "{result:?}");
    let result = user_state::set_state(&foreign, anna, &disable).await;
    assert!(matches!(result, Err(AccountError::NotFound { .. })), "{result:?}");
    user_state::set_state(&local, anna, &disable).await.unwrap();
}

#[tokio::test]
async fn transfer_prevents_the_removal_of_both_users() {
    let node = TestNode::builder().users(&["anna", "ben"]).start().await;
    let admin = context(&node, None);
    let calendar = node.calendar_service(allow_all_recipients());
    let anna = node.mailbox("anna").0;
    let ben = node.mailbox("ben").0;
    let transfer = RemovalParams { mail_to: Some(ben), ..RemovalParams::default() };
    assert!(remove_user(&admin, &calendar, anna, &transfer).await.unwrap().is_some());

    for (user, expected) in [(anna, Conflict::BeingRemoved), (ben, Conflict::TransferTarget)] {
        let error = remove_user(&admin, &calendar, user, &RemovalParams::default()).await.err();
        assert!(
            matches!(error, Some(AccountError::Conflict { kind, .. }) if kind == expected),
            "{error:?}"
        );
    }
}
