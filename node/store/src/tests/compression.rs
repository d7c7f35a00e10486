//! Tests compression and garbage collection in a running store.

use std::{path::Path, time::Duration};

use base64::Engine as _;
use posthouse_cluster::{Node, NodeId, NodeOptions};
use rand::{Rng, SeedableRng, rngs::StdRng};

use super::*;
use crate::{BodyHash, Store, StoreOptions, Stores, bodylog::Effort};

const HEADER: &str = "Subject: figures\r\nContent-Transfer-Encoding: base64\r\n\r\n";

/// Returns a message with a file of random bytes.
pub(super) fn message(seed: u64, size: usize) -> Vec<u8> {
    let mut file = vec![0; size];
    StdRng::seed_from_u64(seed).fill_bytes(&mut file);
    let line = |bytes| base64::engine::general_purpose::STANDARD.encode(bytes) + "\r\n";
    (HEADER.to_owned() + &file.chunks(57).map(line).collect::<String>()).into_bytes()
}

pub(super) async fn open(folder: &Path) -> (Node, Store, Stores) {
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let (group, folder) = (GroupId(1), folder.join("store"));
    let options = StoreOptions { group, folder, bootstrap: true, readers: 1 };
    let store = Store::open(&node, options).await.unwrap();
    let retention = crate::DeletedItemRetention { days: 0, on_hold: false };
    let stores = Stores::single_with_retention(store.clone(), retention);
    stores.request(Request::BeginMailbox { mailbox: ADA, quota: Quota::default() }).await.unwrap();
    (node, store, stores)
}

pub(super) async fn append(stores: &Stores, messages: &[Vec<u8>]) -> FolderId {
    let messages = messages.iter().map(|message| new_item(message, 0, &[])).collect();
    match stores.request(Request::Append { mailbox: ADA, folder: "INBOX".into(), messages }).await {
        Ok(Response::Appended { folder, .. }) => folder,
        other => panic!("{other:?}"),
    }
}

/// Returns the bytes in the body log and in the database.
fn stored_bytes(folder: &Path) -> (usize, usize) {
    let files = std::fs::read_dir(folder.join("store/bodies")).unwrap().map(Result::unwrap);
    let files = files.filter(|file| file.path().extension() == Some("bodies".as_ref()));
    let sql = "SELECT coalesce(sum(length(bytes)), 0) FROM small_bodies";
    let db = Connection::open(folder.join("store/store.db")).unwrap();
    let inline: u32 = db.query_row(sql, [], |row| row.get(0)).unwrap();
    (files.map(|file| file.metadata().unwrap().len() as usize).sum(), inline as usize)
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_are_compressed_and_come_back_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let (_node, store, stores) = open(dir.path()).await;
    let compressed = [message(3, 6000), message(4, 200_000)];
    append(&stores, &compressed).await;
    let (logged, inline) = stored_bytes(dir.path());
    assert!(inline < compressed[0].len() * 8 / 10, "{inline}");
    assert!(logged < compressed[1].len() * 8 / 10, "{logged}");

    for message in &compressed {
        let (mailbox, body) = (ADA, BodyHash(*blake3::hash(message).as_bytes()));
        let found = stores.request(Request::Body { mailbox, body }).await.unwrap();
        assert_eq!(found, Response::Body(message.clone().into()));
        let start = if *message == compressed[1] { HEADER.as_bytes() } else { message };
        let found = stores.request(Request::Header { mailbox, body }).await.unwrap();
        assert_eq!(found, Response::Body(start.to_vec().into()));
        let found = stores.request(Request::Header { mailbox: BOB, body }).await.unwrap();
        assert!(matches!(found, Response::Refused(_)), "{found:?}");
    }
    let (unknown, medium) = (b"unknown".to_vec(), [message(5, 100_000)]);
    append(&stores, &medium).await;
    let ([small, large], [medium]) = (&compressed, &medium);
    let all = [small, &unknown, large, small, medium, medium, small];
    let bodies = all.map(|message| BodyHash(*blake3::hash(message).as_bytes())).to_vec();
    let found = stores.request(Request::Bodies { mailbox: ADA, bodies }).await.unwrap();
    // One message is too large, whatever its stored size, and the last exceeds the total.
    let is_returned = [true, false, false, true, true, true, false];
    let expected = all.iter().zip(is_returned).map(|(one, is)| is.then(|| one.to_vec().into()));
    assert_eq!(found, Response::Bodies(expected.collect()));
    assert_eq!(store.scrub(None).await.unwrap().intact, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn space_of_erased_messages_returns_to_the_file_system() {
    let dir = tempfile::tempdir().unwrap();
    let (_node, store, stores) = open(dir.path()).await;
    let sizes = [50_000, 50_000].into_iter().chain([10_000; 100]);
    let messages: Vec<_> = (0..).zip(sizes).map(|(seed, size)| message(seed, size)).collect();
    // One command would not hold all the small messages.
    append(&stores, &messages[..50]).await;
    let folder = append(&stores, &messages[50..]).await;
    let database_size = async || {
        store.group().checkpoint().await.unwrap();
        std::fs::metadata(dir.path().join("store/store.db")).unwrap().len()
    };
    let (logged, database) = (stored_bytes(dir.path()).0, database_size().await);

    let uids = UidSet::from_uids(2..=102);
    stores.request(Request::Remove { mailbox: ADA, folder, uids }).await.unwrap();
    let report = store.collect_garbage(Duration::ZERO, Effort::Thorough).await.unwrap();
    assert_eq!(report.bodies, 1);
    assert_eq!(stored_bytes(dir.path()).0, logged - report.bytes as usize);
    assert!(report.bytes > 50_000 && database_size().await < database - 1_000_000);
    let scrub = store.scrub(None).await.unwrap();
    assert_eq!((scrub.intact, scrub.missing.len()), (1, 0));
}
