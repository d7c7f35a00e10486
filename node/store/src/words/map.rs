//! Which document each item of a mailbox is, and which items are yet to be read. Only in memory, and made by the hashes: rows and
//! even uids may mean other messages after a start.

use std::collections::{BTreeMap, BinaryHeap};

use rusqlite::{Connection, params};

use super::{
    Fault,
    file::{self, DocumentId},
};
use crate::{
    BodyHash, FolderId, Uid,
    outcome::Stop,
    rows::{FolderRow, cached, signed},
};

/// Items that are fetched from the store at a time.
const PAGE: u32 = 4096;
/// In place of the document of an item that was not read.
pub(super) const UNREAD: DocumentId = 0;

/// An item that has no document; the newest is the greatest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Unread {
    received: i64,
    pub folder: FolderId,
    pub uid: Uid,
}

#[derive(Default)]
pub(super) struct Map {
    folders: BTreeMap<FolderId, Listed>,
    pub unread: BinaryHeap<Unread>,
    /// Their bodies could not be read the last time.
    pub failed: Vec<Unread>,
}

struct Listed {
    validity: u32,
    /// It began with the first uid.
    whole: bool,
    /// Items from here on are not in it.
    next: Uid,
    /// Ascending; with items that have gone since.
    items: Vec<(Uid, DocumentId)>,
}

impl Map {
    /// Forgets all other folders.
    pub(super) fn keep(&mut self, folders: &[FolderRow]) {
        let there: std::collections::BTreeSet<_> =
            folders.iter().map(|row| row.folder.id).collect();
        let gone: Vec<_> = self.folders.keys().filter(|id| !there.contains(id)).copied().collect();
        gone.into_iter().for_each(|id| self.forget(id));
    }

    fn forget(&mut self, id: FolderId) {
        self.folders.remove(&id);
        self.unread.retain(|item| item.folder != id);
        self.failed.retain(|item| item.folder != id);
    }

    /// Takes in the items of folders: all of them (`whole`), or those that came since the file last had all. Whether there were any.
    pub(super) fn list(
        &mut self,
        (store, index): (&Connection, &Connection),
        folders: &[FolderRow],
        whole: bool,
    ) -> Result<bool, Fault> {
        let (mut documents, mut any) = (Documents::default(), false);
        for FolderRow { folder, .. } in folders {
            let (id, validity, exists) = (folder.id, folder.uid_validity, folder.exists as usize);
            let fits = |listed: &Listed| {
                listed.validity == validity
                    && (listed.whole || !whole)
                    && listed.next <= folder.uid_next
                    && listed.items.len() <= 2 * exists + 1000
            };
            if self.folders.get(&id).is_some_and(|listed| !fits(listed)) {
                self.forget(id);
            }
            let mut next = 1;
            if !whole && !self.folders.contains_key(&id) {
                let noted = Uid::try_from(file::note(index, &note(id, validity))?).ok();
                next = noted.filter(|noted| (1..=folder.uid_next).contains(noted)).unwrap_or(1);
            }
            let new = || Listed { validity, whole: next == 1, next, items: Vec::new() };
            let listed = self.folders.entry(id).or_insert_with(new);
            while listed.next < folder.uid_next {
                let page = page(store, id, listed.next)?;
                let last = page.last().filter(|_| page.len() == PAGE as usize);
                listed.next = last.map_or(folder.uid_next, |(uid, ..)| uid.saturating_add(1));
                for (uid, received, hash) in page {
                    let document = documents.of(index, &hash)?;
                    listed.items.push((uid, document.unwrap_or(UNREAD)));
                    if document.is_none() {
                        self.unread.push(Unread { received, folder: id, uid });
                    }
                    any = true;
                }
            }
        }
        Ok(any)
    }

    /// The items of a folder that were listed.
    pub(super) fn items(&self, folder: FolderId) -> &[(Uid, DocumentId)] {
        self.folders.get(&folder).map_or(&[], |listed| &listed.items)
    }

    pub(super) fn link(&mut self, item: Unread, document: DocumentId) {
        if let Some(listed) = self.folders.get_mut(&item.folder)
            && let Ok(at) = listed.items.binary_search_by_key(&item.uid, |(uid, _)| *uid)
        {
            listed.items[at].1 = document;
        }
    }

    /// Whether all that was listed has a document.
    pub(super) fn is_read(&self) -> bool {
        self.unread.is_empty() && self.failed.is_empty()
    }

    /// Notes how far the folders were read. It saves the background some work; no question relies on it.
    pub(super) fn save(&self, index: &Connection) -> rusqlite::Result<()> {
        let all = index.unchecked_transaction()?;
        for (id, listed) in self.folders.iter().filter(|(_, listed)| listed.next > 1) {
            file::set_note(index, &note(*id, listed.validity), listed.next.into())?;
        }
        all.commit()
    }
}

fn note(folder: FolderId, validity: u32) -> String {
    format!("folder {} {validity}", folder.0)
}

fn page(
    store: &Connection,
    folder: FolderId,
    from: Uid,
) -> Result<Vec<(Uid, i64, BodyHash)>, Stop> {
    let sql = "SELECT i.uid, i.received, b.hash FROM items i JOIN bodies b ON b.id = i.body
               WHERE i.folder = ? AND i.uid >= ? ORDER BY i.uid LIMIT ?";
    Ok(cached(store, sql)?
        .query_map(params![signed(folder.0), from, PAGE], |row| {
            Ok((row.get(0)?, row.get(1)?, BodyHash(row.get(2)?)))
        })?
        .collect::<Result<_, _>>()?)
}

/// Finds documents by their hash: one by one, and when that is asked often, in a list of all.
#[derive(Default)]
struct Documents {
    asked: u32,
    /// By the first half of the hash.
    all: Option<Vec<([u8; 16], DocumentId)>>,
}

impl Documents {
    fn of(&mut self, index: &Connection, hash: &BodyHash) -> rusqlite::Result<Option<DocumentId>> {
        let half = |hash: &[u8; 32]| hash.first_chunk::<16>().copied().unwrap_or_default();
        if let Some(all) = &self.all {
            let wanted = u128::from_be_bytes(half(&hash.0));
            let at = all.binary_search_by_key(&wanted, |(half, _)| u128::from_be_bytes(*half));
            return Ok(at.ok().map(|at| all[at].1));
        }
        self.asked += 1;
        if self.asked.is_multiple_of(64) && self.asked > file::highest(index)? / 32 {
            let mut statement = cached(index, "SELECT hash, id FROM documents ORDER BY hash")?;
            let all = statement.query_map([], |row| Ok((half(&row.get(0)?), row.get(1)?)))?;
            self.all = Some(all.collect::<Result<_, _>>()?);
        }
        file::document(index, hash)
    }
}
