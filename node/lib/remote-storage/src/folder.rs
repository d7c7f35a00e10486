//! Storage in a directory on this machine.

use std::{
    ffi::OsString,
    fs::{self, DirBuilder, File, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    os::unix::{
        ffi::{OsStrExt, OsStringExt},
        fs::{DirBuilderExt, MetadataExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use nix::fcntl::OFlag;
use tokio::sync::Semaphore;

use crate::{
    RemoteStorage, Result, StorageEntry, StorageEntryKind, StorageError, StorageErrorKind,
    async_trait, paths,
};

/// The limit on blocking threads. A hung mount blocks every thread that accesses it.
const MAX_THREADS: usize = 16;
/// The number of bytes that are written per sync, unless a sync takes longer than [`SLOW_SYNC`].
const PIECE_BYTES: usize = 512 << 10;
const SLOW_SYNC: Duration = Duration::from_millis(10);

pub(crate) struct LocalFolder {
    root: PathBuf,
    mount: Option<PathBuf>,
    threads: Arc<Semaphore>,
}

fn is_mounted(path: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|found| found.dev());
    matches!((device(path), device(&path.join(".."))), (Ok(own), Ok(above)) if own != above)
}

/// Returns the canonical root path, or an error if the root is missing or not mounted.
fn resolve_root(root: &Path, mount: Option<&Path>) -> Result<PathBuf> {
    if let Some(mount) = mount.filter(|mount| !is_mounted(mount)) {
        return Err(StorageErrorKind::Unavailable
            .error(format!("nothing is mounted at {}", mount.display())));
    }
    root.canonicalize().map_err(|error| match error.kind() {
        io::ErrorKind::PermissionDenied => StorageError::from_io("the folder", &error),
        _ => StorageErrorKind::Unavailable.error(format!("the folder is not available: {error}")),
    })
}

/// Returns the mount point of a directory's file system, unless that is `/`.
pub(crate) async fn find_mount_point(path: &str) -> Result<Option<String>> {
    let folder = LocalFolder::new(path, None);
    let lookup = folder.run_blocking(path, |root, _| {
        let mount = root.ancestors().find(|path| is_mounted(path));
        Ok(mount.map(|mount| mount.to_string_lossy().into_owned()))
    });
    let timed_out =
        |_| StorageErrorKind::Unavailable.error("the file system did not respond in time");
    let found = tokio::time::timeout(crate::net::CONNECT_TIMEOUT, lookup)
        .await
        .map_err(timed_out)
        .flatten();
    found.map_err(|error| error.kind.error(format!("{path}: {}", error.message)))
}

/// Returns the canonical path, or an error if a symbolic link leads outside `root`.
fn resolve_within(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let real = root.join(path).canonicalize()?;
    let escape_error = || {
        io::Error::new(
            io::ErrorKind::PermissionDenied,
            "a symbolic link points outside the configured folder",
        )
    };
    if real.starts_with(root) { Ok(real) } else { Err(escape_error()) }
}

/// Creates the directories of `path` and syncs them, so that they survive a power failure.
fn create_dirs(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let mut at = root.to_owned();
    for name in path {
        match DirBuilder::new().mode(0o700).create(at.join(name)) {
            Ok(()) => File::open(&at)?.sync_all()?,
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }
        at = resolve_within(root, &at.join(name))?;
    }
    Ok(at)
}

/// Writes and syncs a file in pieces. The disk may also hold the node's mail, and a delivery would
/// have to wait for one large sync. On a slow disk the pieces grow, to preserve its throughput.
fn write_in_pieces(file: &mut File, mut content: &[u8]) -> io::Result<()> {
    let mut size = PIECE_BYTES;
    while let Some((piece, rest)) = content.split_at_checked(size) {
        file.write_all(piece)?;
        let started = Instant::now();
        file.sync_data()?;
        if started.elapsed() > SLOW_SYNC {
            size *= 2;
        }
        content = rest;
    }
    file.write_all(content)?;
    file.sync_all()
}

fn split_path(path: &Path) -> (&Path, &std::ffi::OsStr) {
    (path.parent().unwrap_or(Path::new("")), path.file_name().unwrap_or_default())
}

impl LocalFolder {
    pub(crate) fn new(root: &str, mount: Option<&str>) -> Self {
        let threads = Arc::new(Semaphore::new(MAX_THREADS));
        Self { root: root.into(), mount: mount.map(PathBuf::from), threads }
    }

    /// Runs `work` with the canonical root and the relative path, if the root is available. A
    /// missing root is never created, because with its share unmounted it would end up on the
    /// node's own disk.
    async fn run_blocking<T: Send + 'static>(
        &self,
        path: &str,
        work: impl FnOnce(&Path, &Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let (root, mount, path) = (self.root.clone(), self.mount.clone(), path.to_owned());
        let permit = self.threads.clone().acquire_owned().await;
        let done = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let real = resolve_root(&root, mount.as_deref())?;
            let relative = PathBuf::from(OsString::from_vec(paths::encode_name(&path)));
            let subject =
                if path.is_empty() { "the folder".into() } else { paths::display_path(&path) };
            let done =
                work(&real, &relative).map_err(|error| StorageError::from_io(&subject, &error));
            // The root is checked again, because a result obtained after the disk disappeared is
            // meaningless.
            resolve_root(&root, mount.as_deref()).and(done)
        });
        done.await.map_err(|error| StorageErrorKind::Failed.error(error.to_string()))?
    }
}

#[async_trait]
impl RemoteStorage for LocalFolder {
    async fn list(&self, folder: &str) -> Result<Vec<StorageEntry>> {
        self.run_blocking(folder, |root, path| {
            let mut all = Vec::new();
            for entry in fs::read_dir(resolve_within(root, path)?)? {
                let entry = entry?;
                let found = match entry.metadata() {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                    Err(error)
                        if StorageError::from_io("", &error).kind
                            == StorageErrorKind::Unavailable =>
                    {
                        return Err(error);
                    }
                    found => found.ok(),
                };
                let (kind, size) = match &found {
                    Some(found) if found.is_file() => (StorageEntryKind::File, found.len()),
                    Some(found) if found.is_dir() => (StorageEntryKind::Folder, 0),
                    _ => (StorageEntryKind::Other, 0),
                };
                let name = paths::decode_name(entry.file_name().as_bytes());
                all.push(StorageEntry {
                    name,
                    kind,
                    size,
                    modified: found.map(|found| found.mtime()),
                });
            }
            Ok(all)
        })
        .await
    }

    async fn read_range(&self, path: &str, offset: u64, length: u64) -> Result<Bytes> {
        self.run_blocking(path, move |root, path| {
            // Without `O_NONBLOCK`, opening a FIFO would wait for a writer.
            let flags = OFlag::O_NONBLOCK | OFlag::O_NOFOLLOW;
            let mut file = OpenOptions::new()
                .read(true)
                .custom_flags(flags.bits())
                .open(resolve_within(root, path)?)?;
            let found = file.metadata()?;
            if !found.is_file() {
                return Err(io::Error::new(io::ErrorKind::IsADirectory, "not a regular file"));
            }
            let length = length.min(found.len().saturating_sub(offset));
            let mut content = Vec::with_capacity(usize::try_from(length).unwrap_or(0));
            file.seek(SeekFrom::Start(offset.min(found.len())))?;
            file.take(length).read_to_end(&mut content)?;
            Ok(content.into())
        })
        .await
    }

    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        self.run_blocking(path, move |root, path| {
            let (folder, name) = split_path(path);
            let folder = create_dirs(root, folder)?;
            let temporary = folder.join(paths::temporary_name());
            let mut file =
                OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
            let written = write_in_pieces(&mut file, &content);
            if let Err(error) = written.and_then(|()| fs::rename(&temporary, folder.join(name))) {
                let _ = fs::remove_file(&temporary);
                return Err(error);
            }
            File::open(&folder)?.sync_all()
        })
        .await
    }

    async fn remove(&self, path: &str) -> Result<()> {
        self.run_blocking(path, |root, path| {
            let (folder, name) = split_path(path);
            fs::remove_file(resolve_within(root, folder)?.join(name))
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_of_several_pieces_is_written_whole() {
        let path = std::env::temp_dir().join(paths::temporary_name());
        for size in [0, PIECE_BYTES, 3 * PIECE_BYTES + 1] {
            let content: Vec<u8> = (0..size).map(|at| (at % 251) as u8).collect();
            write_in_pieces(&mut File::create(&path).unwrap(), &content).unwrap();
            assert!(fs::read(&path).unwrap() == content, "{size}");
        }
        fs::remove_file(path).unwrap();
    }

    #[tokio::test]
    async fn root_removed_during_a_call_is_unavailable() {
        let root = std::env::temp_dir().join(paths::temporary_name());
        fs::create_dir(&root).unwrap();
        let folder = LocalFolder::new(root.to_str().unwrap(), None);
        assert_eq!(folder.list("points").await.unwrap_err().kind, StorageErrorKind::NotFound);
        let remove_root =
            |root: &Path, path: &Path| fs::remove_dir(root).and(resolve_within(root, path));
        assert_eq!(
            folder.run_blocking("points", remove_root).await.unwrap_err().kind,
            StorageErrorKind::Unavailable
        );
    }
}
