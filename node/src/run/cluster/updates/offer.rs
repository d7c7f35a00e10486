//! The update file that is staged on this node for distribution to all nodes.

use std::{
    fs,
    io::{Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
};

use anyhow::{Context, Result, ensure};
use posthouse_http::OfferedUpdate;

pub(super) const MAX_SIZE: u64 = 2 << 30;
/// The disk space that must remain free when an update is staged.
const RESERVE: u64 = 1 << 30;
pub(super) const PIECE: usize = 1 << 20;

/// The staged update file and its status.
#[derive(Debug)]
pub(super) struct Offer {
    folder: PathBuf,
    /// The status that the API shows, or `None` if no update is staged.
    pub(super) shown: Option<OfferedUpdate>,
}

impl Offer {
    /// Returns a value without a staged update.
    pub(super) fn nothing(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), shown: None }
    }

    /// Restores the update that was staged before the last restart. The file is discarded unless
    /// `version` shows that it was complete.
    pub(super) fn open(folder: &Path, version: Option<String>) -> Self {
        let mut this = Self::nothing(folder);
        let length = fs::metadata(this.file()).map(|file| file.len()).unwrap_or(0);
        match version {
            Some(version) if length > 0 => {
                this.shown = Some(OfferedUpdate {
                    version,
                    received: length,
                    size: Some(length),
                    problem: String::new(),
                });
            }
            _ => this.forget(),
        }
        this
    }

    /// Returns the path of the update file.
    pub(super) fn file(&self) -> PathBuf {
        self.folder.join("offered.update")
    }

    /// Deletes the update file.
    pub(super) fn forget(&mut self) {
        let _ = fs::remove_file(self.file());
        self.shown = None;
    }

    /// Discards any staged update and starts a new one. `free` is the free disk space in bytes.
    pub(super) fn begin(&mut self, size: Option<u64>, free: u64) -> Result<()> {
        self.forget();
        let needed = size.unwrap_or(0);
        ensure!(needed <= MAX_SIZE, "this is too large to be an update");
        ensure!(
            free >= needed.saturating_add(RESERVE),
            "there is not enough room on this node: {} MiB are needed",
            (needed + RESERVE) >> 20
        );
        fs::create_dir_all(&self.folder)?;
        fs::File::create(self.file())?;
        self.shown = Some(OfferedUpdate { size, ..OfferedUpdate::default() });
        Ok(())
    }

    /// Appends a chunk. `free` is the free disk space in bytes.
    pub(super) fn append(&mut self, part: &[u8], free: u64) -> Result<()> {
        ensure!(free >= RESERVE, "there is not enough room on this node");
        let path = self.file();
        let shown = self.shown.as_mut().context("no update is being received")?;
        let after = shown.received + part.len() as u64;
        ensure!(after <= shown.size.unwrap_or(MAX_SIZE), "more comes than was announced");
        let mut file = fs::OpenOptions::new().write(true).open(path)?;
        file.seek(SeekFrom::Start(shown.received))?;
        file.write_all(part)?;
        shown.received = after;
        Ok(())
    }

    /// Reads the chunk at `offset`. The result is empty at the end of the file.
    pub(super) fn read(path: &Path, offset: u64) -> Result<Vec<u8>> {
        let mut file = fs::File::open(path).context("the update is not here any more")?;
        file.seek(SeekFrom::Start(offset))?;
        let mut piece = Vec::new();
        file.take(PIECE as u64).read_to_end(&mut piece)?;
        Ok(piece)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_update_comes_in_parts_and_is_read_in_pieces() {
        let folder = tempfile::tempdir().unwrap();
        let mut offer = Offer::open(folder.path(), None);
        assert!(offer.append(b"x", u64::MAX).is_err(), "nothing was begun");
        assert!(offer.begin(Some(6), 100).is_err(), "no room");
        offer.begin(Some(6), u64::MAX).unwrap();
        offer.append(b"abc", u64::MAX).unwrap();
        offer.append(b"def", u64::MAX).unwrap();
        assert!(offer.append(b"g", u64::MAX).is_err(), "too much");
        assert!(offer.append(b"", 100).is_err(), "the disk fills");
        assert_eq!(Offer::read(&offer.file(), 2).unwrap(), b"cdef");
        assert_eq!(Offer::read(&offer.file(), 6).unwrap(), b"");
        let again = Offer::open(folder.path(), Some("2".into()));
        assert_eq!(again.shown.unwrap().received, 6);
        let unknown = Offer::open(folder.path(), None);
        assert!(!unknown.file().exists(), "what nobody has checked is not kept");
    }
}
