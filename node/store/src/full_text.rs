//! The full-text search indexes. Each mailbox has one, which is stored beside the store's database
//! and is not replicated. Everything in this module blocks, and `store::full_text` schedules the
//! work. See `docs/decisions/0024-full-text-beside-the-store.md`.

mod attachments;
mod blob_cache;
mod compression;
mod database;
mod document;
mod document_map;
pub(crate) mod fuzz;
mod headers;
mod index;
mod maintenance;
mod query;
mod substring;
#[cfg(test)]
mod tests;
mod tokeniser;
mod vocabulary;

use std::{
    collections::{BTreeSet, VecDeque},
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use posthouse_cluster::{MachineError, Timestamp};
use rusqlite::{Connection, OpenFlags};

use crate::{
    FolderId, MailboxId, Query, bodylog::BodyLog, error::OperationError, read,
    schema::DATABASE_FILE,
};
pub use attachments::{AttachmentExtractor, AttachmentMatches};
use index::{MailboxIndex, StoreSnapshot};
pub(crate) use maintenance::IndexTask;
pub use query::{FullTextQuery, SearchField};
pub(crate) use substring::SubstringMatches;

/// The name of the index directory within the store's directory.
const DIRECTORY: &str = "words";
/// The maximum number of open indexes. Each uses five file descriptors and a few megabytes.
const MAX_OPEN_INDEXES: usize = 16;
/// An index that has not been queried for this long is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

/// The result of [`crate::Store::search_full_text`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FullTextMatches {
    /// The matching row ids of the `bodies` table in this node's database, in ascending order.
    pub bodies: Vec<i64>,
    /// False while older mail is still being indexed.
    pub complete: bool,
}

/// The context of a query to an index.
#[derive(Clone, Copy)]
pub(crate) struct QueryContext {
    pub mailbox: MailboxId,
    /// The time of the query by the monotonic clock.
    pub at: Duration,
    /// There is enough disk space to write to the index.
    pub may_write: bool,
}

/// An error from the store's database or from the index database.
enum IndexError {
    Store(OperationError),
    Index(rusqlite::Error),
}

impl From<OperationError> for IndexError {
    fn from(error: OperationError) -> Self {
        Self::Store(error)
    }
}

impl From<rusqlite::Error> for IndexError {
    fn from(error: rusqlite::Error) -> Self {
        Self::Index(error)
    }
}

/// The full-text indexes of one store.
pub(crate) struct FullTextIndexes {
    folder: PathBuf,
    database: PathBuf,
    bodies: BodyLog,
    /// The open indexes, with the most recently used last.
    slots: Mutex<Vec<IndexSlot>>,
    /// The mailboxes that were queried before they were fully indexed.
    requested: Mutex<BTreeSet<MailboxId>>,
    /// The mailboxes that may have unexamined attachments, each with the document below which the
    /// extraction continues.
    extraction_queue: Mutex<VecDeque<(MailboxId, database::DocumentId)>>,
    /// When a damaged index was last found.
    pub(crate) damaged: Mutex<Option<Instant>>,
}

/// An open index with a dedicated connection to the store's database, so that long index operations
/// do not occupy the store's reader threads.
type SharedIndex = Arc<Mutex<Option<(MailboxIndex, Connection)>>>;

struct IndexSlot {
    mailbox: MailboxId,
    open: SharedIndex,
    /// The time of the last query. Background indexing does not count.
    last_queried: Option<Duration>,
}

impl FullTextIndexes {
    /// Creates the indexes of the store in this directory, without accessing any file.
    pub(crate) fn new(store: &Path, bodies: BodyLog) -> Self {
        let (folder, database) = (store.join(DIRECTORY), store.join(DATABASE_FILE));
        Self {
            folder,
            database,
            bodies,
            slots: Mutex::default(),
            requested: Mutex::default(),
            extraction_queue: Mutex::default(),
            damaged: Mutex::default(),
        }
    }

    /// Returns the messages that match a full-text query.
    pub(crate) fn matches(
        &self,
        context: QueryContext,
        query: &FullTextQuery,
    ) -> Result<FullTextMatches, OperationError> {
        let expression = query.expression()?;
        let matches = self.query(context, |index, source| {
            index.matches(source, (query, &expression), context.may_write)
        })?;
        self.schedule_extraction(context.mailbox);
        Ok(matches)
    }

    /// Evaluates folded BODY and TEXT criteria for a folder.
    pub(crate) fn match_substrings(
        &self,
        context: QueryContext,
        folder: FolderId,
        criteria: &[Query],
    ) -> Result<SubstringMatches, OperationError> {
        self.query(context, |index, source| {
            index.match_substrings(source, (folder, criteria), context.may_write)
        })
    }

    /// Runs one indexing task for a mailbox and returns the next task.
    pub(crate) fn run_task(
        &self,
        id: MailboxId,
        task: IndexTask,
        now: Timestamp,
    ) -> Result<IndexTask, OperationError> {
        let next = self.with_index(id, None, |index, source| index.run_task(source, task, now))?;
        if matches!(next, IndexTask::Done { .. }) {
            self.schedule_extraction(id);
        }
        Ok(next)
    }

    /// Deletes the index of a mailbox, and requests that it is built again.
    pub(crate) fn rebuild(&self, mailbox: MailboxId) -> std::io::Result<()> {
        let shared = self.slot(mailbox, None);
        // The lock is held until the files are gone, so that no query reopens them.
        let mut open = shared.lock();
        *open = None;
        database::remove(&self.path(mailbox))?;
        self.requested.lock().insert(mailbox);
        Ok(())
    }

