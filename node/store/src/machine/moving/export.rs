//! The read requests of a mailbox move. Each runs on one snapshot of the database.

use bytes::Bytes;
use rusqlite::{Connection, OptionalExtension, params};

use super::{
    super::{answers::shortened, deliveries, row},
    arriving, digest, open_departures,
};
use crate::{
    BodyHash, Export, Exported, FolderId, FolderState, MailboxId, MailboxState, ModSeq, MoveStep,
    MovedItem, ObjectRow, Position, RequestId, Response,
    outcome::Stop,
    read::{self, emails::moved},
    rows::{FolderRow, ItemRow, cached, object, signed, unsigned},
};

/// The number of a mailbox's newest cached responses that are exported. Older requests are too far
/// back to be retried.
const ANSWERS: i64 = 1000;
/// The number of newest responses that are exported in full, because a caller may still be waiting
/// for them. Older long responses are shortened.
const WHOLE: i64 = 16;
/// The maximum size of the cached responses in one chunk.
const ANSWER_BYTES: usize = 4 << 20;

/// Executes an [`ExportRequest`].
pub(crate) fn export(db: &Connection, what: Export) -> Result<Response, Stop> {
    let exported = match what {
        Export::Departures => Exported::Departures(open_departures(db)?),
        Export::Arrival { id } => Exported::Arrival(arriving::arrival(db, id)?),
        Export::Mailbox { mailbox } => whole(db, mailbox)?,
        Export::Items { mailbox, folder, after } => items(db, mailbox, folder, after)?,
        Export::Tombstones { mailbox, folder, after } => tombstones(db, mailbox, folder, after)?,
        Export::Unknown { bodies } => unknown(db, bodies)?,
        Export::Answers { mailbox, after } => answers(db, mailbox, after)?,
        Export::Deliveries { mailbox, after } => {
            Exported::Deliveries(deliveries::of_mailbox(db, mailbox, after, MoveStep::DELIVERIES)?)
        }
        Export::Digests { mailbox, folders } => return digest::digests(db, mailbox, &folders),
        Export::Arrivals => Exported::Arrivals(arriving::open_arrivals(db)?),
        Export::Objects { mailbox, folder, after } => {
            let folder = read::any_folder(db, mailbox, folder)?;
            Exported::Objects(objects(db, &folder, after, MoveStep::PORTION as i64)?)
        }
        Export::Properties { mailbox, folder } => {
            let folder = read::any_folder(db, mailbox, folder)?;
            Exported::Properties(read::properties(db, folder.folder.id)?)
        }
        Export::Emails { mailbox, folder, after, upto } => {
            let folder = read::any_folder(db, mailbox, folder)?;
            // A deleted folder still has email rows only because erasing them takes time.
            match folder.is_sack() {
                true => Exported::Emails(Vec::new()),
                false => Exported::Emails(moved::emails(db, &folder, after, upto)?),
            }
        }
        Export::EmailEvents { mailbox, after } => {
            Exported::EmailEvents(moved::events(db, &read::mailbox(db, mailbox)?, after)?)
        }
        Export::LastEmails { mailbox } => {
            Exported::LastEmails(moved::last(db, &read::mailbox(db, mailbox)?)?)
        }
        Export::Mailboxes { after } => mailboxes(db, after)?,
        Export::Trail { mailbox, after } => {
            let mailbox = read::mailbox(db, mailbox)?;
            let rows = read::trail::rows(db, &mailbox, after)?;
            Exported::Trail { rows, last: read::trail::last(db, &mailbox)? }
        }
        Export::EmailsState { mailbox } => {
            Exported::EmailsState(moved::state(db, &read::mailbox(db, mailbox)?)?)
        }
    };
    Ok(Response::Exported(exported))
}

pub(super) fn folder_state(row: FolderRow) -> FolderState {
    FolderState { folder: row.folder, horizon: row.horizon, tombstones: row.tombstones }
}

/// Lists the active mailboxes. A mailbox that is being moved is frozen or has the id of its move,
/// and a mailbox that is being erased has an id that starts with all bits set.
fn mailboxes(db: &Connection, after: MailboxId) -> Result<Exported, Stop> {
    let sql =
        "SELECT uuid FROM mailboxes WHERE uuid > ? AND uuid < x'ffffffffffffffff' AND frozen = 0
               AND uuid NOT IN (SELECT id FROM arrivals) AND uuid NOT IN (SELECT id FROM departures)
               ORDER BY uuid LIMIT 5000";
    let mut statement = cached(db, sql)?;
    let ids = statement.query_map([after.0.as_bytes()], |row| {
        Ok(MailboxId(uuid::Uuid::from_bytes(row.get(0)?)))
    })?;
    Ok(Exported::Mailboxes(ids.collect::<Result<_, _>>()?))
}

fn whole(db: &Connection, mailbox: MailboxId) -> Result<Exported, Stop> {
    let mailbox = read::mailbox(db, mailbox)?;
    let folders = FolderRow::all(db, &mailbox)?.into_iter().map(folder_state).collect();
    let state = MailboxState {
        quota: mailbox.quota,
        usage: mailbox.usage,
        modseq: mailbox.modseq,
        next_validity: mailbox.next_validity,
    };
    Ok(Exported::Mailbox { state, folders })
}

