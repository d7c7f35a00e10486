//! The stored form of the quarantine. Each hold record is a property of the hidden folder, named
//! after the UID of its item, so it is copied wherever folders are copied.

use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use rusqlite::{Connection, OptionalExtension, params};

use super::{cached, recovery_folder::INTERNAL_VIEWER, signed};
use crate::{Flags, FolderId, HoldRecord, Uid, error::OperationError};

/// The name of the folder, which no mail folder can have.
pub(crate) const FOLDER_NAME: &str = "/quarantine";
/// The flag of an item that a digest has listed.
pub(crate) const ANNOUNCED: u8 = Flags::SEEN;

/// Loads the record of an item. It is missing only if the other store was lost during a move.
pub(crate) fn load(
    db: &Connection,
    folder: FolderId,
    uid: Uid,
) -> rusqlite::Result<Option<HoldRecord>> {
    let sql = "SELECT value FROM properties WHERE folder = ? AND viewer = ? AND name = ?";
    let key = params![signed(folder.0), INTERNAL_VIEWER, uid.to_string()];
    let text: Option<String> = cached(db, sql)?.query_row(key, |row| row.get(0)).optional()?;
    Ok(text.and_then(|text| postcard::from_bytes(&STANDARD_NO_PAD.decode(text).ok()?).ok()))
}

pub(crate) fn save(
    db: &Connection,
    folder: FolderId,
    uid: Uid,
    record: &HoldRecord,
) -> Result<(), OperationError> {
    let text = STANDARD_NO_PAD.encode(postcard::to_vec(record)?);
    let sql = "INSERT OR REPLACE INTO properties (folder, viewer, name, value) VALUES (?, ?, ?, ?)";
    cached(db, sql)?.execute(params![signed(folder.0), INTERNAL_VIEWER, uid.to_string(), text])?;
    Ok(())
}

pub(crate) fn delete(db: &Connection, folder: FolderId, uid: Uid) -> rusqlite::Result<()> {
    let sql = "DELETE FROM properties WHERE folder = ? AND viewer = ? AND name = ?";
    cached(db, sql)?.execute(params![signed(folder.0), INTERNAL_VIEWER, uid.to_string()])?;
    Ok(())
}
