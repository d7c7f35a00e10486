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
pub(crate) type Work = (&'static str, usize);

#[derive(Default)]
pub(crate) struct Turns(Mutex<HashMap<(AccountId, Work), Weak<Semaphore>>>);

impl Turns {
    /// Acquires a permit, or returns `None` after `timeout`. Browser tabs do not coordinate their
    /// requests, so a request above the limit waits instead of failing immediately.
    pub(crate) async fn take(
        &self,
        user: AccountId,
        work: Work,
        patience: Duration,
    ) -> Option<OwnedSemaphorePermit> {
        tokio::time::timeout(patience, self.of(user, work).acquire_owned()).await.ok()?.ok()
    }

    fn of(&self, user: AccountId, work: Work) -> Arc<Semaphore> {
        let mut all = self.0.lock();
        all.get(&(user, work)).and_then(Weak::upgrade).unwrap_or_else(|| {
            if all.len() == all.capacity() {
                all.retain(|_, turns| turns.strong_count() > 0);
            }
            let turns = Arc::new(Semaphore::new(work.1));
            all.insert((user, work), Arc::downgrade(&turns));
            turns
        })
    }
}
