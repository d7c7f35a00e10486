//! Tests a store through its public handle, in a single-node Raft group.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use posthouse_store::{
    BodyHash, Event, Query, Quota, Request, Response, Store, StoreError, UidSet,
};

use crate::common;
use crate::common::{Action, Op, disk, folder, mailbox, open};

async fn create_mailboxes(store: &Store) {
    for writer in 0..common::WRITERS {
        let request = Request::BeginMailbox { mailbox: mailbox(writer), quota: Quota::default() };
        assert_eq!(store.request(request).await.unwrap(), Response::Done);
    }
}

fn hash(op: Op) -> BodyHash {
    BodyHash(*blake3::hash(&op.message()).as_bytes())
}

const SMALL: Op = Op { writer: 0, number: 1, action: Action::Small };
const LARGE: Op = Op { writer: 0, number: 2, action: Action::Large };
const DELIVERY: Op = Op { writer: 0, number: 3, action: Action::Deliver };

#[tokio::test(flavor = "multi_thread")]
async fn delivery_notifies_subscribers_and_can_be_searched_and_fetched() {
    let dir = tempfile::tempdir().unwrap();
    let (node, store) = open(disk::environment(), dir.path()).await.unwrap();
    create_mailboxes(&store).await;
    let mut events = store.events();
    let response = store.call(DELIVERY.call()).await.unwrap();
    assert!(matches!(response, Response::Accepted { spool: Some(_) }), "{response:?}");
    let inbox = folder(&store, 0, "INBOX").await.unwrap();
    let expected =
        Event::Folder { mailbox: mailbox(0), folder: inbox.id, modseq: inbox.highest_modseq };
    assert_eq!(events.recv().await.unwrap(), expected);
    let query = Query::Header("subject".into(), "0/3".into());
    let search = Request::Search { mailbox: mailbox(0), folder: inbox.id, query };
    let response = store.request(search).await.unwrap();
    let found = Response::Found { uids: UidSet::from_uids([1]), modseq: inbox.highest_modseq };
    assert_eq!(response, found);
    let body = store.request(Request::Body { mailbox: mailbox(1), body: hash(DELIVERY) }).await;
    assert_eq!(body.unwrap(), Response::Body(DELIVERY.message().into()));
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_duplicate_requests_are_applied_once() {
    let dir = tempfile::tempdir().unwrap();
    let (node, store) = open(disk::environment(), dir.path()).await.unwrap();
    create_mailboxes(&store).await;
    let calls = (0..8).map(|_| store.call(LARGE.call()));
    let answers = futures_util::future::try_join_all(calls).await.unwrap();
    assert!(answers.iter().all(|response| *response == answers[0]), "{answers:?}");
    assert_eq!(folder(&store, 0, "INBOX").await.unwrap().exists, 1);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_rejects_writes_and_still_serves_reads() {
    let dir = tempfile::tempdir().unwrap();
    let free = Arc::new(AtomicU64::new(u64::MAX));
    let (node, store) = open(disk::with_free_space(free.clone()), dir.path()).await.unwrap();
    create_mailboxes(&store).await;
    store.call(LARGE.call()).await.unwrap();
    free.store(Store::MIN_FREE_BYTES - 1, Ordering::SeqCst);
    let refused = store.call(SMALL.call()).await;
    assert!(matches!(refused, Err(StoreError::Storage(_))), "{refused:?}");
    let body = store.request(Request::Body { mailbox: mailbox(0), body: hash(LARGE) }).await;
    assert_eq!(body.unwrap(), Response::Body(LARGE.message().into()));
    free.store(u64::MAX, Ordering::SeqCst);
    let deadline = tokio::time::Instant::now() + std::time::Duration::from_secs(10);
    while let Err(error) = store.call(SMALL.call()).await {
        assert!(tokio::time::Instant::now() < deadline, "{error}");
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    assert_eq!(folder(&store, 0, "INBOX").await.unwrap().exists, 2);
    node.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_body_is_reported_and_repaired_when_stored_again() {
    let dir = tempfile::tempdir().unwrap();
    let (node, store) = open(disk::environment(), dir.path()).await.unwrap();
    create_mailboxes(&store).await;
    store.call(LARGE.call()).await.unwrap();
    let file = dir.path().join("store/bodies/00000001.v3.bodies");
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[500] ^= 1;
    std::fs::write(&file, bytes).unwrap();
    let read = Request::Body { mailbox: mailbox(0), body: hash(LARGE) };
    let damaged = store.request(read.clone()).await;
    assert!(matches!(damaged, Err(StoreError::Damaged(_))), "{damaged:?}");
    assert_eq!(store.scrub(None).await.unwrap().damaged.len(), 1);
    let Request::Append { .. } = LARGE.call().request else { panic!() };
    store.request(LARGE.call().request).await.unwrap();
    assert_eq!(store.request(read).await.unwrap(), Response::Body(LARGE.message().into()));
    node.shutdown().await.unwrap();
}
