//! Caches the sorted lists of virtual list views (VLV) until the directory changes.

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, Instant},
};

use ldap3_proto::proto::{LdapFilter, LdapSearchScope};
use parking_lot::Mutex;
use posthouse_directory::{AccountId, Directory, DomainId, Update};
use posthouse_store::{FolderId, ModSeq};
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use crate::{
    controls::SortKey,
    held::{Full, Held, Place, Shelf},
    tree::Entry,
};

/// The maximum number of cached lists. The least recently used list is evicted first.
const MAX_LISTS: usize = 16;
/// A list that is unused for this long is evicted.
const UNUSED: Duration = Duration::from_secs(600);

/// Identifies a list. Searches with equal keys share one list.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ListKey {
    pub(crate) base: String,
    pub(crate) scope: LdapSearchScope,
    pub(crate) filter: LdapFilter,
    pub(crate) sort: Vec<SortKey>,
    pub(crate) language: String,
    /// The bound user, if the result depends on the user. Otherwise all users share the list.
    pub(crate) viewer: Option<AccountId>,
    /// The version of the viewer's personal contacts in the list.
    pub(crate) contacts: Vec<(FolderId, u32, ModSeq)>,
    /// The domain to which the list is restricted, if any.
    pub(crate) domain: Option<DomainId>,
}

pub(crate) type List = Arc<Held<Entry>>;

struct Stored {
    key: ListKey,
    list: List,
    asked: Instant,
}

struct Kept {
    /// The lists, least recently used first.
    lists: VecDeque<Stored>,
    updates: Receiver<Update>,
    /// Incremented whenever the directory changes.
    generation: u64,
}

/// The cached lists of one node. They are evicted when anything else needs capacity in the pool.
pub(crate) struct Lists {
    kept: Mutex<Kept>,
    shelf: Shelf,
}

impl Kept {
    /// Clears the cache if the directory has changed, and evicts idle lists.
    fn follow(&mut self, now: Instant) {
        let mut changed = false;
        loop {
            match self.updates.try_recv() {
                Ok(Update::Account(_) | Update::Configuration) => changed = true,
                Ok(_) => {}
                Err(TryRecvError::Lagged(_)) => changed = true,
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            }
        }
        if changed {
            self.generation += 1;
            self.lists.clear();
        }
        let is_unused = |stored: &Stored| now.saturating_duration_since(stored.asked) >= UNUSED;
        while self.lists.front().is_some_and(is_unused) {
            self.lists.pop_front();
        }
    }

    fn store(&mut self, key: ListKey, list: List, now: Instant) {
        self.lists.push_back(Stored { key, list, asked: now });
    }
}

impl Lists {
    /// Creates an empty cache whose size is bounded by `pool`.
    pub(crate) fn new(directory: &Directory, shelf: Shelf) -> Self {
        let kept = Kept { lists: VecDeque::new(), updates: directory.updates(), generation: 0 };
        Self { kept: Mutex::new(kept), shelf }
    }

    /// Evicts stale and idle lists.
    pub(crate) fn tidy(&self, now: Instant) {
        self.kept.lock().follow(now);
    }

    /// Returns the cached list for this key, if any, and the generation to pass to `insert`.
    pub(crate) fn find(&self, key: &ListKey, now: Instant) -> (Option<List>, u64) {
        let mut kept = self.kept.lock();
        kept.follow(now);
        let at = kept.lists.iter().position(|stored| stored.key == *key);
        let found = at.and_then(|at| kept.lists.remove(at));
        let list = found.map(|Stored { key, list, .. }| {
            kept.store(key, list.clone(), now);
            list
        });
        (list, kept.generation)
    }

    /// Reserves pool capacity for `size` entries, evicting the least recently used lists if
    /// necessary. `owner` is `None` for a shared list.
    pub(crate) fn make_room(
        &self,
        size: usize,
        owner: Option<AccountId>,
        now: Instant,
    ) -> Result<Place, Full> {
        let mut kept = self.kept.lock();
        kept.follow(now);
        loop {
            match self.shelf.reserve(size, owner) {
                Err(Full::Shelf) if kept.lists.pop_front().is_some() => {}
                reserved => return reserved,
            }
        }
    }

    /// Caches a list, unless the directory has changed since `generation`, and returns it. Returns
    /// `None` if the pool has no capacity for it.
    pub(crate) fn keep(
        &self,
        key: ListKey,
        entries: Vec<Entry>,
        generation: u64,
        now: Instant,
    ) -> Option<List> {
        let place = self.make_room(entries.len(), None, now).ok()?;
        let list = Held::new(entries, place);
        let mut kept = self.kept.lock();
        kept.follow(now);
        if kept.generation == generation {
            if kept.lists.len() >= MAX_LISTS {
                kept.lists.pop_front();
            }
            kept.store(key, list.clone(), now);
        }
        Some(list)
    }
}

#[cfg(test)]
mod tests;
