//! The clock, disk, randomness and task spawning, injected so that a cluster can be simulated.

use std::{
    fmt,
    future::Future,
    io,
    path::{Path, PathBuf},
    pin::Pin,
    sync::Arc,
    time::Duration,
};

use tokio::sync::oneshot;

pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T> + Send + 'static>>;

/// Milliseconds since the Unix epoch, UTC.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Returns the whole seconds since the Unix epoch.
    pub fn seconds(self) -> u64 {
        self.0 / 1000
    }

    /// Returns this instant advanced by `by`.
    pub fn after(self, by: Duration) -> Self {
        Self(self.0.saturating_add(by.as_millis() as u64))
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is in the future.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_millis(self.0.saturating_sub(earlier.0))
    }
}

/// Wall clock, monotonic clock and timers.
pub trait Clock: Send + Sync + 'static {
    /// Returns the wall-clock time, which may jump.
    fn now(&self) -> Timestamp;
    /// Returns the monotonic time since an arbitrary start.
    fn monotonic(&self) -> Duration;
    /// Completes after `duration`.
    fn sleep(&self, duration: Duration) -> BoxFuture<()>;
}

/// A source of randomness, which is cryptographically strong in the real environment.
pub trait Random: Send + Sync + 'static {
    fn fill(&self, bytes: &mut [u8]);

    fn u64(&self) -> u64 {
        let mut bytes = [0; 8];
        self.fill(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// Returns a random 128-bit number, for use as an id.
    fn u128(&self) -> u128 {
        let mut bytes = [0; 16];
        self.fill(&mut bytes);
        u128::from_le_bytes(bytes)
    }
}

/// A file of a [`Disk`].
#[expect(clippy::len_without_is_empty, reason = "a length in bytes that takes a system call")]
pub trait File: Send + Sync {
    /// Reads `buffer.len()` bytes at `offset`. The read is short only at the end of the file.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;
    /// Writes all of `data` at `offset`.
    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<()>;
    /// Returns the length in bytes.
    fn len(&self) -> io::Result<u64>;
    /// Truncates or zero-extends the file to `len` bytes. The extension is preallocated if the file
    /// system supports that, so that a full disk fails this call and not a later write.
    fn set_len(&self, len: u64) -> io::Result<()>;
    /// Waits until all earlier writes are on disk. An error is permanent for this file.
    fn sync_data(&self) -> io::Result<()>;
}

/// How to open a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file read-only.
    Read,
    /// Opens an existing file for reading and writing.
    Write,
    /// Opens a file for reading and writing, and creates it if it is missing.
    Create,
    /// Creates a file for reading and writing, and fails if it exists.
    CreateNew,
}

/// A file system.
pub trait Disk: Send + Sync + 'static {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;
    /// Creates a directory and its parents.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;
    /// Returns the sorted paths of the files in a directory.
    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>>;
    /// Renames a file, replacing the target.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    /// Waits until creations, renames and removals in `dir` are on disk.
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// Returns the free bytes on the file system that holds `path`.
    fn free_space(&self, path: &Path) -> io::Result<u64>;
    /// Locks the directory for this process until the guard is dropped. Fails with `WouldBlock` if
    /// another process holds the lock.
    fn lock(&self, dir: &Path) -> io::Result<Box<dyn Send + Sync>>;
}

/// Starts tasks and threads.
pub trait Spawner: Send + Sync + 'static {
    /// Runs a future to completion on the runtime.
    fn spawn(&self, name: &'static str, task: BoxFuture<()>);
    /// Runs a blocking function on a dedicated thread.
    fn thread(&self, name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()>;

    /// Runs a future that may block (on files or a database) to completion: on a dedicated thread
    /// or, in a simulation, as an ordinary task. The future must not use the runtime's timers or
    /// sockets.
    fn worker(&self, name: &str, task: BoxFuture<()>) -> io::Result<()> {
        self.thread(name, Box::new(move || block_on::block_on(task)))
    }

    /// Runs a blocking function outside the runtime's worker threads or, in a simulation, inline.
    /// Must be called within the runtime.
    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        drop(tokio::task::spawn_blocking(work));
    }
}

/// The injected interfaces to the operating system. Cheap to clone.
#[derive(Clone)]
pub struct Environment {
    pub clock: Arc<dyn Clock>,
    pub disk: Arc<dyn Disk>,
    pub random: Arc<dyn Random>,
    pub spawner: Arc<dyn Spawner>,
    /// The jobs that are supervised in this environment.
    pub jobs: JobRegistry,
}

impl fmt::Debug for Environment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Environment")
    }
}

mod block_on;
mod job_registry;
mod real;
pub(crate) mod seeded_rng;

pub use job_registry::{JobFailure, JobRegistry, JobStatus};

impl Environment {
    /// Returns the environment of the real machine. Tasks run on the tokio runtime.
    pub fn real() -> Self {
        real::environment()
    }

    /// Runs `work` through [`Spawner::blocking`] and returns its result. Fails if `work` did not
    /// complete.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, String> {
        let (sender, result) = oneshot::channel();
        // The caller may have been cancelled in the meantime.
        self.spawner.blocking(Box::new(move || drop(sender.send(work()))));
        result.await.map_err(|_| "the background task did not complete".to_owned())
    }
}
