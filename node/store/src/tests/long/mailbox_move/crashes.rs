//! Drops each request of the move driver, or its response, in turn, and cancels the move at each
//! step.

use std::sync::Arc;

use parking_lot::Mutex;

use super::{model::run_client_during_move, *};
use crate::MoveOutcome;

/// Creates two stores and a client that makes `changes` changes during the move.
fn setup(seed: u64, changes: usize) -> (MockCluster, Arc<Mutex<RandomClient>>) {
    let cluster = MockCluster::new(2);
    let client = Arc::new(Mutex::new(RandomClient::new(&cluster, seed, ADA)));
    run_client_during_move(&cluster, &client, changes);
    (cluster, client)
}

pub(super) fn is_read(name: &str) -> bool {
    ["export", "read", "digests"].contains(&name)
}

/// Returns the names of the requests that a move sends when no fault occurs.
pub(super) async fn move_request_names(seed: u64, changes: usize) -> Vec<&'static str> {
    let (cluster, _) = setup(seed, changes);
    let move_request = cluster.request_move(1, ADA, 2);
    assert_eq!(cluster.drive(move_request).await, Ok(MoveOutcome::Moved));
    cluster.with(|state| state.request_names.clone())
}

#[tokio::test]
async fn move_resumes_after_driver_fails_at_any_request() {
    let names = move_request_names(1, 25).await;
    assert!(names.len() > 30, "{names:?}");
    for kind in ["leave", "arrive", "import items", "freeze", "mark moved", "part", "activate"] {
        assert!(names.contains(&kind), "{kind} is not tried: {names:?}");
    }
    for (number, name) in names.iter().enumerate() {
        // Only a sample of the read-only requests is tested.
        let faults = match is_read(name) {
            true if number % 4 == 0 => vec![Fault::Before(number + 1)],
            true => vec![],
            false => vec![Fault::Before(number + 1), Fault::After(number + 1)],
        };
        for fault in faults {
            let (cluster, client) = setup(1, 25);
            cluster.with(|state| state.fault = Some(fault));
            let move_request = cluster.request_move(1, ADA, 2);
            let first = cluster.drive(move_request).await;
            assert!(first.is_err(), "{name}, {fault:?}: {first:?}");
            let end = cluster.drive_to_completion(move_request).await;
            assert_eq!(end, MoveOutcome::Moved, "{name}, {fault:?}");
            cluster.clear_hook();
            client.lock().check_against_reference(&cluster);
            cluster.check_invariants();
        }
    }
}

#[tokio::test]
async fn cancelling_at_any_request_leaves_mailbox_in_correct_store() {
    let names = move_request_names(2, 15).await;
    let switched = names.iter().position(|name| *name == "mark moved").unwrap() + 1;
    for number in 1..=names.len() {
        // Only a sample of the read-only requests is tested.
        if is_read(names[number - 1]) && number % 3 > 0 {
            continue;
        }
        let (cluster, client) = setup(2, 15);
        let move_request = cluster.request_move(1, ADA, 2);
        let active_client = client.clone();
        let mut count = 0;
        cluster.before_request(move |state| {
            count += 1;
            if count == number {
                state.mark(move_request.id, &MoveTransition::Aborting);
            }
            active_client.lock().step(state);
        });
        let end = cluster.drive_to_completion(move_request).await;
        let expected = if number <= switched { MoveOutcome::NotMoved } else { MoveOutcome::Moved };
        assert_eq!(end, expected, "cancelled before question {number}, {}", names[number - 1]);
        cluster.clear_hook();
        client.lock().check_against_reference(&cluster);
        cluster.check_invariants();
        if end == MoveOutcome::NotMoved {
            assert_eq!(cluster.with(|state| state.bench(2).row_count("mailboxes")), 0);
        }
    }
}

#[tokio::test]
async fn cancelled_move_is_rolled_back_despite_lost_request() {
    for (cancelled, lost) in [(12, 14), (12, 15), (12, 16), (12, 17), (30, 31), (30, 32), (30, 33)]
    {
        for fault in [Fault::Before(lost), Fault::After(lost)] {
            let (cluster, client) = setup(4, 30);
            let move_request = cluster.request_move(1, ADA, 2);
            let active_client = client.clone();
            let mut count = 0;
            cluster.with(|state| state.fault = Some(fault));
            cluster.before_request(move |state| {
                count += 1;
                if count == cancelled {
                    state.mark(move_request.id, &MoveTransition::Aborting);
                }
                active_client.lock().step(state);
            });
            let end = cluster.drive_to_completion(move_request).await;
            assert_eq!(end, MoveOutcome::NotMoved, "{cancelled} {fault:?}");
            cluster.clear_hook();
            client.lock().check_against_reference(&cluster);
            cluster.check_invariants();
        }
    }
}

#[tokio::test]
async fn move_continues_after_stores_restart_at_any_request() {
    let names = move_request_names(5, 10).await;
    for number in (1..=names.len()).step_by(5) {
        let (cluster, client) = setup(5, 10);
        let move_request = cluster.request_move(1, ADA, 2);
        let active_client = client.clone();
        let mut count = 0;
        cluster.before_request(move |state| {
            count += 1;
            if count == number {
                for store in [1, 2] {
                    let bench = state.benches.remove(&store).unwrap();
                    state.benches.insert(store, bench.restart());
                }
            }
            active_client.lock().step(state);
        });
        assert_eq!(cluster.drive_to_completion(move_request).await, MoveOutcome::Moved, "{number}");
        cluster.clear_hook();
        client.lock().check_against_reference(&cluster);
        cluster.check_invariants();
    }
}
