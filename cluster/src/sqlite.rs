//! SQLite storage for a state machine: one writer connection for `apply`, and a small fixed pool of
//! readers. It uses WAL mode with `synchronous=NORMAL`, because the Raft log provides durability.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use rusqlite::{
    Connection, OpenFlags, OptionalExtension, Transaction,
    backup::{Backup, StepResult},
    config::DbConfig,
};

use crate::{AppliedPosition, MachineError, SchemaVersion, SnapshotJob};

mod file_handle;
mod integrity;
mod readers;

use file_handle::SharedFile;
pub use integrity::check_integrity;
pub use readers::ReaderPool;

/// One schema migration step. Steps run in order, once each, in one transaction.
/// `PRAGMA user_version` stores the number of steps that have run, and `PRAGMA application_id` the
/// number that a release must know to use the database.
#[derive(Clone, Copy, Debug)]
pub enum Migration {
    /// A backward-compatible step. A release that does not know the step can still use the
    /// database, and its writes are valid for releases that do: new columns have defaults, and
    /// triggers maintain derived data. The step runs only once, even if an earlier release writes
    /// to the database afterwards.
    Compatible(&'static str),
    /// An incompatible step, after which only releases that know it can use the database. The
    /// preceding release must already know the step, or an upgrade could not be rolled back.
    Breaking(&'static str),
}

impl Migration {
    /// Returns the SQL statements of the step.
    pub fn sql(&self) -> &'static str {
        match self {
            Self::Compatible(sql) | Self::Breaking(sql) => sql,
        }
    }
}

/// The number of prepared statements that each connection caches.
const STATEMENT_CACHE_SIZE: usize = 128;
/// How long a connection waits for a lock that another one holds.
const BUSY_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of pages after which SQLite checkpoints the WAL by itself if no explicit checkpoint
/// occurs. This keeps the WAL below about 64 MiB.
const WAL_AUTOCHECKPOINT_PAGES: u32 = 16_384;
/// The number of pages (2 MiB) that are written per sync when a whole database is copied.
const PAGES_PER_SYNC: i32 = 512;
/// The number of bytes of the database that are read through a memory map.
const MMAP_BYTES: u64 = 128 << 20;
/// The single-row table that holds [`AppliedPosition`].
const APPLIED_TABLE: &str = "CREATE TABLE IF NOT EXISTS cluster_applied (
    one INTEGER PRIMARY KEY CHECK (one = 1), position INTEGER NOT NULL, opaque BLOB NOT NULL
) STRICT";

/// The database of one state machine, opened for writing.
pub struct Database {
    connection: Connection,
    path: PathBuf,
    migrations: Vec<Migration>,
    /// A descriptor reports each write error that occurs while it is open. A new one would miss an
    /// error that [`sync_wal`] has already received.
    wal: fs::File,
    /// This field is declared last, so that it is dropped after the connection.
    file: SharedFile,
}

impl Database {
    /// Opens or creates the database file at `path` and brings its schema up to date.
    pub fn open(path: &Path, migrations: &[Migration]) -> Result<Self, MachineError> {
        let mut connection = Connection::open(path)?;
        // The file shrinks when rows are deleted. This can only be chosen for a new database.
        if schema_version(&connection)? == 0 {
            connection.pragma_update(None, "auto_vacuum", "FULL")?;
        }
        let mode: String = connection.query_row("PRAGMA journal_mode=WAL", [], |row| row.get(0))?;
        if mode != "wal" {
            return Err(MachineError::Storage(format!("journal mode is {mode}, not wal")));
        }
        configure_connection(&connection)?;
        connection.pragma_update(None, "wal_autocheckpoint", WAL_AUTOCHECKPOINT_PAGES)?;
        migrate(&mut connection, migrations)?;
        let (path, migrations) = (path.to_owned(), migrations.to_vec());
        let file = file_handle::file(&path)?;
        // SQLite follows a symbolic link and keeps the WAL beside its target.
        let wal = fs::File::open(wal_path(&path.canonicalize()?))?;
        Ok(Self { connection, path, migrations, wal, file })
    }

