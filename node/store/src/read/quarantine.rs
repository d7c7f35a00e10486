//! Reads the quarantine.

use rusqlite::{Connection, params};
use uuid::Uuid;

use super::audit_log::decode_summary;
use crate::{
    FolderUse, HeldMessage, MailboxId, QuarantineQuery, Response, Uid,
    error::OperationError,
    rows::{
        FolderRow, ItemRow, body_hash, cached, purpose_number, quarantine, recovery_folder, signed,
    },
};

pub(crate) fn execute(
    db: &Connection,
    query: &QuarantineQuery,
) -> Result<Response, OperationError> {
    Ok(match *query {
        QuarantineQuery::Mailboxes => Response::QuarantineMailboxes(mailboxes(db)?),
        QuarantineQuery::Messages { mailbox, uid } => {
            Response::HeldMessages(messages(db, mailbox, uid)?)
        }
    })
}

/// The hidden copies of mailbox moves are skipped.
fn mailboxes(db: &Connection) -> rusqlite::Result<Vec<MailboxId>> {
    let sql = "SELECT m.uuid FROM mailboxes m JOIN folders f ON f.mailbox = m.id AND f.name = ?
               WHERE f.purpose = ? AND f.items > 0 AND m.uuid NOT IN (SELECT id FROM arrivals)
               AND m.uuid NOT IN (SELECT id FROM departures)";
    let folder = params![quarantine::FOLDER_NAME, purpose_number(FolderUse::Quarantine)];
    cached(db, sql)?
        .query_map(folder, |row| Ok(MailboxId(Uuid::from_bytes(row.get(0)?))))?
        .collect()
}

fn messages(
    db: &Connection,
    id: MailboxId,
    uid: Option<Uid>,
) -> Result<Vec<HeldMessage>, OperationError> {
    let mailbox = super::mailbox(db, id)?;
    let Some(row) = FolderRow::by_name(db, &mailbox, quarantine::FOLDER_NAME)? else {
        return Ok(Vec::new());
    };
    let folder = row.folder.id;
    let sql = format!(
        "SELECT {} FROM items WHERE folder = ? AND uid BETWEEN ? AND ? ORDER BY uid",
        ItemRow::COLUMNS
    );
    let range = params![signed(folder.0), uid.unwrap_or(1), uid.unwrap_or(Uid::MAX)];
    let mut held = Vec::new();
    for item in cached(db, &sql)?.query_map(range, ItemRow::read)? {
        let item = item?;
        let Some(record) = quarantine::load(db, folder, item.uid)? else { continue };
        held.push(HeldMessage {
            mailbox: id,
            uid: item.uid,
            received: item.received,
            size: item.size,
            body: body_hash(db, item.body)?,
            is_announced: item.has(quarantine::ANNOUNCED),
            summary: decode_summary(recovery_folder::summary(db, item.body)?),
            record,
        });
    }
    Ok(held)
}
