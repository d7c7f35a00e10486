//! Lists the keywords that are in use in a folder.

use std::collections::BTreeMap;

use rusqlite::{Connection, params};

use crate::{
    FolderId, Response,
    error::OperationError,
    rows::{FolderRow, cached, signed},
};

/// The maximum number of keywords that are reported for a folder. Further keywords still work.
const MAX_KEYWORDS: usize = 200;
/// The maximum number of distinct keyword sets that are examined.
const MAX_SETS: usize = 2_000;

/// Returns the keywords of a folder with one index lookup per distinct keyword set, regardless of
/// the number of items.
pub(crate) fn keywords(db: &Connection, folder: &FolderRow) -> Result<Response, OperationError> {
    let FolderId(id) = folder.folder.id;
    let mut next = cached(
        db,
        "SELECT keywords FROM items INDEXED BY items_by_keywords
         WHERE folder = ? AND keywords > ? ORDER BY keywords LIMIT 1",
    )?;
    let (mut set, mut found) = (String::new(), BTreeMap::new());
    for _ in 0..MAX_SETS {
        let mut rows = next.query(params![signed(id), set])?;
        let Some(row) = rows.next()? else { break };
        set = row.get(0)?;
        for word in set.split(' ') {
            // Keywords that differ only in case are reported once.
            found.entry(word.to_ascii_lowercase()).or_insert_with(|| word.to_owned());
        }
        if found.len() >= MAX_KEYWORDS {
            break;
        }
    }
    Ok(Response::Keywords(found.into_values().take(MAX_KEYWORDS).collect()))
}
