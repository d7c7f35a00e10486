//! The read requests of a mailbox move. Each runs on one snapshot of the database.

use bytes::Bytes;
use rusqlite::{Connection, OptionalExtension, params};

use super::{
    super::{response_cache::shortened, row},
    digest, open_departures, target,
};
use crate::{
    BodyHash, ExportRequest, ExportResponse, FolderId, MailboxId, MailboxState, MoveStep,
    MovedItem, RequestId, Response, SyncPosition,
    error::OperationError,
    machine::delivery_dedup,
    read::{self, emails::export},
    rows::{
        FolderRow, ItemRow, cached,
        moves::{folder_state, objects},
        signed, unsigned,
    },
};

/// The number of a mailbox's newest cached responses that are exported. Older requests are too far
/// back to be retried.
const MAX_RESPONSES: i64 = 1000;
/// The number of newest responses that are exported in full, because a caller may still be waiting
/// for them. Older long responses are shortened.
const MAX_FULL_RESPONSES: i64 = 16;
/// The maximum size of the cached responses in one chunk.
const MAX_CHUNK_RESPONSE_BYTES: usize = 4 << 20;

/// Executes an [`ExportRequest`].
pub(crate) fn export(db: &Connection, request: ExportRequest) -> Result<Response, OperationError> {
    let exported = match request {
        ExportRequest::Departures => ExportResponse::Departures(open_departures(db)?),
        ExportRequest::Arrival { id } => ExportResponse::Arrival(target::arrival(db, id)?),
        ExportRequest::Mailbox { mailbox } => mailbox_state(db, mailbox)?,
        ExportRequest::Items { mailbox, folder, after } => items(db, mailbox, folder, after)?,
        ExportRequest::Tombstones { mailbox, folder, after } => {
            tombstones(db, mailbox, folder, after)?
        }
        ExportRequest::MissingBodies { bodies } => unknown(db, bodies)?,
        ExportRequest::Responses { mailbox, after } => responses(db, mailbox, after)?,
        ExportRequest::Deliveries { mailbox, after } => ExportResponse::Deliveries(
            delivery_dedup::list_for_mailbox(db, mailbox, after, MoveStep::DELIVERIES_CHUNK_SIZE)?,
        ),
        ExportRequest::Digests { mailbox, folders } => {
            return digest::digests(db, mailbox, &folders);
        }
        ExportRequest::Arrivals => ExportResponse::Arrivals(target::open_arrivals(db)?),
        ExportRequest::Objects { mailbox, folder, after } => {
            let folder = read::any_folder(db, mailbox, folder)?;
            ExportResponse::Objects(objects(db, &folder, after, MoveStep::CHUNK_SIZE as i64)?)
        }
        ExportRequest::Properties { mailbox, folder } => {
            let folder = read::any_folder(db, mailbox, folder)?;
            ExportResponse::Properties(read::properties(db, folder.folder.id)?)
        }
        ExportRequest::Emails { mailbox, folder, after, upto } => {
            let folder = read::any_folder(db, mailbox, folder)?;
            // A recovery folder exports no emails. A deleted folder that became one may still have
            // email rows, but only because erasing them takes time.
            match folder.is_recovery_folder() {
                true => ExportResponse::Emails(Vec::new()),
                false => ExportResponse::Emails(export::emails(db, &folder, after, upto)?),
            }
        }
        ExportRequest::EmailEvents { mailbox, after } => {
            ExportResponse::EmailEvents(export::events(db, &read::mailbox(db, mailbox)?, after)?)
        }
        ExportRequest::LastEmails { mailbox } => {
            ExportResponse::LastEmails(export::last_positions(db, &read::mailbox(db, mailbox)?)?)
        }
        ExportRequest::Mailboxes { after } => mailboxes(db, after)?,
        ExportRequest::AuditLog { mailbox, after } => {
            let mailbox = read::mailbox(db, mailbox)?;
            let rows = read::audit_log::rows(db, &mailbox, after)?;
            ExportResponse::AuditLog { rows, last: read::audit_log::last(db, &mailbox)? }
        }
        ExportRequest::EditedDrafts { mailbox, folder, after } => {
            let folder = read::any_folder(db, mailbox, folder)?;
            ExportResponse::EditedDrafts(read::drafts::chunk(db, &folder, after)?)
        }
        ExportRequest::Documents { mailbox, after } => {
            let mailbox = read::mailbox(db, mailbox)?;
            ExportResponse::Documents(read::documents::since(db, &mailbox, after)?)
        }
        ExportRequest::DocumentVersions { mailbox } => {
            let mailbox = read::mailbox(db, mailbox)?;
            ExportResponse::DocumentVersions(read::documents::versions(db, &mailbox)?)
        }
        ExportRequest::EmailsState { mailbox } => {
            ExportResponse::EmailsState(export::state(db, &read::mailbox(db, mailbox)?)?)
        }
    };
    Ok(Response::Exported(exported))
}

