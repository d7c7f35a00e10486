//! Caches responses for requests that are retried after a lost response. The cache covers the last
//! [`MAX_REQUESTS`] requests, but keeps a long response in full only while there is space. A later
//! retry learns that the request succeeded and must read the change from the folder.

use posthouse_cluster::MachineError;
use rusqlite::{Connection, OptionalExtension, params};

use crate::{
    MailboxId, Request, RequestId, Response, UidSet,
    command::{decode_response, encode_response},
    rows::cached,
};

/// The number of requests that the cache covers.
const MAX_REQUESTS: i64 = 100_000;
/// The total size of the responses above which long ones are shortened, oldest first.
pub(super) const MAX_TOTAL_BYTES: i64 = 64 << 20;
/// Responses up to this size are never shortened.
const MAX_SHORT_BYTES: usize = 256;
/// A response that is still larger than this after shortening is dropped. See [`shorten_oldest`].
const MAX_SHORTENED_BYTES: usize = 4096;
/// The maximum number of responses that one command shortens. A command frees up to twice the space
/// that it uses, so a database above [`MAX_TOTAL_BYTES`] converges to the limit.
const MAX_SHORTENED_PER_COMMAND: usize = 4096;

/// The names of two counters: the total size of the responses, and the request number up to which
/// long responses have been shortened.
const TOTAL_BYTES_COUNTER: &str = "answer-bytes";
const SHORTENED_UP_TO_COUNTER: &str = "answers-shortened";

pub(super) fn lookup(db: &Connection, id: RequestId) -> rusqlite::Result<Option<Vec<u8>>> {
    cached(db, "SELECT answer FROM requests WHERE id = ?")?
        .query_row([id.0.to_be_bytes()], |row| row.get(0))
        .optional()
}

/// Returns the mailbox with which the cached response is moved to another store.
pub(super) fn owner(request: &Request) -> Option<MailboxId> {
    match request.mailboxes().as_slice() {
        [only] => Some(*only),
        _ => None,
    }
}

pub(super) fn insert(
    db: &Connection,
    id: RequestId,
    owner: Option<MailboxId>,
    response: &[u8],
) -> Result<(), MachineError> {
    cached(db, "INSERT INTO requests (id, mailbox, answer) VALUES (?, ?, ?)")?.execute(params![
        id.0.to_be_bytes(),
        owner.map(|owner| owner.0.into_bytes()),
        response
    ])?;
    enforce_limits(db, response.len())
}

/// Caches a response imported from another store. An existing entry is not replaced.
pub(super) fn insert_imported(
    db: &Connection,
    id: RequestId,
    owner: MailboxId,
    response: &[u8],
) -> Result<(), MachineError> {
    let new = cached(db, "INSERT OR IGNORE INTO requests (id, mailbox, answer) VALUES (?, ?, ?)")?
        .execute(params![id.0.to_be_bytes(), owner.0.as_bytes(), response])?;
    if new > 0 {
        enforce_limits(db, response.len())?;
    }
    Ok(())
}

/// Enforces the cache limits. It must be called directly after a response of this length is
/// inserted.
fn enforce_limits(db: &Connection, length: usize) -> Result<(), MachineError> {
    let (added, newest) = (length as i64, db.last_insert_rowid());
    // Every command runs these statements. They avoid RETURNING, for which SQLite creates a
    // temporary table each time.
    let expired = [newest - MAX_REQUESTS];
    let sql = "SELECT coalesce(sum(length(answer)), 0) FROM requests WHERE number <= ?";
    let evicted: i64 = cached(db, sql)?.query_row(expired, |row| row.get(0))?;
    cached(db, "DELETE FROM requests WHERE number <= ?")?.execute(expired)?;
    let total = add_total_bytes(db, added - evicted)?;
    if total > MAX_TOTAL_BYTES {
        shorten_oldest(db, newest, (total - MAX_TOTAL_BYTES).min(2 * added))?;
    }
    Ok(())
}

/// Adjusts the total size of the responses and returns the new total.
fn add_total_bytes(db: &Connection, change: i64) -> rusqlite::Result<i64> {
    cached(
        db,
        "INSERT INTO counters (name, value) VALUES (?1, ?2)
         ON CONFLICT (name) DO UPDATE SET value = value + ?2",
    )?
    .execute(params![TOTAL_BYTES_COUNTER, change])?;
    cached(db, "SELECT value FROM counters WHERE name = ?")?
        .query_row([TOTAL_BYTES_COUNTER], |row| row.get(0))
}

/// Shortens the oldest long responses until `wanted` bytes are free.
///
/// A response that is still too large lists thousands of conflicts, so it is dropped. That is safe:
/// only conditional requests (UNCHANGEDSINCE) have conflicts, and a replay fails the modseq check
/// on every item that the first run changed.
fn shorten_oldest(db: &Connection, newest: i64, wanted: i64) -> Result<(), MachineError> {
    let done: Option<i64> = cached(db, "SELECT value FROM counters WHERE name = ?")?
        .query_row([SHORTENED_UP_TO_COUNTER], |row| row.get(0))
        .optional()?;
    let (mut done, mut free, mut short) = (done.unwrap_or(0), 0, Vec::new());
    let mut long = cached(
        db,
        "SELECT number, answer FROM requests WHERE number > ? AND length(answer) > ?
         ORDER BY number",
    )?;
    let mut rows = long.query([done, MAX_SHORT_BYTES as i64])?;
    while free < wanted && short.len() < MAX_SHORTENED_PER_COMMAND {
        let Some(row) = rows.next()? else {
            done = newest;
            break;
        };
        done = row.get(0)?;
        let response: Vec<u8> = row.get(1)?;
        if let Some(shorter) = shortened(&response) {
            let shorter = Some(shorter).filter(|shorter| shorter.len() <= MAX_SHORTENED_BYTES);
            free += (response.len() - shorter.as_ref().map_or(0, Vec::len)) as i64;
            short.push((done, shorter));
        }
    }
    drop(rows);
    for (number, response) in short {
        match response {
            Some(response) => cached(db, "UPDATE requests SET answer = ? WHERE number = ?")?
                .execute(params![response, number])?,
            None => cached(db, "DELETE FROM requests WHERE number = ?")?.execute([number])?,
        };
    }
    cached(db, "INSERT OR REPLACE INTO counters (name, value) VALUES (?, ?)")?
        .execute(params![SHORTENED_UP_TO_COUNTER, done])?;
    add_total_bytes(db, -free)?;
    Ok(())
}

/// Returns the response without the data that the caller can look up, or `None` if the response is
/// short or cannot be shortened. Conflicts are kept, because the caller has to handle them.
pub(super) fn shortened(response: &[u8]) -> Option<Vec<u8>> {
    if response.len() <= MAX_SHORT_BYTES {
        return None;
    }
    let short = match decode_response(response).ok()? {
        Response::Flagged { conflicting, .. } => {
            Response::Flagged { changed: Vec::new(), conflicting }
        }
        Response::Copied { uid_validity, .. } => {
            Response::Copied { uid_validity, uids: Vec::new() }
        }
        Response::Expunged { modseq, .. } => Response::Expunged { uids: UidSet::default(), modseq },
        _ => return None,
    };
    encode_response(&short).ok()
}

/// Recomputes the total size, because an older release may have written to the database.
pub(super) fn recount(db: &Connection) -> rusqlite::Result<()> {
    let sql = "INSERT INTO counters (name, value)
                   SELECT ?, coalesce(sum(length(answer)), 0) FROM requests WHERE true
               ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE value <> excluded.value";
    db.execute(sql, [TOTAL_BYTES_COUNTER]).map(drop)
}
