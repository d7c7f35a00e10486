//! The update file that is staged on this node for distribution to all nodes.

use std::{
    fs,
    io::{Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use posthouse_api_types::OfferedUpdate;

pub(super) const MAX_UPDATE_BYTES: u64 = 2 << 30;
/// The disk space that must remain free when an update is staged.
const MIN_FREE_BYTES: u64 = 1 << 30;
pub(super) const CHUNK_BYTES: usize = 1 << 20;

/// The staged update file and its status.
#[derive(Debug)]
pub(super) struct StagedUpdate {
    folder: PathBuf,
    /// The status that the API shows, or `None` if no update is staged.
    pub(super) status: Option<OfferedUpdate>,
}

impl StagedUpdate {
    /// Returns a value without a staged update.
    pub(super) fn empty(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), status: None }
    }

    /// Restores the update that was staged before the last restart. The file is discarded unless
    /// `version` shows that it was complete.
    pub(super) fn open(folder: &Path, version: Option<String>) -> Self {
        let mut this = Self::empty(folder);
        let length = fs::metadata(this.file()).map(|file| file.len()).unwrap_or(0);
        match version {
            Some(version) if length > 0 => {
                this.status = Some(OfferedUpdate {
                    version,
                    received: length,
                    size: Some(length),
                    problem: String::new(),
                });
            }
            _ => this.discard(),
        }
        this
    }

    /// Returns the path of the update file.
    pub(super) fn file(&self) -> PathBuf {
        self.folder.join("offered.update")
    }

    /// Deletes the update file.
    pub(super) fn discard(&mut self) {
        let _ = fs::remove_file(self.file());
        self.status = None;
    }

    /// Discards any staged update and starts a new one. `free` is the free disk space in bytes.
    pub(super) fn begin(&mut self, size: Option<u64>, free: u64) -> Result<()> {
        self.discard();
        let needed = size.unwrap_or(0);
        ensure!(needed <= MAX_UPDATE_BYTES, "the file is too large to be an update");
        ensure!(
            free >= needed.saturating_add(MIN_FREE_BYTES),
            "not enough disk space on this node: {} MiB are required",
            (needed + MIN_FREE_BYTES) >> 20
        );
        fs::create_dir_all(&self.folder)?;
        fs::File::create(self.file())?;
        self.status = Some(OfferedUpdate { size, ..OfferedUpdate::default() });
        Ok(())
    }

    /// Appends a chunk. `free` is the free disk space in bytes.
    pub(super) fn append(&mut self, part: &[u8], free: u64) -> Result<()> {
        ensure!(free >= MIN_FREE_BYTES, "not enough disk space on this node");
        let path = self.file();
        let status = self.status.as_mut().context("no update is being uploaded")?;
        let after = status.received + part.len() as u64;
        ensure!(
            after <= status.size.unwrap_or(MAX_UPDATE_BYTES),
            "the upload is larger than announced"
        );
        let mut file = fs::OpenOptions::new().write(true).open(path)?;
        file.seek(SeekFrom::Start(status.received))?;
        file.write_all(part)?;
        status.received = after;
        Ok(())
    }

    /// Reads the chunk at `offset`. The result is empty at the end of the file.
    pub(super) fn read_chunk(path: &Path, offset: u64) -> Result<Vec<u8>> {
        let mut file =
            fs::File::open(path).context("the update file no longer exists on this node")?;
        file.seek(SeekFrom::Start(offset))?;
        let mut chunk = Vec::new();
        file.take(CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
        Ok(chunk)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn update_is_received_and_read_in_chunks() {
        let folder = tempfile::tempdir().unwrap();
        let mut staged = StagedUpdate::open(folder.path(), None);
        assert!(staged.append(b"x", u64::MAX).is_err(), "nothing was begun");
        assert!(staged.begin(Some(6), 100).is_err(), "no room");
        staged.begin(Some(6), u64::MAX).unwrap();
        staged.append(b"abc", u64::MAX).unwrap();
        staged.append(b"def", u64::MAX).unwrap();
        assert!(staged.append(b"g", u64::MAX).is_err(), "too much");
        assert!(staged.append(b"", 100).is_err(), "the disk fills");
        assert_eq!(StagedUpdate::read_chunk(&staged.file(), 2).unwrap(), b"cdef");
        assert_eq!(StagedUpdate::read_chunk(&staged.file(), 6).unwrap(), b"");
        let again = StagedUpdate::open(folder.path(), Some("2".into()));
        assert_eq!(again.status.unwrap().received, 6);
        let unknown = StagedUpdate::open(folder.path(), None);
        assert!(!unknown.file().exists(), "what nobody has checked is not kept");
    }
}