    /// Removes and returns a mailbox that a query is waiting for.
    pub(crate) fn take_requested(&self) -> Option<MailboxId> {
        self.requested.lock().pop_first()
    }

    /// Returns whether [`Self::close_idle`] has an index to close. This function does not block.
    pub(crate) fn has_idle(&self, now: Duration) -> bool {
        self.slots.lock().iter().any(|place| place.is_idle(now))
    }

    /// Closes the indexes that have not been queried recently.
    pub(crate) fn close_idle(&self, now: Duration) {
        let idle: Vec<_> = self.slots.lock().extract_if(.., |place| place.is_idle(now)).collect();
        // Closing writes to disk, so it happens after the lock is released.
        drop(idle);
    }

    /// Removes the index files of all mailboxes except these.
    pub(crate) fn keep_only(&self, mailboxes: &BTreeSet<MailboxId>) {
        for entry in fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            let name = entry.file_name();
            let id = name.to_str().and_then(|name| name.split('.').next()?.parse().ok());
            let Some(id) = id.map(MailboxId).filter(|id| !mailboxes.contains(id)) else { continue };
            let closed = self.slots.lock().extract_if(.., |place| place.mailbox == id).next();
            drop(closed);
            self.remove(id);
        }
    }

    fn remove(&self, mailbox: MailboxId) {
        if let Err(error) = database::remove(&self.path(mailbox)) {
            tracing::warn!(target: "warning", mailbox = %mailbox.0, %error, "cannot remove a search index");
        }
    }

    fn path(&self, mailbox: MailboxId) -> PathBuf {
        self.folder.join(format!("{}.db", mailbox.0))
    }

    fn query<T>(
        &self,
        context: QueryContext,
        run_query: impl Fn(&mut MailboxIndex, &StoreSnapshot<'_>) -> Result<T, IndexError>,
    ) -> Result<T, OperationError> {
        self.with_index(context.mailbox, Some(context.at), |index, source| {
            let response = run_query(index, source)?;
            if !index.map.pending.is_empty() {
                self.requested.lock().insert(context.mailbox);
            }
            Ok(response)
        })
    }

    /// Runs `work` with exclusive access to the index of a mailbox. If the index is corrupt, it is
    /// re-created and `work` is retried.
    fn with_index<T>(
        &self,
        mailbox: MailboxId,
        last_queried: Option<Duration>,
        work: impl Fn(&mut MailboxIndex, &StoreSnapshot<'_>) -> Result<T, IndexError>,
    ) -> Result<T, OperationError> {
        let shared = self.slot(mailbox, last_queried);
        // The slot and this call each hold one reference, so a further one belongs to a waiter.
        let should_yield = || last_queried.is_none() && Arc::strong_count(&shared) > 2;
        let mut open = shared.lock();
        let mut attempt = || {
            // The index is taken out of its slot and put back only on success. After a failure, its
            // in-memory state may be ahead of the file, so it must be reopened.
            let (index, store) = match open.take() {
                Some((index, store)) => (Some(index), store),
                None => (None, self.open_store()?),
            };
            let state = store.unchecked_transaction().map_err(OperationError::from)?;
            let row = read::mailbox(&state, mailbox)?;
            let mut index = index.map_or_else(|| MailboxIndex::open(&self.path(mailbox)), Ok)?;
            let done = work(
                &mut index,
                &StoreSnapshot {
                    db: &state,
                    bodies: &self.bodies,
                    mailbox: row,
                    should_yield: &should_yield,
                },
            )?;
            drop(state);
            *open = Some((index, store));
            Ok(done)
        };
        let mut outcome = attempt();
        if let Err(IndexError::Index(error)) = &outcome
            && database::is_corruption(error)
        {
            tracing::warn!(target: "warning", mailbox = %mailbox.0, %error, "rebuilding a search index");
            if !database::is_of_other_release(error) {
                *self.damaged.lock() = Some(Instant::now());
            }
            self.remove(mailbox);
            self.requested.lock().insert(mailbox);
            outcome = attempt();
        }
        outcome.map_err(|failure| match failure {
            IndexError::Store(error) => error,
            IndexError::Index(error) => {
                // The text of an I/O error does not say which operation has failed.
                let code = error.sqlite_error().map(|one| format!(" (code {})", one.extended_code));
                let code = code.unwrap_or_default();
                MachineError::Storage(format!("search index: {error}{code}")).into()
            }
        })
    }

    fn open_store(&self) -> Result<Connection, OperationError> {
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        Ok(Connection::open_with_flags(&self.database, flags)?)
    }

    fn slot(&self, mailbox: MailboxId, last_queried: Option<Duration>) -> SharedIndex {
        let mut slots = self.slots.lock();
        let known = slots.iter().position(|place| place.mailbox == mailbox);
        let mut place = match known {
            Some(at) => slots.remove(at),
            None => IndexSlot { mailbox, open: SharedIndex::default(), last_queried },
        };
        place.last_queried = place.last_queried.max(last_queried);
        let open = place.open.clone();
        slots.push(place);
        let oldest =
            slots.iter().position(IndexSlot::is_unused).filter(|_| slots.len() > MAX_OPEN_INDEXES);
        let closed = oldest.map(|at| slots.remove(at));
        drop(slots);
        drop(closed);
        open
    }
}

impl IndexSlot {
    fn is_unused(&self) -> bool {
        Arc::strong_count(&self.open) == 1
    }

    fn is_idle(&self, now: Duration) -> bool {
        self.is_unused()
            && self
                .last_queried
                .is_none_or(|last_queried| now.saturating_sub(last_queried) >= IDLE_TIMEOUT)
    }
}
