//! Reparses MIME structures that an older release stored. For some messages, the older parser found
//! different parts or a different end of the header, so the structure is recomputed from the
//! message on demand.
//!
//! The database keeps the old structures, because it is modified only through the Raft log.

use std::time::Duration;

use bytes::Bytes;

use super::{
    Store,
    query::{QueryResult, read_from_database},
};
use crate::{
    BodyHash, MailboxId, MessageStructure, Request, Response, StoreError,
    bodylog::BodyLog,
    error::OperationError,
    read::{self, LruCache},
    stored_body::{StoredBody, load_body},
    stored_structure,
};

/// The memory for reparsed structures.
const CACHE_BYTES: usize = 8 << 20;
/// The memory that a cache entry needs in addition to its bytes.
const ENTRY_OVERHEAD_BYTES: usize = 200;
/// The number of messages that are read per batch.
const BATCH_SIZE: usize = 16;
/// After this time, a request returns the items that are ready so far.
const TIME_LIMIT: Duration = Duration::from_secs(5);

pub(super) struct StructureCache(LruCache<BodyHash, Bytes>);

impl Default for StructureCache {
    fn default() -> Self {
        Self(LruCache::new(CACHE_BYTES))
    }
}

impl Store {
    /// Executes [`Request::Items`] with structures.
    pub(super) async fn items(
        &self,
        mailbox: MailboxId,
        request: Request,
    ) -> QueryResult<Response> {
        let (caches, clock) = (self.inner.caches.clone(), &self.inner.env.clock);
        let (mut items, mut more) =
            match self.query(move |db| read_from_database(db, &caches, request)).await? {
                Ok(Response::Items { items, more }) => (items, more),
                other => return Ok(other),
            };
        let is_outdated = |at: &usize| {
            let structure = items.get(*at).and_then(|item| item.structure.as_ref());
            structure.is_none_or(|bytes| !stored_structure::is_current(bytes))
        };
        let outdated: Vec<usize> = (0..items.len()).filter(is_outdated).collect();
        let started = clock.monotonic();
        for (count, chunk) in outdated.chunks(BATCH_SIZE).enumerate() {
            if count > 0 && clock.monotonic().saturating_sub(started) > TIME_LIMIT {
                items.truncate(chunk.first().copied().unwrap_or_default());
                more = true;
                break;
            }
            let bodies = chunk.iter().filter_map(|at| items.get(*at)).map(|item| item.body);
            let reparsed = self.reparse_structures(mailbox, bodies.collect()).await?;
            for (at, structure) in chunk.iter().zip(reparsed) {
                if let (Some(item), Some(structure)) = (items.get_mut(*at), structure) {
                    item.structure = Some(structure);
                }
            }
        }
        Ok(Ok(Response::Items { items, more }))
    }

    /// Returns the current structures of these messages, with `None` for each message that cannot
    /// be read.
    pub(super) async fn reparse_structures(
        &self,
        mailbox: MailboxId,
        hashes: Vec<BodyHash>,
    ) -> Result<Vec<Option<Bytes>>, StoreError> {
        let cache = &self.inner.reparsed.0;
        let known: Vec<Option<Bytes>> = hashes
            .iter()
            .map(|hash| cache.contains(hash).then(|| cache.get(*hash).lock().clone()))
            // An empty entry is still being filled by another task.
            .map(|known| known.filter(|structure| !structure.is_empty()))
            .collect();
        let missing = hashes.iter().zip(&known).filter(|(_, known)| known.is_none());
        let missing: Vec<BodyHash> = missing.map(|(hash, _)| *hash).collect();
        if missing.is_empty() {
            return Ok(known);
        }
        let stored = self
            .query(move |db| {
                let find = |hash| match read::body(db, mailbox, hash) {
                    Ok(stored) => Ok(Some(stored)),
                    // The message has been deleted in the meantime.
                    Err(OperationError::Refused(_)) => Ok(None),
                    Err(failed) => Err(failed),
                };
                missing.into_iter().map(find).collect::<Result<Vec<_>, _>>()
            })
            .await?
            .unwrap_or_default();
        let bodies = self.inner.bodies.clone();
        let read = move || {
            let structures = stored.into_iter().map(|stored| structure(&bodies, stored?));
            structures.collect::<Vec<_>>()
        };
        let mut read =
            self.inner.env.blocking(read).await.map_err(StoreError::Unavailable)?.into_iter();
        let reparsed = hashes.into_iter().zip(known).map(|(hash, known)| {
            known.or_else(|| {
                let structure = read.next().flatten()?;
                *cache.get(hash).lock() = structure.clone();
                cache.set_size(hash, ENTRY_OVERHEAD_BYTES + structure.len());
                Some(structure)
            })
        });
        Ok(reparsed.collect())
    }
}

/// Parses the structure of a message. Corruption is reported later, when the message is read. This
/// function blocks.
fn structure(bodies: &BodyLog, stored: StoredBody) -> Option<Bytes> {
    let message = load_body(bodies, stored).ok()?;
    stored_structure::encode(&message, &MessageStructure::parse(&message)).ok().map(Bytes::from)
}
