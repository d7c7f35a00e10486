//! Executes SEARCH, SORT and THREAD in batches, so that small requests do not have to wait for
//! them.

use std::{sync::Arc, time::Duration};

use rusqlite::Connection;

use super::{
    Store,
    query::{Answered, load},
};
use crate::{
    BodyHash, FolderId, MailboxId, ModSeq, Query, Refusal, Request, Response, StoreError, Uid,
    UidSet,
    bodylog::BodyLog,
    outcome::Stop,
    read::{self, Columns, StoredBody},
    rows::{FolderRow, ItemRow},
    words::InBodies,
};

/// The number of messages that a search reads per batch.
const CHUNK: usize = 32;
/// The time limit for one request. A caller that expects to exceed it must search one UID range at
/// a time.
const TIME: Duration = Duration::from_secs(20);

impl Store {
    pub(super) async fn search(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        query: &Query,
    ) -> Answered<Response> {
        let query = match read::prepared(query) {
            Ok(query) => Arc::new(query),
            Err(refusal) => return Ok(Err(refusal)),
        };
        let started = self.inner.env.clock.monotonic();
        let texts = self.inner.memory.texts.of(folder, read::texts_of(&query));
        let in_bodies = self.in_bodies(mailbox, folder, read::pieces_of(&query)).await;
        let (wanted, known, memory) = (query.clone(), in_bodies.clone(), self.inner.memory.clone());
        let candidates = self
            .with_texts(mailbox, folder, texts, started, move |db, folder, texts| {
                read::candidates(db, folder, &wanted, &mut texts.open(), (&memory, &known))
            })
            .await?;
        let read::Candidates { mut found, open } = match candidates {
            Ok(candidates) => candidates,
            Err(refusal) => return Ok(Err(refusal)),
        };
        for chunk in open.chunks(CHUNK) {
            if self.inner.env.clock.monotonic().saturating_sub(started) > TIME {
                return Ok(Err(Refusal::Limit("time of a search".into())));
            }
            match self.search_chunk(mailbox, folder, (&query, &in_bodies), chunk.to_vec()).await? {
                Ok(more) => found.extend(more),
                Err(refusal) => return Ok(Err(refusal)),
            }
        }
        let modseq = found.iter().map(|(_, modseq)| *modseq).max().unwrap_or(0);
        let uids = UidSet::from_uids(found.into_iter().map(|(uid, _)| uid));
        Ok(Ok(Response::Found { uids, modseq }))
    }

    /// Executes [`Request::Sort`] or [`Request::Thread`].
    pub(super) async fn arrange(&self, request: Request) -> Answered<Response> {
        let (all, started) = (&self.inner.memory.texts, self.inner.env.clock.monotonic());
        match request {
            Request::Sort { mailbox, folder, uids, keys } => {
                let texts = all.of(folder, read::texts_of_order(&keys));
                let sorted =
                    self.with_texts(mailbox, folder, texts, started, move |db, folder, texts| {
                        read::sorted(db, folder, &uids, &keys, &mut texts.open())
                            .map(Response::Sorted)
                    });
                sorted.await
            }
            Request::Thread { mailbox, folder, uids, how } => {
                let texts = all.of(folder, read::texts_of_threads(how));
                let threads =
                    self.with_texts(mailbox, folder, texts, started, move |db, folder, texts| {
                        read::threaded(db, folder, &uids, how, &mut texts.open())
                            .map(Response::Threads)
                    });
                threads.await
            }
            _ => Ok(Err(Refusal::Limit("nothing to put in order".into()))),
        }
    }

    /// Runs a query once the header cache covers the whole folder. If loading exceeds the time
    /// limit, the loaded part stays cached for a retry.
    async fn with_texts<T: Send + 'static>(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        texts: Columns,
        started: Duration,
        ask: impl FnOnce(&Connection, &FolderRow, &Columns) -> Result<T, Stop> + Clone + Send + 'static,
    ) -> Answered<T> {
        loop {
            let (ask, texts, bodies) = (ask.clone(), texts.clone(), self.inner.bodies.clone());
            let answer = self
                .query(move |db| {
                    let folder = read::folder(db, mailbox, folder)?;
                    match texts.fill(db, &bodies, &folder)? {
                        true => ask(db, &folder, &texts).map(Some),
                        false => Ok(None),
                    }
                })
                .await?;
            match answer {
                Ok(Some(answer)) => return Ok(Ok(answer)),
                Ok(None) if self.inner.env.clock.monotonic().saturating_sub(started) > TIME => {
                    return Ok(Err(Refusal::unfinished()));
                }
                Ok(None) => {}
                Err(refusal) => return Ok(Err(refusal)),
            }
        }
    }

    /// Reads the messages with these UIDs and returns those that match.
    async fn search_chunk(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        (query, in_bodies): (&Arc<Query>, &InBodies),
        uids: Vec<Uid>,
    ) -> Answered<Vec<(Uid, ModSeq)>> {
        // Permits are granted in FIFO order.
        let _turn = self.inner.searches.acquire().await;
        let items = self
            .query(move |db| {
                let folder = read::folder(db, mailbox, folder)?;
                let items = uids.into_iter().map(|uid| read::open_item(db, &folder, uid));
                items.filter_map(Result::transpose).collect::<Result<Vec<_>, _>>()
            })
            .await?;
        let items = match items {
            Ok(items) => Arc::new(items),
            Err(refusal) => return Ok(Err(refusal)),
        };
        loop {
            let (bodies, query, items) = (self.inner.bodies.clone(), query.clone(), items.clone());
            let in_bodies = in_bodies.clone();
            let work = move || examine(&bodies, &query, &in_bodies, &items);
            match self.inner.env.blocking(work).await.map_err(StoreError::Unavailable)? {
                Ok(found) => return Ok(Ok(found)),
                // The loop terminates, because each body is either repaired permanently or fails
                // the search.
                Err((hash, error)) => drop(self.mend_read(hash, error).await?),
            }
        }
    }
}

/// Returns the matching messages. The error identifies the body that cannot be read. This function
/// blocks.
fn examine(
    bodies: &BodyLog,
    query: &Query,
    in_bodies: &InBodies,
    items: &[(ItemRow, StoredBody)],
) -> Result<Vec<(Uid, ModSeq)>, (BodyHash, StoreError)> {
    let mut found = Vec::new();
    for (item, stored) in items {
        let message = load(bodies, stored.clone()).map_err(|error| (stored.hash(), error))?;
        if read::examine(query, item, &message, in_bodies) {
            found.push((item.uid, item.modseq));
        }
    }
    Ok(found)
}
