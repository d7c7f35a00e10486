//! Tests moves with large folders, large bodies and many simultaneous changes.

use std::sync::Arc;

use parking_lot::Mutex;

use super::*;
use crate::{FlagChange, MoveOutcome};

/// The size of a large body. Four such bodies exceed one chunk of a move.
const LARGE_BODY_SIZE: usize = 5 << 18;

/// Appends 1,000 messages and copies them until `thousands` times as many have been added.
fn fill(bench: &mut TestBench, folder: &str, thousands: u32) {
    let messages =
        (0..1000).map(|number| new_item(format!("Subject: {number}\r\n\r\n").as_bytes(), 8, &[]));
    let (mailbox, to) = (ADA, folder.to_owned());
    bench.request_ok(Request::Append { mailbox, folder: to.clone(), messages: messages.collect() });
    let created = bench.folder(ADA, folder);
    let uids = UidSet(vec![(created.uid_next - 1000, created.uid_next - 1)]);
    for _ in 1..thousands {
        let (folder, uids, to) = (created.id, uids.clone(), to.clone());
        bench.request_ok(Request::Copy { mailbox, folder, uids, to });
    }
}

#[tokio::test]
async fn large_folder_moves_although_tombstones_are_pruned_meanwhile() {
    let cluster = MockCluster::new(2);
    cluster.with(|state| fill(state.bench(1), "INBOX", 20));
    let move_request = cluster.request_move(1, ADA, 2);
    let requests = Arc::new(Mutex::new(0));
    let count = requests.clone();
    cluster.before_request(move |state| {
        *count.lock() += 1;
        // Expunge every second item in the middle of the copy. This creates more tombstones than a
        // folder retains.
        if *count.lock() == 60 {
            let inbox = state.bench(1).folder(ADA, "INBOX").id;
            for part in 0..2 {
                let uids = (1..10_000).filter(|uid| uid % 2 == 0).map(|uid| uid + part * 10_000);
                let uids = Some(UidSet::from_uids(uids));
                state.bench(1).request_ok(Request::Expunge { mailbox: ADA, folder: inbox, uids });
            }
            for round in 0..3 {
                fill(state.bench(1), "INBOX", 10);
                let first = 20_000 + round * 10_000;
                let uids = (first..first + 10_000).filter(|uid| uid % 2 == 0);
                let uids = Some(UidSet::from_uids(uids));
                state.bench(1).request_ok(Request::Expunge { mailbox: ADA, folder: inbox, uids });
            }
        }
    });
    let inbox_state = |state: &mut mock_cluster::MockClusterState, store| {
        let inbox = state.bench(store).folder(ADA, "INBOX");
        (state.bench(store).uids(ADA, inbox.id), inbox)
    };
    let end = cluster.drive_to_completion(move_request).await;
    assert_eq!(end, MoveOutcome::Moved, "{:?}", cluster.with(|state| state.failures.clone()));
    cluster.clear_hook();
    assert!(*requests.lock() > 60);
    assert!(
        cluster.with(|state| state.request_names.contains(&"import uids")),
        "tombstones were forgotten"
    );
    let (uids, inbox) = cluster.with(|state| inbox_state(state, 2));
    assert_eq!(uids.len(), 25_002);
    assert_eq!(inbox.exists, 25_002);
    cluster.check_invariants();
}

#[tokio::test]
async fn large_and_shared_bodies_are_copied_intact_and_once() {
    let cluster = MockCluster::new(2);
    cluster.with(|state| {
        let quota = Quota::default();
        state.bench(1).request_ok(Request::CreateMailbox { mailbox: ADA, quota });
        for number in 0..4_u8 {
            let mut body = vec![b'a' + number; LARGE_BODY_SIZE];
            // Break the body into lines of normal length.
            body.iter_mut().skip(70).step_by(72).for_each(|byte| *byte = b'\n');
            let messages = vec![new_item(&body, 0, &[])];
            state.bench(1).request_ok(Request::Append {
                mailbox: ADA,
                folder: "Sent".into(),
                messages,
            });
        }
        let sent = state.bench(1).folder(ADA, "Sent").id;
        for _ in 0..50 {
            let (uids, to) = (UidSet(vec![(1, 4)]), "Archive".into());
            state.bench(1).request_ok(Request::Copy { mailbox: ADA, folder: sent, uids, to });
        }
        // The mailbox is now over quota, which must not prevent the move.
        let quota = Quota { bytes: Some(1), items: Some(1) };
        state.bench(1).request_ok(Request::CreateMailbox { mailbox: ADA, quota });
    });
    let (usage, path) = cluster.with(|state| {
        let usage = state.bench(1).request(Request::Quota { mailbox: ADA });
        (usage, state.bench(2).folder.path().join("bodies"))
    });
    let move_request = cluster.request_move(1, ADA, 2);
    assert_eq!(cluster.drive_to_completion(move_request).await, MoveOutcome::Moved);
    cluster.with(|state| {
        assert_eq!(state.bench(2).request(Request::Quota { mailbox: ADA }), usage);
        assert_eq!(state.bench(2).row_count("bodies"), 4);
        let archive = state.bench(2).folder(ADA, "Archive");
        assert_eq!(archive.exists, 200);
        for item in state.bench(2).items(ADA, archive.id).into_iter().take(4) {
            let body = Request::Body { mailbox: ADA, body: item.body };
            assert!(
                matches!(state.bench(2).request(body), Response::Body(body) if body.len() == LARGE_BODY_SIZE)
            );
        }
        let refused = state.bench(2).request(deliver(vec![local(ADA)], vec![], "x"));
        assert!(matches!(refused, Response::Refused(crate::Refusal::OverQuota(_))));
    });
    let files: u64 =
        std::fs::read_dir(path).unwrap().map(|file| file.unwrap().metadata().unwrap().len()).sum();
    assert!(
        files < 4 * LARGE_BODY_SIZE as u64 + 100_000,
        "bodies were sent more than once: {files}"
    );
    cluster.check_invariants();
}

#[tokio::test]
async fn folders_that_swap_names_during_move_arrive_correctly() {
    let cluster = MockCluster::new(2);
    let rename = |state: &mut mock_cluster::MockClusterState, from: &str, to: &str| {
        let (from, to) = (from.into(), to.into());
        state.bench(1).request_ok(Request::RenameFolder { mailbox: ADA, from, to });
    };
    cluster.with(|state| fill(state.bench(1), "Sent", 1));
    let move_request = cluster.request_move(1, ADA, 2);
    let mut requests = 0;
    cluster.before_request(move |state| {
        requests += 1;
        if requests == 7 {
            rename(state, "Sent", "x");
            rename(state, "Drafts", "Sent");
            rename(state, "x", "Drafts");
            rename(state, "INBOX", "old");
            let sent = state.bench(1).folder(ADA, "Drafts").id;
            state.bench(1).request_ok(Request::SetFlags {
                mailbox: ADA,
                folder: sent,
                uids: UidSet(vec![(1, 500)]),
                change: FlagChange::Replace,
                flags: flags(1, &["New"]),
                unchanged_since: None,
            });
        }
    });
    assert_eq!(cluster.drive_to_completion(move_request).await, MoveOutcome::Moved);
    cluster.clear_hook();
    cluster.with(|state| {
        let drafts = state.bench(2).folder(ADA, "Drafts");
        assert_eq!((drafts.exists, drafts.unseen), (1000, 500));
        assert_eq!(drafts.purpose, crate::FolderUse::Sent);
        assert_eq!(state.bench(2).folder(ADA, "Sent").purpose, crate::FolderUse::Drafts);
    });
    cluster.check_invariants();
}
