//! Keeps database files open alongside SQLite, so that they can be synced.
//!
//! The kernel releases all of a process's locks on a file when the process closes any descriptor of
//! that file, and SQLite would not notice losing its locks. Each file therefore has one shared
//! descriptor, which is closed after the last connection.

use std::{
    collections::HashMap,
    fs::File,
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};

use parking_lot::Mutex;

/// A descriptor that must be held while any connection to the file is open.
pub(super) type SharedFile = Arc<File>;

static FILES: Mutex<Option<HashMap<PathBuf, Weak<File>>>> = Mutex::new(None);

/// Returns the shared descriptor of the database file at `path`.
pub(super) fn file(path: &Path) -> io::Result<SharedFile> {
    let mut files = FILES.lock();
    let files = files.get_or_insert_default();
    files.retain(|_, file| file.strong_count() > 0);
    let present = path.metadata()?;
    if let Some(shared) = files.get(path).and_then(Weak::upgrade) {
        let known = shared.metadata()?;
        // Reuse the descriptor only if the file at `path` has not been replaced since it was
        // opened.
        if (known.dev(), known.ino()) == (present.dev(), present.ino()) {
            return Ok(shared);
        }
    }
    let shared = Arc::new(File::open(path)?);
    files.insert(path.to_owned(), Arc::downgrade(&shared));
    Ok(shared)
}
