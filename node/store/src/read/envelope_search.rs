//! A fast path for the most common search: one string in one envelope field. It is answered from
//! the header cache without reading each item.

use rusqlite::{Connection, OptionalExtension, params};

use super::{
    Candidates,
    header_cache::{LockedHeaders, field_for_header},
    uid_cache::UidCache,
};
use crate::{
    ModSeq, Query, Uid, UidSet,
    error::OperationError,
    rows::{FolderRow, cached, signed, unsigned},
};

/// Returns the candidates, or `None` if the prepared query is not of this kind. Every match is
/// reported with the highest modseq among all matches.
pub(super) fn candidates(
    db: &Connection,
    folder: &FolderRow,
    query: &Query,
    headers: &LockedHeaders<'_>,
    uids: &UidCache,
) -> Result<Option<Candidates>, OperationError> {
    let only = match query {
        Query::And(parts) => parts.as_slice(),
        single => std::slice::from_ref(single),
    };
    let [Query::Header(name, needle)] = only else { return Ok(None) };
    let Some((found, undecided)) =
        field_for_header(name).and_then(|text| headers.search(text, needle))
    else {
        return Ok(None);
    };
    // The header cache and the UID cache are shared with readers that may have a newer snapshot, so
    // UIDs from this snapshot's UIDNEXT onwards are excluded.
    let later = UidSet(vec![(folder.folder.uid_next, Uid::MAX)]);
    let absent = UidSet(vec![(1, Uid::MAX)]).minus(&uids.uids(db, folder)?.0.minus(&later));
    let found = found.minus(&absent);
    let modseq = highest_modseq(db, folder, &found)?;
    Ok(Some(Candidates {
        found: found.iter().map(|uid| (uid, modseq)).collect(),
        undecided: undecided.minus(&absent).iter().collect(),
    }))
}

/// Returns the highest modseq among the UIDs. The most recently changed items are scanned first,
/// because a large set usually includes one of them. If it does not, each UID is looked up.
fn highest_modseq(
    db: &Connection,
    folder: &FolderRow,
    uids: &UidSet,
) -> Result<ModSeq, OperationError> {
    let id = signed(folder.folder.id.0);
    let sql = "SELECT uid, modseq FROM items INDEXED BY items_by_modseq WHERE folder = ?
               ORDER BY modseq DESC LIMIT ?";
    let mut statement = cached(db, sql)?;
    let mut rows = statement.query([id, signed(uids.count() * 4)])?;
    while let Some(row) = rows.next()? {
        if uids.contains(row.get(0)?) {
            return Ok(unsigned(row.get(1)?));
        }
    }
    let sql = "SELECT modseq FROM items WHERE folder = ? AND uid = ?";
    let (mut statement, mut highest) = (cached(db, sql)?, 0);
    for uid in uids.iter() {
        let modseq = statement.query_row(params![id, uid], |row| row.get(0)).optional()?;
        highest = highest.max(modseq.map_or(0, unsigned));
    }
    Ok(highest)
}
