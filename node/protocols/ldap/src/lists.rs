//! Sorted lists that clients scroll in (virtual list view): made once, kept until the directory changes.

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

/// Lists that are kept at a time; the one that was asked for longest ago gives way.
const MAX_LISTS: usize = 16;
/// A list that nobody has asked for in this time is given up.
const UNUSED: Duration = Duration::from_secs(600);

/// What a list is of: two searches that are alike in this see the same list.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ListKey {
    pub(crate) base: String,
    pub(crate) scope: LdapSearchScope,
    pub(crate) filter: LdapFilter,
    pub(crate) sort: Vec<SortKey>,
    pub(crate) language: String,
    /// Who asks, where that makes a difference: everybody else shares one list.
    pub(crate) viewer: Option<AccountId>,
    /// Which state of the viewer's own contacts it has.
    pub(crate) contacts: Vec<(FolderId, u32, ModSeq)>,
    /// The only domain that is shown, if it is one.
    pub(crate) domain: Option<DomainId>,
}

/// A list.
pub(crate) type List = Arc<Held<Entry>>;

/// A list that was asked for at some time.
struct Stored {
    key: ListKey,
    list: List,
    asked: Instant,
}

struct Kept {
    /// In the order in which they were asked for.
    lists: VecDeque<Stored>,
    updates: Receiver<Update>,
    /// Rises with each change of the directory.
    generation: u64,
}

/// The lists of one node. They give way to whatever else needs the shelf.
pub(crate) struct Lists {
    kept: Mutex<Kept>,
    shelf: Shelf,
}

impl Kept {
    /// Forgets everything if the directory has changed, and what nobody has asked for in a while.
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
    /// No lists yet; `shelf` bounds what they hold.
    pub(crate) fn new(directory: &Directory, shelf: Shelf) -> Self {
        let kept = Kept { lists: VecDeque::new(), updates: directory.updates(), generation: 0 };
        Self { kept: Mutex::new(kept), shelf }
    }

    /// Gives up what is not of use any more.
    pub(crate) fn tidy(&self, now: Instant) {
        self.kept.lock().follow(now);
    }

    /// The list of this key, if it is there; and the generation that a new one belongs to.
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

    /// Room on the shelf for so many entries of `owner`, or of everybody: lists that were asked for longest ago give
    /// way.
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

    /// Keeps a list that was made in a generation, if nothing has changed since. `None`: there is no room for it.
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
