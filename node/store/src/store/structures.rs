//! Structures of mail that an older release stored. What it made of some messages does not fit them as they are read today: other parts,
//! another end of the header. They are made anew from the message when somebody asks for them.
//!
//! The database keeps the old ones: it changes by the log alone.

use std::time::Duration;

use bytes::Bytes;

use super::{
    Store,
    query::{Answered, from_index, load},
};
use crate::{
    BodyHash, MailboxId, Request, Response, StoreError, Structure,
    bodylog::BodyLog,
    outcome::Stop,
    read::{self, Shelf, StoredBody},
    structures,
};

/// Memory for those that were made anew, in bytes.
const ROOM: usize = 8 << 20;
/// What one of them needs beside its bytes.
const PLACE: usize = 200;
/// Messages that are read at once.
const CHUNK: usize = 16;
/// Whoever asks for many gets after so long what is there by then.
const TIME: Duration = Duration::from_secs(5);

pub(super) struct Renewed(Shelf<BodyHash, Bytes>);

impl Default for Renewed {
    fn default() -> Self {
        Self(Shelf::new(ROOM))
    }
}

impl Store {
    /// [`Request::Items`] with structures.
    pub(super) async fn items(&self, mailbox: MailboxId, request: Request) -> Answered<Response> {
        let (memory, clock) = (self.inner.memory.clone(), &self.inner.env.clock);
        let (mut items, mut more) =
            match self.query(move |db| from_index(db, &memory, request)).await? {
                Ok(Response::Items { items, more }) => (items, more),
                other => return Ok(other),
            };
        let is_old = |at: &usize| {
            let structure = items.get(*at).and_then(|item| item.structure.as_ref());
            structure.is_none_or(|bytes| !structures::is_current(bytes))
        };
        let old: Vec<usize> = (0..items.len()).filter(is_old).collect();
        let started = clock.monotonic();
        for (count, chunk) in old.chunks(CHUNK).enumerate() {
            if count > 0 && clock.monotonic().saturating_sub(started) > TIME {
                items.truncate(chunk.first().copied().unwrap_or_default());
                more = true;
                break;
            }
            let bodies = chunk.iter().filter_map(|at| items.get(*at)).map(|item| item.body);
            let renewed = self.renew(mailbox, bodies.collect()).await?;
            for (at, structure) in chunk.iter().zip(renewed) {
                if let (Some(item), Some(structure)) = (items.get_mut(*at), structure) {
                    item.structure = Some(structure);
                }
            }
        }
        Ok(Ok(Response::Items { items, more }))
    }

    /// Structures of these messages; `None` where one cannot be read.
    pub(super) async fn renew(
        &self,
        mailbox: MailboxId,
        hashes: Vec<BodyHash>,
    ) -> Result<Vec<Option<Bytes>>, StoreError> {
        let shelf = &self.inner.renewed.0;
        let known: Vec<Option<Bytes>> = hashes
            .iter()
            .map(|hash| shelf.has(hash).then(|| shelf.get(*hash).lock().clone()))
            // somebody may just be filling it in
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
                    // it has gone meanwhile
                    Err(Stop::Refused(_)) => Ok(None),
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
        let renewed = hashes.into_iter().zip(known).map(|(hash, known)| {
            known.or_else(|| {
                let structure = read.next().flatten()?;
                *shelf.get(hash).lock() = structure.clone();
                shelf.weigh(hash, PLACE + structure.len());
                Some(structure)
            })
        });
        Ok(renewed.collect())
    }
}

/// Blocks. A damaged message says so when somebody reads it.
fn structure(bodies: &BodyLog, stored: StoredBody) -> Option<Bytes> {
    let message = load(bodies, stored).ok()?;
    structures::encode(&Structure::parse(&message)).ok().map(Bytes::from)
}
