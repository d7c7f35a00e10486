//! The full-text search indexes. Each mailbox has one, which is stored beside the store's database
//! and is not replicated. Everything in this module blocks, and `store::full_text` schedules the
//! work. See `docs/decisions/0024-full-text-beside-the-store.md`.

mod chores;
mod document;
mod file;
pub(crate) mod fuzz;
mod index;
mod map;
mod pieces;
mod question;
mod terms;
#[cfg(test)]
mod tests;
mod vocabulary;

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{MachineError, Timestamp};
use rusqlite::{Connection, OpenFlags};

use crate::{FolderId, MailboxId, bodylog::BodyLog, machine::DATABASE, outcome::Stop, read};
pub(crate) use chores::Chore;
use index::{Index, Source};
pub(crate) use pieces::InBodies;
pub use question::{Field, Words};

/// The name of the index directory within the store's directory.
const FOLDER: &str = "words";
/// The maximum number of open indexes. Each uses five file descriptors and a few megabytes.
const MAX_OPEN: usize = 16;
/// An index that has not been queried for this long is closed.
const IDLE: Duration = Duration::from_secs(600);

/// The result of [`crate::Store::search_full_text`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Matches {
    /// The matching row ids of the `bodies` table in this node's database, in ascending order.
    pub bodies: Vec<i64>,
    /// False while older mail is still being indexed.
    pub complete: bool,
}

/// The context of a query to an index.
#[derive(Clone, Copy)]
pub(crate) struct Asking {
    pub mailbox: MailboxId,
    /// The time of the query by the monotonic clock.
    pub at: Duration,
    /// There is enough disk space to write to the index.
    pub may_write: bool,
}

/// An error from the store's database or from the index database.
enum Fault {
    Store(Stop),
    Index(rusqlite::Error),
}

impl From<Stop> for Fault {
    fn from(stop: Stop) -> Self {
        Self::Store(stop)
    }
}

impl From<rusqlite::Error> for Fault {
    fn from(error: rusqlite::Error) -> Self {
        Self::Index(error)
    }
}

/// The full-text indexes of one store.
pub(crate) struct Indexes {
    folder: PathBuf,
    database: PathBuf,
    bodies: BodyLog,
    /// The open indexes, with the most recently used last.
    places: Mutex<Vec<Place>>,
    /// The mailboxes that were queried before they were fully indexed.
    wanted: Mutex<BTreeSet<MailboxId>>,
}

/// An index with its own connection to the store's database, so that long operations do not occupy
/// the store's readers.
type Open = Arc<Mutex<Option<(Index, Connection)>>>;

struct Place {
    mailbox: MailboxId,
    open: Open,
    /// The time of the last query. Background indexing does not count.
    asked: Option<Duration>,
}

impl Indexes {
    /// Creates the indexes of the store in this directory, without accessing any file.
    pub(crate) fn new(store: &Path, bodies: BodyLog) -> Self {
        let (folder, database) = (store.join(FOLDER), store.join(DATABASE));
        Self { folder, database, bodies, places: Mutex::default(), wanted: Mutex::default() }
    }

    /// Returns the messages that match a full-text query.
    pub(crate) fn matches(&self, asking: Asking, words: &Words) -> Result<Matches, Stop> {
        let expression = words.expression()?;
        self.ask(asking, |index, source| {
            index.matches(source, (words, &expression), asking.may_write)
        })
    }

    /// Looks up folded substrings in the bodies of a folder.
    pub(crate) fn in_bodies(
        &self,
        asking: Asking,
        folder: FolderId,
        pieces: &[String],
    ) -> Result<InBodies, Stop> {
        self.ask(asking, |index, source| {
            index.in_bodies(source, (folder, pieces), asking.may_write)
        })
    }

    /// Runs one indexing task for a mailbox and returns the next task.
    pub(crate) fn work(&self, id: MailboxId, chore: Chore, now: Timestamp) -> Result<Chore, Stop> {
        self.with(id, None, |index, source| index.work(source, chore, now))
    }

    /// Removes and returns a mailbox that a query is waiting for.
    pub(crate) fn take_wanted(&self) -> Option<MailboxId> {
        self.wanted.lock().pop_first()
    }

    /// Returns whether [`Self::close_idle`] has an index to close. This function does not block.
    pub(crate) fn has_idle(&self, now: Duration) -> bool {
        self.places.lock().iter().any(|place| place.is_idle(now))
    }