fn items(
    db: &Connection,
    mailbox: MailboxId,
    folder: FolderId,
    after: Position,
) -> Result<Exported, Stop> {
    let folder = read::any_folder(db, mailbox, folder)?;
    let columns: Vec<_> = ItemRow::COLUMNS.split(", ").map(|name| format!("i.{name}")).collect();
    let mut statement = cached(
        db,
        &format!(
            "SELECT {}, b.hash FROM items i JOIN bodies b ON b.id = i.body
             WHERE i.folder = ?1 AND (i.modseq, i.uid) > (?2, ?3)
             ORDER BY i.modseq, i.uid LIMIT ?4",
            columns.join(", ")
        ),
    )?;
    let limit = MoveStep::PORTION as i64;
    let found = statement.query_map(
        params![row(&folder), signed(after.modseq), after.uid, limit],
        |row| {
            let item = ItemRow::read(row)?;
            Ok(MovedItem {
                uid: item.uid,
                modseq: item.modseq,
                flags: item.flags(),
                received: item.received,
                sent: item.sent,
                size: item.size,
                body: BodyHash(row.get(8)?),
            })
        },
    )?;
    Ok(Exported::Items(found.collect::<Result<_, _>>()?))
}

/// Returns the objects of a folder, including deleted ones, ordered by (modseq, id).
pub(super) fn objects(
    db: &Connection,
    folder: &FolderRow,
    (modseq, id): (ModSeq, u64),
    limit: i64,
) -> Result<Vec<ObjectRow>, Stop> {
    let sql = format!(
        "SELECT {} FROM objects o WHERE folder = ? AND (modseq, id) > (?, ?)
         ORDER BY modseq, id LIMIT ?",
        object::COLUMNS
    );
    let mut statement = cached(db, &sql)?;
    let values = params![row(folder), signed(modseq), signed(id), limit];
    let found = statement.query_map(values, object::read)?.collect::<Result<_, _>>()?;
    Ok(found)
}

fn tombstones(
    db: &Connection,
    mailbox: MailboxId,
    folder: FolderId,
    after: Position,
) -> Result<Exported, Stop> {
    let folder = read::any_folder(db, mailbox, folder)?;
    let mut statement = cached(
        db,
        "SELECT modseq, first, last FROM tombstones
         WHERE folder = ?1 AND (modseq, first) > (?2, ?3) ORDER BY modseq, first LIMIT ?4",
    )?;
    let limit = MoveStep::PORTION as i64;
    let found = statement
        .query_map(params![row(&folder), signed(after.modseq), after.uid, limit], |row| {
            Ok((unsigned(row.get(0)?), row.get(1)?, row.get(2)?))
        })?;
    let ranges = found.collect::<Result<_, _>>()?;
    Ok(Exported::Tombstones { ranges, horizon: folder.horizon })
}

fn unknown(db: &Connection, bodies: Vec<BodyHash>) -> Result<Exported, Stop> {
    let mut statement = cached(db, "SELECT 1 FROM bodies WHERE hash = ?")?;
    let mut unknown = Vec::new();
    for body in bodies {
        if !statement.exists([&body.0])? {
            unknown.push(body);
        }
    }
    Ok(Exported::Unknown(unknown))
}

fn answers(db: &Connection, mailbox: MailboxId, after: u64) -> Result<Exported, Stop> {
    read::mailbox(db, mailbox)?;
    let name = mailbox.0.as_bytes();
    let newest = |number: i64| -> rusqlite::Result<i64> {
        let sql =
            "SELECT number FROM requests WHERE mailbox = ? ORDER BY number DESC LIMIT 1 OFFSET ?";
        let found = cached(db, sql)?.query_row(params![name, number], |row| row.get(0));
        Ok(found.optional()?.unwrap_or(0))
    };
    let (after, whole) = (signed(after).max(newest(ANSWERS)?), newest(WHOLE)?);
    let mut statement = cached(
        db,
        "SELECT number, id, answer FROM requests WHERE mailbox = ? AND number > ?
         ORDER BY number LIMIT ?",
    )?;
    let mut rows = statement.query(params![name, after, MoveStep::PORTION as i64])?;
    let (mut answers, mut until, mut bytes, mut more) = (Vec::new(), unsigned(after), 0, false);
    while let Some(row) = rows.next()? {
        let number: i64 = row.get(0)?;
        let mut answer: Vec<u8> = row.get(2)?;
        if number <= whole
            && let Some(short) = shortened(&answer)
        {
            answer = short;
        }
        if bytes > 0 && bytes + answer.len() > ANSWER_BYTES {
            more = true;
            break;
        }
        bytes += answer.len();
        until = unsigned(number);
        answers.push((RequestId(u128::from_be_bytes(row.get(1)?)), Bytes::from(answer)));
    }
    more |= answers.len() >= MoveStep::PORTION;
    Ok(Exported::Answers { answers, until, more })
}
