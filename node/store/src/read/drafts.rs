//! Reads the records of edited drafts.

use posthouse_cluster::Timestamp;
use rusqlite::{Connection, OptionalExtension, Params, params};

use crate::{
    EditedDraft, Item, MoveStep, Response, Uid, UidSet,
    error::OperationError,
    rows::{FolderRow, ItemRow, body_hash, cached, signed, unsigned},
};

type Result<T> = std::result::Result<T, OperationError>;

/// The first of `values` is the folder.
fn select(db: &Connection, condition: &str, values: impl Params) -> Result<Vec<EditedDraft>> {
    let sql = format!(
        "SELECT first, intermediate, latest, created, edited FROM edited_drafts
         WHERE folder = ?1 AND {condition}"
    );
    let mut statement = cached(db, &sql)?;
    let mut rows = statement.query(values)?;
    let mut drafts = Vec::new();
    while let Some(row) = rows.next()? {
        drafts.push(EditedDraft {
            first: row.get(0)?,
            intermediate: postcard::from_bytes(&row.get::<_, Vec<u8>>(1)?)?,
            latest: row.get(2)?,
            created: Timestamp(unsigned(row.get(3)?)),
            edited: unsigned(row.get(4)?),
        });
    }
    Ok(drafts)
}

pub(crate) fn by_latest(
    db: &Connection,
    folder: &FolderRow,
    uid: Uid,
) -> Result<Option<EditedDraft>> {
    Ok(select(db, "latest = ?2", params![signed(folder.folder.id.0), uid])?.pop())
}

/// Returns the next chunk for a mailbox move.
pub(crate) fn chunk(db: &Connection, folder: &FolderRow, after: Uid) -> Result<Vec<EditedDraft>> {
    let limit = MoveStep::CHUNK_SIZE as i64;
    select(
        db,
        "latest > ?2 ORDER BY latest LIMIT ?3",
        params![signed(folder.folder.id.0), after, limit],
    )
}

/// Returns the drafts that are still in the folder.
pub(crate) fn existing(db: &Connection, folder: &FolderRow) -> Result<Vec<EditedDraft>> {
    let condition =
        "EXISTS (SELECT 1 FROM items WHERE folder = ?1 AND uid = latest) ORDER BY latest";
    select(db, condition, [signed(folder.folder.id.0)])
}

/// Executes [`crate::Request::EditedDrafts`].
pub(crate) fn among(db: &Connection, folder: &FolderRow, uids: UidSet) -> Result<Response> {
    let uids = UidSet::from_ranges(uids.0);
    let lowest = uids.0.first().map_or(Uid::MAX, |range| range.0);
    let highest = uids.0.last().map_or(0, |range| range.1);
    let condition = "latest >= ?2 AND first <= ?3 ORDER BY latest";
    let mut found = Vec::new();
    for draft in select(db, condition, params![signed(folder.folder.id.0), lowest, highest])? {
        if draft.versions().iter().any(|uid| uids.contains(uid)) {
            let latest = item(db, folder, draft.latest)?;
            found.push((draft, latest));
        }
    }
    Ok(Response::EditedDrafts(found))
}

fn item(db: &Connection, folder: &FolderRow, uid: Uid) -> Result<Option<Item>> {
    let sql = format!("SELECT {} FROM items WHERE folder = ? AND uid = ?", ItemRow::COLUMNS);
    let found =
        cached(db, &sql)?.query_row(params![signed(folder.folder.id.0), uid], ItemRow::read);
    let Some(row) = found.optional()? else { return Ok(None) };
    let body = body_hash(db, row.body)?;
    Ok(Some(row.into_item(body)))
}
