//! Exports email data for mailbox moves and backups.

use posthouse_cluster::Timestamp;
use rusqlite::Connection;

use super::changes;
use crate::{
    BodyHash, ChangeCursor, EmailCounters, EmailEvent, EmailsState, FolderId, ModSeq, MoveStep,
    MovedEmail, SyncPosition,
    error::OperationError,
    rows::{
        FolderRow, MailboxRow, cached,
        email::{EmailRow, TrackedFolderRow},
        signed, unsigned,
    },
};

/// Returns a chunk of a folder's emails, ordered by (modseq, UID).
pub(crate) fn emails(
    db: &Connection,
    folder: &FolderRow,
    after: SyncPosition,
    upto: ModSeq,
) -> Result<Vec<MovedEmail>, OperationError> {
    let sql = format!(
        "SELECT {} FROM emails INDEXED BY emails_by_modseq
         WHERE folder = ? AND (modseq, uid) > (?, ?) AND modseq <= ? ORDER BY modseq, uid LIMIT {}",
        EmailRow::COLUMNS,
        MoveStep::CHUNK_SIZE
    );
    let values = [signed(folder.folder.id.0), signed(after.modseq), after.uid.into(), signed(upto)];
    let mut emails = Vec::new();
    for email in cached(db, &sql)?.query_map(values, EmailRow::read)? {
        let email = email?;
        let (uid, modseq, summary) = (email.item.uid, email.item.modseq, email.summary(db)?);
        emails.push(MovedEmail { id: email.id, thread: email.thread, uid, modseq, summary });
    }
    Ok(emails)
}

/// Returns the (modseq, UID) position of the last email in each folder.
pub(crate) fn last_positions(
    db: &Connection,
    mailbox: &MailboxRow,
) -> Result<Vec<(FolderId, SyncPosition)>, OperationError> {
    let by = "INDEXED BY emails_by_modseq WHERE folder = ? ORDER BY modseq DESC, uid DESC LIMIT ?";
    let mut positions = Vec::new();
    for FolderRow { folder, .. } in FolderRow::all(db, mailbox)? {
        for EmailRow { item, .. } in EmailRow::all(db, by, [signed(folder.id.0), 1])? {
            positions.push((folder.id, SyncPosition { modseq: item.modseq, uid: item.uid }));
        }
    }
    Ok(positions)
}

/// Adds the emails of a folder to its digest. A folder without emails adds nothing, which matches
/// the digest of older releases.
pub(crate) fn digest(
    db: &Connection,
    folder: &FolderRow,
    hash: &mut blake3::Hasher,
) -> Result<(), OperationError> {
    let sql = "SELECT e.id, e.thread, e.uid, e.modseq, e.flags, g.bytes
               FROM emails e JOIN email_gists g ON g.mailbox = e.mailbox AND g.id = e.id
               WHERE e.folder = ? ORDER BY e.uid";
    let mut statement = cached(db, sql)?;
    let mut rows = statement.query([signed(folder.folder.id.0)])?;
    while let Some(row) = rows.next()? {
        for column in 0..5 {
            hash.update(&row.get::<_, i64>(column)?.to_le_bytes());
        }
        hash.update(row.get_ref(5)?.as_blob()?);
    }
    Ok(())
}

pub(crate) fn events(
    db: &Connection,
    mailbox: &MailboxRow,
    after: ChangeCursor,
) -> Result<Vec<EmailEvent>, OperationError> {
    let mut events = Vec::new();
    changes::events(db, mailbox.row, after, |event| {
        events.push(event);
        events.len() < MoveStep::CHUNK_SIZE
    })?;
    Ok(events)
}

pub(crate) fn state(db: &Connection, mailbox: &MailboxRow) -> Result<EmailsState, OperationError> {
    let sql = "SELECT b.hash, u.at FROM uploads u JOIN bodies b ON b.id = u.body
               WHERE u.mailbox = ? ORDER BY u.at, b.hash";
    let uploads = cached(db, sql)?
        .query_map([mailbox.row], |row| {
            Ok((BodyHash(row.get(0)?), Timestamp(unsigned(row.get(1)?))))
        })?
        .collect::<Result<_, _>>()?;
    let folders =
        TrackedFolderRow::all(db, mailbox.row)?.into_iter().map(|row| row.tracked).collect();
    Ok(EmailsState { counters: EmailCounters::load(db, mailbox.row)?, folders, uploads })
}
