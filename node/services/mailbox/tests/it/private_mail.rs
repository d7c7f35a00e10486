//! Tests who sees private messages, and that other users can neither read nor change them.

use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, AccountState, Delegate, Share,
    ShareAccess::{Own, Read},
};
use posthouse_mailbox::{Destination, FlagUpdate, FolderRights};
use posthouse_store::{
    EditError, EmailEdit, FlagChange, Flags, Folder, FolderScope, FolderUse, ItemParts, Message,
    NewItem, ObjectKind, ObjectMetadata, ObjectPut, Precondition, RequestId, UidSet,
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
            let is_exception = (count == 2) != view.owner.is_shared_mailbox();
            assert_eq!(view.sync_validity(7) != 7, is_exception, "{access:?}");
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
async fn earlier_messages_about_an_event_vanish_when_it_becomes_private() {
    const INVITATION: &str = "Content-Type: text/calendar\r\n\r\nUID:m\r\n";
    let test = personal().await;
    test.grant(Share::ALL, Some(Read)).await;
    let inbox = add(&test, "INBOX", vec![item(OPEN, 0), item(INVITATION, 0)]).await;
    let all = test.store().object_folders_with_defaults(None).await.unwrap();
    let folder = all.iter().find(|one| one.purpose == FolderUse::Calendar).unwrap().id;
    let event = |flags| ObjectPut {
        folder,
        name: "m.ics".into(),
        object: Message("event".into()),
        facts: ObjectMetadata {
            ident: "m".into(),
            kind: ObjectKind::Event,
            first: 0,
            last: 1,
            flags,
        },
        keep_schedule_tag: false,
        by: None,
        precondition: Precondition::None,
        mail: Vec::new(),
    };
    test.store().put_object(event(0)).await.unwrap();
    let reader = test.store().hiding_private(true);
    let emails = test.shared_view().emails(&test.node.stores, FolderScope::All);
    let seen = emails.get_by_uid(inbox.id, vec![2]).await.unwrap();
    let known = reader.uids(inbox.id).await.unwrap().modseq;
    assert_eq!((visible_count(&test).await, seen.value.len()), (2, 1));

    test.store().put_object(event(ObjectMetadata::PRIVATE)).await.unwrap();
    assert_eq!(visible_count(&test).await, 1);
    assert!(emails.get_by_uid(inbox.id, vec![2]).await.unwrap().value.is_empty());
    let changes = reader.changes(inbox.id, known).await.unwrap();
    assert!(changes.vanished == UidSet::from_uids([2]) && changes.modseq > known);
    assert!(reader.changes(inbox.id, changes.modseq).await.unwrap().vanished.is_empty());

    test.store().remove_object(folder, "m.ics", Precondition::None, Vec::new()).await.unwrap();
    add(&test, "INBOX", vec![item(OPEN, 0)]).await;
    assert_eq!(visible_count(&test).await, 2);
    assert!(emails.changes(seen.state.into(), 10).await.is_err());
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
