//! Loses a store permanently before each request of the move driver. The mailbox must continue with
//! the data that the other store has.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;

use super::{
    crashes::{is_read, move_request_names},
    mock_cluster::MockClusterState,
    *,
};
use crate::{BodyHash, FolderState, FolderUse, MoveChunk, MoveOutcome, MoveRequest, MoveStep};

/// The folders by name, each with its body hashes by UID.
type MailboxSnapshot = BTreeMap<String, (Folder, BTreeMap<Uid, BodyHash>)>;

fn snapshot(state: &mut MockClusterState, store: u64) -> MailboxSnapshot {
    let bench = state.bench(store);
    let Response::Folders(folders) = bench.request(Request::Folders { mailbox: ADA }) else {
        return MailboxSnapshot::new();
    };
    let contents = |folder: Folder| {
        let items = bench.items(ADA, folder.id).into_iter().map(|item| (item.uid, item.body));
        (folder.name.clone(), (folder, items.collect()))
    };
    folders.into_iter().map(contents).collect()
}

/// Runs a move and loses `store` before request `number`. Returns the state of the mailbox at that
/// moment and at the end.
async fn move_with_store_loss(
    store: u64,
    number: usize,
) -> (MockCluster, MailboxSnapshot, MailboxSnapshot) {
    let cluster = MockCluster::new(3);
    let client = Arc::new(Mutex::new(RandomClient::new(&cluster, 1, ADA)));
    client.lock().remaining_changes = 25;
    let before = Arc::new(Mutex::new(MailboxSnapshot::new()));
    let (latest, mut count) = (before.clone(), 0);
    cluster.before_request(move |state| {
        count += 1;
        if (number.saturating_sub(3)..=number).contains(&count) {
            let home = state.homes[&ADA];
            let current = snapshot(state, home);
            // For the duration of one command, no store serves the mailbox.
            if !current.is_empty() {
                *latest.lock() = current;
            }
        }
        if count == number {
            state.lose_store(store);
        }
        if state.lost.is_empty() {
            client.lock().step(state);
        }
    });
    let move_request = cluster.request_move(1, ADA, 2);
    cluster.drive_to_completion(move_request).await;
    cluster.clear_hook();
    let before = before.lock().clone();
    for mailbox in [ADA, BOB] {
        assert!(cluster.provision_mailbox(mailbox).await);
    }
    let after = cluster.with(|state| {
        let home = state.homes[&ADA];
        snapshot(state, home)
    });
    (cluster, before, after)
}

/// Checks that a client that caches items by folder, UIDVALIDITY and UID cannot mistake one message
/// for another.
fn assert_uids_not_reused(before: &MailboxSnapshot, after: &MailboxSnapshot, what: &str) {
    for (name, (folder, items)) in after {
        let Some((known, known_items)) = before.get(name) else { continue };
        if known.uid_validity == folder.uid_validity {
            assert!(folder.uid_next >= known.uid_next, "{what}: {name}");
            assert_eq!(items, known_items, "{what}: {name}");
        }
    }
}

fn body_hashes(mailbox: &MailboxSnapshot) -> Vec<BodyHash> {
    let mut all: Vec<_> = mailbox.values().flat_map(|(_, items)| items.values().copied()).collect();
    all.sort_unstable();
    all
}

#[tokio::test]
async fn store_loss_at_any_request_leaves_one_mailbox_with_surviving_data() {
    let names = move_request_names(1, 25).await;
    let at = |name: &str| names.iter().position(|known| *known == name).unwrap() + 1;
    let frozen = at("freeze");
    let (switched, parted, activated) = (at("mark moved"), at("part"), at("activate"));
    for number in 1..=names.len() {
        // Only a sample of the read-only requests is tested.
        if is_read(names[number - 1]) && number % 9 > 0 {
            continue;
        }
        for store in [1, 2] {
            let what = format!("store {store} before {number}, {}", names[number - 1]);
            let (cluster, before, after) = move_with_store_loss(store, number).await;
            assert_uids_not_reused(&before, &after, &what);
            assert!(after.contains_key("INBOX"), "{what}");
            let (had, has) = (body_hashes(&before), body_hashes(&after));
            let complete = match store {
                // Losing the source loses no mail once the directory points to the target.
                1 => number > switched,
                // Losing the target loses no mail until the mailbox becomes writable in the target.
                _ => number <= activated,
            };
            assert!(!complete || had == has, "{what}: {} of {}", has.len(), had.len());
            assert!(store == 2 || number <= frozen || !has.is_empty(), "{what}");
            let notifications = cluster.with(|state| std::mem::take(&mut state.notifications));
            match notifications.as_slice() {
                // Without a notification, even a client that caches UIDs must see no difference.
                [] => assert_eq!(before, after, "{what}"),
                [_] => assert!(
                    !complete || (store == 2 && number >= parted),
                    "{what}: {notifications:?}"
                ),
                _ => panic!("{what}: {notifications:?}"),
            }
            cluster.check_invariants();
            // No leftover state may block another move.
            let again = cluster.request_move(2, ADA, 3);
            assert_eq!(cluster.drive_to_completion(again).await, MoveOutcome::Moved, "{what}");
            cluster.check_invariants();
        }
    }
}

#[test]
fn partial_copy_is_salvaged_with_higher_modseqs() {
    let mut bench = TestBench::for_store(2);
    let (id, mailbox, from) = (MoveId(7), ADA, GroupId(1));
    let highest = 5 << 20;
    let folder = Folder {
        id: FolderId(1),
        name: "INBOX".into(),
        purpose: FolderUse::Inbox,
        subscribed: true,
        uid_validity: 1,
        uid_next: 9,
        highest_modseq: highest,
        exists: 0,
        unseen: 0,
        deleted: 0,
        size: 0,
    };
    let chunks = vec![MoveChunk::Folders(vec![FolderState { folder, horizon: 0, tombstones: 0 }])];
    bench.request_ok(Request::Moving(MoveStep::BeginImport { mailbox, id, from }));
    bench.request_ok(Request::Moving(MoveStep::Import { id, step: 1, chunks }));
    bench.request_ok(Request::Moving(MoveStep::Salvage { mailbox, lost: from }));
    assert!(bench.folder(ADA, "INBOX").highest_modseq > highest);
}

