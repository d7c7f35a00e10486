//! Copies a PST file to a temporary directory, which is removed when the run ends.

use std::{fs, io, path::Path};

use posthouse_remote_storage::RemoteStorage;
use tempfile::TempDir;
use tokio::{io::AsyncWriteExt, sync::Semaphore};

use super::{content_hash, to_source_error};
use crate::SourceError;

/// The name of the copy in the temporary directory.
pub(super) const COPY_NAME: &str = "file.pst";
/// Allows one copy at a time, so that each sees the disk space that the others have taken.
static COPY_PERMIT: Semaphore = Semaphore::const_new(1);
/// The disk space, in bytes, that is left free for incoming mail.
const DISK_RESERVE: u64 = 1 << 30;
const CHUNK_SIZE: u64 = 8 << 20;

fn copy_error(error: io::Error) -> SourceError {
    SourceError::FolderUnreadable(format!("The PST file cannot be copied: {error}"))
}

fn check_free_space(folder: &Path, size: u64) -> io::Result<()> {
    let needed = size.saturating_add(DISK_RESERVE);
    let disk = nix::sys::statvfs::statvfs(folder)?;
    if disk.blocks_available().saturating_mul(disk.fragment_size()) < needed {
        return Err(io::Error::other(format!(
            "{} MB of free disk space is required on this node",
            needed >> 20
        )));
    }
    Ok(())
}

/// Creates a temporary directory in `scratch`, and removes those that a crashed process left there.
fn create_work_dir(scratch: &Path, size: u64) -> io::Result<TempDir> {
    static PREFIX: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| {
        format!(
            "pst-{}-",
            content_hash(
                format!("{} {:?}", std::process::id(), std::time::SystemTime::now()).as_bytes()
            )
        )
    });
    fs::create_dir_all(scratch)?;
    for entry in fs::read_dir(scratch)?.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with("pst-") && !name.starts_with(&*PREFIX) {
            fs::remove_dir_all(entry.path())?;
        }
    }
    check_free_space(scratch, size)?;
    let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
    tempfile::Builder::new().prefix(&*PREFIX).permissions(private).tempdir_in(scratch)
}

/// Copies a file to [`COPY_NAME`] in a new directory. The reader needs random access, which would be
/// slow on remote storage.
pub(super) async fn copy(
    storage: &dyn RemoteStorage,
    (path, size): (&str, u64),
    scratch: &Path,
) -> Result<TempDir, SourceError> {
    let _permit = COPY_PERMIT.acquire().await;
    let scratch = scratch.to_owned();
    let directory = super::run_blocking(move || create_work_dir(&scratch, size)).await?;
    let directory = directory.map_err(copy_error)?;
    let copy = directory.path().join(COPY_NAME);
    let mut file = tokio::fs::File::create(copy).await.map_err(copy_error)?;
    for offset in (0..size).step_by(CHUNK_SIZE as usize) {
        let chunk = storage.read_range(path, offset, CHUNK_SIZE).await.map_err(to_source_error)?;
        file.write_all(&chunk).await.map_err(copy_error)?;
    }
    file.flush().await.map_err(copy_error)?;
    Ok(directory)
}
