//! Reads events, tasks, notes and contacts.

use rusqlite::{Connection, Row, ToSql, params};

use super::{folder, mailbox, stored_body};
use crate::{
    BodyHash, FolderId, MailboxId, ModSeq, Object, ObjectFolder, ObjectSelector, Property, Refusal,
    Request, Response,
    error::OperationError,
    rows::{FolderRow, cached, object, signed, unsigned},
    stored_body::StoredBody,
};

/// Returns all object folders, sorted by kind and path.
pub(crate) fn object_folders(
    db: &Connection,
    id: MailboxId,
    viewer: Option<MailboxId>,
) -> Result<Response, OperationError> {
    let rows = FolderRow::all(db, &mailbox(db, id)?)?.into_iter();
    let rows = rows.filter(|row| {
        !row.folder.purpose.is_mail() && !row.folder.purpose.is_hidden() && row.folder.is_present()
    });
    let folders = rows.map(|row| object_folder(db, row, viewer)).collect::<Result<_, _>>()?;
    Ok(Response::ObjectFolders(folders))
}

/// Returns a folder with the properties that apply to a viewer.
pub(crate) fn object_folder(
    db: &Connection,
    row: FolderRow,
    viewer: Option<MailboxId>,
) -> Result<ObjectFolder, OperationError> {
    let FolderRow { folder, horizon, .. } = row;
    let mut properties = properties(db, folder.id)?;
    properties.retain(|one| one.viewer.is_none() || one.viewer == viewer);
    Ok(ObjectFolder {
        id: folder.id,
        purpose: folder.purpose,
        slug: folder.name.rsplit('/').next().unwrap_or_default().to_owned(),
        validity: folder.uid_validity,
        modseq: folder.highest_modseq,
        horizon,
        exists: folder.exists,
        size: folder.size,
        properties,
    })
}

/// Returns all properties of a folder.
pub(crate) fn properties(
    db: &Connection,
    folder: FolderId,
) -> Result<Vec<Property>, OperationError> {
    let sql = "SELECT viewer, name, value FROM properties WHERE folder = ? ORDER BY viewer, name";
    let mut statement = cached(db, sql)?;
    let rows = statement.query_map([signed(folder.0)], |row| {
        let viewer = uuid::Uuid::from_bytes(row.get(0)?);
        Ok(Property {
            viewer: (!viewer.is_nil()).then_some(MailboxId(viewer)),
            name: row.get(1)?,
            value: Some(row.get(2)?),
        })
    })?;
    Ok(rows.collect::<Result<_, _>>()?)
}

/// An object and, if its content was requested, its stored body.
pub(crate) type ObjectWithBody = (Object, Option<StoredBody>);

/// An object and the row id of its body.
type ObjectWithBodyRow = (Object, i64);

fn select(condition: &str) -> String {
    format!(
        "SELECT {}, b.hash, i.size, i.received, i.body
         FROM objects o JOIN items i ON i.folder = o.folder AND i.uid = o.uid
         JOIN bodies b ON b.id = i.body WHERE o.folder = ?1 AND o.uid > 0 AND {condition}",
        object::COLUMNS
    )
}

/// Selects the earlier versions of an object, with the same columns as [`select`].
const VERSIONS: &str = "SELECT o.id, o.name, o.uid, o.ident, o.kind, o.first, o.last, v.flags,
        o.born, v.modseq, v.schedule, o.made_by, v.changed_by, b.hash, v.size, v.stored, v.body
    FROM objects o JOIN folders f ON f.id = o.folder
    JOIN object_versions v ON v.mailbox = f.mailbox AND v.object = o.id
    JOIN bodies b ON b.id = v.body
    WHERE o.folder = ?1 AND o.id = ?2 AND o.uid > 0 AND v.modseq >= o.born
        AND (?3 IS NULL OR v.modseq = ?3)
    ORDER BY v.modseq";

fn read(row: &Row<'_>) -> rusqlite::Result<ObjectWithBodyRow> {
    let object = Object {
        row: object::read(row)?,
        body: BodyHash(row.get(object::COLUMN_COUNT)?),
        size: row.get(object::COLUMN_COUNT + 1)?,
        changed: posthouse_cluster::Timestamp(unsigned(row.get(object::COLUMN_COUNT + 2)?)),
        content: None,
    };
    Ok((object, row.get(object::COLUMN_COUNT + 3)?))
}

fn query_objects(
    db: &Connection,
    sql: &str,
    values: &[&dyn ToSql],
) -> Result<Vec<ObjectWithBodyRow>, OperationError> {
    let mut statement = cached(db, sql)?;
    let rows = statement.query_map(values, read)?.collect::<Result<_, _>>()?;
    Ok(rows)
}

/// Returns the objects whose names sort after `after`, and whether more follow. If `content` is
/// set, the page is also limited by size.
pub(crate) fn objects(
    db: &Connection,
    (id, folder_id): (MailboxId, FolderId),
    selector: &ObjectSelector,
    after: &str,
    content: bool,
) -> Result<(Vec<ObjectWithBody>, bool), OperationError> {
    let folder = folder(db, id, folder_id)?;
    let mut all = select_objects(db, &folder, selector, after, content)?;
    let mut more = all.len() > Request::MAX_OBJECTS;
    all.truncate(Request::MAX_OBJECTS);
    if content {
        let mut bytes = 0;
        let fits = |(object, _): &&ObjectWithBodyRow| {
            let before = bytes;
            bytes += object.size as usize;
            before == 0 || bytes <= Request::MAX_CONTENT_BYTES
        };
        let count = all.iter().take_while(fits).count();
        more |= count < all.len();
        all.truncate(count);
    }
    let with_body = |(object, body): ObjectWithBodyRow| {
        let body = if content { Some(stored_body(db, body)?) } else { None };
        Ok((object, body))
    };
    Ok((all.into_iter().map(with_body).collect::<Result<_, OperationError>>()?, more))
}