/// Moves Ada's mailbox from store 1 to store 2 and then to store 3. If `keep_old_copy` is set, the
/// first move stops before it erases the copy in store 1.
async fn moved_twice(keep_old_copy: bool) -> (MockCluster, MoveRequest) {
    let cluster = MockCluster::new(4);
    cluster.with(|state| state.bench(1).append(ADA, "INBOX", &["Subject: 1\r\n\r\n"]));
    let first = cluster.request_move(1, ADA, 2);
    match keep_old_copy {
        true => cluster.drive_until(first, "erase").await,
        false => assert_eq!(cluster.drive(first).await, Ok(MoveOutcome::Moved)),
    }
    let second = cluster.request_move(2, ADA, 3);
    assert_eq!(cluster.drive_to_completion(second).await, MoveOutcome::Moved);
    (cluster, first)
}

#[tokio::test]
async fn mailbox_lost_after_two_moves_is_reclaimed_by_original_store() {
    for keep_old_copy in [false, true] {
        let (cluster, first) = moved_twice(keep_old_copy).await;
        cluster.with(|state| state.homes.insert(ADA, 1));
        assert!(!cluster.provision_mailbox(ADA).await, "another store has it");
        cluster.with(|state| {
            state.lose_store(3);
            state.homes.insert(ADA, 1);
        });
        assert!(cluster.drive(first).await.is_err(), "it may be the last copy");
        assert!(cluster.provision_mailbox(ADA).await);
        assert_eq!(cluster.with(|state| state.notifications.len()), 1);
        let inbox = cluster.with(|state| state.bench(1).folder(ADA, "INBOX"));
        assert_eq!(inbox.exists, u32::from(keep_old_copy));
        cluster.check_invariants();
    }
}

#[tokio::test]
async fn old_copy_is_not_used_until_data_loss_is_reported() {
    let cluster = MockCluster::new(2);
    let move_request = cluster.request_move(1, ADA, 2);
    cluster.drive_until(move_request, "erase").await;
    cluster.with(|state| state.lose_store(2));
    assert!(!cluster.provision_mailbox(ADA).await);
    assert_eq!(cluster.drive(move_request).await, Ok(MoveOutcome::NotMoved));
    assert_eq!(cluster.with(|state| state.notifications.len()), 1);
    assert!(cluster.provision_mailbox(ADA).await);
    cluster.check_invariants();
}

#[tokio::test]
async fn old_copy_is_erased_after_later_move_or_cancellation() {
    for moved_on in [true, false] {
        let (cluster, first) = moved_twice(true).await;
        cluster.with(|state| {
            state.lose_store(2);
            if !moved_on {
                // At an older cluster level, the mailbox was recreated empty after store 3 was
                // lost.
                state.lose_store(3);
                state.homes.insert(ADA, 4);
            }
        });
        if !moved_on {
            assert!(cluster.provision_mailbox(ADA).await);
            let error = cluster.drive(first).await.unwrap_err().to_string();
            assert!(error.contains("until the move is cancelled"), "{error}");
            cluster.with(|state| state.moves.insert(first.id, (first, MoveStatus::Aborted, false)));
        }
        assert_eq!(cluster.drive(first).await, Ok(MoveOutcome::NotMoved));
        cluster.check_invariants();
    }
}

#[tokio::test]
async fn store_loss_does_not_resurrect_removed_mailbox() {
    for (before, lost) in [("freeze", 1), ("freeze", 2), ("erase", 1), ("erase", 2)] {
        let cluster = MockCluster::new(2);
        let move_request = cluster.request_move(1, ADA, 2);
        cluster.drive_until(move_request, before).await;
        cluster.with(|state| {
            let home = state.homes.remove(&ADA).unwrap();
            state.bench(home).request_ok(Request::RemoveMailbox { mailbox: ADA });
            state.mark(move_request.id, &MoveTransition::Failed("the account was removed".into()));
            state.lose_store(lost);
        });
        assert_eq!(
            cluster.drive(move_request).await,
            Ok(MoveOutcome::NotMoved),
            "{before}, {lost}"
        );
        assert!(cluster.provision_mailbox(BOB).await);
        cluster.check_invariants();
    }
}

#[tokio::test]
async fn recreated_mailbox_replaces_partly_removed_copy() {
    let cluster = MockCluster::new(2);
    cluster.with(|state| state.bench(1).append_many(ADA, "INBOX", 2500));
    let move_request = cluster.request_move(1, ADA, 2);
    cluster.before_request(move |state| match state.request_names.last() {
        Some(&"freeze") => drop(state.mark(move_request.id, &MoveTransition::Aborting)),
        Some(&"drop") => drop(state.unreachable.insert(2)),
        _ => {}
    });
    assert!(cluster.drive(move_request).await.is_err());
    cluster.clear_hook();
    cluster.with(|state| {
        state.unreachable.clear();
        state.lose_store(1);
        // A release that supports only older levels recreates the mailbox in this way.
        state.bench(2).request_ok(Request::CreateMailbox { mailbox: ADA, quota: Quota::default() });
    });
    assert_eq!(cluster.drive(move_request).await, Ok(MoveOutcome::NotMoved));
    assert!(cluster.provision_mailbox(BOB).await);
    cluster.check_invariants();
}
