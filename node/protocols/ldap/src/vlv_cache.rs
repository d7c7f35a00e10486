//! Caches the sorted lists of virtual list views (VLV) until the directory changes.

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

use ldap3_proto::proto::{LdapFilter, LdapSearchScope};
use parking_lot::Mutex;
use posthouse_directory::{AccountId, Directory, DirectoryUpdate, DomainId};
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use crate::{
    contacts::BookState,
    controls::SortKey,
    entry::TreeEntry,
    result_pool::{PoolError, PooledList, Reservation, ResultPool},
};

/// The maximum number of cached lists. The least recently used list is evicted first.
const MAX_LISTS: usize = 16;
/// A list that is unused for this long is evicted.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// Identifies a list. Searches with equal keys share one list.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct VlvCacheKey {
    pub(crate) base: String,
    pub(crate) scope: LdapSearchScope,
    pub(crate) filter: LdapFilter,
    pub(crate) sort: Vec<SortKey>,
    pub(crate) language: String,
    /// The bound user, if the result depends on the user. Otherwise all users share the list.
    pub(crate) viewer: Option<AccountId>,
    /// The viewer's personal address books, so that a change to the contacts changes the key.
    pub(crate) contacts: Vec<BookState>,
    /// The domain to which the list is restricted, if any.
    pub(crate) domain: Option<DomainId>,
}

pub(crate) type SortedList = Arc<PooledList<TreeEntry>>;

struct CachedList {
    key: VlvCacheKey,
    list: SortedList,
    last_used: Instant,
}

struct CacheState {
    /// The lists, least recently used first.
    lists: VecDeque<CachedList>,
    updates: Receiver<DirectoryUpdate>,
    /// Incremented whenever the directory changes.
    generation: u64,
}

/// The cached lists of one node. They are evicted when anything else needs capacity in the pool.
pub(crate) struct VlvCache {
    state: Mutex<CacheState>,
    pool: ResultPool,
}

impl CacheState {
    /// Clears the cache if the directory has changed, and evicts idle lists.
    fn invalidate(&mut self, now: Instant) {
        let mut changed = false;
        loop {
            match self.updates.try_recv() {
                Ok(DirectoryUpdate::Account(_) | DirectoryUpdate::Configuration) => changed = true,
                Ok(_) => {}
                Err(TryRecvError::Lagged(_)) => changed = true,
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        if changed {
            self.generation += 1;
            self.lists.clear();
        }
        let is_idle =
            |cached: &CachedList| now.saturating_duration_since(cached.last_used) >= IDLE_TIMEOUT;
        while self.lists.front().is_some_and(is_idle) {
            self.lists.pop_front();
        }
    }

    fn push(&mut self, key: VlvCacheKey, list: SortedList, now: Instant) {
        self.lists.push_back(CachedList { key, list, last_used: now });
    }
}

impl VlvCache {
    /// Creates an empty cache whose size is bounded by `pool`.
    pub(crate) fn new(directory: &Directory, pool: ResultPool) -> Self {
        let state =
            CacheState { lists: VecDeque::new(), updates: directory.updates(), generation: 0 };
        Self { state: Mutex::new(state), pool }
    }

    /// Evicts stale and idle lists.
    pub(crate) fn prune(&self, now: Instant) {
        self.state.lock().invalidate(now);
    }

    /// Returns the cached list for this key, if any, and the generation to pass to `insert`.
    pub(crate) fn get(&self, key: &VlvCacheKey, now: Instant) -> (Option<SortedList>, u64) {
        let mut state = self.state.lock();
        state.invalidate(now);
        let at = state.lists.iter().position(|cached| cached.key == *key);
        let found = at.and_then(|at| state.lists.remove(at));
        let list = found.map(|CachedList { key, list, .. }| {
            state.push(key, list.clone(), now);
            list
        });
        (list, state.generation)
    }

    /// Reserves pool capacity for `size` entries, evicting the least recently used lists if
    /// necessary. `owner` is `None` for a shared list.
    pub(crate) fn reserve_evicting(
        &self,
        size: usize,
        owner: Option<AccountId>,
        now: Instant,
    ) -> Result<Reservation, PoolError> {
        let mut state = self.state.lock();
        state.invalidate(now);
        loop {
            match self.pool.reserve(size, owner) {
                Err(PoolError::PoolExhausted) if state.lists.pop_front().is_some() => {}
                reserved => return reserved,
            }
        }
    }

    /// Caches a list, unless the directory has changed since `generation`, and returns it. Returns
    /// `None` if the pool has no capacity for it.
    pub(crate) fn insert(
        &self,
        key: VlvCacheKey,
        entries: Vec<TreeEntry>,
        generation: u64,
        now: Instant,
    ) -> Option<SortedList> {
        let reservation = self.reserve_evicting(entries.len(), None, now).ok()?;
        let list = PooledList::new(entries, reservation);
        let mut state = self.state.lock();
        state.invalidate(now);
        if state.generation == generation {
            if state.lists.len() >= MAX_LISTS {
                state.lists.pop_front();
            }
            state.push(key, list.clone(), now);
        }
        Some(list)
    }
}

#[cfg(test)]
mod tests;
