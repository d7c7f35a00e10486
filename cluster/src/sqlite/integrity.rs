//! Database integrity checks. SQLite pages have no checksums, and a corrupt page may not be read
//! until years later.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use rusqlite::{Connection, OpenFlags};

use super::file_handle;
use crate::MachineError;

/// The number of SQLite steps between two sleeps.
const PROGRESS_STEPS: i32 = 200;
/// The ratio of sleeping time to working time.
const SLEEP_FACTOR: u32 = 3;
/// The maximum length of one sleep.
const MAX_SLEEP: Duration = Duration::from_millis(100);

/// Checks the consistency of all pages of the database at `path`, which may be in use, and returns
/// the first problem. Blocks for minutes on a large database, and sleeps for three quarters of that
/// time.
pub fn check_integrity(path: &Path) -> Result<Option<String>, MachineError> {
    let _file = file_handle::file(path)?;
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let mut db = Connection::open_with_flags(path, flags)?;
    super::configure_connection(&db)?;
    let mut last = Instant::now();
    let throttle = move || {
        std::thread::sleep((last.elapsed() * SLEEP_FACTOR).min(MAX_SLEEP));
        last = Instant::now();
        false
    };
    db.progress_handler(PROGRESS_STEPS, Some(throttle))?;
    match first_problem(&db) {
        Err(MachineError::Damaged(text)) => Ok(Some(text)),
        other => other,
    }
}

/// Checks one table at a time, so that no long read transaction keeps the WAL from being truncated.
fn first_problem(db: &Connection) -> Result<Option<String>, MachineError> {
    let sql = "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0";
    let tables: Vec<String> =
        db.prepare(sql)?.query_map([], |row| row.get(0))?.collect::<rusqlite::Result<_>>()?;
    for table in tables {
        let sql = format!("PRAGMA quick_check(\"{}\")", table.replace('"', "\"\""));
        let found: String = db.query_row(&sql, [], |row| row.get(0))?;
        if found != "ok" {
            return Ok(Some(format!("table {table}: {found}")));
        }
    }
    Ok(None)
}
