//! Caches the documents that every delivery reads, so that most deliveries need no request for them.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use super::Stores;
use crate::{CallResult, DocumentKeys, DocumentRow, Event, MailboxId};

/// The size at which the cache is emptied.
const CAPACITY: u64 = 16 << 20;
/// Bounds the staleness on a node whose events lag, because its replica is out of contact.
const MAX_AGE: Duration = Duration::from_secs(30);

pub(super) struct DocumentCache(Mutex<CacheState>);

struct CacheState {
    /// Read at each lookup, so the cache needs no task.
    events: Receiver<Event>,
    mailboxes: HashMap<MailboxId, HashMap<&'static str, CachedSpace>>,
    /// The size of everything that was added since the cache was last empty.
    bytes: u64,
    /// Counts invalidations. A read during which it changes may be outdated, and is not cached.
    generation: u64,
}

struct CachedSpace {
    rows: Arc<[DocumentRow]>,
    read_at: Duration,
}

impl CacheState {
    fn apply_events(&mut self) {
        loop {
            match self.events.try_recv() {
                Ok(Event::Documents { mailbox }) => self.invalidate(mailbox),
                Ok(Event::Missed) | Err(TryRecvError::Lagged(_)) => self.clear(),
                Ok(_) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }

    fn invalidate(&mut self, mailbox: MailboxId) {
        self.mailboxes.remove(&mailbox);
        self.generation += 1;
    }

    fn clear(&mut self) {
        self.mailboxes.clear();
        self.bytes = 0;
        self.generation += 1;
    }

    fn insert(&mut self, mailbox: MailboxId, space: &'static str, cached: CachedSpace) {
        if self.bytes > CAPACITY {
            self.clear();
        }
        let values = cached.rows.iter().filter_map(|row| row.value.as_ref());
        self.bytes += values.map(|value| value.len() as u64).sum::<u64>();
        self.bytes += DocumentRow::OVERHEAD * (cached.rows.len() as u64 + 1);
        self.mailboxes.entry(mailbox).or_default().insert(space, cached);
    }
}

impl DocumentCache {
    pub(super) fn new(events: Receiver<Event>) -> Self {
        Self(Mutex::new(CacheState { events, mailboxes: HashMap::new(), bytes: 0, generation: 0 }))
    }

    /// Makes a write through this node visible at once, before its event has arrived.
    pub(super) fn invalidate(&self, mailbox: MailboxId) {
        self.0.lock().invalidate(mailbox);
    }
}

impl Stores {
    /// Returns a whole space of a mailbox, whose writes must all cause an [`Event::Documents`]. A
    /// write through another node is visible once that event has arrived.
    pub async fn cached_documents(
        &self,
        mailbox: MailboxId,
        space: &'static str,
    ) -> CallResult<Arc<[DocumentRow]>> {
        let read_at = self.inner.env.clock.monotonic();
        let generation = {
            let mut cache = self.inner.documents.0.lock();
            cache.apply_events();
            let cached = cache.mailboxes.get(&mailbox).and_then(|spaces| spaces.get(space));
            if let Some(cached) = cached.filter(|one| read_at < one.read_at + MAX_AGE) {
                return Ok(cached.rows.clone());
            }
            cache.generation
        };
        let all = DocumentKeys::Prefix(Vec::new());
        let rows: Arc<[_]> = self.mailbox(mailbox).documents(space, &all).await?.into();
        let mut cache = self.inner.documents.0.lock();
        if cache.generation == generation {
            cache.insert(mailbox, space, CachedSpace { rows: rows.clone(), read_at });
        }
        Ok(rows)
    }
}
