//! Caches responses for requests that are retried after a lost response. The cache covers the last
//! [`MAX_REQUESTS`] requests, but keeps a long response in full only while there is space. A later
//! retry learns that the request succeeded and must read the change from the folder.

use posthouse_cluster::MachineError;
use rusqlite::{Connection, OptionalExtension, params};

use crate::{
    MailboxId, Request, RequestId, Response, UidSet,
    command::{decode_answer, encode_answer},
    rows::cached,
};

/// The number of requests that the cache covers.
const REQUESTS: i64 = 100_000;
/// The total size of the responses above which long ones are shortened, oldest first.
pub(super) const BYTES: i64 = 64 << 20;
/// Responses up to this size are never shortened.
const SHORT: usize = 256;
/// A response that is still larger than this after shortening is dropped. See [`shorten_oldest`].
const KEPT: usize = 4096;
/// The maximum number of responses that one command shortens. A command frees up to twice the space
/// that it uses, so a database above [`MAX_TOTAL_BYTES`] converges to the limit.
const SHORTENED: usize = 4096;

/// The names of two counters: the total size of the responses, and the request number up to which
/// long responses have been shortened.
const TOTAL: &str = "answer-bytes";
const DONE: &str = "answers-shortened";

pub(super) fn remembered(db: &Connection, id: RequestId) -> rusqlite::Result<Option<Vec<u8>>> {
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

pub(super) fn remember(
    db: &Connection,
    id: RequestId,
    owner: Option<MailboxId>,
    answer: &[u8],
) -> Result<(), MachineError> {
    cached(db, "INSERT INTO requests (id, mailbox, answer) VALUES (?, ?, ?)")?.execute(params![
        id.0.to_be_bytes(),
        owner.map(|owner| owner.0.into_bytes()),
        answer
    ])?;
    keep_bounds(db, answer.len())
}

/// Caches a response imported from another store. An existing entry is not replaced.
pub(super) fn remember_arrived(
    db: &Connection,
    id: RequestId,
    owner: MailboxId,
    answer: &[u8],
) -> Result<(), MachineError> {
    let new = cached(db, "INSERT OR IGNORE INTO requests (id, mailbox, answer) VALUES (?, ?, ?)")?
        .execute(params![id.0.to_be_bytes(), owner.0.as_bytes(), answer])?;
    if new > 0 {
        keep_bounds(db, answer.len())?;
    }
    Ok(())
}

/// Enforces the cache limits. It must be called directly after a response of this length is
/// inserted.
fn keep_bounds(db: &Connection, length: usize) -> Result<(), MachineError> {
    let (added, newest) = (length as i64, db.last_insert_rowid());
    let mut forget = cached(db, "DELETE FROM requests WHERE number <= ? RETURNING length(answer)")?;
    let forgotten = forget.query_map([newest - REQUESTS], |row| row.get::<_, i64>(0))?;
    let forgotten = forgotten.sum::<rusqlite::Result<i64>>()?;
    let total = count(db, added - forgotten)?;
    if total > BYTES {
        shorten(db, newest, (total - BYTES).min(2 * added))?;
    }
    Ok(())
}

/// Adjusts the total size of the responses and returns the new total.
fn count(db: &Connection, change: i64) -> rusqlite::Result<i64> {
    cached(
        db,
        "INSERT INTO counters (name, value) VALUES (?1, ?2)
         ON CONFLICT (name) DO UPDATE SET value = value + ?2 RETURNING value",
    )?
    .query_row(params![TOTAL, change], |row| row.get(0))
}

/// Shortens the oldest long responses until `wanted` bytes are free.
///
/// A response that is still too large lists thousands of conflicts, so it is dropped. That is safe:
/// only conditional requests (UNCHANGEDSINCE) have conflicts, and a replay fails the modseq check
/// on every item that the first run changed.
fn shorten(db: &Connection, newest: i64, wanted: i64) -> Result<(), MachineError> {
    let done: Option<i64> = cached(db, "SELECT value FROM counters WHERE name = ?")?
        .query_row([DONE], |row| row.get(0))
        .optional()?;
    let (mut done, mut free, mut short) = (done.unwrap_or(0), 0, Vec::new());
    let mut long = cached(
        db,
        "SELECT number, answer FROM requests WHERE number > ? AND length(answer) > ?
         ORDER BY number",
    )?;
    let mut rows = long.query([done, SHORT as i64])?;
    while free < wanted && short.len() < SHORTENED {
        let Some(row) = rows.next()? else {
            done = newest;
            break;
        };
        done = row.get(0)?;
        let answer: Vec<u8> = row.get(1)?;
        if let Some(shorter) = shortened(&answer) {
            let shorter = Some(shorter).filter(|shorter| shorter.len() <= KEPT);
            free += (answer.len() - shorter.as_ref().map_or(0, Vec::len)) as i64;
            short.push((done, shorter));
        }
    }
    drop(rows);
    for (number, answer) in short {
        match answer {
            Some(answer) => cached(db, "UPDATE requests SET answer = ? WHERE number = ?")?
                .execute(params![answer, number])?,
            None => cached(db, "DELETE FROM requests WHERE number = ?")?.execute([number])?,
        };
    }
    cached(db, "INSERT OR REPLACE INTO counters (name, value) VALUES (?, ?)")?
        .execute(params![DONE, done])?;
    count(db, -free)?;
    Ok(())
}

/// Returns the response without the data that the caller can look up, or `None` if the response is
/// short or cannot be shortened. Conflicts are kept, because the caller has to handle them.
pub(super) fn shortened(answer: &[u8]) -> Option<Vec<u8>> {
    if answer.len() <= SHORT {
        return None;
    }
    let short = match decode_answer(answer).ok()? {
        Response::Flagged { conflicting, .. } => {
            Response::Flagged { changed: Vec::new(), conflicting }
        }
        Response::Copied { uid_validity, .. } => {
            Response::Copied { uid_validity, uids: Vec::new() }
        }
        Response::Expunged { modseq, .. } => Response::Expunged { uids: UidSet::default(), modseq },
        _ => return None,
    };
    encode_answer(&short).ok()
}

/// Recomputes the total size, because an older release may have written to the database.
pub(super) fn recount(db: &Connection) -> rusqlite::Result<()> {
    let sql = "INSERT INTO counters (name, value)
                   SELECT ?, coalesce(sum(length(answer)), 0) FROM requests WHERE true
               ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE value <> excluded.value";
    db.execute(sql, [TOTAL]).map(drop)
}