    /// Returns the writer connection.
    pub fn connection(&mut self) -> &mut Connection {
        &mut self.connection
    }

    /// Returns the path of the database file.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the applied position, or `None` if the database is new.
    pub fn applied(&self) -> Result<Option<AppliedPosition>, MachineError> {
        let mut statement = self
            .connection
            .prepare_cached("SELECT position, opaque FROM cluster_applied WHERE one = 1")?;
        let row = statement.query_row([], |row| {
            Ok(AppliedPosition { index: row.get::<_, i64>(0)? as u64, opaque: row.get(1)? })
        });
        Ok(row.optional()?)
    }

    /// Stores `applied` in the transaction that holds the effects of the commands.
    pub fn set_applied(
        transaction: &Transaction<'_>,
        applied: &AppliedPosition,
    ) -> Result<(), MachineError> {
        let mut statement = transaction.prepare_cached(
            "INSERT INTO cluster_applied (one, position, opaque) VALUES (1, ?1, ?2)
             ON CONFLICT (one) DO UPDATE SET position = excluded.position, opaque = excluded.opaque",
        )?;
        statement.execute(rusqlite::params![applied.index as i64, applied.opaque])?;
        Ok(())
    }

    /// Checkpoints the WAL and syncs the database file.
    pub fn checkpoint(&mut self) -> Result<(), MachineError> {
        // A reader with an old snapshot may keep the WAL from being truncated ("busy"). That is
        // harmless as long as both files are on disk; the next checkpoint truncates it.
        self.connection.busy_timeout(Duration::from_millis(50))?;
        let outcome = self.connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()));
        self.connection.busy_timeout(BUSY_TIMEOUT)?;
        match outcome {
            Err(error) if error.sqlite_error_code() != Some(rusqlite::ErrorCode::DatabaseBusy) => {
                return Err(error.into());
            }
            _ => {}
        }
        self.wal.sync_all()?;
        self.file.sync_all()?;
        sync_parent(&self.path)
    }

    /// Returns how many migration steps this release knows, and how many a release must know to use
    /// its snapshots.
    pub fn schema(&self) -> SchemaVersion {
        SchemaVersion { known: self.migrations.len() as u32, needed: needed(&self.migrations) }
    }

    /// Returns a job that durably writes a snapshot of the current content to the new file `to`.
    /// The job reads through its own connection, which keeps seeing the content as of this call.
    pub fn snapshot(&mut self, to: &Path) -> Result<SnapshotJob, MachineError> {
        if to.exists() {
            return Err(MachineError::Storage(format!("{} already exists", file_name(to))));
        }
        let (file, to) = (self.file.clone(), to.to_owned());
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let source = Connection::open_with_flags(&self.path, flags)?;
        configure_connection(&source)?;
        // SQLite takes a transaction's snapshot at its first read, so the schema version is read
        // here to pin the current content.
        source.execute_batch("BEGIN")?;
        schema_version(&source)?;
        Ok(Box::new(move || {
            let mut copy = Connection::open(&to)?;
            // No other process uses the new file, so it does not matter that syncing it through
            // another descriptor releases its locks.
            copy_content(&source, &mut copy, &to)?;
            copy.close().map_err(|(_, error)| error)?;
            drop((source, file));
            sync(&to)?;
            sync_parent(&to)
        }))
    }

    /// Atomically replaces the whole content with that of the database file `from`. Existing
    /// readers see the new content. A snapshot from an earlier release is first migrated in its own
    /// file. A snapshot from a newer release is refused if it has an unknown
    /// [breaking](Migration::Breaking) step.
    pub fn install(&mut self, from: &Path) -> Result<(), MachineError> {
        let mut source = Connection::open_with_flags(from, OpenFlags::SQLITE_OPEN_READ_WRITE)?;
        let check_result: String =
            source.query_row("PRAGMA quick_check(1)", [], |row| row.get(0))?;
        if check_result != "ok" {
            return Err(MachineError::Corrupt(format!(
                "snapshot {}: {check_result}",
                file_name(from)
            )));
        }
        migrate(&mut source, &self.migrations)?;
        self.connection.flush_prepared_statement_cache();
        copy_content(&source, &mut self.connection, &wal_path(&self.path))?;
        self.checkpoint()
    }
}

