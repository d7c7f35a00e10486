//! The directory that holds the files of one snapshot.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::env::Disk;

/// Removes all files in a directory.
pub(crate) fn clear_dir(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    for file in disk.list(dir)? {
        disk.remove(&file)?;
    }
    Ok(())
}

/// A directory with a complete snapshot. Its files are removed on drop.
pub(crate) struct SnapshotDir {
    pub dir: PathBuf,
    pub disk: Arc<dyn Disk>,
}

impl Drop for SnapshotDir {
    fn drop(&mut self) {
        let _ = clear_dir(self.disk.as_ref(), &self.dir);
    }
}
