//! Groups concurrent deliveries, so that they share the syncs of the body log and the Raft log and
//! one database transaction.
//!
//! The logs batch only the writes that arrive during a sync. On a fast disk these are few, and the
//! fixed cost of each sync and transaction then limits the throughput. A batch holds at most half
//! of the concurrent deliveries, so that the other clients keep the processors busy, and a
//! sequential client does not wait.

use std::{pin::pin, time::Duration};

use futures_util::future::{Either, select};
use parking_lot::Mutex;
use posthouse_cluster::env::Clock;
use tokio::sync::{oneshot, watch};

/// The number of deliveries above which a larger batch saves little.
const MAX_BATCH_SIZE: usize = 8;
/// The maximum time that a delivery waits for others, before staging and again after it.
const MAX_DELAY: Duration = Duration::from_millis(5);

/// Forms the batches of one store.
#[derive(Default)]
pub(super) struct GroupCommit(Mutex<State>);

#[derive(Default)]
struct State {
    /// The number of deliveries that are waiting or being written.
    active: usize,
    /// The size at which the open batch starts. It grows with `active` and shrinks on a timeout.
    target_size: usize,
    open: Batch,
}

/// A batch that has not started yet. Dropping it starts its members.
#[derive(Default)]
struct Batch {
    waiting: Vec<oneshot::Sender<()>>,
    /// Each member holds a receiver until it has staged its body.
    staging: watch::Sender<()>,
}

/// A delivery in a batch, which counts as active until it is dropped.
pub(super) struct BatchMember<'a> {
    state: &'a Mutex<State>,
    staging: watch::Sender<()>,
    unstaged: Option<watch::Receiver<()>>,
}

impl GroupCommit {
    /// Adds a delivery to the open batch, and returns when that batch starts.
    pub(super) async fn join(&self, clock: &dyn Clock) -> BatchMember<'_> {
        let (start, started) = oneshot::channel();
        let member = {
            let mut state = self.0.lock();
            state.active += 1;
            state.target_size = state.target_size.max(state.active / 2).min(MAX_BATCH_SIZE);
            state.open.waiting.push(start);
            let staging = state.open.staging.clone();
            if state.open.waiting.len() >= state.target_size {
                state.open = Batch::default();
            }
            BatchMember { state: &self.0, unstaged: Some(staging.subscribe()), staging }
        };
        if let Either::Right(_) = select(started, clock.sleep(MAX_DELAY)).await {
            let mut state = self.0.lock();
            if state.open.staging.same_channel(&member.staging) {
                let incomplete = std::mem::take(&mut state.open);
                state.target_size = incomplete.waiting.len() * 3 / 4;
            }
        }
        member
    }
}

impl BatchMember<'_> {
    /// Reports that this member's body is staged and waits for those of the others, so that the
    /// commands are proposed together.
    pub(super) async fn finish_staging(&mut self, clock: &dyn Clock) {
        self.unstaged = None;
        select(pin!(self.staging.closed()), clock.sleep(MAX_DELAY)).await;
    }
}

impl Drop for BatchMember<'_> {
    fn drop(&mut self) {
        self.state.lock().active -= 1;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt, future::join_all};
    use posthouse_cluster::Environment;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn batch_size_follows_the_concurrency() {
        let (commit, clock) = (GroupCommit::default(), Environment::real().clock);
        let join = || Box::pin(commit.join(&*clock));
        let few: Vec<_> = (0..3).map(|_| join().now_or_never().unwrap()).collect();
        let mut fourth = join();
        assert!((&mut fourth).now_or_never().is_none());
        let fifth = join().now_or_never().unwrap();
        drop((few, fourth.now_or_never().unwrap(), fifth));

        // After the load has ended, only the first delivery waits for the timeout.
        let mut alone = join();
        assert!((&mut alone).now_or_never().is_none());
        drop(alone.await);
        let mut next = join().now_or_never().unwrap();
        assert!(next.finish_staging(&*clock).now_or_never().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn members_wait_for_staging_until_it_ends_fails_or_times_out() {
        let clock = Environment::real().clock;
        let commit = GroupCommit(Mutex::new(State { target_size: 4, ..State::default() }));
        let mut members = join_all((0..4).map(|_| commit.join(&*clock))).await.into_iter();
        let [mut first, mut second, mut third, failed] = [(); 4].map(|()| members.next().unwrap());
        first.finish_staging(&*clock).await;
        let mut waiting = pin!(second.finish_staging(&*clock));
        drop(failed);
        assert!((&mut waiting).now_or_never().is_none());
        assert!(third.finish_staging(&*clock).now_or_never().is_some());
        assert!(waiting.now_or_never().is_some());
    }
}
