//! Tests who sees private messages, and that other users can neither read nor change them.

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, AccountState, Delegate, Share,
    ShareAccess::{Own, Read},
};
use posthouse_mailbox::{Destination, FlagUpdate, FolderRights};
use posthouse_store::{
    EditError, EmailEdit, FlagChange, Flags, Folder, FolderScope, ItemParts, Message, NewItem,
    RequestId, UidSet,
};
use posthouse_testkit::TestNode;

use crate::support::{DENIED, Fixture, outcome};

const OPEN: &str = "Subject: x\r\n\r\nx\r\n";
const PRIVATE: &str = "Subject: x\r\nSensitivity: Private\r\n\r\nx\r\n";

fn flag(system: u8) -> Flags {
    Flags { system, keywords: Vec::new() }
}

fn item(text: &'static str, system: u8) -> NewItem {
    NewItem { message: Message(text.into()), flags: flag(system), received: Timestamp(0) }
}

/// Starts a node on which `team` is a person.
async fn personal() -> Fixture {
    let node = TestNode::builder().users(&["team", "ben"]).start().await;
    let [team, ben] = ["team", "ben"].map(|name| AccountId(node.mailbox(name).0));
    Fixture { node, team, ben }
}

async fn add(test: &Fixture, folder: &str, items: Vec<NewItem>) -> Folder {
    test.store().append(folder, items).await.unwrap();
    test.folder(folder).await
}

async fn visible_count(test: &Fixture) -> u32 {
    let all = test.shared_view().all_folders(&test.node.stores).await.unwrap();
    all.iter().map(|folder| folder.exists).sum()
}

#[tokio::test]
async fn only_permitted_delegates_and_members_see_private_messages() {
    for (test, access, counts) in [
        (personal().await, Own, [1, 1, 2, 1]),
        (Fixture::start(AccountState::SharedMailbox).await, Read, [1, 2, 2, 1]),
    ] {
        add(&test, "INBOX", vec![item(OPEN, 0), item(PRIVATE, 0)]).await;
        test.grant(Share::ALL, Some(access)).await;
        let ben = Delegate { owner: test.team, delegate: test.ben };
        let changes = [ben.set(false), ben.grant(false), ben.grant(true), ben.set(false)];
        for (change, count) in changes.into_iter().zip(counts) {
            test.node.change(change).await;
            assert_eq!(visible_count(&test).await, count, "{access:?}");
            let view = test.shared_view();
            let is_permitted = count == 2 && !view.owner.is_shared_mailbox();
            assert_eq!(view.sync_validity(7) != 7, is_permitted, "{access:?}");
        }
    }
}

#[tokio::test]
async fn existing_and_later_messages_are_classified_across_batches() {
    let test = personal().await;
    test.grant(Share::ALL, Some(Read)).await;
    for expected in [100, 200] {
        let items = [PRIVATE, PRIVATE, OPEN].repeat(100).into_iter().map(|text| item(text, 0));
        add(&test, "INBOX", items.collect()).await;
        assert_eq!(visible_count(&test).await, expected);
    }
}

#[tokio::test]
async fn no_write_reaches_a_private_message() {
    let test = personal().await;
    let folder = add(&test, "Archive", vec![item(PRIVATE, 0), item(PRIVATE, Flags::DELETED)]).await;
    let all = UidSet::from_uids([1, 2]);
    let before = test.store().items(folder.id, all.clone(), ItemParts::default()).await.unwrap();
    test.grant(Share::ALL, Some(Own)).await;
    let view = test.shared_view();
    let writer = test.writer(&view);
    for target in [&view, &test.owner_view(test.ben)] {
        let to = Destination { view: target, name: "INBOX" };
        assert!(writer.copy_messages(&folder, &[1], to).await.unwrap().uids.is_empty());
        assert!(writer.move_messages(&folder, &[1], to).await.unwrap().uids.is_empty());
    }
    let seen = FlagUpdate::new(FlagChange::Add, flag(Flags::SEEN));
    writer.change_flags(&folder, &[1], seen).await.unwrap();
    writer.expunge_deleted(&folder, None).await.unwrap();
    writer.expunge_deleted(&folder, Some(vec![2])).await.unwrap();
    writer.delete_messages(&folder, &[1]).await.unwrap();
    let replaced = writer.replace_draft(&folder, 1, item(OPEN, Flags::DRAFT), RequestId(1)).await;
    assert_eq!(outcome(replaced), "Refused(PreconditionFailed)");
    assert_eq!(outcome(writer.delete_tree(folder.id).await), DENIED);
    let draft = vec![item(PRIVATE, Flags::DRAFT)];
    assert_eq!(outcome(writer.add_messages("Drafts", draft, None).await), DENIED);

    let emails = test.node.stores.emails(view.mailbox(), FolderScope::All);
    let id = emails.get_by_uid(folder.id, vec![1]).await.unwrap().value[0].id;
    let rights = FolderRights::load(&view, &test.node.stores).await.unwrap();
    let edited = writer.edit_emails(&rights, &[(id, EmailEdit::Destroy)], None).await.unwrap();
    assert_eq!(edited.value.outcomes, [Err(EditError::NotFound)]);
    assert_eq!(test.store().items(folder.id, all, ItemParts::default()).await.unwrap(), before);
}

#[tokio::test]
async fn draft_that_becomes_private_is_not_found_by_its_first_uid() {
    let test = personal().await;
    let folder = add(&test, "Drafts", vec![item(OPEN, Flags::DRAFT)]).await;
    let view = test.owner_view(test.team);
    let edit = item(PRIVATE, Flags::DRAFT);
    test.writer(&view).replace_draft(&folder, 1, edit, RequestId(1)).await.unwrap();
    for hides in [false, true] {
        let client = test.store().hiding_private(hides);
        let drafts = client.edited_drafts(folder.id, UidSet::from_uids([1])).await.unwrap();
        assert_eq!(drafts[0].1.is_none(), hides);
    }
}

#[tokio::test]
async fn activity_log_withholds_private_subjects() {
    let test = Fixture::start(AccountState::SharedMailbox).await;
    let items = [OPEN, PRIVATE, OPEN, PRIVATE].map(|text| item(text, 0));
    let folder = add(&test, "INBOX", items.into()).await;
    let view = test.owner_view(test.team);
    let writer = test.writer(&view);
    for uid in [1, 2] {
        writer.delete_messages(&folder, &[uid]).await.unwrap();
    }
    let rights = FolderRights::load(&view, &test.node.stores).await.unwrap();
    let emails = test.node.stores.emails(view.mailbox(), FolderScope::All);
    for uid in [3, 4] {
        let id = emails.get_by_uid(folder.id, vec![uid]).await.unwrap().value[0].id;
        writer.edit_emails(&rights, &[(id, EmailEdit::Destroy)], None).await.unwrap();
    }
    assert_eq!(test.activity_log().await, ["Deleted: x", "Deleted: (subject withheld)"].repeat(2));
}
