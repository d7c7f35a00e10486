//! The file of the tracking database. A damaged file is replaced, because no other copy exists from
//! which it could be repaired, and it would otherwise record nothing more.

use std::{
    path::PathBuf,
    time::{Duration, Instant},
};

use parking_lot::{Mutex, RwLock};
use posthouse_cluster::Timestamp;
use rusqlite::{Error, ErrorCode, Result, ffi};

use super::database::TrackingDb;

/// A search does not delay the writer, because each has its own connection.
struct Connections {
    reader: Mutex<TrackingDb>,
    writer: Mutex<TrackingDb>,
}

pub(super) struct TrackingFile {
    path: PathBuf,
    now: Box<dyn Fn() -> Timestamp + Send + Sync>,
    /// `None` if a new file could not be created.
    connections: RwLock<Option<Connections>>,
    /// Changes only while `connections` is locked for writing. It has its own lock, so that reading
    /// it does not queue behind a replacement that waits for a long search.
    replaced_at: Mutex<Option<Instant>>,
}

fn is_damage(error: &Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase))
}

fn damage(text: &str) -> Error {
    Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_CORRUPT), Some(text.to_owned()))
}

impl TrackingFile {
    /// Opens or creates the database, or replaces it if it cannot be opened.
    pub(super) fn open(
        path: PathBuf,
        now: impl Fn() -> Timestamp + Send + Sync + 'static,
    ) -> Result<Self> {
        let file = Self {
            path,
            now: Box::new(now),
            connections: RwLock::default(),
            replaced_at: Mutex::default(),
        };
        match file.connect() {
            Ok(connections) => *file.connections.write() = Some(connections),
            Err(error) => file.replace(None, &error)?,
        }
        Ok(file)
    }

    /// Runs a query. One that finds damage fails, because the new file would deny that the mail
    /// existed.
    pub(super) fn read<T>(&self, query: impl FnOnce(&TrackingDb) -> Result<T>) -> Result<T> {
        self.run(|connections| query(&connections.reader.lock()))
    }

    /// Makes a change. If it finds damage, it is repeated in the new file.
    pub(super) fn write(&self, change: impl Fn(&mut TrackingDb) -> Result<()>) -> Result<()> {
        let attempt = || self.run(|connections| change(&mut connections.writer.lock()));
        attempt().or_else(|error| if is_damage(&error) { attempt() } else { Err(error) })
    }

    /// Returns how long ago this process replaced the file.
    pub(super) fn since_replacement(&self) -> Option<Duration> {
        self.replaced_at.lock().map(|at| at.elapsed())
    }

    fn run<T>(&self, work: impl FnOnce(&Connections) -> Result<T>) -> Result<T> {
        let connections = self.connections.read();
        let replaced_at = *self.replaced_at.lock();
        let result = connections.as_ref().ok_or_else(|| damage("the file is missing"));
        let result = result.and_then(work);
        drop(connections);
        match result {
            Err(error) if is_damage(&error) => {
                self.replace(replaced_at, &error)?;
                Err(damage("it was damaged and has been replaced, so earlier events are lost"))
            }
            result => result,
        }
    }

    /// Replaces the file, unless another thread has done so since `replaced_at`.
    fn replace(&self, replaced_at: Option<Instant>, error: &Error) -> Result<()> {
        let mut connections = self.connections.write();
        if *self.replaced_at.lock() != replaced_at {
            return Ok(());
        }
        tracing::error!(target: "error", %error, "the message tracking database is damaged; replacing it with an empty one");
        *connections = None;
        *self.replaced_at.lock() = Some(Instant::now());
        for suffix in ["-wal", "-shm", ""] {
            let mut path = self.path.clone().into_os_string();
            path.push(suffix);
            let _ = std::fs::remove_file(path);
        }
        *connections = Some(self.connect()?);
        Ok(())
    }

    fn connect(&self) -> Result<Connections> {
        let writer = TrackingDb::open(&self.path)?;
        if let Err(error) = writer.start_group_use((self.now)()) {
            tracing::warn!(target: "warning", %error, "cannot write to the message tracking database");
        }
        let reader = TrackingDb::open(&self.path)?;
        Ok(Connections { reader: Mutex::new(reader), writer: Mutex::new(writer) })
    }
}

#[cfg(test)]
mod tests {
    use std::{os::unix::fs::FileExt as _, path::Path};

    use super::*;
    use crate::tracking::{TrackingEvent, TrackingQuery};

    fn open(path: &Path) -> TrackingFile {
        TrackingFile::open(path.to_owned(), || Timestamp(1)).unwrap()
    }

    fn record(file: &TrackingFile, id: &str) {
        let events = [TrackingEvent { id: id.into(), ..TrackingEvent::default() }];
        file.write(|db| db.write(&events)).unwrap();
    }

    fn search(file: &TrackingFile) -> Result<Vec<String>> {
        let query = TrackingQuery { limit: 10, ..TrackingQuery::default() };
        Ok(file.read(|db| db.find(&query))?.into_iter().map(|event| event.id).collect())
    }

    #[test]
    fn damaged_file_is_replaced_by_whoever_finds_the_damage() {
        // The first page holds the schema, and the second is the root of the table `event`.
        for (finder, page) in [("open", 0), ("search", 1), ("insert", 1)] {
            let folder = tempfile::tempdir().unwrap();
            let path = folder.path().join("history.sqlite");
            record(&open(&path), "old");
            assert_eq!(search(&open(&path)).unwrap(), ["old"]);
            let raw = std::fs::File::options().write(true).open(&path).unwrap();
            raw.write_all_at(&[0; 4096], page * 4096).unwrap();

            let file = open(&path);
            assert_eq!(file.since_replacement().is_some(), finder == "open", "{finder}");
            if finder == "search" {
                assert!(search(&file).unwrap_err().to_string().contains("has been replaced"));
            }
            record(&file, "new");
            assert_eq!(search(&file).unwrap(), ["new"], "{finder}");
            assert!(file.since_replacement().is_some(), "{finder}");
        }
    }

    #[test]
    fn other_errors_keep_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = open(&folder.path().join("history.sqlite"));
        record(&file, "old");
        let full =
            |_: &mut TrackingDb| Err(Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_FULL), None));
        assert!(file.write(full).is_err());
        assert_eq!(search(&file).unwrap(), ["old"]);
    }
}
