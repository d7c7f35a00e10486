//! Tests the move runner, which discovers moves, limits their concurrency and finishes interrupted
//! ones.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::{
    GroupId,
    env::{BoxFuture, Clock},
};

use super::*;
use crate::{MoveRunner, MoveStep, Pace, Places, RunnerOptions, StoreError};

async fn until(what: &str, mut reached: impl FnMut() -> bool) {
    let deadline = tokio::time::Instant::now() + Duration::from_secs(60);
    while !reached() {
        assert!(tokio::time::Instant::now() < deadline, "{what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn runner(world: &World, led: u64) -> MoveRunner {
    let places = Arc::new(world.clone());
    let options = RunnerOptions { at_once: 1, pace: Pace::default() };
    let led = Arc::new(move || vec![GroupId(led)]);
    MoveRunner::start(Environment::real(), places.clone(), places, led, options)
}

#[tokio::test]
async fn moves_that_were_asked_for_are_carried_out_and_cancelled_ones_are_tidied_up() {
    let world = World::new(3);
    let (ada, bob) = (world.wish(1, ADA, 2), world.wish(2, BOB, 3));
    world.with(|inner| inner.mark(bob.id, &Mark::Ending));
    // The leader of the other store has nothing to do.
    let idle = runner(&world, 2);
    let busy = runner(&world, 1);
    until("both are over", || {
        world.with(|inner| {
            inner.moves[&ada.id].1 == Standing::Moved && inner.moves[&bob.id].1 == Standing::Ended
        })
    })
    .await;
    until("nothing is left", || busy.progress().is_empty()).await;
    assert!(idle.progress().is_empty());
    world.check();
    idle.stop();
    busy.stop();
}

#[tokio::test]
async fn a_mailbox_that_was_left_frozen_by_a_move_that_is_over_is_used_again() {
    let world = World::new(2);
    let wish = world.wish(1, ADA, 2);
    world.with(|inner| {
        let (mailbox, id, to) = (ADA, wish.id, GroupId(2));
        let freeze = MoveStep::Freeze { id, since: 1000, items: 1, bytes: 1 };
        for step in [MoveStep::Leave { mailbox, id, to }, freeze] {
            inner.bench(1).done(Request::Moving(step));
        }
        // Another party ends the move, so the directory does not list it as open.
        inner.mark(id, &Mark::Failed("the account was removed".into()));
    });
    let runner = runner(&world, 1);
    let message = || deliver(vec![local(ADA)], vec![], "x");
    until("mail is taken again", || {
        let answer = world.with(|inner| inner.bench(1).request(message()));
        matches!(answer, Response::Accepted { .. })
    })
    .await;
    runner.stop();
}

/// Stores that respond to reads but never complete a move step.
struct Slow(World);

impl Places for Slow {
    fn call(&self, store: GroupId, call: Call) -> BoxFuture<Result<Response, StoreError>> {
        match call.request {
            Request::Moving(_) => Box::pin(std::future::pending()),
            _ => self.0.call(store, call),
        }
    }
}

#[tokio::test]
async fn of_the_many_moves_that_a_lost_store_leaves_some_are_ended_at_a_time() {
    let world = World::new(2);
    for number in 0..40 {
        let mailbox = MailboxId(Uuid::from_u128(number));
        world.with(|inner| inner.place.insert(mailbox, 1));
        world.wish(number, mailbox, 2);
    }
    world.with(|inner| inner.lose(2));
    let led = Arc::new(|| vec![GroupId(1)]);
    let (places, ledger) = (Arc::new(Slow(world.clone())), Arc::new(world));
    let options = RunnerOptions { at_once: 1, pace: Pace::default() };
    let runner = MoveRunner::start(Environment::real(), places, ledger, led, options);
    until("some are being ended", || !runner.progress().is_empty()).await;
    assert_eq!(runner.progress().len(), 17);
    runner.stop();
}

/// A clock that follows the Tokio runtime, so that a test can pause it.
struct Paused(tokio::time::Instant);

impl Clock for Paused {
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
async fn a_move_that_waits_for_a_store_ends_as_soon_as_that_is_given_up() {
    let world = World::new(2);
    let wish = world.wish(1, ADA, 2);
    world.with(|inner| inner.away.insert(2));
    let env =
        Environment { clock: Arc::new(Paused(tokio::time::Instant::now())), ..Environment::real() };
    let (places, options) = (Arc::new(world.clone()), RunnerOptions::default());
    let led = Arc::new(|| vec![GroupId(1)]);
    let runner = MoveRunner::start(env, places.clone(), places, led, options);
    // After this wait, the runner has backed off to one retry per minute.
    tokio::time::sleep(Duration::from_secs(400)).await;
    world.with(|inner| inner.lose(2));
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(world.with(|inner| inner.moves[&wish.id].1), Standing::Ended);
    runner.stop();
}
