//! Tests the typed client against a store in a single-node Raft group.

use posthouse_cluster::{Environment, GroupId, Node, Timestamp};
use posthouse_store::{
    CallError, DEFAULT_OBJECT_FOLDERS, Flags, FolderId, FolderUse, ItemParts, Message, NewItem,
    ObjectKind, ObjectMetadata, ObjectPut, ObjectSelector, Precondition, Quota, Refusal, Request,
    RequestId, SpoolId, Stores, Uid, UidSet,
};
use tempfile::TempDir;

use crate::common::{mailbox, open};

/// Opens a store that contains `mailbox(0)`.
async fn open_stores() -> (TempDir, Node, Stores) {
    let dir = tempfile::tempdir().unwrap();
    let (node, store) = open(Environment::real(), dir.path()).await.unwrap();
    let stores = Stores::single(store);
    stores.mailbox(mailbox(0)).create(Quota::default()).await.unwrap();
    (dir, node, stores)
}

fn messages(count: usize) -> Vec<NewItem> {
    let message = Message("Subject: Hello\r\n\r\nHello\r\n".into());
    vec![NewItem { message, flags: Flags::default(), received: Timestamp(0) }; count]
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_are_errors() {
    let (_dir, node, stores) = open_stores().await;
    let client = stores.mailbox(mailbox(0));
    client.create(Quota { bytes: Some(1), items: None }).await.unwrap();
    for (error, expected) in [
        (stores.mailbox(mailbox(1)).quota().await.err(), Refusal::NoSuchMailbox(mailbox(1))),
        (client.create_folder("INBOX", FolderUse::None).await.err(), Refusal::FolderExists),
        (client.remove_folder("INBOX").await.err(), Refusal::FolderInUse),
        (client.append("INBOX", messages(1)).await.err(), Refusal::OverQuota(vec![mailbox(0)])),
        (client.remove_object_folder(FolderId(999)).await.err(), Refusal::NoSuchFolder),
        (stores.in_store(GroupId(1)).remove_spooled(SpoolId(7)).await.err(), Refusal::NotFound),
    ] {
        let Some(CallError::Refused(refusal)) = &error else { panic!("{expected}: {error:?}") };
        assert_eq!(*refusal, expected);
    }
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn items_are_read_across_pages() {
    let (_dir, node, stores) = open_stores().await;
    let client = stores.mailbox(mailbox(0));
    let first = client.append("INBOX", messages(Request::MAX_ITEMS)).await.unwrap();
    let second = client.append("INBOX", messages(2)).await.unwrap();
    let all = UidSet(vec![(1, Uid::MAX)]);
    let items = client.items(first.folder, all, ItemParts::default()).await.unwrap();
    let uids: Vec<_> = items.iter().map(|item| item.uid).collect();
    assert_eq!(uids, [first.uids, second.uids].concat());
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_in_a_default_folder_are_read_across_pages() {
    let (_dir, node, stores) = open_stores().await;
    let client = stores.mailbox(mailbox(0));
    let folders = client.object_folders_with_defaults(None).await.unwrap();
    assert_eq!(folders.len(), DEFAULT_OBJECT_FOLDERS.len());
    let folder = folders.iter().find(|folder| folder.purpose == FolderUse::Calendar).unwrap().id;
    let names = ["a", "b", "c", "d"];
    for name in names {
        let facts = ObjectMetadata {
            ident: name.into(),
            kind: ObjectKind::Event,
            first: 0,
            last: 1,
            flags: 0,
        };
        let object = Message(name.repeat(Request::MAX_CONTENT_BYTES / 2).into());
        let put = ObjectPut {
            folder,
            name: name.into(),
            object,
            facts,
            keep_schedule_tag: false,
            by: None,
            precondition: Precondition::NotExists,
            mail: Vec::new(),
        };
        client.put_object(put).await.unwrap();
    }
    let page = client.objects_page(folder, ObjectSelector::All, String::new(), true).await;
    assert!(page.unwrap().more);
    let objects = client.objects(folder, ObjectSelector::All, true).await.unwrap();
    assert_eq!(objects.iter().map(|object| object.row.name.as_str()).collect::<Vec<_>>(), names);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn write_with_a_fixed_request_id_takes_effect_once() {
    let (_dir, node, stores) = open_stores().await;
    let now = Environment::real().clock.now();
    for client in [
        stores.mailbox_once(mailbox(0), RequestId(1), now),
        stores.in_store_once(GroupId(1)).mailbox(mailbox(0)),
    ] {
        let appended = client.append("INBOX", messages(1)).await.unwrap();
        assert_eq!(client.append("INBOX", messages(1)).await.unwrap(), appended);
        assert_eq!(client.settle_append(appended.folder).await.unwrap(), Some(appended));
    }
    assert_eq!(stores.mailbox(mailbox(0)).folder("INBOX").await.unwrap().exists, 2);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn repetition_is_recognised_whatever_its_time() {
    let (_dir, node, stores) = open_stores().await;
    let now = Environment::real().clock.now().0;
    for at in [now, now + 3_600_000, now - 3_600_000] {
        let client = stores.mailbox_once(mailbox(0), RequestId(1), Timestamp(at));
        assert_eq!(client.append("INBOX", messages(1)).await.unwrap().uids, [1]);
    }
    assert_eq!(stores.mailbox(mailbox(0)).folder("INBOX").await.unwrap().exists, 1);
    node.shutdown().await.unwrap();
}
