//! The database rows of objects.

use posthouse_mime::{ObjectKind, ObjectMetadata};
use rusqlite::{Connection, Row, params};

use super::{cached, signed, unsigned};
use crate::{DeviceId, FolderId, ObjectId, ObjectRow};

const KINDS: [ObjectKind; 5] =
    [ObjectKind::Event, ObjectKind::Task, ObjectKind::Note, ObjectKind::Contact, ObjectKind::Group];

/// The columns of the objects table under the alias `o`.
pub(crate) const COLUMNS: &str =
    "o.id, o.name, o.uid, o.ident, o.kind, o.first, o.last, o.flags, o.born, o.modseq, o.schedule,
     o.made_by, o.changed_by";
pub(crate) const COLUMN_COUNT: usize = 13;

pub(crate) fn read(row: &Row<'_>) -> rusqlite::Result<ObjectRow> {
    let kind: u8 = row.get(4)?;
    let device = |at| {
        Ok::<_, rusqlite::Error>(
            row.get::<_, Option<i64>>(at)?.map(|id| DeviceId(id.cast_unsigned())),
        )
    };
    Ok(ObjectRow {
        id: ObjectId(unsigned(row.get(0)?)),
        name: row.get(1)?,
        uid: row.get(2)?,
        facts: ObjectMetadata {
            ident: row.get(3)?,
            kind: KINDS.get(usize::from(kind)).copied().unwrap_or(ObjectKind::Event),
            first: row.get(5)?,
            last: row.get(6)?,
            flags: row.get(7)?,
        },
        created: unsigned(row.get(8)?),
        modseq: unsigned(row.get(9)?),
        schedule: unsigned(row.get(10)?),
        created_by: device(11)?,
        changed_by: device(12)?,
    })
}

/// Writes an object. Any row in the folder with the same name or UID is replaced, because it is an
/// outdated state.
pub(crate) fn put(db: &Connection, folder: FolderId, object: &ObjectRow) -> rusqlite::Result<()> {
    let ObjectRow { id, name, uid, facts, created, modseq, schedule, created_by, changed_by } =
        object;
    let kind = KINDS.iter().position(|kind| *kind == facts.kind).unwrap_or(0) as u8;
    cached(
        db,
        "INSERT OR REPLACE INTO objects
             (id, folder, name, uid, ident, kind, first, last, flags, born, modseq, schedule, made_by, changed_by)
         VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
    )?
    .execute(params![
        signed(id.0),
        signed(folder.0),
        name,
        uid,
        facts.ident,
        kind,
        facts.first,
        facts.last,
        facts.flags,
        signed(*created),
        signed(*modseq),
        signed(*schedule),
        created_by.map(|device| device.0.cast_signed()),
        changed_by.map(|device| device.0.cast_signed())
    ])?;
    Ok(())
}
