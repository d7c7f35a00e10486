//! Maps the items of a mailbox to documents and tracks the items that await indexing. The map is
//! held only in memory and is built from body hashes, because row ids and even UIDs may refer to
//! other messages after a restart.

use std::collections::{BTreeMap, BinaryHeap};

use rusqlite::{Connection, params};

use super::{
    IndexError,
    database::{self, DocumentId},
};
use crate::{
    BodyHash, FolderId, Uid,
    error::OperationError,
    rows::{FolderRow, cached, signed},
};

/// The number of items that are fetched from the store per query.
const PAGE_SIZE: u32 = 4096;
/// The document id of an item that has not been indexed.
pub(super) const NOT_INDEXED: DocumentId = 0;

/// An item without a document. Newer items compare greater.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PendingItem {
    received: i64,
    pub folder: FolderId,
    pub uid: Uid,
}

#[derive(Default)]
pub(super) struct DocumentMap {
    folders: BTreeMap<FolderId, FolderItems>,
    pub pending: BinaryHeap<PendingItem>,
    /// The items whose bodies could not be read on the last attempt.
    pub failed: Vec<PendingItem>,
}

struct FolderItems {
    validity: u32,
    /// Whether `items` covers the folder from its first UID, and not only its newer items.
    full: bool,
    /// The first UID that has not been listed.
    next: Uid,
    /// The items in ascending UID order, including any that have since been expunged.
    items: Vec<(Uid, DocumentId)>,
}

impl DocumentMap {
    /// Removes all folders except these.
    pub(super) fn retain_folders(&mut self, folders: &[FolderRow]) {
        let present: std::collections::BTreeSet<_> =
            folders.iter().map(|row| row.folder.id).collect();
        let removed: Vec<_> =
            self.folders.keys().filter(|id| !present.contains(id)).copied().collect();
        removed.into_iter().for_each(|id| self.remove_folder(id));
    }

    fn remove_folder(&mut self, id: FolderId) {
        self.folders.remove(&id);
        self.pending.retain(|item| item.folder != id);
        self.failed.retain(|item| item.folder != id);
    }

    /// Lists the items of folders: all of them if `full` is set, and otherwise those added since
    /// the index was last complete. Returns whether a folder was listed from the start, after which
    /// its UIDs may refer to other messages.
    pub(super) fn list(
        &mut self,
        (store, index): (&Connection, &Connection),
        folders: &[FolderRow],
        full: bool,
    ) -> Result<bool, IndexError> {
        let (mut documents, mut any_new) = (DocumentLookup::default(), false);
        for FolderRow { folder, .. } in folders {
            let (id, validity, exists) = (folder.id, folder.uid_validity, folder.exists as usize);
            let fits = |listed: &FolderItems| {
                listed.validity == validity
                    && (listed.full || !full)
                    && listed.next <= folder.uid_next
                    && listed.items.len() <= 2 * exists + 1000
            };
            if self.folders.get(&id).is_some_and(|listed| !fits(listed)) {
                self.remove_folder(id);
            }
            any_new |= !self.folders.contains_key(&id);
            let mut next = 1;
            if !full && !self.folders.contains_key(&id) {
                let saved =
                    Uid::try_from(database::metadata(index, &metadata_key(id, validity))?).ok();
                next = saved.filter(|saved| (1..=folder.uid_next).contains(saved)).unwrap_or(1);
            }
            let new = || FolderItems { validity, full: next == 1, next, items: Vec::new() };
            let listed = self.folders.entry(id).or_insert_with(new);
            while listed.next < folder.uid_next {
                let page = page(store, id, listed.next)?;
                let last = page.last().filter(|_| page.len() == PAGE_SIZE as usize);
                listed.next = last.map_or(folder.uid_next, |(uid, ..)| uid.saturating_add(1));
                for (uid, received, hash) in page {
                    let document = documents.find(index, &hash)?;
                    listed.items.push((uid, document.unwrap_or(NOT_INDEXED)));
                    if document.is_none() {
                        self.pending.push(PendingItem { received, folder: id, uid });
                    }
                }
            }
        }
        Ok(any_new)
    }

    /// Returns the listed items of a folder.
    pub(super) fn items(&self, folder: FolderId) -> &[(Uid, DocumentId)] {
        self.folders.get(&folder).map_or(&[], |listed| &listed.items)
    }

    pub(super) fn link(&mut self, item: PendingItem, document: DocumentId) {
        if let Some(listed) = self.folders.get_mut(&item.folder)
            && let Ok(at) = listed.items.binary_search_by_key(&item.uid, |(uid, _)| *uid)
        {
            listed.items[at].1 = document;
        }
    }

    /// Returns whether every listed item has a document.
    pub(super) fn is_fully_indexed(&self) -> bool {
        self.pending.is_empty() && self.failed.is_empty()
    }

    /// Saves the UID up to which each folder is indexed. This only saves background work, and no
    /// query relies on it.
    pub(super) fn save(&self, index: &Connection) -> rusqlite::Result<()> {
        let all = index.unchecked_transaction()?;
        for (id, listed) in self.folders.iter().filter(|(_, listed)| listed.next > 1) {
            database::set_metadata(index, &metadata_key(*id, listed.validity), listed.next.into())?;
        }
        all.commit()
    }
}

fn metadata_key(folder: FolderId, validity: u32) -> String {
    format!("folder {} {validity}", folder.0)
}

fn page(
    store: &Connection,
    folder: FolderId,
    from: Uid,
) -> Result<Vec<(Uid, i64, BodyHash)>, OperationError> {
    let sql = "SELECT i.uid, i.received, b.hash FROM items i JOIN bodies b ON b.id = i.body
               WHERE i.folder = ? AND i.uid >= ? ORDER BY i.uid LIMIT ?";
    Ok(cached(store, sql)?
        .query_map(params![signed(folder.0), from, PAGE_SIZE], |row| {
            Ok((row.get(0)?, row.get(1)?, BodyHash(row.get(2)?)))
        })?
        .collect::<Result<_, _>>()?)
}

/// Finds documents by hash. After many individual lookups, it loads all hashes into memory.
#[derive(Default)]
struct DocumentLookup {
    lookups: u32,
    /// All documents, sorted by the first half of their hash.
    all: Option<Vec<([u8; 16], DocumentId)>>,
}

impl DocumentLookup {
    fn find(
        &mut self,
        index: &Connection,
        hash: &BodyHash,
    ) -> rusqlite::Result<Option<DocumentId>> {
        let half = |hash: &[u8; 32]| hash.first_chunk::<16>().copied().unwrap_or_default();
        if let Some(all) = &self.all {
            let wanted = u128::from_be_bytes(half(&hash.0));
            let at = all.binary_search_by_key(&wanted, |(half, _)| u128::from_be_bytes(*half));
            return Ok(at.ok().map(|at| all[at].1));
        }
        self.lookups += 1;
        if self.lookups.is_multiple_of(64) && self.lookups > database::max_document_id(index)? / 32
        {
            let mut statement = cached(index, "SELECT hash, id FROM documents ORDER BY hash")?;
            let all = statement.query_map([], |row| Ok((half(&row.get(0)?), row.get(1)?)))?;
            self.all = Some(all.collect::<Result<_, _>>()?);
        }
        database::document(index, hash)
    }
}
