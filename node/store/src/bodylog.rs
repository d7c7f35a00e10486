//! The body log, which stores bodies larger than [`crate::Store::INLINE_BODY`] bytes in append-only
//! files outside the Raft log.
//!
//! A writer thread compresses and appends the pending bodies and syncs once for the whole batch. An
//! in-memory index maps hashes to locations and is rebuilt from the record headers when the log is
//! opened. The state machine never depends on the body log, so a body that is missing here is
//! missing on this node only.

mod compaction;
pub(crate) mod fuzz;
mod garbage_collection;
mod hard_links;
mod header_file;
mod load;
mod record;
mod scan;
#[cfg(test)]
mod tests;
mod writer;

use std::{
    collections::{BTreeMap, HashMap},
    io,
    path::{Path, PathBuf},
    sync::{Arc, atomic::AtomicU64},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use posthouse_cluster::{
    DirSecret, Environment, MachineError, Timestamp,
    env::{File, OpenMode},
    watch,
};
use tokio::sync::oneshot;

use crate::{BodyHash, compression};
pub(crate) use compaction::{Compaction, Effort, Step};
pub(crate) use garbage_collection::{BodyPosition, LoggedBody};
pub(crate) use hard_links::link_files;
use load::FileFormat;
use record::{HEADER_LEN, Marker};
use writer::{NewRecord, WriteQueue};

/// The size in bytes at which the log rolls over to a new file.
const MAX_FILE_SIZE: u64 = 256 << 20;
/// The name of the body log's directory within the store's directory.
const DIRECTORY: &str = "bodies";

/// An error from the body log.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum BodyLogError {
    /// A file is corrupt. The text gives the location.
    #[error("body log: {0}")]
    Damaged(String),
    /// Reading or writing failed.
    #[error("body log: {0}")]
    Storage(String),
    /// The body is not in the log.
    #[error("body log: body {0:?} not found")]
    Missing(BodyHash),
}

impl From<io::Error> for BodyLogError {
    fn from(error: io::Error) -> Self {
        Self::Storage(error.to_string())
    }
}

impl From<BodyLogError> for MachineError {
    fn from(error: BodyLogError) -> Self {
        match error {
            BodyLogError::Damaged(text) => Self::Corrupt(text),
            other => Self::Storage(other.to_string()),
        }
    }
}

/// The location of a body in the log.
#[derive(Clone, Copy, Debug)]
struct Location {
    file: u32,
    offset: u64,
    /// The number of stored bytes.
    length: u32,
    /// The body was found to be corrupt, so the next write of the same body stores a new copy.
    damaged: bool,
}

/// A file of the log.
#[derive(Clone)]
struct LogFile {
    handle: Arc<dyn File>,
    path: Arc<Path>,
    format: FileFormat,
    marker: Marker,
    length: u64,
    /// Whether corrupt data was skipped when the file was opened.
    has_gaps: bool,
}

impl LogFile {
    fn name(&self) -> String {
        self.path.file_name().unwrap_or_default().to_string_lossy().into_owned()
    }

    /// Reads up to `max` of the stored bytes of a body.
    fn read(&self, location: Location, max: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; max.min(location.length as usize)];
        let read = self.handle.read_at(&mut bytes, location.offset + HEADER_LEN as u64)?;
        bytes.truncate(read);
        Ok(bytes)
    }
}

#[derive(Default)]
struct Index {
    bodies: HashMap<BodyHash, Location>,
    files: BTreeMap<u32, LogFile>,
    /// The monotonic time at which each body was last staged, that is, stored ahead of the Raft
    /// command that references it. The body's garbage collection grace period starts then.
    touched: HashMap<BodyHash, Duration>,
}

struct Shared {
    env: Environment,
    folder: PathBuf,
    secret: DirSecret,
    index: RwLock<Index>,
    /// Serialises the appends of the writer thread and of compaction.
    append_lock: Mutex<()>,
    /// The error of a failed sync, after which no write can be trusted to be durable.
    failure: watch::Sender<Option<BodyLogError>>,
    opened: Duration,
    /// The size in bytes at which the log rolls over to a new file.
    file_size: AtomicU64,
}

/// The body log. Cheap to clone.
#[derive(Clone)]
pub(crate) struct BodyLog {
    shared: Arc<Shared>,
    queue: WriteQueue,
}

impl BodyLog {
    /// Opens the log in the store's directory. A torn tail is truncated, and corrupt records are
    /// skipped.
    pub(crate) fn open(env: Environment, folder: &Path) -> Result<Self, BodyLogError> {
        Self::open_with(env, folder, OpenMode::Write)
    }

    /// Like [`Self::open`]. With [`OpenMode::Read`], no log file is modified.
    pub(crate) fn open_with(
        env: Environment,
        folder: &Path,
        mode: OpenMode,
    ) -> Result<Self, BodyLogError> {
        let folder = folder.join(DIRECTORY);
        env.disk.create_dir_all(&folder)?;
        let (secret, index) = load::load(&env, &folder, mode)?;
        let opened = env.clock.monotonic();
        let shared = Arc::new(Shared {
            env,
            folder,
            secret,
            index: RwLock::new(index),
            append_lock: Mutex::default(),
            failure: watch::Sender::new(None),
            opened,
            file_size: AtomicU64::new(MAX_FILE_SIZE),
        });
        let queue = writer::start(shared.clone())?;
        Ok(Self { shared, queue })
    }

