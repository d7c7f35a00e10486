//! Tests the rights to change messages, repeated requests and the activity log.

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountState, Share,
    ShareAccess::{Read, Write},
};
use posthouse_mailbox::{Destination, FlagUpdate, FolderRights};
use posthouse_store::{
    EmailEdit, FlagChange, Flags, FolderScope, Message, NewItem, RequestId, Uid,
};

use crate::support::{DENIED, Fixture, HIDDEN, OK, outcome};

fn add_flag(system: u8) -> FlagUpdate {
    FlagUpdate::new(FlagChange::Add, Flags { system, keywords: Vec::new() })
}

#[tokio::test]
async fn every_change_of_messages_needs_write_access() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    let inbox = test.fill("INBOX", 5).await;
    let archive = test.fill("Archive", 2).await;
    test.grant(archive.id.0, Some(Write)).await;
    let message = Message("Subject: x\r\n\r\n".into());
    let new = NewItem { message, flags: Flags::default(), received: Timestamp(0) };
    for (access, copy, write) in
        [(None, HIDDEN, HIDDEN), (Some(Read), OK, DENIED), (Some(Write), OK, OK)]
    {
        assert_eq!(test.folder("INBOX").await.exists, 5);
        test.grant(inbox.id.0, access).await;
        let view = test.shared_view();
        let writer = test.writer(&view);
        let to_inbox = Destination { view: &view, name: "INBOX" };
        let to_archive = Destination { view: &view, name: "Archive" };
        assert_eq!(outcome(writer.copy_messages(&inbox, &[1], to_archive).await), copy);
        let outcomes = [
            outcome(writer.add_messages("INBOX", vec![new.clone()], None).await),
            outcome(writer.copy_messages(&archive, &[1], to_inbox).await),
            outcome(writer.move_messages(&archive, &[2], to_inbox).await),
            outcome(writer.change_flags(&inbox, &[1], add_flag(Flags::DELETED)).await),
            outcome(writer.expunge_deleted(&inbox, None).await),
            outcome(writer.delete_messages(&inbox, &[2]).await),
            outcome(writer.discard_draft(&inbox, 3, None).await),
            outcome(writer.move_messages(&inbox, &[4], to_archive).await),
            outcome(writer.move_message_once(&inbox, 5, to_archive, RequestId(1)).await),
        ];
        assert_eq!(outcomes, [write; 9], "{access:?}");
    }
    let remaining = test.store().uids(inbox.id).await.unwrap().uids;
    assert_eq!(Vec::from_iter(remaining.iter()), [6, 7, 8]);
}

#[tokio::test]
async fn activity_log_records_real_changes_outside_the_drafts_folder() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    let view = test.owner_view(test.team);
    let writer = test.writer(&view);
    let rights = FolderRights::load(&view, &test.node.stores).await.unwrap();
    let emails = test.node.stores.emails(view.mailbox(), FolderScope::All);
    let uids: Vec<Uid> = (1..=40).collect();
    for name in ["Drafts", "INBOX"] {
        let folder = test.fill(name, 30).await;
        writer.change_flags(&folder, &uids, add_flag(Flags::DRAFT)).await.unwrap();
        for flags in [Flags::ANSWERED, Flags::ANSWERED | Flags::SEEN] {
            writer.change_flags(&folder, &[1], add_flag(flags)).await.unwrap();
        }
        let trash = Destination { view: &view, name: "Trash" };
        writer.move_messages(&folder, &[1], trash).await.unwrap();
        let id = emails.get_by_uid(folder.id, vec![2]).await.unwrap().value[0].id;
        writer.edit_emails(&rights, &[(id, EmailEdit::Destroy)], None).await.unwrap();
        writer.delete_messages(&folder, &uids).await.unwrap();
    }
    assert_eq!(
        test.activity_log().await,
        ["Answered: x", "Moved to Trash: x", "Deleted: x", "Deleted: x (and 27 more)"]
    );
}

#[tokio::test]
async fn repeated_move_takes_effect_once_and_survives_a_full_mailbox() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    let inbox = test.fill("INBOX", 2).await;
    test.grant(Share::ALL, Some(Write)).await;
    let shared = test.shared_view();
    let own = test.owner_view(test.ben);
    let writer = test.writer(&shared);
    let within = Destination { view: &shared, name: "Archive" };
    let across = Destination { view: &own, name: "Archive" };

    test.node.create_mailbox(test.ben, Some(1)).await;
    let refused = outcome(writer.move_message_once(&inbox, 2, across, RequestId(2)).await);
    assert!(refused.contains("OverQuota"), "{refused}");
    test.node.create_mailbox(test.ben, None).await;

    for (uid, to, owner) in [(1, within, "team"), (2, across, "ben")] {
        let id = u128::from(uid);
        for _ in 0..2 {
            assert_eq!(writer.move_message_once(&inbox, uid, to, RequestId(id)).await.unwrap(), 1);
        }
        let other_request = writer.move_message_once(&inbox, uid, to, RequestId(id + 10)).await;
        assert_eq!(outcome(other_request), "Refused(NotFound)");
        assert_eq!(test.node.folder(owner, "Archive").await.len(), 1);
    }
    assert_eq!(test.activity_log().await, ["Moved to Archive: x", "Moved to another mailbox: x"]);
}