/// Lists the active mailboxes. The query excludes mailboxes that are being moved, which are frozen
/// or stored under the id of their move, and mailboxes that are being erased, whose ids start with
/// eight 0xff bytes.
fn mailboxes(db: &Connection, after: MailboxId) -> Result<ExportResponse, OperationError> {
    let sql =
        "SELECT uuid FROM mailboxes WHERE uuid > ? AND uuid < x'ffffffffffffffff' AND frozen = 0
               AND uuid NOT IN (SELECT id FROM arrivals) AND uuid NOT IN (SELECT id FROM departures)
               ORDER BY uuid LIMIT 5000";
    let mut statement = cached(db, sql)?;
    let ids = statement.query_map([after.0.as_bytes()], |row| {
        Ok(MailboxId(uuid::Uuid::from_bytes(row.get(0)?)))
    })?;
    Ok(ExportResponse::Mailboxes(ids.collect::<Result<_, _>>()?))
}

fn mailbox_state(db: &Connection, mailbox: MailboxId) -> Result<ExportResponse, OperationError> {
    let mailbox = read::mailbox(db, mailbox)?;
    let folders = FolderRow::all(db, &mailbox)?.into_iter().map(folder_state).collect();
    let state = MailboxState {
        quota: mailbox.quota,
        usage: mailbox.usage,
        modseq: mailbox.modseq,
        next_validity: mailbox.next_uid_validity,
    };
    Ok(ExportResponse::Mailbox { state, folders })
}

fn items(
    db: &Connection,
    mailbox: MailboxId,
    folder: FolderId,
    after: SyncPosition,
) -> Result<ExportResponse, OperationError> {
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
    let limit = MoveStep::CHUNK_SIZE as i64;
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
    Ok(ExportResponse::Items(found.collect::<Result<_, _>>()?))
}

fn tombstones(
    db: &Connection,
    mailbox: MailboxId,
    folder: FolderId,
    after: SyncPosition,
) -> Result<ExportResponse, OperationError> {
    let folder = read::any_folder(db, mailbox, folder)?;
    let mut statement = cached(
        db,
        "SELECT modseq, first, last FROM tombstones
         WHERE folder = ?1 AND (modseq, first) > (?2, ?3) ORDER BY modseq, first LIMIT ?4",
    )?;
    let limit = MoveStep::CHUNK_SIZE as i64;
    let found = statement
        .query_map(params![row(&folder), signed(after.modseq), after.uid, limit], |row| {
            Ok((unsigned(row.get(0)?), row.get(1)?, row.get(2)?))
        })?;
    let ranges = found.collect::<Result<_, _>>()?;
    Ok(ExportResponse::Tombstones { ranges, horizon: folder.horizon })
}

fn unknown(db: &Connection, bodies: Vec<BodyHash>) -> Result<ExportResponse, OperationError> {
    let mut statement = cached(db, "SELECT 1 FROM bodies WHERE hash = ?")?;
    let mut unknown = Vec::new();
    for body in bodies {
        if !statement.exists([&body.0])? {
            unknown.push(body);
        }
    }
    Ok(ExportResponse::MissingBodies(unknown))
}

fn responses(
    db: &Connection,
    mailbox: MailboxId,
    after: u64,
) -> Result<ExportResponse, OperationError> {
    read::mailbox(db, mailbox)?;
    let name = mailbox.0.as_bytes();
    let newest = |number: i64| -> rusqlite::Result<i64> {
        let sql =
            "SELECT number FROM requests WHERE mailbox = ? ORDER BY number DESC LIMIT 1 OFFSET ?";
        let found = cached(db, sql)?.query_row(params![name, number], |row| row.get(0));
        Ok(found.optional()?.unwrap_or(0))
    };
    let (after, shorten_up_to) =
        (signed(after).max(newest(MAX_RESPONSES)?), newest(MAX_FULL_RESPONSES)?);
    let mut statement = cached(
        db,
        "SELECT number, id, answer FROM requests WHERE mailbox = ? AND number > ?
         ORDER BY number LIMIT ?",
    )?;
    let mut rows = statement.query(params![name, after, MoveStep::CHUNK_SIZE as i64])?;
    let (mut responses, mut until, mut bytes, mut more) = (Vec::new(), unsigned(after), 0, false);
    while let Some(row) = rows.next()? {
        let number: i64 = row.get(0)?;
        let mut response: Vec<u8> = row.get(2)?;
        if number <= shorten_up_to
            && let Some(short) = shortened(&response)
        {
            response = short;
        }
        if bytes > 0 && bytes + response.len() > MAX_CHUNK_RESPONSE_BYTES {
            more = true;
            break;
        }
        bytes += response.len();
        until = unsigned(number);
        responses.push((RequestId(u128::from_be_bytes(row.get(1)?)), Bytes::from(response)));
    }
    more |= responses.len() >= MoveStep::CHUNK_SIZE;
    Ok(ExportResponse::Responses { responses, until, more })
}
