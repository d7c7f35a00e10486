//! Limits the number of concurrent searches, each of which occupies a CPU.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use posthouse_directory::AccountId;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The maximum number of concurrent searches of one user, across all connections.
const OF_ONE: usize = 2;
/// The number of tracked users at which those without a running search are removed.
const TIDY: usize = 1_000;

/// The global and per-user semaphores of this node.
pub(super) struct Turns {
    all: Arc<Semaphore>,
    of: Mutex<HashMap<AccountId, Weak<Semaphore>>>,
}

/// The permission to run a search, which is released on drop.
#[derive(Debug)]
pub(super) struct Turn {
    _own: Option<OwnedSemaphorePermit>,
    _all: OwnedSemaphorePermit,
}

impl Turns {
    /// Allows `global` concurrent searches, but always more than one user can run.
    pub(super) fn new(all: usize) -> Self {
        let all = Arc::new(Semaphore::new(all.max(OF_ONE + 1)));
        Self { all, of: Mutex::default() }
    }

    /// Waits for a permit. The per-user permit is acquired first, so that one user's queued
    /// searches do not delay other users.
    pub(super) async fn take(&self, account: Option<AccountId>) -> Turn {
        let own = match account {
            Some(account) => self.own(account).acquire_owned().await.ok(),
            None => None,
        };
        loop {
            // The semaphore is never closed.
            if let Ok(all) = self.all.clone().acquire_owned().await {
                return Turn { _own: own, _all: all };
            }
        }
    }

    fn own(&self, account: AccountId) -> Arc<Semaphore> {
        let mut of = self.of.lock();
        if let Some(own) = of.get(&account).and_then(Weak::upgrade) {
            return own;
        }
        if of.len() >= TIDY {
            of.retain(|_, own| own.strong_count() > 0);
        }
        let own = Arc::new(Semaphore::new(OF_ONE));
        of.insert(account, Arc::downgrade(&own));
        own
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use posthouse_directory::fresh_id;

    use super::*;

    /// Returns a permit if one is available without waiting.
    async fn at_once(turns: &Turns, account: AccountId) -> Option<Turn> {
        let mut taken = pin!(turns.take(Some(account)));
        tokio::select! {
            biased;
            turn = &mut taken => Some(turn),
            () = std::future::ready(()) => None,
        }
    }

    #[tokio::test]
    async fn a_user_who_searches_much_waits_and_others_do_not() {
        let turns = Turns::new(4);
        let [anna, bob] = [AccountId(fresh_id()), AccountId(fresh_id())];
        let mut of_anna = Vec::new();
        for _ in 0..OF_ONE {
            of_anna.push(at_once(&turns, anna).await.unwrap());
        }
        assert!(at_once(&turns, anna).await.is_none());
        let of_bob = [at_once(&turns, bob).await.unwrap(), at_once(&turns, bob).await.unwrap()];
        let carl = AccountId(fresh_id());
        assert!(at_once(&turns, carl).await.is_none(), "four in all");
        of_anna.pop();
        assert!(at_once(&turns, anna).await.is_some());
        drop((of_anna, of_bob));
        for _ in 0..TIDY {
            drop(turns.own(AccountId(fresh_id())));
        }
        assert!(turns.of.lock().len() <= TIDY);
    }
}