    /// Closes the indexes that have not been queried recently.
    pub(crate) fn close_idle(&self, now: Duration) {
        let idle: Vec<_> = self.places.lock().extract_if(.., |place| place.is_idle(now)).collect();
        // Closing writes to disk, so it happens after the lock is released.
        drop(idle);
    }

    /// Removes the index files of all mailboxes except these.
    pub(crate) fn keep_only(&self, mailboxes: &BTreeSet<MailboxId>) {
        for entry in fs::read_dir(&self.folder).into_iter().flatten().flatten() {
            let name = entry.file_name();
            let id = name.to_str().and_then(|name| name.split('.').next()?.parse().ok());
            let Some(id) = id.map(MailboxId).filter(|id| !mailboxes.contains(id)) else { continue };
            let closed = self.places.lock().extract_if(.., |place| place.mailbox == id).next();
            drop(closed);
            self.remove(id);
        }
    }

    fn remove(&self, mailbox: MailboxId) {
        if let Err(error) = file::remove(&self.path(mailbox)) {
            tracing::warn!(target: "warning", ?mailbox, %error, "a search index cannot be removed");
        }
    }

    fn path(&self, mailbox: MailboxId) -> PathBuf {
        self.folder.join(format!("{}.db", mailbox.0))
    }

    fn ask<T>(
        &self,
        asking: Asking,
        question: impl Fn(&mut Index, &Source<'_>) -> Result<T, Fault>,
    ) -> Result<T, Stop> {
        self.with(asking.mailbox, Some(asking.at), |index, source| {
            let answer = question(index, source)?;
            if !index.map.unread.is_empty() {
                self.wanted.lock().insert(asking.mailbox);
            }
            Ok(answer)
        })
    }

    /// Runs `work` with exclusive access to the index of a mailbox. If the index is corrupt, it is
    /// re-created and `work` is retried.
    fn with<T>(
        &self,
        mailbox: MailboxId,
        asked: Option<Duration>,
        work: impl Fn(&mut Index, &Source<'_>) -> Result<T, Fault>,
    ) -> Result<T, Stop> {
        let open = self.place(mailbox, asked);
        let mut open = open.lock();
        let mut attempt = || {
            // The index is put back only on success, because its in-memory state may be ahead of
            // the file.
            let (index, store) = match open.take() {
                Some((index, store)) => (Some(index), store),
                None => (None, self.open_store()?),
            };
            let state = store.unchecked_transaction().map_err(Stop::from)?;
            let row = read::mailbox(&state, mailbox)?;
            let mut index = index.map_or_else(|| Index::open(&self.path(mailbox)), Ok)?;
            let done =
                work(&mut index, &Source { db: &state, bodies: &self.bodies, mailbox: row })?;
            drop(state);
            *open = Some((index, store));
            Ok(done)
        };
        let mut outcome = attempt();
        if let Err(Fault::Index(error)) = &outcome
            && file::is_damage(error)
        {
            tracing::warn!(target: "warning", ?mailbox, %error, "a search index is made again");
            self.remove(mailbox);
            self.wanted.lock().insert(mailbox);
            outcome = attempt();
        }
        outcome.map_err(|fault| match fault {
            Fault::Store(stop) => stop,
            Fault::Index(error) => MachineError::Storage(format!("search index: {error}")).into(),
        })
    }

    fn open_store(&self) -> Result<Connection, Stop> {
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        Ok(Connection::open_with_flags(&self.database, flags)?)
    }

    fn place(&self, mailbox: MailboxId, asked: Option<Duration>) -> Open {
        let mut places = self.places.lock();
        let known = places.iter().position(|place| place.mailbox == mailbox);
        let mut place = match known {
            Some(at) => places.remove(at),
            None => Place { mailbox, open: Open::default(), asked },
        };
        place.asked = place.asked.max(asked);
        let open = place.open.clone();
        places.push(place);
        let oldest = places.iter().position(Place::is_free).filter(|_| places.len() > MAX_OPEN);
        let closed = oldest.map(|at| places.remove(at));
        drop(places);
        drop(closed);
        open
    }
}

impl Place {
    fn is_free(&self) -> bool {
        Arc::strong_count(&self.open) == 1
    }

    fn is_idle(&self, now: Duration) -> bool {
        self.is_free() && self.asked.is_none_or(|asked| now.saturating_sub(asked) >= IDLE)
    }
}
