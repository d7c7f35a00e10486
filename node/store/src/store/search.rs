//! Executes SEARCH, SORT and THREAD in batches, so that small requests do not have to wait for
//! them.

use std::{sync::Arc, time::Duration};

use rusqlite::Connection;

use super::{Store, flag_search_cache::CacheSlot, query::QueryResult};
use crate::{
    BodyHash, FolderId, MailboxId, ModSeq, Query, Refusal, Request, Response, StoreError, Uid,
    UidSet,
    bodylog::BodyLog,
    error::OperationError,
    full_text::SubstringMatches,
    read::{self, FolderHeaders},
    rows::{FolderRow, ItemRow},
    stored_body::{StoredBody, load_body},
};

/// The number of messages that a search reads per batch.
const BATCH_SIZE: usize = 32;
/// The time limit for one request. A caller that expects to exceed it must search one UID range at
/// a time.
const TIME_LIMIT: Duration = Duration::from_secs(20);

impl Store {
    pub(super) async fn search(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        query: &Query,
    ) -> QueryResult<Response> {
        let slot = self.inner.flag_searches.slot(mailbox, folder, query);
        if let Some(response) = slot.as_ref().and_then(CacheSlot::get) {
            return Ok(Ok(response));
        }
        let result = self.search_uncached(mailbox, folder, query).await?;
        if let (Some(slot), Ok(response)) = (slot, &result) {
            slot.set(response);
        }
        Ok(result)
    }

    async fn search_uncached(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        query: &Query,
    ) -> QueryResult<Response> {
        let query = match read::prepare_query(query) {
            Ok(query) => Arc::new(query),
            Err(refusal) => return Ok(Err(refusal)),
        };
        let started = self.inner.env.clock.monotonic();
        let headers = self.inner.caches.headers.columns(folder, read::fields_for_query(&query));
        let index_matches =
            self.match_substrings(mailbox, folder, read::text_criteria(&query)).await;
        let (prepared, known, caches) =
            (query.clone(), index_matches.clone(), self.inner.caches.clone());
        let candidates = self
            .with_headers(mailbox, folder, headers, started, move |db, folder, headers| {
                read::candidates(db, folder, &prepared, &mut headers.lock(), (&caches, &known))
            })
            .await?;
        let read::Candidates { mut found, undecided } = match candidates {
            Ok(candidates) => candidates,
            Err(refusal) => return Ok(Err(refusal)),
        };
        for chunk in undecided.chunks(BATCH_SIZE) {
            if self.inner.env.clock.monotonic().saturating_sub(started) > TIME_LIMIT {
                return Ok(Err(Refusal::Limit("search time".into())));
            }
            match self
                .search_chunk(mailbox, folder, (&query, &index_matches), chunk.to_vec())
                .await?
            {
                Ok(more) => found.extend(more),
                Err(refusal) => return Ok(Err(refusal)),
            }
        }
        let modseq = found.iter().map(|(_, modseq)| *modseq).max().unwrap_or(0);
        let uids = UidSet::from_uids(found.into_iter().map(|(uid, _)| uid));
        Ok(Ok(Response::Found { uids, modseq }))
    }

    /// Executes [`Request::Sort`] or [`Request::Thread`].
    pub(super) async fn sort_or_thread(&self, request: Request) -> QueryResult<Response> {
        let (all, started) = (&self.inner.caches.headers, self.inner.env.clock.monotonic());
        match request {
            Request::Sort { mailbox, folder, uids, keys } => {
                let headers = all.columns(folder, read::sort_fields(&keys));
                let sorted = self.with_headers(
                    mailbox,
                    folder,
                    headers,
                    started,
                    move |db, folder, headers| {
                        read::sorted(db, folder, &uids, &keys, &mut headers.lock())
                            .map(Response::Sorted)
                    },
                );
                sorted.await
            }
            Request::Thread { mailbox, folder, uids, algorithm } => {
                let headers = all.columns(folder, read::fields_for_threading(algorithm));
                let threads = self.with_headers(
                    mailbox,
                    folder,
                    headers,
                    started,
                    move |db, folder, headers| {
                        read::threaded(db, folder, &uids, algorithm, &mut headers.lock())
                            .map(Response::Threads)
                    },
                );
                threads.await
            }
            _ => Ok(Err(Refusal::Limit("no sort criteria".into()))),
        }
    }

    /// Runs a query once the header cache covers the whole folder. If loading exceeds the time
    /// limit, the loaded part stays cached for a retry.
    async fn with_headers<T: Send + 'static>(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        headers: FolderHeaders,
        started: Duration,
        run: impl FnOnce(&Connection, &FolderRow, &FolderHeaders) -> Result<T, OperationError>
        + Clone
        + Send
        + 'static,
    ) -> QueryResult<T> {
        loop {
            let (run, headers, bodies) = (run.clone(), headers.clone(), self.inner.bodies.clone());
            let response = self
                .query(move |db| {
                    let folder = read::folder(db, mailbox, folder)?;
                    match headers.fill(db, &bodies, &folder)? {
                        true => run(db, &folder, &headers).map(Some),
                        false => Ok(None),
                    }
                })
                .await?;
            match response {
                Ok(Some(response)) => return Ok(Ok(response)),
                Ok(None)
                    if self.inner.env.clock.monotonic().saturating_sub(started) > TIME_LIMIT =>
                {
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
        (query, index_matches): (&Arc<Query>, &SubstringMatches),
        uids: Vec<Uid>,
    ) -> QueryResult<Vec<(Uid, ModSeq)>> {
        // Permits are granted in FIFO order.
        let _permit = self.inner.search_permits.acquire().await;
        let items = self
            .query(move |db| {
                let folder = read::folder(db, mailbox, folder)?;
                let items = uids.into_iter().map(|uid| read::load_undecided(db, &folder, uid));
                items.filter_map(Result::transpose).collect::<Result<Vec<_>, _>>()
            })
            .await?;
        let items = match items {
            Ok(items) => Arc::new(items),
            Err(refusal) => return Ok(Err(refusal)),
        };
        loop {
            let (bodies, query, items) = (self.inner.bodies.clone(), query.clone(), items.clone());
            let index_matches = index_matches.clone();
            let work = move || match_messages(&bodies, &query, &index_matches, &items);
            match self.inner.env.blocking(work).await.map_err(StoreError::Unavailable)? {
                Ok(found) => return Ok(Ok(found)),
                // The loop terminates, because each body is either repaired permanently or fails
                // the search.
                Err((hash, error)) => drop(self.repair_body(hash, error).await?),
            }
        }
    }
}

/// Returns the matching messages. The error identifies the body that cannot be read. This function
/// blocks.
fn match_messages(
    bodies: &BodyLog,
    query: &Query,
    index_matches: &SubstringMatches,
    items: &[(ItemRow, StoredBody)],
) -> Result<Vec<(Uid, ModSeq)>, (BodyHash, StoreError)> {
    let mut found = Vec::new();
    for (item, stored) in items {
        let message = load_body(bodies, stored.clone()).map_err(|error| (stored.hash(), error))?;
        if read::matches_message(query, item, &message, index_matches) {
            found.push((item.uid, item.modseq));
        }
    }
    Ok(found)
}