    /// Returns the error once the log no longer accepts writes, or `None` once it is closed. The
    /// future does not keep the log open.
    pub(crate) fn wait_for_failure(&self) -> impl Future<Output = Option<BodyLogError>> + use<> {
        let mut failure = self.shared.failure.subscribe();
        async move {
            failure.wait_for(Option::is_some).await.ok()?;
            failure.borrow().clone()
        }
    }

    /// Stores a body and returns when it is durable.
    pub(crate) async fn put(
        &self,
        hash: BodyHash,
        body: Bytes,
        staged: Timestamp,
    ) -> Result<(), BodyLogError> {
        if self.shared.touch(&hash) {
            return Ok(());
        }
        let (done, result) = oneshot::channel();
        let record = NewRecord { hash, body, staged, moved_from: None };
        self.queue.send((record, done)).map_err(|_| writer_stopped())?;
        result.await.map_err(|_| writer_stopped())?
    }

    /// Reads a body and verifies its hash. This function blocks.
    pub(crate) fn get(&self, hash: BodyHash) -> Result<Bytes, BodyLogError> {
        self.shared.get(hash)
    }

    /// Reads the verified header of a message, or the whole message if the header is not stored
    /// separately. This function blocks.
    pub(crate) fn header(&self, hash: BodyHash) -> Result<Bytes, BodyLogError> {
        let (file, location) = self.shared.locate(hash)?;
        if file.format == FileFormat::Compressed {
            let start = file.read(location, compression::MAX_HEADER_FRAME)?;
            if let Some(header) = compression::separate_header(&start, location.length as usize) {
                return Ok(header);
            }
        }
        self.get(hash)
    }

    /// Reads the start of a message, which may be unverified. The result includes the header unless
    /// that is longer than `max` bytes. This function blocks.
    pub(crate) fn read_prefix(&self, hash: BodyHash, max: usize) -> Result<Bytes, BodyLogError> {
        let (file, location) = self.shared.locate(hash)?;
        match file.format {
            FileFormat::Compressed => {
                self.header(hash).map(|start| start.slice(..max.min(start.len())))
            }
            _ => Ok(file.read(location, max)?.into()),
        }
    }

    /// Returns the hashes of all bodies.
    pub(crate) fn hashes(&self) -> Vec<BodyHash> {
        self.shared.index.read().bodies.keys().copied().collect()
    }

    /// Returns whether the body is stored and is not known to be corrupt.
    pub(crate) fn contains(&self, hash: &BodyHash) -> bool {
        self.shared.index.read().bodies.get(hash).is_some_and(|location| !location.damaged)
    }

    /// Stores a body without an async runtime, for tests.
    #[cfg(test)]
    pub(crate) fn stage(&self, hash: BodyHash, body: Bytes) -> Result<(), BodyLogError> {
        self.shared.touch(&hash);
        writer::write(
            &self.shared,
            vec![NewRecord { hash, body, staged: Timestamp(1), moved_from: None }],
        )
    }

    /// Makes every subsequent write start a new file.
    #[cfg(test)]
    fn force_rollover(&self) {
        self.shared.file_size.store(0, std::sync::atomic::Ordering::Relaxed);
    }
}

impl Shared {
    /// Restarts the garbage collection grace period of a body, and returns whether an intact copy
    /// is stored.
    fn touch(&self, hash: &BodyHash) -> bool {
        let mut index = self.index.write();
        let is_stored = index.bodies.get(hash).is_some_and(|location| !location.damaged);
        index.touched.insert(*hash, self.env.clock.monotonic());
        is_stored
    }

    fn locate(&self, hash: BodyHash) -> Result<(LogFile, Location), BodyLogError> {
        let index = self.index.read();
        let location = index.bodies.get(&hash).copied().ok_or(BodyLogError::Missing(hash))?;
        let file = index.files.get(&location.file).cloned();
        Ok((file.ok_or(BodyLogError::Missing(hash))?, location))
    }

    fn get(&self, hash: BodyHash) -> Result<Bytes, BodyLogError> {
        let (file, location) = self.locate(hash)?;
        let result = read_from(&file, hash, location);
        if matches!(result, Err(BodyLogError::Damaged(_))) {
            self.mark_damaged(hash, location);
        }
        result
    }

    fn mark_damaged(&self, hash: BodyHash, found: Location) {
        tracing::error!(target: "error", ?hash, file = found.file, offset = found.offset,
            "a message body is damaged");
        metrics::counter!("posthouse_store_damaged_bodies_total").increment(1);
        if let Some(location) = self.index.write().bodies.get_mut(&hash)
            && (location.file, location.offset) == (found.file, found.offset)
        {
            location.damaged = true;
        }
    }

    fn fail(&self, error: &io::Error) {
        tracing::error!(target: "error", %error,
            "the body log cannot be synced and no longer accepts writes");
        self.failure.send_replace(Some(BodyLogError::Storage(error.to_string())));
    }
}

fn writer_stopped() -> BodyLogError {
    BodyLogError::Storage("the writer has stopped".into())
}

fn read_from(file: &LogFile, hash: BodyHash, location: Location) -> Result<Bytes, BodyLogError> {
    let stored = file.read(location, usize::MAX)?;
    let body = match file.format {
        FileFormat::Compressed => compression::decompress(&stored),
        _ => Some(stored.into()),
    };
    body.filter(|body| blake3::hash(body).as_bytes() == &hash.0).ok_or_else(|| {
        let (name, offset) = (file.name(), location.offset);
        BodyLogError::Damaged(format!(
            "body {hash:?} in {name} at {offset} does not match its hash"
        ))
    })
}
