//! Tests the move runner, which discovers moves, limits their concurrency and finishes interrupted
//! ones.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::{
    GroupId,
    env::{BoxFuture, Clock},
};

use super::*;
use crate::{MoveRateLimit, MoveRunner, MoveRunnerOptions, MoveStep, MoveTransport, StoreError};

async fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(tokio::time::Instant::now() < deadline, "{what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn start_runner(cluster: &MockCluster, led: u64) -> MoveRunner {
    let places = Arc::new(cluster.clone());
    let options = MoveRunnerOptions { concurrency: 1, rate_limit: MoveRateLimit::default() };
    let led = Arc::new(move || vec![GroupId(led)]);
    MoveRunner::start(Environment::real(), places.clone(), places, led, options)
}

#[tokio::test]
async fn runner_completes_requested_moves_and_cleans_up_cancelled_ones() {
    let cluster = MockCluster::new(3);
    let (ada, bob) = (cluster.request_move(1, ADA, 2), cluster.request_move(2, BOB, 3));
    cluster.with(|state| state.mark(bob.id, &MoveTransition::Aborting));
    // The leader of the other store has nothing to do.
    let idle = start_runner(&cluster, 2);
    let busy = start_runner(&cluster, 1);
    wait_until("both are over", || {
        cluster.with(|state| {
            state.moves[&ada.id].1 == MoveStatus::Moved
                && state.moves[&bob.id].1 == MoveStatus::Aborted
        })
    })
    .await;
    wait_until("nothing is left", || busy.progress().is_empty()).await;
    assert!(idle.progress().is_empty());
    cluster.check_invariants();
    idle.stop();
    busy.stop();
}

#[tokio::test]
async fn runner_unfreezes_mailbox_left_frozen_by_ended_move() {
    let cluster = MockCluster::new(2);
    let move_request = cluster.request_move(1, ADA, 2);
    cluster.with(|state| {
        let (mailbox, id, to) = (ADA, move_request.id, GroupId(2));
        let freeze = MoveStep::Freeze { id, since: 1000, items: 1, bytes: 1 };
        for step in [MoveStep::BeginExport { mailbox, id, to }, freeze] {
            state.bench(1).request_ok(Request::Moving(step));
        }
        // Another party ends the move, so the directory does not list it as open.
        state.mark(id, &MoveTransition::Failed("the account was removed".into()));
    });
    let runner = start_runner(&cluster, 1);
    let message = || deliver(vec![local(ADA)], vec![], "x");
    wait_until("mail is taken again", || {
        let response = cluster.with(|state| state.bench(1).request(message()));
        matches!(response, Response::Accepted { .. })
    })
    .await;
    runner.stop();
}

/// Stores that respond to reads but never complete a move step.
struct StalledStores(MockCluster);

impl MoveTransport for StalledStores {
    fn call(&self, store: GroupId, call: Call) -> BoxFuture<Result<Response, StoreError>> {
        match call.request {
            Request::Moving(_) => Box::pin(std::future::pending()),
            _ => self.0.call(store, call),
        }
    }
}

#[tokio::test]
async fn runner_limits_concurrent_cleanups_after_store_loss() {
    let cluster = MockCluster::new(2);
    for number in 0..40 {
        let mailbox = MailboxId(Uuid::from_u128(number));
        cluster.with(|state| state.homes.insert(mailbox, 1));
        cluster.request_move(number, mailbox, 2);
    }
    cluster.with(|state| state.lose_store(2));
    let led = Arc::new(|| vec![GroupId(1)]);
    let (places, ledger) = (Arc::new(StalledStores(cluster.clone())), Arc::new(cluster));
    let options = MoveRunnerOptions { concurrency: 1, rate_limit: MoveRateLimit::default() };
    let runner = MoveRunner::start(Environment::real(), places, ledger, led, options);
    wait_until("some are being ended", || !runner.progress().is_empty()).await;
    assert_eq!(runner.progress().len(), 17);
    runner.stop();
}

/// A clock that follows the Tokio runtime, so that a test can pause it.
struct TokioClock(tokio::time::Instant);

impl Clock for TokioClock {
    fn now(&self) -> Timestamp {
        Timestamp(1_700_000_000_000)
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<()> {
        Box::pin(tokio::time::sleep(duration))
    }
}

#[tokio::test(start_paused = true)]
async fn waiting_move_ends_as_soon_as_store_is_declared_lost() {
    let cluster = MockCluster::new(2);
    let move_request = cluster.request_move(1, ADA, 2);
    cluster.with(|state| state.unreachable.insert(2));
    let env = Environment {
        clock: Arc::new(TokioClock(tokio::time::Instant::now())),
        ..Environment::real()
    };
    let (places, options) = (Arc::new(cluster.clone()), MoveRunnerOptions::default());
    let led = Arc::new(|| vec![GroupId(1)]);
    let runner = MoveRunner::start(env, places.clone(), places, led, options);
    // After this wait, the runner has backed off to one retry per minute.
    tokio::time::sleep(Duration::from_secs(400)).await;
    cluster.with(|state| state.lose_store(2));
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(cluster.with(|state| state.moves[&move_request.id].1), MoveStatus::Aborted);
    runner.stop();
}
