//! Caches the results of searches by system flags, which clients repeat to poll a folder. A cached
//! result is returned without a hand-off to a reader thread.
//!
//! Reads remain linearisable: the state machine sends the events of a change before the change
//! counts as applied, and each lookup first processes all events that have been sent.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use posthouse_cache::Cache;
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use crate::{Event, FolderId, MailboxId, Query, Response};

const MAX_MAILBOXES: usize = 1024;
const MAX_SEARCHES_PER_MAILBOX: usize = 8;
/// A search with more criteria is not cached.
const MAX_CRITERIA: usize = 8;
/// A result with more UID ranges is not cached.
const MAX_RANGES: usize = 128;

pub(super) struct FlagSearchCache(Mutex<State>);

struct State {
    events: Receiver<Event>,
    mailboxes: Cache<MailboxId, Vec<(FolderId, Query, CacheSlot)>, MAX_MAILBOXES>,
}

/// The place for one result. It is registered before the database is read, so that a change during
/// the search removes it from the cache.
#[derive(Clone, Default)]
pub(super) struct CacheSlot(Arc<OnceLock<Response>>);

impl CacheSlot {
    pub(super) fn get(&self) -> Option<Response> {
        self.0.get().cloned()
    }

    pub(super) fn set(&self, response: &Response) {
        if matches!(response, Response::Found { uids, .. } if uids.0.len() <= MAX_RANGES) {
            self.0.get_or_init(|| response.clone());
        }
    }
}

impl FlagSearchCache {
    pub(super) fn new(events: Receiver<Event>) -> Self {
        Self(Mutex::new(State { events, mailboxes: Cache::default() }))
    }

    /// Returns the slot of a search, or `None` if this kind of search is not cached.
    pub(super) fn slot(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        query: &Query,
    ) -> Option<CacheSlot> {
        // Changes to an archive volume send no events.
        if mailbox.is_archive() || !is_flag_search(query) {
            return None;
        }
        let mut state = self.0.lock();
        state.remove_changed();
        state.mailboxes.update(mailbox, |searches| {
            if !searches.iter().any(|(id, known, _)| *id == folder && known == query) {
                searches.truncate(MAX_SEARCHES_PER_MAILBOX - 1);
                searches.insert(0, (folder, query.clone(), CacheSlot::default()));
            }
            let found = searches.iter().find(|(id, known, _)| *id == folder && known == query);
            found.map(|(.., slot)| slot.clone())
        })
    }
}

impl State {
    fn remove_changed(&mut self) {
        loop {
            match self.events.try_recv() {
                Ok(Event::Folder { mailbox, .. } | Event::Folders { mailbox }) => {
                    self.mailboxes.remove(&mailbox);
                }
                Ok(Event::Spool | Event::Documents { .. }) => {}
                Err(TryRecvError::Empty) => return,
                Ok(Event::Missed) | Err(TryRecvError::Lagged(_) | TryRecvError::Closed) => {
                    self.events = self.events.resubscribe();
                    return self.mailboxes.clear();
                }
            }
        }
    }
}

fn is_flag_search(query: &Query) -> bool {
    let is_flag = |query: &Query| match query {
        Query::Not(inner) => matches!(**inner, Query::System(_)),
        other => matches!(other, Query::All | Query::System(_)),
    };
    match query {
        Query::And(parts) => parts.len() <= MAX_CRITERIA && parts.iter().all(is_flag),
        single => is_flag(single),
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::broadcast;

    use super::*;
    use crate::tests::{ADA, BOB, uid_set};

    #[test]
    fn result_is_cached_until_its_mailbox_may_have_changed() {
        let (events, receiver) = broadcast::channel(2);
        let (cache, folder) = (FlagSearchCache::new(receiver), FolderId(1));
        let slot = || cache.slot(ADA, folder, &Query::System(1)).unwrap();
        let found = Response::Found { uids: uid_set(&[7]), modseq: 1 };
        for (sent, is_kept) in [
            (vec![Event::Spool, Event::Folders { mailbox: BOB }], true),
            (vec![Event::Folder { mailbox: ADA, folder, modseq: 2 }], false),
            (vec![Event::Folders { mailbox: ADA }], false),
            (vec![Event::Missed], false),
            (vec![Event::Spool; 3], false),
        ] {
            // The events arrive, and another search processes them, while this one is running.
            let running = slot();
            for event in &sent {
                events.send(event.clone()).unwrap();
            }
            assert_eq!(cache.slot(ADA, folder, &Query::System(2)).unwrap().get(), None);
            running.set(&found);
            assert_eq!(slot().get().is_some(), is_kept, "{sent:?}");
        }
        assert!(cache.slot(ADA, folder, &Query::Body("x".into())).is_none());
        let volume = MailboxId::volume(crate::Month(1), &[0; 32]);
        assert!(cache.slot(volume, folder, &Query::All).is_none());
    }
}
