//! Database queries for mailbox moves that the state machine and the readers share.

use posthouse_cluster::GroupId;
use rusqlite::{Connection, OptionalExtension, params};

use super::{FolderRow, cached, object, signed, unsigned};
use crate::{FolderState, MailboxId, ModSeq, ObjectRow, Refusal, error::OperationError};

/// Returns the refusal for a mailbox that is not in this store: it is being imported, it has moved
/// away, or it does not exist.
pub(crate) fn missing_mailbox_refusal(
    db: &Connection,
    mailbox: MailboxId,
) -> Result<Refusal, OperationError> {
    if is_importing(db, mailbox)? {
        return Ok(Refusal::Moving(mailbox));
    }
    let to: Option<i64> =
        cached(db, "SELECT target FROM departures WHERE mailbox = ? AND state IN (3, 4)")?
            .query_row([mailbox.0.as_bytes()], |row| row.get(0))
            .optional()?;
    Ok(match to {
        Some(to) => Refusal::Moved { mailbox, to: GroupId(unsigned(to)) },
        None => Refusal::NoSuchMailbox(mailbox),
    })
}

/// Returns whether the mailbox is being copied into this store and is not active yet.
fn is_importing(db: &Connection, mailbox: MailboxId) -> rusqlite::Result<bool> {
    cached(db, "SELECT 1 FROM arrivals WHERE mailbox = ? AND state = 0")?
        .exists([mailbox.0.as_bytes()])
}

pub(crate) fn folder_state(row: FolderRow) -> FolderState {
    FolderState { folder: row.folder, horizon: row.horizon, tombstones: row.tombstones }
}

/// Returns the objects of a folder, including deleted ones, ordered by (modseq, id).
pub(crate) fn objects(
    db: &Connection,
    folder: &FolderRow,
    (modseq, id): (ModSeq, u64),
    limit: i64,
) -> Result<Vec<ObjectRow>, OperationError> {
    let sql = format!(
        "SELECT {} FROM objects o WHERE folder = ? AND (modseq, id) > (?, ?)
         ORDER BY modseq, id LIMIT ?",
        object::COLUMNS
    );
    let mut statement = cached(db, &sql)?;
    let values = params![signed(folder.folder.id.0), signed(modseq), signed(id), limit];
    let found = statement.query_map(values, object::read)?.collect::<Result<_, _>>()?;
    Ok(found)
}