/// Syncs the WAL of the database at `path` without holding up its writer. This function blocks.
pub fn sync_wal(path: &Path) -> Result<(), MachineError> {
    sync(&wal_path(path))
}

/// Replaces the content of `to` in one transaction, so that a crash leaves either the old or the
/// new content. `written` is the file that receives the pages. It is synced in pieces, because one
/// large sync would delay the syncs of all deliveries on the same disk until it ends.
fn copy_content(
    from: &Connection,
    to: &mut Connection,
    written: &Path,
) -> Result<(), MachineError> {
    let backup = Backup::new(from, to)?;
    loop {
        match backup.step(PAGES_PER_SYNC)? {
            StepResult::More => sync(written)?,
            StepResult::Done => return Ok(()),
            _ => return Err(MachineError::Storage("the database is locked".into())),
        }
    }
}

/// Applies the settings that both writer and reader connections need.
fn configure_connection(connection: &Connection) -> Result<(), MachineError> {
    connection.busy_timeout(BUSY_TIMEOUT)?;
    connection.set_prepared_statement_cache_capacity(STATEMENT_CACHE_SIZE);
    connection.pragma_update(None, "synchronous", "NORMAL")?;
    // Disable the checkpoint that SQLite runs when the last connection closes. `Group::stop`
    // decides whether to take one at shutdown.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    connection.pragma_update(None, "foreign_keys", true)?;
    connection.pragma_update(None, "trusted_schema", false)?;
    connection.pragma_update(None, "temp_store", "MEMORY")?;
    connection.query_row(&format!("PRAGMA mmap_size={MMAP_BYTES}"), [], |_| Ok(())).optional()?;
    Ok(())
}

fn schema_version(connection: &Connection) -> Result<u32, MachineError> {
    Ok(connection.query_row("PRAGMA user_version", [], |row| row.get(0))?)
}

/// Returns the number of steps up to and including the last breaking one.
fn needed(migrations: &[Migration]) -> u32 {
    let last = migrations.iter().rposition(|step| matches!(step, Migration::Breaking(_)));
    last.map_or(0, |index| index as u32 + 1)
}

fn migrate(connection: &mut Connection, migrations: &[Migration]) -> Result<(), MachineError> {
    let (done, known) = (schema_version(connection)?, migrations.len() as u32);
    if done > known {
        let needed: u32 = connection.query_row("PRAGMA application_id", [], |row| row.get(0))?;
        if needed <= known {
            return Ok(());
        }
        return Err(MachineError::Corrupt(format!(
            "the database was written by a newer version of Posthouse: it has schema version \
             {done} and requires support for version {needed}, but this version supports only \
             {known}"
        )));
    }
    let transaction = connection.transaction()?;
    transaction.execute_batch(APPLIED_TABLE)?;
    for step in migrations.iter().skip(done as usize) {
        transaction.execute_batch(step.sql())?;
    }
    transaction.pragma_update(None, "user_version", known)?;
    transaction.pragma_update(None, "application_id", needed(migrations))?;
    transaction.commit()?;
    Ok(())
}

fn wal_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push("-wal");
    PathBuf::from(name)
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Syncs a file, and ignores a missing one. It must not be used for an open database; see
/// [`file_handle`].
fn sync(path: &Path) -> Result<(), MachineError> {
    match fs::File::open(path) {
        Ok(file) => Ok(file.sync_all()?),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn sync_parent(path: &Path) -> Result<(), MachineError> {
    match path.parent() {
        Some(dir) if !dir.as_os_str().is_empty() => Ok(fs::File::open(dir)?.sync_all()?),
        _ => Ok(fs::File::open(".")?.sync_all()?),
    }
}

#[cfg(test)]
mod tests;
