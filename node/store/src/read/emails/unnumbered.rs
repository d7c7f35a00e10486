//! Selects the items that are assigned email ids next: the newest of each folder before older ones,
//! starting with INBOX.

use std::ops::RangeInclusive;

use rusqlite::params;

use super::View;
use crate::{
    Folder, FolderId, FolderUse, Uid,
    outcome::Stop,
    read::{StoredBody, stored},
    rows::{cached, email::NotedRow, signed},
};

/// The maximum number of items per command, which bounds the delay for other requests.
const ITEMS: usize = 250;
/// The total message size at which a batch is closed.
const BYTES: i64 = 32 << 20;
/// The maximum number of items with ids that are skipped per command.
const PASSED: usize = 20_000;

/// An [`crate::IdAssignment`] whose messages have not been read yet.
pub(crate) struct Unnumbered {
    pub folder: FolderId,
    pub span: (Uid, Uid),
    /// The items in descending UID order.
    pub items: Vec<(Uid, StoredBody)>,
}

struct Room {
    items: usize,
    bytes: i64,
    passed: usize,
}

impl Room {
    fn is_left(&self) -> bool {
        self.items > 0 && self.bytes > 0 && self.passed > 0
    }
}

/// Returns the next batch, or `None` if there is nothing to do. Older mail is included only if
/// `include_older` is set.
pub(crate) fn unnumbered(view: &View<'_>, old: bool) -> Result<Option<Vec<Unnumbered>>, Stop> {
    let mut folders: Vec<_> = view.folders.iter().filter(|one| view.lacking(one) > 0).collect();
    folders.sort_by_key(|folder| folder.purpose != FolderUse::Inbox);
    let (mut new, mut older) = (Vec::new(), Vec::new());
    for folder in folders {
        let (low, high) = NotedRow::of(&view.noted, folder.id).map_or((1, 0), |row| row.span);
        let top = folder.uid_next.saturating_sub(1);
        if high < top {
            new.push((folder, high + 1..=top));
        } else if old && low > 1 {
            older.push((folder, 1..=low - 1));
        }
    }
    let mut room = Room { items: ITEMS, bytes: BYTES, passed: PASSED };
    let mut portions = Vec::new();
    for (folder, uids) in new.into_iter().chain(older).take(ITEMS) {
        if room.is_left() {
            portions.push(look(view, folder, uids, &mut room)?);
        }
    }
    Ok((!portions.is_empty() || !view.is_noted()).then_some(portions))
}

fn look(
    view: &View<'_>,
    folder: &Folder,
    uids: RangeInclusive<Uid>,
    room: &mut Room,
) -> Result<Unnumbered, Stop> {
    let sql = "SELECT i.uid, i.body, i.size,
                   EXISTS (SELECT 1 FROM emails e WHERE e.folder = i.folder AND e.uid = i.uid)
               FROM items i WHERE i.folder = ? AND i.uid BETWEEN ? AND ? ORDER BY i.uid DESC";
    let mut statement = cached(view.db, sql)?;
    let (mut first, last) = uids.into_inner();
    let mut rows = statement.query(params![signed(folder.id.0), first, last])?;
    let (mut items, lacking) = (Vec::new(), view.lacking(folder) as usize);
    while let Some(row) = rows.next()? {
        let uid = row.get(0)?;
        if row.get(3)? {
            room.passed -= 1;
        } else {
            items.push((uid, stored(view.db, row.get(1)?)?));
            room.items -= 1;
            room.bytes -= row.get::<_, i64>(2)?;
        }
        if items.len() == lacking {
            first = 1;
            break;
        }
        if !room.is_left() {
            first = uid;
            break;
        }
    }
    Ok(Unnumbered { folder: folder.id, span: (first, last), items })
}
