//! The usual search, for one text in one field of the envelope: answered from memory, without a look at each item.

use rusqlite::{Connection, OptionalExtension, params};

use super::{Candidates, cache::UidCache, search::text_of, texts::Open};
use crate::{
    ModSeq, Query, Uid, UidSet,
    outcome::Stop,
    rows::{FolderRow, cached, signed, unsigned},
};

/// `None` if the prepared query is not of that kind. All that are found have the highest modseq among them.
pub(super) fn candidates(
    db: &Connection,
    folder: &FolderRow,
    query: &Query,
    texts: &Open<'_>,
    uids: &UidCache,
) -> Result<Option<Candidates>, Stop> {
    let only = match query {
        Query::And(parts) => parts.as_slice(),
        single => std::slice::from_ref(single),
    };
    let [Query::Header(name, words)] = only else { return Ok(None) };
    let Some((found, open)) = text_of(name).and_then(|text| texts.with(text, words)) else {
        return Ok(None);
    };
    // both are kept for others, too, who may see a newer state than this
    let later = UidSet(vec![(folder.folder.uid_next, Uid::MAX)]);
    let gone = UidSet(vec![(1, Uid::MAX)]).minus(&uids.uids(db, folder)?.0.minus(&later));
    let found = found.minus(&gone);
    let modseq = highest_modseq(db, folder, &found)?;
    Ok(Some(Candidates {
        found: found.iter().map(|uid| (uid, modseq)).collect(),
        open: open.minus(&gone).iter().collect(),
    }))
}

/// Of many items one is mostly among those that changed last; few are looked up.
fn highest_modseq(db: &Connection, folder: &FolderRow, uids: &UidSet) -> Result<ModSeq, Stop> {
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
