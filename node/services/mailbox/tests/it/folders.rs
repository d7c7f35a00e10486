//! Tests the rights to change folders, and the effects on shares and subscriptions.

use posthouse_directory::{
    AccountId, AccountState, Share,
    ShareAccess::{Own, Read, Write},
    new_id,
};
use posthouse_mailbox::{NewFolder, Subscriptions};
use posthouse_store::FolderUse;

use crate::support::{DENIED, Fixture, HIDDEN, OK, PROTECTED, outcome};

#[tokio::test]
async fn only_a_manager_changes_folders() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    test.grant(test.create("Managed").await.id.0, Some(Own)).await;
    let folder = test.create("Managed/Work").await;
    for (access, expected) in
        [(None, HIDDEN), (Some(Read), DENIED), (Some(Write), DENIED), (Some(Own), OK)]
    {
        test.grant(folder.id.0, access).await;
        let view = test.shared_view();
        let writer = test.writer(&view);
        if expected != OK {
            let created = writer.add_folder("Managed/Work/New", NewFolder::default()).await;
            assert_eq!(outcome(created), DENIED, "{access:?}");
            let parent = test.folder("Managed").await;
            assert_eq!(outcome(writer.delete_tree(parent.id).await), DENIED, "{access:?}");
        }
        let outcomes = [
            outcome(writer.change_shares(&folder, &[(test.ben, Some(Own))]).await),
            outcome(writer.move_folder(folder.id, "Managed/Done").await),
            outcome(writer.delete_folder(folder.id, Subscriptions::Automatic).await),
        ];
        assert_eq!(outcomes, [expected; 3], "{access:?}");
    }
    assert_eq!(
        test.activity_log().await,
        ["Renamed the folder Managed/Work to Managed/Done", "Deleted the folder Managed/Done"]
    );
}

#[tokio::test]
async fn new_folders_inherit_shares_and_a_moved_private_folder_does_not() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    test.grant(test.create("Work").await.id.0, Some(Write)).await;
    let view = test.owner_view(test.team);
    let writer = test.writer(&view);
    writer.add_folder("Work/A/B", NewFolder::default()).await.unwrap();
    writer.move_folder(test.create("Private").await.id, "Work/C/Private").await.unwrap();
    for (name, expected) in [
        ("Work/A", Some(Write)),
        ("Work/A/B", Some(Write)),
        ("Work/C", Some(Write)),
        ("Work/C/Private", None),
    ] {
        assert_eq!(test.shared_view().folder_access(&test.folder(name).await), expected, "{name}");
    }
}

#[tokio::test]
async fn public_folders_are_readable_by_the_domain_and_have_no_special_use() {
    let test = Fixture::start(AccountState::PublicFolders).await;
    let view = test.owner_view(test.team);
    let writer = test.writer(&view);
    assert_eq!(outcome(writer.add_folder("Outside", NewFolder::default()).await), DENIED);
    // The root of the public folders exists only for the second folder.
    for name in ["Public/News", "Public/Offers"] {
        let new = NewFolder { purpose: FolderUse::Sent, ..NewFolder::default() };
        let folder = writer.add_folder(name, new).await.unwrap().folder;
        assert_eq!(folder.purpose, FolderUse::None);
        assert_eq!(test.shared_view().folder_access(&folder), Some(Read), "{name}");
    }
    assert_eq!(test.node.directory.shares_of(test.team).len(), 2);
}

#[tokio::test]
async fn special_use_and_quota_need_full_access() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    let work = test.create("Work").await.id.0;
    for (managed, name, is_allowed) in [(work, "Work/A", false), (Share::ALL, "Work/B", true)] {
        test.grant(managed, Some(Own)).await;
        let view = test.shared_view();
        let new = NewFolder { purpose: FolderUse::Sent, ..NewFolder::default() };
        let folder = test.writer(&view).add_folder(name, new).await.unwrap().folder;
        assert_eq!(folder.purpose == FolderUse::Sent, is_allowed, "{name}");
        assert_eq!(view.may_read_quota(), is_allowed, "{name}");
    }
}

#[tokio::test]
async fn inbox_stays_and_only_its_owner_moves_its_content() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    let inbox = test.fill("INBOX", 1).await.id;
    test.grant(Share::ALL, Some(Own)).await;
    for (view, expected) in [(test.shared_view(), DENIED), (test.owner_view(test.team), OK)] {
        let writer = test.writer(&view);
        assert_eq!(outcome(writer.move_folder(inbox, "Old").await), PROTECTED);
        assert_eq!(outcome(writer.delete_folder(inbox, Subscriptions::Manual).await), PROTECTED);
        assert_eq!(outcome(writer.move_inbox_content("Old").await), expected);
    }
    assert_eq!(test.folder("Old").await.exists, 1);
}

#[tokio::test]
async fn recursive_deletion_spares_default_folders() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    let view = test.owner_view(test.team);
    let writer = test.writer(&view);
    let old = test.create("Old").await.id;
    let other = test.create("Old/Z").await;
    for name in ["Drafts", "Sent", "Trash"] {
        let id = test.folder(name).await.id;
        writer.move_folder(id, &format!("Old/{name}")).await.unwrap();
        assert_eq!(outcome(writer.delete_tree(old).await), PROTECTED, "{name}");
        assert_eq!(outcome(writer.delete_subfolders(old).await), PROTECTED, "{name}");
        writer.delete_folder(id, Subscriptions::Automatic).await.unwrap();
    }
    assert_eq!(test.folder("Old/Z").await, other);
}

#[tokio::test]
async fn deleted_subfolders_leave_no_shares_or_subscriptions() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    let view = test.owner_view(test.team);
    let writer = test.writer(&view);
    let new = NewFolder { shares: vec![(test.ben, Some(Read))], ..NewFolder::default() };
    writer.add_folder("Old/A/B", new).await.unwrap();
    assert!(test.folder("Old/A").await.subscribed && test.folder("Old/A/B").await.subscribed);
    assert_eq!(test.node.directory.shares_of(test.team).len(), 1);

    writer.delete_subfolders(test.folder("Old").await.id).await.unwrap();
    let all = test.store().folders().await.unwrap();
    assert!(all.iter().all(|folder| !folder.name.starts_with("Old/")), "{all:?}");
    assert!(test.node.directory.shares_of(test.team).is_empty());
}

#[tokio::test]
async fn new_share_is_subscribed_and_shares_are_limited() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    let folder = test.create("Work").await;
    test.grant(folder.id.0, Some(Read)).await;
    test.writer(&test.shared_view()).set_subscription("Work", false).await.unwrap();
    let view = test.owner_view(test.team);
    let writer = test.writer(&view);
    writer.change_shares(&folder, &[(test.ben, Some(Write))]).await.unwrap();
    assert!(!test.shared_view().is_subscribed(&folder));
    for access in [None, Some(Read)] {
        writer.change_shares(&folder, &[(test.ben, access)]).await.unwrap();
    }
    assert!(test.shared_view().is_subscribed(&folder));

    let others: Vec<_> = (0..Share::MAX).map(|_| (AccountId(new_id()), Some(Read))).collect();
    assert_eq!(outcome(writer.change_shares(&folder, &others).await), "TooManyShares");
}
