//! Tests recoverable items in a running store.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use posthouse_cluster::{Node, NodeId, NodeOptions, network::Alone};

use super::*;
use crate::{BinError, Locate, Store, StoreOptions, Stores, TrailQuestion};

struct Directory {
    level: AtomicU32,
    held: AtomicBool,
}

impl Locate for Directory {
    fn store_of(&self, _: MailboxId) -> GroupId {
        GroupId(1)
    }

    fn replicas(&self, _: GroupId) -> Vec<NodeId> {
        Vec::new()
    }

    fn stores(&self) -> Vec<GroupId> {
        vec![GroupId(1)]
    }

    fn level(&self) -> u32 {
        self.level.load(Ordering::Relaxed)
    }

    fn keeping(&self, _: MailboxId) -> Keep {
        Keep { days: 7, held: self.held.load(Ordering::Relaxed) }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn from_its_level_on_no_caller_gets_past_the_bin_and_the_leader_empties_it() {
    let (place, env) = (tempfile::tempdir().unwrap(), Environment::real());
    let options = NodeOptions::alone(NodeId(1), place.path().join("log"));
    let node = Node::open(env.clone(), options).await.unwrap();
    let (group, folder) = (GroupId(1), place.path().join("store"));
    let options = StoreOptions { group, folder, bootstrap: true, readers: 1 };
    let directory = Arc::new(Directory { level: 11.into(), held: false.into() });
    let stores = Stores::new(env.clone(), Arc::new(Alone), directory.clone());
    stores.add(Store::open(&node, options).await.unwrap());
    let (mailbox, name) = (ADA, "Caf\u{e9}".to_owned());
    stores.request(Request::CreateMailbox { mailbox, quota: Quota::default() }).await.unwrap();
    let append = async |folder: &str, count| {
        let messages =
            letters(count).iter().map(|text| new_item(text.as_bytes(), 0, &[])).collect();
        match stores.request(Request::Append { mailbox, folder: folder.into(), messages }).await {
            Ok(Response::Appended { folder, .. }) => folder,
            other => panic!("{other:?}"),
        }
    };
    let folder = append("INBOX", 3).await;
    let remove = |uid| stores.request(Request::Remove { mailbox, folder, uids: set(&[uid]) });
    let bin = async || stores.binned(mailbox, Default::default(), None, 1000).await;

    remove(1).await.unwrap();
    assert!(matches!(bin().await, Err(BinError::TooEarly)));
    directory.level.store(12, Ordering::Relaxed);
    Actor::server("clean-out").does(remove(2)).await.unwrap();
    let items = bin().await.unwrap().items;
    assert_eq!((subjects(&items), items[0].by.as_str()), (vec!["n1"], "clean-out"));

    let purpose = FolderUse::None;
    stores.request(Request::CreateFolder { mailbox, name: name.clone(), purpose }).await.unwrap();
    append(&name, PORTION + 1).await;
    // This is the decomposed (NFD) spelling that macOS sends.
    let request = Request::RemoveFolder { mailbox, name: "Cafe\u{301}".into() };
    assert_eq!(stores.request(request).await.unwrap(), Response::Done);
    let change = BinChange::Recover { pick: from(&name), to: None };
    let taken = stores.take_from_bin(mailbox, change, Duration::MAX).await.unwrap();
    assert_eq!((taken.items, taken.folders, taken.more), (501, vec![name], false));

    let after = |days| Timestamp(env.clock.now().0 + days * DAY);
    let tend = async |days| {
        while stores.led_here().is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        stores.tend_bins(after(days)).await;
        bin().await.unwrap().items.len()
    };
    assert_eq!(tend(6).await, 1);
    let old = stores.entered_before(mailbox, folder, after(7)).await.unwrap();
    assert_eq!(old.uids, set(&[3]));
    directory.held.store(true, Ordering::Relaxed);
    assert_eq!(tend(8).await, 1);
    directory.held.store(false, Ordering::Relaxed);
    assert_eq!(tend(8).await, 0);
    let trail = async || stores.trail(mailbox, TrailQuestion::default()).await.unwrap().traces;
    assert!(!trail().await.is_empty());
    tend(32).await;
    assert!(trail().await.is_empty());
    node.shutdown().await.unwrap();
}
