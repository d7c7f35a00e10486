//! Changes of shares and delegates by the owner.

use posthouse_directory::{AccountState, Actor, Share, ShareAccess};
use posthouse_mailbox::{AccessError, AccessUpdate};

use crate::support::Fixture;

#[tokio::test]
async fn new_delegate_is_subscribed_to_a_folder_that_is_shared_again() {
    let fixture = Fixture::start(AccountState::SharedMailbox).await;
    let folder = fixture.folder("INBOX").await.id.0;
    let Fixture { node, team, ben } = fixture;
    node.change(Share::subscribe(ben, team, folder, Some(false))).await;

    let mut update = AccessUpdate::new(&node.directory, team, ben);
    update.add_delegate(None).unwrap();
    update.share(folder, Some(ShareAccess::Read)).unwrap();
    update.apply(Actor::Account(team), None).await.unwrap();

    assert_eq!(node.directory.delegates_of(team), [ben]);
    let access = node.directory.mailbox_access(ben, team).unwrap();
    assert!(access.has_explicit_share(folder));
    assert!(access.is_subscribed(folder));
}

#[tokio::test]
async fn delegate_must_be_another_account() {
    let Fixture { node, team, ben } = Fixture::start(AccountState::SharedMailbox).await;
    let update = |grantee| AccessUpdate::new(&node.directory, team, grantee);
    assert_eq!(update(team).add_delegate(None), Err(AccessError::Owner));
    assert_eq!(update(team).share(Share::ALL, Some(ShareAccess::Read)), Err(AccessError::Owner));
    assert_eq!(update(Share::EVERYBODY).add_delegate(None), Err(AccessError::NotAnAccount));
    assert_eq!(update(ben).remove_delegate(), Err(AccessError::NotDelegate));
}
