//! Limits the number of concurrent searches, each of which occupies a CPU.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    task::{Context, Waker},
};

use parking_lot::Mutex;
use posthouse_directory::AccountId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of concurrent searches of one user, across all connections.
const MAX_SEARCHES_PER_USER: usize = 2;
/// The maximum number of threads that [`SearchLimiter::spawn`] occupies.
const MAX_STARTING_SEARCHES: usize = 16;
/// The number of tracked users at which those without a running search are removed.
const PRUNE_THRESHOLD: usize = 1_000;

/// The global and per-user semaphores of this node.
pub(super) struct SearchLimiter {
    starting: Arc<Semaphore>,
    global: Arc<Semaphore>,
    per_user: Mutex<HashMap<AccountId, Weak<Semaphore>>>,
}

/// The permission to run a search, which is released on drop.
#[derive(Debug)]
pub(super) struct SearchPermit {
    _user: Option<OwnedSemaphorePermit>,
    _global: OwnedSemaphorePermit,
}

impl SearchLimiter {
    /// Creates a limiter for `global` concurrent searches. The limit is raised if necessary, so
    /// that one user can never hold all permits.
    pub(super) fn new(global: usize) -> Self {
        let global = Arc::new(Semaphore::new(global.max(MAX_SEARCHES_PER_USER + 1)));
        let starting = Arc::new(Semaphore::new(MAX_STARTING_SEARCHES));
        Self { starting, global, per_user: Mutex::default() }
    }

    /// Runs a search on the blocking pool until it first has to wait, and then on the async runtime,
    /// so that a slow client occupies no thread. Most searches never wait.
    ///
    /// Even quick searches would keep a runtime worker busy for its whole time slice. Another worker
    /// that it has preempted, and the connection that this worker holds, then wait for milliseconds.
    pub(super) fn spawn(&self, search: impl Future<Output = ()> + Send + 'static) {
        let (starting, mut search) = (self.starting.clone(), Box::pin(search));
        tokio::spawn(async move {
            let permit = starting.acquire_owned().await;
            tokio::task::spawn_blocking(move || {
                let _permit = permit;
                // No wake-up is lost, because the new task polls the search again at once.
                if search.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
                    tokio::spawn(search);
                }
            });
        });
    }

    /// Waits for a permit. The per-user permit is acquired first, so that one user's queued
    /// searches do not delay other users.
    pub(super) async fn acquire(&self, account: Option<AccountId>) -> SearchPermit {
        let user_permit = match account {
            Some(account) => self.user_semaphore(account).acquire_owned().await.ok(),
            None => None,
        };
        loop {
            // The semaphore is never closed.
            if let Ok(global) = self.global.clone().acquire_owned().await {
                return SearchPermit { _user: user_permit, _global: global };
            }
        }
    }

    fn user_semaphore(&self, account: AccountId) -> Arc<Semaphore> {
        let mut per_user = self.per_user.lock();
        if let Some(semaphore) = per_user.get(&account).and_then(Weak::upgrade) {
            return semaphore;
        }
        if per_user.len() >= PRUNE_THRESHOLD {
            per_user.retain(|_, semaphore| semaphore.strong_count() > 0);
        }
        let semaphore = Arc::new(Semaphore::new(MAX_SEARCHES_PER_USER));
        per_user.insert(account, Arc::downgrade(&semaphore));
        semaphore
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use posthouse_directory::new_id;

    use super::*;

    /// Returns a permit if one is available without waiting.
    async fn try_acquire(limiter: &SearchLimiter, account: AccountId) -> Option<SearchPermit> {
        let mut acquire = pin!(limiter.acquire(Some(account)));
        tokio::select! {
            biased;
            permit = &mut acquire => Some(permit),
            () = std::future::ready(()) => None,
        }
    }

    #[tokio::test]
    async fn searches_start_off_the_runtime_and_wait_without_a_thread() {
        let (limiter, runtime) = (SearchLimiter::new(4), std::thread::current().id());
        let (report, mut threads) = tokio::sync::mpsc::unbounded_channel();
        let resume = tokio_util::sync::CancellationToken::new();
        for _ in 0..=MAX_STARTING_SEARCHES {
            let (report, resume) = (report.clone(), resume.clone());
            limiter.spawn(async move {
                let started = async { report.send(std::thread::current().id()).unwrap() };
                tokio::join!(biased; resume.cancelled(), started);
                report.send(std::thread::current().id()).unwrap();
            });
        }
        for _ in 0..=MAX_STARTING_SEARCHES {
            assert_ne!(threads.recv().await.unwrap(), runtime);
        }
        resume.cancel();
        for _ in 0..=MAX_STARTING_SEARCHES {
            assert_eq!(threads.recv().await.unwrap(), runtime);
        }
    }

    #[tokio::test]
    async fn busy_user_waits_without_blocking_others() {
        let limiter = SearchLimiter::new(4);
        let [anna, bob] = [AccountId(new_id()), AccountId(new_id())];
        let mut anna_permits = Vec::new();
        for _ in 0..MAX_SEARCHES_PER_USER {
            anna_permits.push(try_acquire(&limiter, anna).await.unwrap());
        }
        assert!(try_acquire(&limiter, anna).await.is_none());
        let bob_permits =
            [try_acquire(&limiter, bob).await.unwrap(), try_acquire(&limiter, bob).await.unwrap()];
        let carl = AccountId(new_id());
        assert!(try_acquire(&limiter, carl).await.is_none(), "four in all");
        anna_permits.pop();
        assert!(try_acquire(&limiter, anna).await.is_some());
        drop((anna_permits, bob_permits));
        for _ in 0..PRUNE_THRESHOLD {
            drop(limiter.user_semaphore(AccountId(new_id())));
        }
        assert!(limiter.per_user.lock().len() <= PRUNE_THRESHOLD);
    }
}
