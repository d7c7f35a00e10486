//! Remembers which items of a mailbox are private. A message never changes and UIDs ascend, so each
//! item is classified once.

use std::{collections::BTreeMap, sync::Arc};

use posthouse_mime::privacy::may_have_private_part;
use rusqlite::{Connection, params};

use super::LruCache;
use crate::{
    Flags, Folder, FolderId, FolderScope, MailboxId, MessageStructure, Uid, UidSet,
    error::OperationError,
    rows::{ItemRow, cached, signed},
    stored_body::StoredBody,
    stored_structure,
};

/// The memory for the classifications of all mailboxes.
const CACHE_BYTES: usize = 16 << 20;
/// The approximate memory for one folder, without its UIDs.
const FOLDER_BYTES: usize = 100;
/// The number of messages that are classified together.
const BATCH_SIZE: usize = 128;

/// The classifications of recently read mailboxes. Cheap to clone.
#[derive(Clone)]
pub(crate) struct PrivateItemCache(pub(crate) LruCache<MailboxId, Arc<PrivateItems>>);

impl Default for PrivateItemCache {
    fn default() -> Self {
        Self(LruCache::new(CACHE_BYTES))
    }
}

/// The classification of one mailbox, by folder id and UIDVALIDITY.
#[derive(Clone, Default)]
pub(crate) struct PrivateItems(BTreeMap<(FolderId, u32), ClassifiedItems>);

#[derive(Clone, Default)]
struct ClassifiedItems {
    /// All items up to this UID have been classified.
    last: Uid,
    /// The private items, including those that have been expunged since.
    private: UidSet,
}

/// The next items of a folder that have not been classified.
pub(crate) struct UnclassifiedBatch {
    pub(crate) folder: Folder,
    /// The UID up to which the folder is classified after this batch.
    pub(crate) last: Uid,
    pub(crate) items: Vec<UnclassifiedItem>,
}

pub(crate) struct UnclassifiedItem {
    pub(crate) uid: Uid,
    pub(crate) body: StoredBody,
    /// The header alone decides whether the message is private.
    pub(crate) is_header_enough: bool,
}

impl PrivateItems {
    fn get(&self, folder: &Folder) -> Option<&ClassifiedItems> {
        self.0.get(&(folder.id, folder.uid_validity))
    }

    fn last_classified(&self, folder: &Folder) -> Uid {
        self.get(folder).map_or(0, |known| known.last)
    }

    /// Returns the UIDs that are private or have not been classified.
    pub(crate) fn hidden(&self, folder: &Folder) -> UidSet {
        let private = self.get(folder).into_iter().flat_map(|known| &known.private.0);
        let unclassified = (self.last_classified(folder).saturating_add(1), Uid::MAX);
        UidSet::from_ranges(private.copied().chain([unclassified]))
    }

    /// Records the result of a batch. A concurrent request may already have done so.
    pub(crate) fn record(&mut self, folder: &Folder, last: Uid, private: &[Uid]) {
        let known = self.0.entry((folder.id, folder.uid_validity)).or_default();
        for &uid in private {
            if uid > known.last {
                known.private.push(uid);
            }
        }
        known.last = known.last.max(last);
    }

    pub(crate) fn size(&self) -> usize {
        self.0.values().map(|known| FOLDER_BYTES + size_of_val(known.private.0.as_slice())).sum()
    }

    /// Returns `None` if all items in these folders have been classified.
    pub(crate) fn next_batch(
        &self,
        db: &Connection,
        mailbox: MailboxId,
        scope: &FolderScope,
    ) -> Result<Option<UnclassifiedBatch>, OperationError> {
        for folder in super::mail_folders(db, &super::mailbox(db, mailbox)?)? {
            let classified = self.last_classified(&folder);
            let highest = folder.uid_next.saturating_sub(1);
            if classified < highest && scope.contains(folder.id) {
                let items = items_after(db, folder.id, classified)?;
                let last = items.get(BATCH_SIZE - 1).map_or(highest, |item| item.uid);
                return Ok(Some(UnclassifiedBatch { folder, last, items }));
            }
        }
        Ok(None)
    }

    /// Subtracts the hidden items from the counters of a folder.
    pub(crate) fn subtract_from(
        &self,
        db: &Connection,
        folder: &mut Folder,
    ) -> Result<(), OperationError> {
        let columns = ItemRow::COLUMNS;
        let sql = format!("SELECT {columns} FROM items WHERE folder = ? AND uid BETWEEN ? AND ?");
        let mut statement = cached(db, &sql)?;
        let id = signed(folder.id.0);
        for (first, last) in self.hidden(folder).0 {
            for item in statement.query_map(params![id, first, last], ItemRow::read)? {
                let item = item?;
                folder.exists = folder.exists.saturating_sub(1);
                folder.unseen = folder.unseen.saturating_sub(u32::from(!item.has(Flags::SEEN)));
                folder.deleted = folder.deleted.saturating_sub(u32::from(item.has(Flags::DELETED)));
                folder.size = folder.size.saturating_sub(u64::from(item.size));
            }
        }
        Ok(())
    }
}

fn items_after(
    db: &Connection,
    folder: FolderId,
    after: Uid,
) -> Result<Vec<UnclassifiedItem>, OperationError> {
    let sql = "SELECT i.uid, i.body, s.bytes FROM items i LEFT JOIN structures s ON s.body = i.body
               WHERE i.folder = ? AND i.uid > ? ORDER BY i.uid LIMIT ?";
    let mut statement = cached(db, sql)?;
    let mut rows = statement.query(params![signed(folder.0), after, BATCH_SIZE as i64])?;
    let mut items = Vec::new();
    while let Some(row) = rows.next()? {
        let stored: Option<Vec<u8>> = row.get(2)?;
        let structure = stored
            .filter(|bytes| stored_structure::is_current(bytes))
            .and_then(|bytes| postcard::from_bytes::<MessageStructure>(&bytes).ok());
        items.push(UnclassifiedItem {
            uid: row.get(0)?,
            body: super::stored_body(db, row.get(1)?)?,
            is_header_enough: structure.is_some_and(|known| !may_have_private_part(&known.root)),
        });
    }
    Ok(items)
}
