//! Moves a mailbox while a client changes it, and compares it with a reference mailbox that never
//! moves.

use std::sync::Arc;

use parking_lot::Mutex;

use super::*;
use crate::MoveOutcome;

/// Lets the client make one change before each request of the driver, up to `changes` in total.
pub(super) fn run_client_during_move(
    cluster: &MockCluster,
    client: &Arc<Mutex<RandomClient>>,
    changes: usize,
) {
    let client = client.clone();
    client.lock().remaining_changes = changes;
    cluster.before_request(move |state| client.lock().step(state));
}

#[tokio::test]
async fn repeated_moves_are_transparent_to_active_client() {
    for seed in 0..4 {
        let cluster = MockCluster::new(3);
        let client = Arc::new(Mutex::new(RandomClient::new(&cluster, seed, ADA)));
        for (number, to) in [(1, 2), (2, 1), (3, 3), (4, 2), (5, 1)] {
            run_client_during_move(&cluster, &client, 60);
            let move_request = cluster.request_move(number, ADA, to);
            assert_eq!(
                cluster.drive_to_completion(move_request).await,
                MoveOutcome::Moved,
                "seed {seed}"
            );
            cluster.clear_hook();
            assert_eq!(cluster.with(|state| state.homes[&ADA]), to);
            client.lock().check_against_reference(&cluster);
            cluster.check_invariants();
        }
    }
}

#[tokio::test]
async fn move_completes_under_continuous_writes() {
    let cluster = MockCluster::new(2);
    let client = Arc::new(Mutex::new(RandomClient::new(&cluster, 7, ADA)));
    run_client_during_move(&cluster, &client, usize::MAX);
    let move_request = cluster.request_move(1, ADA, 2);
    assert_eq!(cluster.drive_to_completion(move_request).await, MoveOutcome::Moved);
    cluster.clear_hook();
    client.lock().check_against_reference(&cluster);
    cluster.check_invariants();
}

#[tokio::test]
async fn concurrent_moves_of_two_mailboxes_do_not_interfere() {
    let cluster = MockCluster::new(2);
    let client = |seed, mailbox| Arc::new(Mutex::new(RandomClient::new(&cluster, seed, mailbox)));
    let clients = [client(3, ADA), client(4, BOB)];
    let both = clients.clone();
    for client in &both {
        client.lock().remaining_changes = 100;
    }
    cluster.before_request(move |state| both.iter().for_each(|client| client.lock().step(state)));
    let move_requests = [cluster.request_move(1, ADA, 2), cluster.request_move(2, BOB, 2)];
    let ends = futures_util::future::join(
        cluster.drive_to_completion(move_requests[0]),
        cluster.drive_to_completion(move_requests[1]),
    );
    assert_eq!(ends.await, (MoveOutcome::Moved, MoveOutcome::Moved));
    cluster.clear_hook();
    for client in clients {
        client.lock().check_against_reference(&cluster);
    }
    cluster.check_invariants();
}
