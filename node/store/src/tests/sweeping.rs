//! Tests folders and mailboxes that are removed immediately and then erased in batches.

use std::{path::Path, time::Duration};

use posthouse_cluster::{Node, NodeId, NodeOptions};

use super::*;
use crate::{
    FolderUse, Refusal, Store, StoreOptions,
    machine::{PORTION, fuzz},
};

/// Creates Ada's mailbox with `items` items in a new folder. Every second message is also in INBOX.
fn with_folder(name: &str, items: usize) -> Bench {
    let mut bench = Bench::with_ada();
    fill(&mut bench, name, items);
    bench
}

fn fill(bench: &mut Bench, name: &str, items: usize) {
    bench.done(Request::CreateFolder { mailbox: ADA, name: name.into(), purpose: FolderUse::None });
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

fn usage(bench: &mut Bench) -> u64 {
    match bench.request(Request::Quota { mailbox: ADA }) {
        Response::Quota { usage, .. } => usage.items,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_removed_folder_is_gone_at_once_and_erased_in_portions_whatever_happens_between() {
    let many = PORTION * 2 + 100;
    let mut bench = with_folder("big", many);
    let inbox = many / 2;
    let folder = bench.folder(ADA, "big").id;
    bench.done(discard("big"));
    assert_eq!(usage(&mut bench), inbox as u64);
    let gone = Response::Refused(Refusal::NoSuchFolder);
    assert_eq!(bench.request(Request::Folder { mailbox: ADA, name: "big".into() }), gone);
    assert_eq!(bench.request(Request::Uids { mailbox: ADA, folder }), gone);
    assert_eq!(bench.rows("items"), (many + inbox) as i64);
    // The name is free immediately, so it can be reused and removed again before the first folder
    // is erased.
    fill(&mut bench, "big", 2);
    bench.done(discard("big"));
    let mut left = bench.rows("items");
    loop {
        fuzz::check(bench.reader(), "while it is erased");
        bench = bench.restart();
        let more = bench.request(Request::Sweep);
        let now = bench.rows("items");
        assert!(left - now <= PORTION as i64, "{} at once", left - now);
        left = now;
        match more {
            Response::More(true) => {}
            Response::More(false) => break,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(left, inbox as i64 + 1);
    assert_eq!((bench.rows("bodies"), bench.rows("folders")), (inbox as i64, 6));
    fuzz::check(bench.reader(), "in the end");
    assert_eq!(bench.request(Request::Sweep), Response::More(false));
}

#[test]
fn a_removed_mailbox_is_erased_in_portions_while_another_one_begins() {
    let mut bench = with_folder("big", PORTION + 10);
    let before = bench.folder(ADA, "INBOX");
    bench.done(Request::DiscardMailbox { mailbox: ADA });
    let mailbox = ADA;
    let absent = Response::Refused(Refusal::NoSuchMailbox(ADA));
    assert_eq!(bench.request(Request::Folders { mailbox }), absent);
    bench.done(Request::BeginMailbox { mailbox, quota: Quota::default() });
    bench.append(ADA, "INBOX", &["Subject: 1\r\n\r\n"]);
    let after = bench.folder(ADA, "INBOX");
    assert!(after.uid_validity > before.uid_validity && after.id != before.id);
    assert_eq!(bench.rows("mailboxes"), 2);
    while bench.request(Request::Sweep) == Response::More(true) {
        fuzz::check(bench.reader(), "while it is erased");
    }
    fuzz::check(bench.reader(), "in the end");
    let left = ["mailboxes", "folders", "items", "bodies", "mailbox_bodies"];
    assert_eq!(left.map(|table| bench.rows(table)), [1, 6, 1, 1, 1]);
}

async fn open(folder: &Path) -> (Node, Store) {
    let options = NodeOptions::alone(NodeId(1), folder.join("log"));
    let node = Node::open(Environment::real(), options).await.unwrap();
    let (group, folder) = (GroupId(1), folder.join("store"));
    let options = StoreOptions { group, folder, bootstrap: true, readers: 1 };
    let store = Store::open(&node, options).await.unwrap();
    (node, store)
}

/// Counts the items in the database of a store, which may be running.
fn items(folder: &Path) -> i64 {
    let db = Connection::open(folder.join("store/store.db")).unwrap();
    db.busy_timeout(Duration::from_secs(5)).unwrap();
    db.query_row("SELECT count(*) FROM items", [], |row| row.get(0)).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_erases_what_was_removed_by_itself_and_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    for is_restarted in [false, true] {
        let (mut node, mut store) = open(folder.path()).await;
        let (mailbox, name) = (ADA, "big".to_owned());
        let messages = vec![new_item(b"Subject: x\r\n\r\n", 0, &[]); PORTION + 300];
        for request in [
            Request::CreateMailbox { mailbox, quota: Quota::default() },
            Request::CreateFolder { mailbox, name: name.clone(), purpose: FolderUse::None },
            Request::Append { mailbox, folder: name.clone(), messages: messages.clone() },
            Request::Append { mailbox, folder: name, messages },
        ] {
            let answer = store.request(request).await.unwrap();
            assert!(!matches!(answer, Response::Refused(_)), "{answer:?}");
        }
        if is_restarted {
            // The command bypasses the store handle, so that the background task is not notified.
            let call = Call { id: RequestId(1), at: Timestamp(1), request: discard("big") };
            let Ok(prepared) = prepare(call) else { panic!() };
            store.group().propose(prepared.command).await.unwrap();
            drop(store);
            node.shutdown().await.unwrap();
            assert!(items(folder.path()) > 0);
            (node, store) = open(folder.path()).await;
        } else {
            store.request(discard("big")).await.unwrap();
        }
        let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
        while items(folder.path()) > 0 {
            assert!(tokio::time::Instant::now() < deadline, "restarted: {is_restarted}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        drop(store);
        node.shutdown().await.unwrap();
    }
}