/// Returns the selected objects whose names sort after `after`. The result may exceed one page.
fn select_objects(
    db: &Connection,
    folder: &FolderRow,
    selector: &ObjectSelector,
    after: &str,
    content: bool,
) -> Result<Vec<ObjectWithBodyRow>, OperationError> {
    let (row, limit) = (signed(folder.folder.id.0), Request::MAX_OBJECTS as i64 + 1);
    Ok(match selector {
        ObjectSelector::All => {
            let sql = select("o.name > ?2 ORDER BY o.name LIMIT ?3");
            query_objects(db, &sql, params![row, after, limit])?
        }
        ObjectSelector::TimeRange { from, to } => {
            let sql =
                select("o.last >= ?2 AND o.first < ?3 AND o.name > ?4 ORDER BY o.name LIMIT ?5")
                    .replace("FROM objects o", "FROM objects o INDEXED BY objects_by_time");
            query_objects(db, &sql, params![row, from, to, after, limit])?
        }
        ObjectSelector::Uid(ident) => {
            query_objects(db, &select("o.ident = ?2"), params![row, ident])?
        }
        ObjectSelector::Ids(ids) => {
            if ids.len() > ObjectSelector::MAX_KEYS {
                return Err(
                    Refusal::Limit(format!("{} ids at once", ObjectSelector::MAX_KEYS)).into()
                );
            }
            let (sql, mut all) = (select("o.id = ?2"), Vec::new());
            for id in ids {
                all.extend(query_objects(db, &sql, params![row, signed(id.0)])?);
            }
            all.retain(|(object, _)| object.row.name.as_str() > after);
            all.sort_by(|one, other| one.0.row.name.cmp(&other.0.row.name));
            all
        }
        ObjectSelector::DeletedSince(since) if content || *since < folder.horizon => {
            return Err(Refusal::StateTooOld.into());
        }
        ObjectSelector::DeletedSince(since) => {
            let sql = format!(
                "SELECT {}, zeroblob(32), 0, 0, 0 FROM objects o INDEXED BY objects_by_modseq
                 WHERE o.folder = ?1 AND o.modseq > ?2 AND o.uid = 0 AND o.name > ?3 ORDER BY o.name LIMIT ?4",
                object::COLUMNS
            );
            query_objects(db, &sql, params![row, signed(*since), after, limit])?
        }
        ObjectSelector::Versions { id, modseq } => {
            query_objects(db, VERSIONS, params![row, signed(id.0), modseq.map(signed)])?
        }
        ObjectSelector::Names(names) => {
            if names.len() > ObjectSelector::MAX_KEYS {
                return Err(
                    Refusal::Limit(format!("{} names at once", ObjectSelector::MAX_KEYS)).into()
                );
            }
            let mut names: Vec<&String> =
                names.iter().filter(|name| name.as_str() > after).collect();
            names.sort_unstable();
            names.dedup();
            let sql = select("o.name = ?2");
            let each = names.into_iter().map(|name| query_objects(db, &sql, params![row, name]));
            each.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().collect()
        }
    })
}

/// Returns the objects that were changed or deleted in a folder after a modseq.
pub(crate) fn object_changes(
    db: &Connection,
    (id, folder_id): (MailboxId, FolderId),
    since: ModSeq,
    limit: u32,
) -> Result<Response, OperationError> {
    let folder = folder(db, id, folder_id)?;
    let highest = folder.folder.highest_modseq;
    if since > 0 && since < folder.horizon || since > highest {
        return Err(Refusal::StateTooOld.into());
    }
    let limit = (limit.max(1) as usize).min(Request::MAX_OBJECTS);
    let sql = "SELECT modseq FROM objects WHERE folder = ? AND modseq > ? ORDER BY modseq LIMIT 1 OFFSET ?";
    let row = signed(folder.folder.id.0);
    // The changes of one command are never split across pages.
    let mut statement = cached(db, sql)?;
    let mut next = statement.query(params![row, signed(since), limit as i64])?;
    let until = match next.next()? {
        // The next request would be refused if it started below the folder's tombstone horizon, so
        // the first page extends at least to the horizon.
        Some(row) => unsigned(row.get(0)?).saturating_sub(1).max(since + 1).max(folder.horizon),
        None => highest,
    };
    let changed = query_objects(
        db,
        &select("o.modseq > ?2 AND o.modseq <= ?3 ORDER BY o.modseq"),
        params![row, signed(since), signed(until)],
    )?;
    let sql = "SELECT name FROM objects WHERE folder = ? AND modseq > ? AND modseq <= ? AND uid = 0 ORDER BY modseq";
    let mut statement = cached(db, sql)?;
    let removed = statement
        .query_map(params![row, signed(since), signed(until)], |row| row.get(0))?
        .collect::<Result<Vec<String>, _>>()?;
    Ok(Response::ObjectChanges {
        changed: changed.into_iter().map(|(object, _)| object).collect(),
        // An initial synchronisation needs no deletions.
        removed: if since == 0 { Vec::new() } else { removed },
        modseq: until,
        more: until < highest,
    })
}
