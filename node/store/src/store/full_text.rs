//! Queries the full-text indexes, and runs the task that builds them at a low priority.

mod attachments;
mod queue;

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::supervisor;
use tokio::sync::{Semaphore, oneshot};

use super::{Inner, Store, query::QueryResult};
use crate::{
    FolderId, FullTextQuery, MailboxId, Query, StoreError,
    error::OperationError,
    full_text::{FullTextIndexes, FullTextMatches, IndexTask, QueryContext, SubstringMatches},
};
use queue::{IndexingQueue, LoadMonitor};

/// The interval between checks for indexing work.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const MAX_CONCURRENT_QUERIES: usize = 4;
/// With less free disk space than this, nothing is indexed, because mail takes priority.
const MIN_FREE_BYTES: u64 = 16 * Store::MIN_FREE_BYTES;
/// The nice increment for background work. The lowest priority is not used, because the work holds
/// locks that clients need, and must progress under load.
const NICE_INCREMENT: i32 = 10;

/// The full-text state of a store.
pub(super) struct FullText {
    indexes: Arc<FullTextIndexes>,
    query_permits: Arc<Semaphore>,
    coordinator: Mutex<IndexingCoordinator>,
}

impl FullText {
    pub(super) fn new(indexes: FullTextIndexes) -> Self {
        let query_permits = Arc::new(Semaphore::new(MAX_CONCURRENT_QUERIES));
        Self { indexes: Arc::new(indexes), query_permits, coordinator: Mutex::default() }
    }
}

/// Coordinates indexing across the stores of one node. Only one store indexes at a time. Cheap to
/// clone.
#[derive(Clone, Default)]
pub(crate) struct IndexingCoordinator {
    stores: Arc<Mutex<Vec<Weak<Inner>>>>,
    indexing_lock: Arc<tokio::sync::Mutex<()>>,
    /// Whether the node extracts the text of attachments.
    has_extractor: Arc<AtomicBool>,
}

impl IndexingCoordinator {
    pub(crate) fn add(&self, store: &Store) {
        let mut stores = self.stores.lock();
        stores.retain(|store| store.strong_count() > 0);
        stores.push(Arc::downgrade(&store.inner));
        *store.inner.full_text.coordinator.lock() = self.clone();
    }

    /// Returns a counter that increases by one with each change in any of the stores.
    fn changes(&self) -> u64 {
        let stores: Vec<_> = self.stores.lock().iter().filter_map(Weak::upgrade).collect();
        stores.iter().map(|store| store.group.status().applied).sum()
    }
}

impl Store {
    /// Returns the messages of a mailbox that match a full-text query. Recent messages are indexed
    /// first.
    pub(crate) async fn search_full_text(
        &self,
        mailbox: MailboxId,
        query: &FullTextQuery,
    ) -> QueryResult<FullTextMatches> {
        let query = query.clone();
        self.query_index(mailbox, move |indexes, context| indexes.matches(context, &query)).await
    }

    pub(super) async fn search_attachments(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        text: String,
    ) -> QueryResult<crate::Response> {
        let has_extractor =
            self.inner.full_text.coordinator.lock().has_extractor.load(Ordering::Relaxed);
        let search = move |indexes: &FullTextIndexes, context| {
            let found = has_extractor.then(|| indexes.match_attachments(context, folder, text));
            Ok(crate::Response::AttachmentMatches(found.transpose()?.unwrap_or_default()))
        };
        self.query_index(mailbox, search).await
    }

    /// Returns how long ago this process found a damaged search index, and began to rebuild it.
    pub fn since_index_damage(&self) -> Option<Duration> {
        self.inner.full_text.indexes.damaged.lock().map(|found| found.elapsed())
    }

    /// Discards this replica's search index of a mailbox, which is then rebuilt in the background.
    pub async fn rebuild_search_index(&self, mailbox: MailboxId) -> Result<(), StoreError> {
        let removed = self.with_indexes(move |indexes| indexes.rebuild(mailbox)).await?;
        removed.map_err(|error| {
            StoreError::Unavailable(format!("cannot remove the search index: {error}"))
        })
    }

    /// Evaluates folded BODY and TEXT criteria in the index. If the index is unavailable, the result
    /// is empty and the caller reads the messages.
    pub(super) async fn match_substrings(
        &self,
        mailbox: MailboxId,
        folder: FolderId,
        criteria: Vec<Query>,
    ) -> SubstringMatches {
        if criteria.is_empty() {
            return SubstringMatches::default();
        }
        let run_query = move |indexes: &FullTextIndexes, context| {
            indexes.match_substrings(context, folder, &criteria)
        };
        self.query_index(mailbox, run_query).await.ok().and_then(Result::ok).unwrap_or_default()
    }

