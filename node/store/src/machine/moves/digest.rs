//! Computes a digest of the entire contents of a folder. A mailbox is switched to the target only
//! if the digests match on both sides.

use rusqlite::Connection;

use super::super::row;
use crate::{
    ExportResponse, FolderId, MailboxId, Response,
    error::OperationError,
    read,
    rows::{
        FolderRow, cached,
        moves::{folder_state, objects},
    },
};

/// Returns the digests of the given folders. Folders that do not exist are omitted.
pub(crate) fn digests(
    db: &Connection,
    mailbox: MailboxId,
    folders: &[FolderId],
) -> Result<Response, OperationError> {
    let mailbox = read::mailbox(db, mailbox)?;
    let mut digests = Vec::with_capacity(folders.len());
    for id in folders {
        if let Some(folder) = FolderRow::by_id(db, &mailbox, *id)? {
            let hash = digest(db, &folder)?;
            digests.push((folder_state(folder), hash));
        }
    }
    Ok(Response::Exported(ExportResponse::Digests(digests)))
}

fn digest(db: &Connection, folder: &FolderRow) -> Result<[u8; 32], OperationError> {
    let mut hash = blake3::Hasher::new();
    hash.update(&postcard::to_vec(&folder_state(folder.clone()))?);
    let mut statement = cached(
        db,
        "SELECT i.uid, i.modseq, i.flags, i.size, i.received, coalesce(i.sent, 0), i.keywords, b.hash
         FROM items i JOIN bodies b ON b.id = i.body WHERE i.folder = ? ORDER BY i.uid",
    )?;
    let mut rows = statement.query([row(folder)])?;
    while let Some(row) = rows.next()? {
        for column in 0..6 {
            hash.update(&row.get::<_, i64>(column)?.to_le_bytes());
        }
        let keywords = row.get_ref(6)?.as_str_or_null().ok().flatten().unwrap_or_default();
        hash.update(&(keywords.len() as u64).to_le_bytes());
        hash.update(keywords.as_bytes());
        hash.update(row.get_ref(7)?.as_blob().unwrap_or_default());
    }
    if !folder.folder.purpose.is_mail() {
        for object in objects(db, folder, (0, 0), i64::MAX)? {
            hash.update(&postcard::to_vec(&object)?);
        }
        hash.update(&postcard::to_vec(&read::properties(db, folder.folder.id)?)?);
    }
    let mut statement = cached(
        db,
        "SELECT modseq, first, last FROM tombstones WHERE folder = ? ORDER BY modseq, first",
    )?;
    let mut rows = statement.query([self::row(folder)])?;
    while let Some(row) = rows.next()? {
        for column in 0..3 {
            hash.update(&row.get::<_, i64>(column)?.to_le_bytes());
        }
    }
    if !folder.is_recovery_folder() {
        read::emails::export::digest(db, folder, &mut hash)?;
        for draft in read::drafts::existing(db, folder)? {
            hash.update(&postcard::to_vec(&draft)?);
        }
    }
    Ok(*hash.finalize().as_bytes())
}
