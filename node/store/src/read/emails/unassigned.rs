//! Selects the items that are assigned email ids next: the newest of each folder before older ones,
//! starting with INBOX.

use std::ops::RangeInclusive;

use rusqlite::params;

use super::MailboxView;
use crate::{
    Folder, FolderId, FolderUse, Uid,
    error::OperationError,
    read::stored_body,
    rows::{cached, email::TrackedFolderRow, signed},
    stored_body::StoredBody,
};

/// The maximum number of items per command, which bounds the delay for other requests.
const MAX_BATCH_ITEMS: usize = 250;
/// The total message size at which a batch is closed.
const MAX_BATCH_BYTES: i64 = 32 << 20;
/// The maximum number of items that the scan for one command passes over because they already have
/// email ids.
const MAX_SKIPPED_ITEMS: usize = 20_000;

/// An [`crate::IdAssignment`] whose messages have not been read yet.
pub(crate) struct UnassignedItems {
    pub folder: FolderId,
    pub span: (Uid, Uid),
    /// The items in descending UID order.
    pub items: Vec<(Uid, StoredBody)>,
}

struct BatchBudget {
    items: usize,
    bytes: i64,
    skipped: usize,
}

impl BatchBudget {
    fn has_remaining(&self) -> bool {
        self.items > 0 && self.bytes > 0 && self.skipped > 0
    }
}

/// Returns the next batch, or `None` if there is nothing to do. Older mail is included only if
/// `include_older` is set.
pub(crate) fn next_unassigned(
    view: &MailboxView<'_>,
    include_older: bool,
) -> Result<Option<Vec<UnassignedItems>>, OperationError> {
    let mut folders: Vec<_> =
        view.folders.iter().filter(|one| view.unassigned_count(one) > 0).collect();
    folders.sort_by_key(|folder| folder.purpose != FolderUse::Inbox);
    let (mut new, mut older) = (Vec::new(), Vec::new());
    for folder in folders {
        let (low, high) =
            TrackedFolderRow::find(&view.tracked, folder.id).map_or((1, 0), |row| row.span);
        let top = folder.uid_next.saturating_sub(1);
        if high < top {
            new.push((folder, high + 1..=top));
        } else if include_older && low > 1 {
            older.push((folder, 1..=low - 1));
        }
    }
    let mut budget =
        BatchBudget { items: MAX_BATCH_ITEMS, bytes: MAX_BATCH_BYTES, skipped: MAX_SKIPPED_ITEMS };
    let mut batches = Vec::new();
    for (folder, uids) in new.into_iter().chain(older).take(MAX_BATCH_ITEMS) {
        if budget.has_remaining() {
            batches.push(scan_folder(view, folder, uids, &mut budget)?);
        }
    }
    Ok((!batches.is_empty() || !view.folders_are_tracked()).then_some(batches))
}

fn scan_folder(
    view: &MailboxView<'_>,
    folder: &Folder,
    uids: RangeInclusive<Uid>,
    budget: &mut BatchBudget,
) -> Result<UnassignedItems, OperationError> {
    let sql = "SELECT i.uid, i.body, i.size,
                   EXISTS (SELECT 1 FROM emails e WHERE e.folder = i.folder AND e.uid = i.uid)
               FROM items i WHERE i.folder = ? AND i.uid BETWEEN ? AND ? ORDER BY i.uid DESC";
    let mut statement = cached(view.db, sql)?;
    let (mut first, last) = uids.into_inner();
    let mut rows = statement.query(params![signed(folder.id.0), first, last])?;
    let (mut items, unassigned) = (Vec::new(), view.unassigned_count(folder) as usize);
    while let Some(row) = rows.next()? {
        let uid = row.get(0)?;
        if row.get(3)? {
            budget.skipped -= 1;
        } else {
            items.push((uid, stored_body(view.db, row.get(1)?)?));
            budget.items -= 1;
            budget.bytes -= row.get::<_, i64>(2)?;
        }
        if items.len() == unassigned {
            first = 1;
            break;
        }
        if !budget.has_remaining() {
            first = uid;
            break;
        }
    }
    Ok(UnassignedItems { folder: folder.id, span: (first, last), items })
}
