//! Executes [`Request::WithoutPrivate`]. Messages are classified when such a request first needs
//! them, so deliveries and the owner's requests do no additional work.

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use bytes::Bytes;
use posthouse_mime::privacy::{event_uids, has_private_header, is_private};
use rusqlite::Connection;

use super::{
    AttemptError, Store,
    query::{QueryResult, read_from_database},
};
use crate::{
    FolderId, FolderScope, MailboxId, Query, Refusal, Request, Response, StoreError, Uid, UidSet,
    bodylog::BodyLog,
    error::OperationError,
    read::{
        self, Classification, EventKey, Pending, PrivateItems, UnclassifiedBatch, UnclassifiedItem,
    },
    stored_body::{load_body, load_header},
};

/// The time for which one request classifies messages. The results stay cached for a retry.
const TIME_LIMIT: Duration = Duration::from_secs(5);

impl Store {
    pub(super) async fn read_without_private(
        &self,
        counted: FolderScope,
        request: Request,
    ) -> Result<Response, AttemptError> {
        let result = match request {
            Request::Emails { mailbox, folder_scope, query } => {
                return self.emails(mailbox, folder_scope, query, true).await;
            }
            Request::Folders { mailbox } => self.visible_counters(mailbox, counted).await?,
            Request::Uids { mailbox, folder } => self.visible_uids(mailbox, folder).await?,
            Request::Changes { mailbox, folder, .. }
            | Request::EditedDrafts { mailbox, folder, .. } => {
                self.read_filtered(mailbox, folder, request).await?
            }
            Request::Items { mailbox, folder, .. }
            | Request::FetchFlags { mailbox, folder, .. }
            | Request::Search { mailbox, folder, .. }
            | Request::Sort { mailbox, folder, .. }
            | Request::Thread { mailbox, folder, .. } => {
                match self.hidden_uids(mailbox, folder).await? {
                    Ok(hidden) => Ok(self.read(exclude(request, hidden)).await?),
                    Err(refusal) => Err(refusal),
                }
            }
            _ => Err(Refusal::Limit("not a request that reads messages".into())),
        };
        Ok(result.unwrap_or_else(Response::Refused))
    }

    async fn hidden_uids(&self, mailbox: MailboxId, folder: FolderId) -> QueryResult<UidSet> {
        let run = move |db: &Connection, private: &PrivateItems| {
            read::folder(db, mailbox, folder).map(|row| private.hidden(&row.folder))
        };
        self.query_classified(mailbox, FolderScope::Only(vec![folder]), run).await
    }

    async fn visible_counters(
        &self,
        mailbox: MailboxId,
        counted: FolderScope,
    ) -> QueryResult<Response> {
        self.query_classified(mailbox, counted.clone(), move |db, private| {
            let mut folders = read::mail_folders(db, &read::mailbox(db, mailbox)?)?;
            for folder in folders.iter_mut().filter(|folder| counted.contains(folder.id)) {
                private.subtract_from(db, folder)?;
            }
            Ok(Response::Folders(folders))
        })
        .await
    }

    async fn visible_uids(&self, mailbox: MailboxId, folder: FolderId) -> QueryResult<Response> {
        loop {
            let caches = self.inner.caches.clone();
            let scope = FolderScope::Only(vec![folder]);
            let found = self.query_classified(mailbox, scope, move |db, private| {
                let row = read::folder(db, mailbox, folder)?;
                let (all, modseq) = caches.uids.uids(db, &row)?;
                // The cached UIDs may come from a newer snapshot, which has unclassified items.
                let is_classified = all.0.last().is_none_or(|range| range.1 < row.folder.uid_next);
                let uids = all.minus(&private.hidden(&row.folder));
                let modseq = modseq.max(private.highest_modseq(&row.folder));
                Ok(is_classified.then_some(Response::Uids { uids, modseq }))
            });
            if let Some(result) = found.await?.transpose() {
                return Ok(result);
            }
        }
    }

    /// Executes a request that cannot be narrowed by UID, and removes the private items from its
    /// response. Expunged UIDs remain, because an expunged message cannot be classified. An item
    /// that its event has hidden is reported as expunged.
    async fn read_filtered(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        request: Request,
    ) -> QueryResult<Response> {
        let caches = self.inner.caches.clone();
        self.query_classified(mailbox, FolderScope::Only(vec![folder]), move |db, private| {
            let folder = read::folder(db, mailbox, folder)?.folder;
            let hidden = private.hidden(&folder);
            let since = if let Request::Changes { since, .. } = request { since } else { 0 };
            let mut response = read_from_database(db, &caches, request)?;
            match &mut response {
                Response::Changes { changed, vanished, modseq } => {
                    changed.retain(|item| !hidden.contains(item.uid));
                    let late = private.hidden_by_events(&folder).iter();
                    let late = late.filter(|(_, at)| *at > since).map(|(uid, _)| (*uid, *uid));
                    *vanished = UidSet::from_ranges(vanished.0.iter().copied().chain(late));
                    if *modseq == folder.highest_modseq {
                        *modseq = private.highest_modseq(&folder);
                    }
                }
                Response::EditedDrafts(drafts) => {
                    for (_, latest) in drafts {
                        *latest = latest.take().filter(|item| !hidden.contains(item.uid));
                    }
                }
                _ => {}
            }
            Ok(response)
        })
        .await
    }

