//! The deduplication index, which maps hashes to packs so that no blob is uploaded twice. It is a
//! local cache that follows the target's listing. Restores do not need it, and it can be rebuilt
//! from the pack indexes.

use std::{
    collections::{HashMap, HashSet},
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use posthouse_store::BodyHash;
use rusqlite::{Connection, OptionalExtension, params};

use crate::{
    BackupError, Result, blocking,
    repository::pack::{PackFile, PackId},
};

/// File ids are never reused, so the hashes of a deleted file match nothing until they are removed
/// as orphans.
const SCHEMA: &str = "
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = NORMAL;
    PRAGMA cache_size = -16000;
    CREATE TABLE IF NOT EXISTS files (
        id INTEGER PRIMARY KEY AUTOINCREMENT, path TEXT NOT NULL UNIQUE, pack INTEGER NOT NULL);
    CREATE TABLE IF NOT EXISTS hashes (hash BLOB PRIMARY KEY, file INTEGER NOT NULL) WITHOUT ROWID;
";

/// A handle to the index database. It is cheap to clone.
#[derive(Clone)]
pub(super) struct DedupIndex {
    db: Arc<Mutex<Connection>>,
    path: PathBuf,
}

fn discard(path: &Path) {
    for extension in ["db-wal", "db-shm", "db"] {
        let _ = std::fs::remove_file(path.with_extension(extension));
    }
}

impl DedupIndex {
    pub(super) async fn open(folder: &Path) -> Result<Self> {
        let path = folder.join("known.db");
        blocking(move || {
            let open =
                || Connection::open(&path).and_then(|db| db.execute_batch(SCHEMA).map(|()| db));
            let db = open().or_else(|_| {
                discard(&path);
                open()
            });
            Ok(Self { db: Arc::new(Mutex::new(db.map_err(BackupError::storage)?)), path })
        })
        .await
    }

    /// Runs `work` in a transaction. After an error the database is discarded, and the next run
    /// starts a new one.
    async fn transact<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T> {
        let Self { db, path } = self.clone();
        blocking(move || {
            let mut db = db.lock();
            let done = db.transaction().and_then(|transaction| {
                let done = work(&transaction)?;
                transaction.commit().map(|()| done)
            });
            done.inspect_err(|_| discard(&path)).map_err(BackupError::storage)
        })
        .await
    }

    /// Removes from the index all pack files that are not in `existing`, and returns the files in
    /// `existing` that are not indexed yet.
    pub(super) async fn retain_files(&self, existing: Vec<PackFile>) -> Result<Vec<PackFile>> {
        self.transact(move |db| {
            let mut existing: HashMap<_, _> =
                existing.into_iter().map(|one| (one.path(), one)).collect();
            let mut all = db.prepare("SELECT path FROM files")?;
            let all: Vec<String> =
                all.query_map([], |row| row.get(0))?.collect::<Result<_, _>>()?;
            for path in all.iter().filter(|path| existing.remove(*path).is_none()) {
                db.prepare_cached("DELETE FROM files WHERE path = ?")?.execute([path])?;
            }
            Ok(existing.into_values().collect())
        })
        .await
    }

    /// Removes a pack from the index.
    pub(super) async fn remove_pack(&self, pack: PackId) -> Result<()> {
        let sql = "DELETE FROM files WHERE pack = ?";
        self.transact(move |db| db.execute(sql, [pack.0.cast_signed()]).map(drop)).await
    }

    pub(super) async fn add(&self, file: PackFile, hashes: Vec<BodyHash>) -> Result<()> {
        self.transact(move |db| {
            let sql = "INSERT OR REPLACE INTO files (path, pack) VALUES (?, ?)";
            let id =
                db.prepare_cached(sql)?.insert(params![file.path(), file.pack.0.cast_signed()])?;
            let mut put = db.prepare_cached("INSERT OR REPLACE INTO hashes VALUES (?, ?)")?;
            hashes.iter().try_for_each(|hash| put.execute(params![hash.0, id]).map(drop))
        })
        .await
    }

    pub(super) async fn find(
        &self,
        hashes: HashSet<BodyHash>,
    ) -> Result<HashMap<BodyHash, PackId>> {
        self.transact(move |db| {
            let sql = "SELECT pack FROM hashes JOIN files ON id = file WHERE hash = ?";
            let (mut query, mut found) = (db.prepare_cached(sql)?, HashMap::new());
            for hash in hashes {
                let pack: Option<i64> = query.query_row([hash.0], |row| row.get(0)).optional()?;
                found.extend(pack.map(|pack| (hash, PackId(pack.cast_unsigned()))));
            }
            Ok(found)
        })
        .await
    }

    /// Deletes the hashes whose file is not in the index.
    pub(super) async fn remove_orphans(&self) -> Result<()> {
        let sql = "DELETE FROM hashes WHERE file NOT IN (SELECT id FROM files)";
        self.transact(move |db| db.execute(sql, []).map(drop)).await
    }
}
