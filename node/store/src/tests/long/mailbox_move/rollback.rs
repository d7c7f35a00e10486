//! Tests the case in which an administrator recovers a store, or the directory, from a replica that
//! lacks the last steps of a move. No data may be lost, and the move must finish.

use std::{collections::VecDeque, sync::Arc};

use parking_lot::Mutex;

use super::{
    crashes::{is_read, move_request_names},
    *,
};
use crate::{MoveOutcome, MoveStatus};

#[tokio::test]
async fn store_rollback_during_move_loses_no_mailbox() {
    let names = move_request_names(3, 0).await;
    for (number, steps) in (1..=names.len()).flat_map(|number| [(number, 1), (number, 4)]) {
        // Only a sample of the read-only requests is tested.
        if is_read(names[number - 1]) && number % 9 > 0 {
            continue;
        }
        for store in [1, 2] {
            let what =
                format!("store {store}, {steps} steps before {number}, {}", names[number - 1]);
            let cluster = MockCluster::new(2);
            let client = Arc::new(Mutex::new(RandomClient::new(&cluster, 3, ADA)));
            let (mut copies, mut count) = (VecDeque::new(), 0);
            cluster.before_request(move |state| {
                count += 1;
                if count + steps >= number && count <= number {
                    copies.push_back(state.bench(store).copy_database());
                }
                if count == number {
                    let bench = state.benches.remove(&store).unwrap();
                    state.benches.insert(store, bench.roll_back(&copies[0]));
                }
            });
            let move_request = cluster.request_move(1, ADA, 2);
            assert_eq!(
                cluster.drive_to_completion(move_request).await,
                MoveOutcome::Moved,
                "{what}"
            );
            cluster.clear_hook();
            // The leader of the target store resumes a move that is unfinished in that store.
            assert_eq!(
                cluster.drive_to_completion(move_request).await,
                MoveOutcome::Moved,
                "{what}"
            );
            let mailboxes = cluster.with(|state| state.bench(2).row_count("mailboxes"));
            assert_eq!(mailboxes, 1, "{what}");
            client.lock().check_against_reference(&cluster);
            cluster.check_invariants();
        }
    }
}

#[tokio::test]
async fn rolled_back_directory_is_pointed_to_target_again() {
    let names = move_request_names(3, 0).await;
    let parted = names.iter().position(|name| *name == "part").unwrap() + 1;
    for number in parted..=names.len() {
        let what = format!("before {number}, {}", names[number - 1]);
        let cluster = MockCluster::new(2);
        let client = Arc::new(Mutex::new(RandomClient::new(&cluster, 3, ADA)));
        let move_request = cluster.request_move(1, ADA, 2);
        let mut count = 0;
        cluster.before_request(move |state| {
            count += 1;
            if count == number {
                state.moves.insert(move_request.id, (move_request, MoveStatus::Pending, false));
                state.homes.insert(ADA, 1);
            }
        });
        // The current driver knows how far the move got, but the next driver has only the directory
        // to go by.
        let _ = cluster.drive(move_request).await;
        cluster.clear_hook();
        assert_eq!(cluster.drive_to_completion(move_request).await, MoveOutcome::Moved, "{what}");
        client.lock().check_against_reference(&cluster);
        cluster.check_invariants();
    }
}

#[tokio::test]
async fn store_returning_after_long_outage_does_not_resurrect_mailbox() {
    // The user may have been removed in the meantime.
    for is_removed in [false, true] {
        let cluster = MockCluster::new(3);
        let client = Arc::new(Mutex::new(RandomClient::new(&cluster, 3, ADA)));
        let first = cluster.request_move(1, ADA, 2);
        cluster.drive_until(first, "erase").await;
        let second = cluster.request_move(2, ADA, 3);
        assert_eq!(cluster.drive_to_completion(second).await, MoveOutcome::Moved);
        cluster.with(|state| {
            // A store deletes its record of a move after 30 days.
            let path = state.bench(2).machine.path();
            let forget = "DELETE FROM arrivals";
            assert_eq!(rusqlite::Connection::open(path).unwrap().execute(forget, []), Ok(1));
            if is_removed {
                state.bench(3).request_ok(Request::RemoveMailbox { mailbox: ADA });
                state.homes.remove(&ADA);
            }
        });
        assert_eq!(cluster.drive_to_completion(first).await, MoveOutcome::Moved);
        if !is_removed {
            client.lock().check_against_reference(&cluster);
        }
        cluster.check_invariants();
    }
}

#[tokio::test]
async fn rolled_back_target_keeps_its_items_and_copies_unerased_ones() {
    let cluster = MockCluster::new(2);
    let move_request = cluster.request_move(1, ADA, 2);
    for (folder, count) in [("Archive", 1500), ("INBOX", 2500)] {
        cluster.with(|state| state.bench(1).append_many(ADA, folder, count));
    }
    let (mut copy, mut is_last) = (None, false);
    cluster.before_request(move |state| {
        let erased = state.request_names.iter().filter(|name| **name == "erase").count();
        match state.request_names.last() {
            // These messages are left for the final round, and the target has not yet recorded even
            // the progress of the first round.
            Some(&"mark switching") if !is_last => {
                is_last = true;
                state.bench(1).append(ADA, "INBOX", &["Subject: 1\r\n\r\n"; 3]);
                copy = Some(state.bench(2).copy_database());
            }
            Some(&"erase") if erased == 1 => {
                if let Some(copy) = copy.take() {
                    let bench = state.benches.remove(&2).unwrap();
                    state.benches.insert(2, bench.roll_back(&copy));
                }
            }
            _ => {}
        }
    });
    assert_eq!(cluster.drive_to_completion(move_request).await, MoveOutcome::Moved);
    cluster.clear_hook();
    cluster.with(|state| {
        assert!(state.request_names.iter().filter(|name| **name == "erase").count() > 1);
        let counts = ["Archive", "INBOX"].map(|name| state.bench(2).folder(ADA, name).exists);
        assert_eq!(counts, [1500, 2503]);
    });
    cluster.check_invariants();
}