    /// Runs a query on a snapshot in which all items of the given folders have been classified.
    pub(super) async fn query_classified<T: Send + 'static>(
        &self,
        mailbox: MailboxId,
        scope: FolderScope,
        run: impl FnOnce(&Connection, &PrivateItems) -> Result<T, OperationError>
        + Clone
        + Send
        + 'static,
    ) -> QueryResult<T> {
        let cache = &self.inner.caches.private.0;
        let slot = cache.get(mailbox);
        let started = self.inner.env.clock.monotonic();
        while self.inner.env.clock.monotonic().saturating_sub(started) <= TIME_LIMIT {
            // This must precede the snapshot. A later classification would skip the items that were
            // expunged in between, and they would count as not private.
            let known: Arc<PrivateItems> = slot.lock().clone();
            let run = run.clone();
            let scope = scope.clone();
            let step = self.query(move |db| match known.pending(db, mailbox, &scope)? {
                Some(pending) => Ok(ControlFlow::Continue(pending)),
                None => run(db, &known).map(ControlFlow::Break),
            });
            match step.await? {
                Ok(ControlFlow::Continue(Pending::Items(batch))) => {
                    let UnclassifiedBatch { folder, last, items } = batch;
                    let classes = self.classify_all(items).await?;
                    Arc::make_mut(&mut *slot.lock()).record(&folder, last, classes);
                }
                Ok(ControlFlow::Continue(Pending::Events(events))) => {
                    Arc::make_mut(&mut *slot.lock()).record_events(events);
                }
                Ok(ControlFlow::Break(value)) => return Ok(Ok(value)),
                Err(refusal) => return Ok(Err(refusal)),
            }
            let size = slot.lock().size();
            cache.set_size(mailbox, size);
        }
        Ok(Err(Refusal::unfinished()))
    }

    async fn classify_all(
        &self,
        items: Vec<UnclassifiedItem>,
    ) -> Result<Vec<(Uid, Classification)>, StoreError> {
        let bodies = self.inner.bodies.clone();
        let work = move || {
            let one =
                |item: UnclassifiedItem| (item.uid, item.body.hash(), classify(&bodies, item));
            items.into_iter().map(one).collect::<Vec<_>>()
        };
        let results = self.inner.env.blocking(work).await.map_err(StoreError::Unavailable)?;
        let mut classes = Vec::new();
        for (uid, hash, result) in results {
            let class = match result {
                Ok(class) => class,
                Err(error) => self.classify_repaired(self.repair_body(hash, error).await).await?,
            };
            classes.push((uid, class));
        }
        Ok(classes)
    }

    async fn classify_repaired(
        &self,
        repaired: Result<Bytes, StoreError>,
    ) -> Result<Classification, StoreError> {
        let bytes = match repaired {
            // The subject and preview of a message that no replica can read may be private.
            Err(StoreError::Damaged(_)) => return Ok(Classification::Private),
            other => other?,
        };
        let classify = move || classify_message(&bytes);
        self.inner.env.blocking(classify).await.map_err(StoreError::Unavailable)
    }
}

/// Reads and classifies a message. This function blocks.
fn classify(bodies: &BodyLog, item: UnclassifiedItem) -> Result<Classification, StoreError> {
    if !item.is_header_enough {
        return Ok(classify_message(&load_body(bodies, item.body)?));
    }
    Ok(match has_private_header(&load_header(bodies, item.body)?) {
        true => Classification::Private,
        false => Classification::Open(Vec::new()),
    })
}

fn classify_message(message: &[u8]) -> Classification {
    if is_private(message) {
        return Classification::Private;
    }
    Classification::Open(event_uids(message).iter().map(|uid| EventKey::of(uid)).collect())
}

/// Removes UIDs from the items that a request selects. Filtering the response instead would reveal
/// hidden items through thread structures and the modseq of a search.
fn exclude(mut request: Request, hidden: UidSet) -> Request {
    match &mut request {
        Request::Items { uids, .. }
        | Request::FetchFlags { uids, .. }
        | Request::Sort { uids, .. }
        | Request::Thread { uids, .. } => {
            *uids = UidSet::from_ranges(uids.0.iter().copied()).minus(&hidden);
        }
        Request::Search { query, .. } => {
            // The search chooses an index only by the criteria at the top level.
            let mut criteria = match std::mem::replace(query, Query::All) {
                Query::And(criteria) => criteria,
                single => vec![single],
            };
            criteria.push(Query::Not(Box::new(Query::Uids(hidden))));
            *query = Query::And(criteria);
        }
        _ => {}
    }
    request
}
