//! The body log, which stores bodies larger than [`crate::Store::INLINE_BODY`] bytes in append-only
//! files outside the Raft log.
//!
//! A single writer thread appends the pending bodies and syncs once for the whole batch. An
//! in-memory index maps hashes to locations and is rebuilt from the record headers when the log is
//! opened. The state machine never depends on the body log, so a body that is missing here is
//! missing on this node only.

pub(crate) mod fuzz;
mod garbage_collection;
mod record;
mod scan;
#[cfg(test)]
mod tests;
mod writer;

use std::{
    collections::{BTreeMap, HashMap},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::RwLock;
use posthouse_cluster::{
    DirSecret, Environment, MachineError, Timestamp,
    env::{File, OpenMode},
};
use tokio::sync::oneshot;

use crate::BodyHash;
use record::{HEADER_LEN, LEGACY_MARKER, Marker, RecordHeader};
use writer::{WriteJob, WriteQueue};

/// The size in bytes at which the log rolls over to a new file.
const MAX_FILE_SIZE: u64 = 256 << 20;
/// The file name suffix.
const SUFFIX: &str = ".v2.bodies";
/// The file name suffix of older releases, whose records have no secret marker. These files are
/// read but never appended to.
const LEGACY_SUFFIX: &str = ".bodies";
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
    length: u32,
    /// The body was found to be corrupt, so the next write of the same body stores a new copy.
    damaged: bool,
}

/// A file of the log.
#[derive(Clone)]
struct LogFile {
    handle: Arc<dyn File>,
    path: PathBuf,
    marker: Marker,
    length: u64,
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
    /// A sync has failed, so no later write can be trusted to be durable.
    failed: AtomicBool,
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
    /// Opens the log in the store's directory. A torn tail is truncated, and corruption before the
    /// tail is an error.
    pub(crate) fn open(env: Environment, folder: &Path) -> Result<Self, BodyLogError> {
        let folder = folder.join(DIRECTORY);
        env.disk.create_dir_all(&folder)?;
        let (secret, index) = load(&env, &folder)?;
        let opened = env.clock.monotonic();
        let shared = Arc::new(Shared {
            env,
            folder,
            secret,
            index: RwLock::new(index),
            failed: AtomicBool::new(false),
            opened,
            file_size: AtomicU64::new(MAX_FILE_SIZE),
        });
        let queue = writer::start(shared.clone())?;
        Ok(Self { shared, queue })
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
        let job = WriteJob { hash, body, staged, done: Some(done) };
        self.queue.send(job).map_err(|_| writer_stopped())?;
        result.await.map_err(|_| writer_stopped())?
    }

    /// Reads a body and verifies its hash. This function blocks.
    pub(crate) fn get(&self, hash: BodyHash) -> Result<Bytes, BodyLogError> {
        self.shared.get(hash)
    }

    /// Reads up to `max` bytes from the start of a body without verifying its hash. This function
    /// blocks.
    pub(crate) fn read_prefix(&self, hash: BodyHash, max: usize) -> Result<Bytes, BodyLogError> {
        let (file, location) = self.shared.locate(hash)?;
        let mut bytes = vec![0; max.min(location.length as usize)];
        let read = file.handle.read_at(&mut bytes, location.offset + HEADER_LEN as u64)?;
        bytes.truncate(read);
        Ok(bytes.into())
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
        self.put_blocking(WriteJob { hash, body, staged: Timestamp(1), done: None })
    }

    /// Makes every subsequent write start a new file.
    #[cfg(test)]
    fn force_rollover(&self) {
        self.shared.file_size.store(0, Ordering::Relaxed);
    }

    /// The blocking variant of [`BodyLog::put`].
    fn put_blocking(&self, mut job: WriteJob) -> Result<(), BodyLogError> {
        let (done, result) = oneshot::channel();
        job.done = Some(done);
        self.queue.send(job).map_err(|_| writer_stopped())?;
        result.blocking_recv().map_err(|_| writer_stopped())?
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
        self.failed.store(true, Ordering::SeqCst);
    }
}

fn writer_stopped() -> BodyLogError {
    BodyLogError::Storage("the writer has stopped".into())
}

/// Returns the path of the file with this number.
fn file_path(folder: &Path, number: u32) -> PathBuf {
    folder.join(format!("{number:08}{SUFFIX}"))
}

/// Returns the number of a file and whether it has the legacy format.
fn parse_file_name(path: &Path) -> Option<(u32, bool)> {
    let name = path.file_name()?.to_str()?;
    let (number, old) = match name.strip_suffix(SUFFIX) {
        Some(number) => (number, false),
        None => (name.strip_suffix(LEGACY_SUFFIX)?, true),
    };
    Some((number.parse().ok()?, old))
}

fn open_secret(env: &Environment, folder: &Path, used: bool) -> Result<DirSecret, BodyLogError> {
    DirSecret::open(env, folder, used).map_err(|error| match error.kind() {
        io::ErrorKind::InvalidData => BodyLogError::Damaged(error.to_string()),
        _ => error.into(),
    })
}

/// Builds the index from the record headers of all files. Every indexed body is durable on return,
/// even if a killed process wrote it without syncing.
fn load(env: &Environment, folder: &Path) -> Result<(DirSecret, Index), BodyLogError> {
    let mut index = Index::default();
    let with_number =
        |path: PathBuf| parse_file_name(&path).map(|(number, old)| (number, old, path));
    let mut files: Vec<_> = env.disk.list(folder)?.into_iter().filter_map(with_number).collect();
    files.sort_unstable();
    let secret = open_secret(env, folder, files.iter().any(|(_, old, _)| !old))?;
    let count = files.len();
    for (position, (number, old, path)) in files.into_iter().enumerate() {
        let marker = if old { LEGACY_MARKER } else { secret.tag(u64::from(number)) };
        let last = position + 1 == count;
        let handle = env.disk.open(&path, OpenMode::Write)?;
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let scan = scan::scan(&*handle, &marker, &name, last)?;
        if scan.end < handle.len()? {
            tracing::warn!(target: "warning", file = %name, at = scan.end,
                "truncated an incomplete record at the end of the body log");
            handle.set_len(scan.end)?;
        }
        if last {
            handle.sync_data()?;
        }
        for (offset, header) in scan.records {
            let RecordHeader { hash, length, .. } = header;
            index.bodies.insert(hash, Location { file: number, offset, length, damaged: false });
        }
        index.files.insert(number, LogFile { handle, path, marker, length: scan.end });
    }
    env.disk.sync_dir(folder)?;
    Ok((secret, index))
}

fn read_from(file: &LogFile, hash: BodyHash, location: Location) -> Result<Bytes, BodyLogError> {
    let mut body = vec![0; location.length as usize];
    let read = file.handle.read_at(&mut body, location.offset + HEADER_LEN as u64)?;
    if read < body.len() || blake3::hash(&body).as_bytes() != &hash.0 {
        let name = file.path.file_name().unwrap_or_default().to_string_lossy();
        return Err(BodyLogError::Damaged(format!(
            "body {hash:?} in {name} at {} does not match its hash",
            location.offset
        )));
    }
    Ok(body.into())
}
