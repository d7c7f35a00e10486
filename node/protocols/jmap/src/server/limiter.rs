//! Per-user concurrency limits on one node.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_directory::AccountId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The name of a kind of operation, and the number of such operations that one user may run
/// concurrently.
pub(crate) type ConcurrencyLimit = (&'static str, usize);

#[derive(Default)]
pub(crate) struct ConcurrencyLimiter(
    Mutex<HashMap<(AccountId, ConcurrencyLimit), Weak<Semaphore>>>,
);

impl ConcurrencyLimiter {
    /// Acquires a permit, or returns `None` after `timeout`. Browser tabs do not coordinate their
    /// requests, so a request above the limit waits instead of failing immediately.
    pub(crate) async fn acquire(
        &self,
        user: AccountId,
        limit: ConcurrencyLimit,
        timeout: Duration,
    ) -> Option<OwnedSemaphorePermit> {
        tokio::time::timeout(timeout, self.semaphore(user, limit).acquire_owned()).await.ok()?.ok()
    }

    fn semaphore(&self, user: AccountId, limit: ConcurrencyLimit) -> Arc<Semaphore> {
        let mut all = self.0.lock();
        all.get(&(user, limit)).and_then(Weak::upgrade).unwrap_or_else(|| {
            if all.len() == all.capacity() {
                all.retain(|_, semaphore| semaphore.strong_count() > 0);
            }
            let semaphore = Arc::new(Semaphore::new(limit.1));
            all.insert((user, limit), Arc::downgrade(&semaphore));
            semaphore
        })
    }
}
