//! Models the effect of a crash on the real files of a simulated machine.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use posthouse_cluster::{
    env::{Disk, File, OpenMode},
    sim::CrashKind,
};
use rand::RngExt;

/// The subdirectory of the log directory that holds the copies of state machines.
const COPIES_DIR: &str = "copies";

/// A disk that is simulated except for the database copies, which SQLite reads and writes directly.
pub(crate) struct SplitDisk {
    pub(crate) simulated: Arc<dyn Disk>,
    pub(crate) real: Arc<dyn Disk>,
}

impl SplitDisk {
    fn disk_for(&self, path: &Path) -> &dyn Disk {
        match path.iter().any(|part| part == COPIES_DIR) {
            true => &*self.real,
            false => &*self.simulated,
        }
    }
}

impl Disk for SplitDisk {
    fn open(&self, path: &Path, how: OpenMode) -> io::Result<Arc<dyn File>> {
        self.disk_for(path).open(path, how)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk_for(path).create_dir_all(path)
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        self.disk_for(folder).list(folder)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.disk_for(from).rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.disk_for(path).remove(path)
    }

    fn sync_dir(&self, folder: &Path) -> io::Result<()> {
        self.disk_for(folder).sync_dir(folder)
    }

    fn free_space(&self, path: &Path) -> io::Result<u64> {
        self.disk_for(path).free_space(path)
    }

    fn lock(&self, folder: &Path) -> io::Result<Box<dyn Send + Sync>> {
        self.disk_for(folder).lock(folder)
    }
}

/// The contents of all files under a directory at one instant.
pub(crate) struct FileSnapshot {
    folder: PathBuf,
    files: Vec<(PathBuf, Vec<u8>)>,
}

impl FileSnapshot {
    pub(crate) fn capture(folder: &Path) -> io::Result<Self> {
        let mut snapshot = Self { folder: folder.to_owned(), files: Vec::new() };
        if folder.exists() {
            snapshot.add(folder)?;
        }
        Ok(snapshot)
    }

    fn add(&mut self, folder: &Path) -> io::Result<()> {
        for entry in fs::read_dir(folder)? {
            let path = entry?.path();
            if path.is_dir() {
                self.add(&path)?;
            } else if !path.to_string_lossy().ends_with("-shm") {
                self.files.push((path.clone(), fs::read(path)?));
            }
        }
        self.files.sort();
        Ok(())
    }

    /// Restores the files and discards all later changes. After a power cut, each write-ahead log
    /// is also truncated at random, because it holds the changes since the last checkpoint, which
    /// SQLite has not synced.
    pub(crate) fn restore(self, how: CrashKind, random: &mut impl RngExt) -> io::Result<()> {
        if self.folder.exists() {
            fs::remove_dir_all(&self.folder)?;
        }
        for (path, mut bytes) in self.files {
            if how == CrashKind::Power && path.to_string_lossy().ends_with("-wal") {
                bytes.truncate(random.random_range(0..=bytes.len()));
            }
            fs::create_dir_all(path.parent().unwrap_or(&self.folder))?;
            fs::write(path, bytes)?;
        }
        Ok(())
    }
}
