//! Tests folders and mailboxes that are removed immediately and then erased in batches.

use std::{path::Path, time::Duration};

use posthouse_cluster::{Node, NodeId, NodeOptions};

use super::*;
use crate::{
    FolderUse, Refusal, Store, StoreOptions,
    machine::{BATCH_SIZE, fuzz},
};

/// Creates Ada's mailbox with `items` items in a new folder. Every second message is also in INBOX.
fn with_folder(name: &str, items: usize) -> TestBench {
    let mut bench = TestBench::with_ada();
    fill(&mut bench, name, items);
    bench
}

fn fill(bench: &mut TestBench, name: &str, items: usize) {
    bench.request_ok(Request::CreateFolder {
        mailbox: ADA,
        name: name.into(),
        purpose: FolderUse::None,
    });
    let texts: Vec<String> =
        (0..items).map(|number| format!("Subject: {number}\r\n\r\n")).collect();
    for texts in texts.chunks(1000) {
        let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
        bench.append(ADA, name, &texts);
        let shared: Vec<&str> = texts.into_iter().step_by(2).collect();
        bench.append(ADA, "INBOX", &shared);
    }
}

fn discard(name: &str) -> Request {
    Request::DiscardFolder { mailbox: ADA, name: name.into() }
}

fn usage(bench: &mut TestBench) -> u64 {
    match bench.request(Request::Quota { mailbox: ADA }) {
        Response::Quota { usage, .. } => usage.items,
        other => panic!("{other:?}"),
    }
}

#[test]
fn removed_folder_vanishes_at_once_and_is_erased_in_batches() {
    let many = BATCH_SIZE * 2 + 100;
    let mut bench = with_folder("big", many);
    let inbox = many / 2;
    let folder = bench.folder(ADA, "big").id;
    bench.request_ok(discard("big"));
    assert_eq!(usage(&mut bench), inbox as u64);
    let gone = Response::Refused(Refusal::NoSuchFolder);
    assert_eq!(bench.request(Request::Folder { mailbox: ADA, name: "big".into() }), gone);
    assert_eq!(bench.request(Request::Uids { mailbox: ADA, folder }), gone);
    assert_eq!(bench.row_count("items"), (many + inbox) as i64);
    // The name is free immediately, so it can be reused and removed again before the first folder
    // is erased.
    fill(&mut bench, "big", 2);
    bench.request_ok(discard("big"));
    let mut left = bench.row_count("items");
    loop {
        fuzz::check(bench.reader(), "while it is erased");
        bench = bench.restart();
        let more = bench.request(Request::Sweep);
        let now = bench.row_count("items");
        assert!(left - now <= BATCH_SIZE as i64, "{} at once", left - now);
        left = now;
        match more {
            Response::More(true) => {}
            Response::More(false) => break,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(left, inbox as i64 + 1);
    assert_eq!((bench.row_count("bodies"), bench.row_count("folders")), (inbox as i64, 6));
    fuzz::check(bench.reader(), "in the end");
    assert_eq!(bench.request(Request::Sweep), Response::More(false));
}

#[test]
fn removed_mailbox_is_erased_in_batches_while_it_is_recreated() {
    let mut bench = with_folder("big", BATCH_SIZE + 10);
    let before = bench.folder(ADA, "INBOX");
    bench.request_ok(Request::DiscardMailbox { mailbox: ADA });
    let mailbox = ADA;
    let absent = Response::Refused(Refusal::NoSuchMailbox(ADA));
    assert_eq!(bench.request(Request::Folders { mailbox }), absent);
    bench.request_ok(Request::BeginMailbox { mailbox, quota: Quota::default() });
    bench.append(ADA, "INBOX", &["Subject: 1\r\n\r\n"]);
    let after = bench.folder(ADA, "INBOX");
    assert!(after.uid_validity > before.uid_validity && after.id != before.id);
    assert_eq!(bench.row_count("mailboxes"), 2);
    while bench.request(Request::Sweep) == Response::More(true) {
        fuzz::check(bench.reader(), "while it is erased");
    }
    fuzz::check(bench.reader(), "in the end");
    let left = ["mailboxes", "folders", "items", "bodies", "mailbox_bodies"];
    assert_eq!(left.map(|table| bench.row_count(table)), [1, 6, 1, 1, 1]);
}

async fn open(folder: &Path) -> (Node, Store) {
    let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let (group, folder) = (GroupId(1), folder.join("store"));
    let options = StoreOptions { group, folder, bootstrap: true, readers: 1 };
    let store = Store::open(&node, options).await.unwrap();
    (node, store)
}

/// Counts the items in the database of a store, which may be running.
fn count_item_rows(folder: &Path) -> i64 {
    let db = Connection::open(folder.join("store/store.db")).unwrap();
    db.busy_timeout(Duration::from_secs(5)).unwrap();
    db.query_row("SELECT count(*) FROM items", [], |row| row.get(0)).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn store_sweeps_in_background_and_resumes_after_restart() {
    let folder = tempfile::tempdir().unwrap();
    for is_restarted in [false, true] {
        let (mut node, mut store) = open(folder.path()).await;
        let (mailbox, name) = (ADA, "big".to_owned());
        let messages = vec![new_item(b"Subject: x\r\n\r\n", 0, &[]); BATCH_SIZE + 300];
        for request in [
            Request::CreateMailbox { mailbox, quota: Quota::default() },
            Request::CreateFolder { mailbox, name: name.clone(), purpose: FolderUse::None },
            Request::Append { mailbox, folder: name.clone(), messages: messages.clone() },
            Request::Append { mailbox, folder: name, messages },
        ] {
            let response = store.request(request).await.unwrap();
            assert!(!matches!(response, Response::Refused(_)), "{response:?}");
        }
        if is_restarted {
            // The command bypasses the store handle, so that the background task is not notified.
            let call = Call { id: RequestId(1), at: Timestamp(1), request: discard("big") };
            let Ok(prepared) = prepare(call) else { panic!() };
            store.group().propose(prepared.command).await.unwrap();
            drop(store);
            node.shutdown().await.unwrap();
            assert!(count_item_rows(folder.path()) > 0);
            (node, store) = open(folder.path()).await;
        } else {
            store.request(discard("big")).await.unwrap();
        }
        let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
        while count_item_rows(folder.path()) > 0 {
            assert!(tokio::time::Instant::now() < deadline, "restarted: {is_restarted}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        drop(store);
        node.shutdown().await.unwrap();
    }
}
