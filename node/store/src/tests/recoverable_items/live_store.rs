//! Tests recoverable items in a running store.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use posthouse_cluster::{Node, NodeId, NodeOptions, network::NoNetwork};

use super::*;
use crate::{AuditLogQuery, Store, StoreLocator, StoreOptions, Stores};

struct MockDirectory {
    held: AtomicBool,
}

impl StoreLocator for MockDirectory {
    fn store_of(&self, _: MailboxId) -> GroupId {
        GroupId(1)
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        Vec::new()
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![GroupId(1)]
    }

    fn deleted_item_retention(&self, _: MailboxId) -> DeletedItemRetention {
        DeletedItemRetention { days: 7, on_hold: self.held.load(Ordering::Relaxed) }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_deleted_from_trash_are_recovered_to_their_origins() {
    let (dir, env) = (tempfile::tempdir().unwrap(), Environment::real());
    let options = NodeOptions::standalone(NodeId(1), dir.path().join("log"));
    let node = Node::open(env.clone(), options).await.unwrap();
    let (group, folder) = (GroupId(1), dir.path().join("store"));
    let options = StoreOptions { group, folder, bootstrap: true, readers: 1 };
    let directory = Arc::new(MockDirectory { held: false.into() });
    let stores = Stores::new(env, Arc::new(NoNetwork), directory);
    stores.add(Store::open(&node, options).await.unwrap());
    let client = stores.mailbox(ADA);
    client.create(Quota::default()).await.unwrap();
    for name in ["Work", "Work/Plans", "Workshop"] {
        client.create_folder(name, FolderUse::None).await.unwrap();
    }
    let id = async |name: &str| client.folder(name).await.unwrap().id;
    for name in ["INBOX", "Work/Plans", "Workshop", "Trash"] {
        client.append(name, vec![new_item(message(name).as_bytes(), 0, &[])]).await.unwrap();
    }
    client.move_items(id("INBOX").await, uid_set(&[1]), "Archive").await.unwrap();
    for name in ["Archive", "Work/Plans"] {
        client.move_items(id(name).await, uid_set(&[1]), "Trash").await.unwrap();
    }
    // Some clients move by copying and deleting.
    client.copy_items(id("Workshop").await, uid_set(&[1]), "Trash").await.unwrap();
    client.remove_items(id("Workshop").await, uid_set(&[1])).await.unwrap();
    for (from, to) in [("Work", "Jobs"), ("Jobs", "Projects")] {
        client.rename_folder(from, to).await.unwrap();
    }
    client.remove_items(id("Trash").await, uid_set(&[1, 2, 3, 4])).await.unwrap();

    let deleted = stores.recoverable_items(ADA, Default::default(), None, 1000).await.unwrap();
    let items = Some(deleted.items.iter().map(|item| item.id).collect());
    let filter = RecoverableFilter { items, ..RecoverableFilter::default() };
    let result = stores.recover_to_origins(ADA, filter, Duration::MAX).await.unwrap();
    assert_eq!(result.folders, ["Archive", "Projects/Plans", "Workshop", "Trash"]);
    assert_eq!(result.items, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn deletions_are_retained_and_expired_by_leader() {
    let (dir, env) = (tempfile::tempdir().unwrap(), Environment::real());
    let options = NodeOptions::standalone(NodeId(1), dir.path().join("log"));
    let node = Node::open(env.clone(), options).await.unwrap();
    let (group, folder) = (GroupId(1), dir.path().join("store"));
    let options = StoreOptions { group, folder, bootstrap: true, readers: 1 };
    let directory = Arc::new(MockDirectory { held: false.into() });
    let stores = Stores::new(env.clone(), Arc::new(NoNetwork), directory.clone());
    stores.add(Store::open(&node, options).await.unwrap());
    let (mailbox, name) = (ADA, "Caf\u{e9}".to_owned());
    stores.request(Request::BeginMailbox { mailbox, quota: Quota::default() }).await.unwrap();
    let append = async |folder: &str, count| {
        let messages =
            messages(count).iter().map(|text| new_item(text.as_bytes(), 0, &[])).collect();
        match stores.request(Request::Append { mailbox, folder: folder.into(), messages }).await {
            Ok(Response::Appended { folder, .. }) => folder,
            other => panic!("{other:?}"),
        }
    };
    let folder = append("INBOX", 3).await;
    let remove = |uid| stores.request(Request::Remove { mailbox, folder, uids: uid_set(&[uid]) });
    let recoverable =
        async || stores.recoverable_items(mailbox, Default::default(), None, 1000).await;

    stores
        .without_audit()
        .request(Request::Remove { mailbox, folder, uids: uid_set(&[1]) })
        .await
        .unwrap();
    Actor::server("clean-out").scope(remove(2)).await.unwrap();
    let items = recoverable().await.unwrap().items;
    assert_eq!((subjects(&items), items[0].by.as_str()), (vec!["n1"], "clean-out"));

    let purpose = FolderUse::None;
    stores
        .request(Request::ChangeFolder {
            mailbox,
            change: crate::FolderChange::Create { name: name.clone(), purpose },
        })
        .await
        .unwrap();
    append(&name, BATCH_SIZE + 1).await;
    // This is the decomposed (NFD) spelling that macOS sends.
    let request = Request::ChangeFolder {
        mailbox,
        change: crate::FolderChange::Discard { name: "Cafe\u{301}".into() },
    };
    assert_eq!(stores.request(request).await.unwrap(), Response::Done);
    let change = RecoverableChange::Recover { filter: pick_folder(&name), to: None };
    let taken = stores.recover_or_purge(mailbox, change, Duration::MAX).await.unwrap();
    assert_eq!((taken.items, taken.folders, taken.more), (501, vec![name], false));

    let after = |days| Timestamp(env.clock.now().0 + days * DAY_MILLIS);
    let run_maintenance = async |days| {
        while stores.led_stores().is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        stores.maintain_recoverable_items(after(days)).await;
        recoverable().await.unwrap().items.len()
    };
    assert_eq!(run_maintenance(6).await, 1);
    let old = stores.arrived_before(mailbox, folder, after(7)).await.unwrap();
    assert_eq!(old.uids, uid_set(&[3]));
    directory.held.store(true, Ordering::Relaxed);
    assert_eq!(run_maintenance(8).await, 1);
    directory.held.store(false, Ordering::Relaxed);
    assert_eq!(run_maintenance(8).await, 0);
    let audit_log =
        async || stores.audit_log(mailbox, AuditLogQuery::default()).await.unwrap().records;
    assert!(!audit_log().await.is_empty());
    run_maintenance(32).await;
    assert!(audit_log().await.is_empty());
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn stamp_from_the_future_does_not_block_expiry() {
    let dir = tempfile::tempdir().unwrap();
    let env = Environment::real();
    let options = NodeOptions::standalone(NodeId(1), dir.path().join("log"));
    let node = Node::open(env.clone(), options).await.unwrap();
    let folder = dir.path().join("store");
    let options = StoreOptions { group: GroupId(1), folder, bootstrap: true, readers: 1 };
    let directory = Arc::new(MockDirectory { held: false.into() });
    let stores = Stores::new(env.clone(), Arc::new(NoNetwork), directory);
    stores.add(Store::open(&node, options).await.unwrap());
    let after = |days: u64| Timestamp(env.clock.now().0 + days * DAY_MILLIS);
    let call = async |days, request| {
        stores.call(crate::Call { at: after(days), ..stores.new_call(request) }).await.unwrap()
    };
    let mailbox = ADA;
    call(0, Request::BeginMailbox { mailbox, quota: Quota::default() }).await;
    let messages = messages(3).iter().map(|text| new_item(text.as_bytes(), 0, &[])).collect();
    let appended = call(0, Request::Append { mailbox, folder: "INBOX".into(), messages }).await;
    let Response::Appended { folder, .. } = appended else { panic!("{appended:?}") };
    let change = RecoverableChange::RecordArrivals(Vec::new());
    call(4000, Request::ChangeRecoverable { mailbox, change }).await;
    call(4000, Request::Remove { mailbox, folder, uids: uid_set(&[1]) }).await;
    call(0, Request::Remove { mailbox, folder, uids: uid_set(&[2]) }).await;

    for (days, recoverable, aged) in [(0, 2, 1), (6, 2, 1), (8, 0, 1)] {
        while stores.led_stores().is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        stores.maintain_recoverable_items(after(days)).await;
        let page = stores.recoverable_items(mailbox, Default::default(), None, 10).await.unwrap();
        let old = stores.arrived_before(mailbox, folder, after(1)).await.unwrap();
        assert_eq!((page.items.len(), old.uids.count()), (recoverable, aged), "{days}");
    }
    node.shutdown().await.unwrap();
}