    async fn query_index<T: Send + 'static>(
        &self,
        mailbox: MailboxId,
        run_query: impl FnOnce(&FullTextIndexes, QueryContext) -> Result<T, OperationError>
        + Send
        + 'static,
    ) -> QueryResult<T> {
        let permit = self.inner.full_text.query_permits.clone().acquire_owned().await;
        let at = self.inner.env.clock.monotonic();
        let context = QueryContext { mailbox, at, may_write: self.has_space_for_index() };
        let response = self.with_indexes(move |indexes| {
            // The closure holds the permit, because the work continues if the caller is cancelled.
            let _permit = permit;
            run_query(indexes, context)
        });
        match response.await? {
            Ok(response) => Ok(Ok(response)),
            Err(OperationError::Refused(refusal)) => Ok(Err(refusal)),
            Err(OperationError::Failed(error)) => Err(error.into()),
        }
    }

    async fn with_indexes<T: Send + 'static>(
        &self,
        work: impl FnOnce(&FullTextIndexes) -> T + Send + 'static,
    ) -> Result<T, StoreError> {
        let indexes = self.inner.full_text.indexes.clone();
        self.inner.env.blocking(move || work(&indexes)).await.map_err(StoreError::Unavailable)
    }

    /// Like [`Self::with_indexes`], but on a new thread with a low priority. A pooled thread is
    /// unsuitable, because an unprivileged process cannot raise the priority again.
    async fn in_background<T: Send + 'static>(
        &self,
        work: impl FnOnce(&FullTextIndexes) -> T + Send + 'static,
    ) -> Result<T, StoreError> {
        let (indexes, (sender, result)) =
            (self.inner.full_text.indexes.clone(), oneshot::channel());
        let task = Box::pin(async move {
            // On Linux, the priority applies to the calling thread. In a simulation, a worker is a
            // task on the runtime's thread, which must keep its priority.
            if tokio::runtime::Handle::try_current().is_err() {
                let _ = rustix::process::nice(NICE_INCREMENT);
            }
            let _ = sender.send(work(&indexes));
        });
        let spawned = self.inner.env.spawner.worker("indexer", task);
        spawned.map_err(|error| StoreError::Unavailable(error.to_string()))?;
        result.await.map_err(|_| StoreError::Unavailable("indexing did not complete".into()))
    }

    fn has_space_for_index(&self) -> bool {
        self.inner.free_bytes.load(Ordering::Relaxed) >= MIN_FREE_BYTES
    }
}

/// Starts the indexing task. It exits when the last handle to the store is dropped.
pub(super) fn start(store: &Store) {
    IndexingCoordinator::default().add(store);
    let weak = Arc::downgrade(&store.inner);
    store.inner.env.spawn_group_job("store-full-text", store.id(), weak, run);
}

async fn run(weak: Weak<Inner>) {
    let Some(clock) = weak.upgrade().map(|inner| inner.env.clock.clone()) else { return };
    let mut indexer = Indexer::default();
    clock.sleep(POLL_INTERVAL).await;
    loop {
        let Some(coordinator) =
            weak.upgrade().map(|inner| inner.full_text.coordinator.lock().clone())
        else {
            return;
        };
        let guard = coordinator.indexing_lock.lock().await;
        // The task exits once the group has stopped, because the index files may then belong to a
        // reopened store.
        let Some(inner) = weak.upgrade().filter(|inner| !inner.group.is_stopped()) else { return };
        let started = clock.monotonic();
        indexer.queue.is_busy = !indexer.load.is_idle(coordinator.changes(), started);
        indexer.queue.is_eager = coordinator.has_extractor.load(Ordering::Relaxed);
        let worked = indexer.step(&Store { inner }, started).await;
        if let Err(error) = &worked {
            supervisor::fail_run(error);
        }
        supervisor::finish_run();
        if !matches!(worked, Ok(true)) {
            drop(guard);
            clock.sleep(POLL_INTERVAL).await;
        }
    }
}

#[derive(Default)]
struct Indexer {
    queue: IndexingQueue,
    load: LoadMonitor,
    /// The time of the last scan of the mailboxes, and the applied log index at that time.
    last_scan: Option<(Duration, u64)>,
    /// The time at which obsolete index files were last removed.
    last_cleanup: Option<Duration>,
}

impl Indexer {
    /// Runs one indexing step and returns whether there was any work.
    async fn step(&mut self, store: &Store, now: Duration) -> Result<bool, StoreError> {
        let indexes = &store.inner.full_text.indexes;
        self.scan_mailboxes(store, now).await?;
        let votes = || store.inner.group.members().voters.contains(&store.inner.node);
        let may_index = store.has_space_for_index() && votes();
        let next = may_index.then(|| self.queue.next(now, || indexes.take_requested())).flatten();
        if next.is_none_or(|(_, task)| task == IndexTask::Begin) && indexes.has_idle(now) {
            store.with_indexes(move |indexes| indexes.close_idle(now)).await?;
        }
        let Some((mailbox, task)) = next else { return Ok(false) };
        let today = store.inner.env.clock.now();
        let worked =
            store.in_background(move |indexes| indexes.run_task(mailbox, task, today)).await;
        let error = match worked {
            Ok(Ok(next)) => {
                self.queue.advance(next, now);
                return Ok(true);
            }
            // The mailbox has been deleted or moved.
            Ok(Err(OperationError::Refused(_))) => None,
            Ok(Err(OperationError::Failed(error))) => Some(error.to_string()),
            Err(error) => Some(error.to_string()),
        };
        if let Some(error) = &error {
            tracing::warn!(target: "warning", mailbox = %mailbox.0, error, "full-text indexing deferred");
        }
        self.queue.advance(IndexTask::Done { again: true }, now);
        Ok(error.is_none())
    }

    /// Finds the mailboxes that have changed, and removes the index files of empty or deleted ones.
    async fn scan_mailboxes(&mut self, store: &Store, now: Duration) -> Result<(), StoreError> {
        let applied = store.inner.group.status().applied;
        if self.last_scan.is_none_or(|(at, then)| then != applied && now >= at + POLL_INTERVAL) {
            let mailboxes = store.inner.readers.read(|db| Ok(queue::mailboxes(db)?)).await?;
            self.last_scan = Some((now, applied));
            if self.queue.update(mailboxes, now) {
                self.last_cleanup = None;
            }
        }
        // The clean-up also runs periodically, because a query may have created the file of a
        // mailbox that no scan has seen.
        if self.last_cleanup.is_none_or(|at| now >= at + queue::MAX_DELAY) {
            let kept: BTreeSet<_> = self.queue.mailboxes().collect();
            store.with_indexes(move |indexes| indexes.keep_only(&kept)).await?;
            self.last_cleanup = Some(now);
        }
        Ok(())
    }
}
