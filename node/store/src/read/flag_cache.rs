//! Caches the flags of whole folders and updates them incrementally.

use std::{collections::HashMap, sync::Arc};

use rusqlite::{Row, params};

use super::{
    expunged_uids,
    lru::{LruCache, reserve_sparingly},
};
use crate::{
    FolderId, ItemFlags, ModSeq, Request, Response, UidSet,
    error::OperationError,
    rows::{FolderRow, cached, keywords, signed, unsigned},
};

/// The memory for the flags of all folders, which holds about a million messages.
const CACHE_BYTES: usize = 24 << 20;

/// The cache of flags. Cheap to clone.
#[derive(Clone)]
pub(crate) struct FlagCache(LruCache<FolderId, FolderFlags>);

impl Default for FlagCache {
    fn default() -> Self {
        Self(LruCache::new(CACHE_BYTES))
    }
}

/// The cached flags of one folder.
#[derive(Default)]
struct FolderFlags {
    /// The items in ascending UID order.
    items: Vec<ItemFlags>,
    /// The distinct keyword sets, indexed by [`ItemFlags::keyword_set`]. The first is the empty
    /// set.
    keyword_sets: Arc<Vec<Vec<String>>>,
    keyword_set_indexes: HashMap<String, u32>,
    /// The entry reflects all changes up to this modseq.
    modseq: ModSeq,
    loaded: bool,
}

impl FlagCache {
    /// Returns the flags of the items with the given UIDs.
    pub(crate) fn fetch(
        &self,
        db: &rusqlite::Connection,
        folder: &FolderRow,
        uids: &UidSet,
    ) -> Result<Response, OperationError> {
        let id = folder.folder.id;
        if is_partial_request(folder, uids) && !self.0.contains(&id) {
            return FolderFlags::fetch_uncached(db, folder, uids);
        }
        let cached_flags = self.0.get(id);
        let mut cached_flags = cached_flags.lock();
        // The entry may come from a reader with a newer snapshot, which is equally valid.
        if !cached_flags.loaded || cached_flags.modseq < folder.folder.highest_modseq {
            cached_flags.catch_up(db, folder)?;
            self.0.set_size(id, cached_flags.bytes());
        }
        Ok(cached_flags.select(uids))
    }
}

/// Returns whether the request covers clearly less than the whole folder. The tolerance allows for
/// items that were added or expunged without the client's knowledge.
fn is_partial_request(folder: &FolderRow, uids: &UidSet) -> bool {
    let requested: u64 =
        uids.0.iter().map(|(first, last)| u64::from(last.saturating_sub(*first)) + 1).sum();
    let exists = u64::from(folder.folder.exists);
    requested < exists - exists / 64
}

const COLUMNS: &str = "SELECT uid, modseq, flags, keywords FROM items WHERE folder = ?";

impl FolderFlags {
    fn new() -> Self {
        Self { keyword_sets: Arc::new(vec![Vec::new()]), ..Self::default() }
    }

    /// Reads only the requested items, up to the size of one response, without caching them.
    fn fetch_uncached(
        db: &rusqlite::Connection,
        folder: &FolderRow,
        uids: &UidSet,
    ) -> Result<Response, OperationError> {
        let mut cached_flags = Self::new();
        let sql = format!("{COLUMNS} AND uid BETWEEN ? AND ? ORDER BY uid LIMIT ?");
        let mut statement = cached(db, &sql)?;
        for (first, last) in UidSet::from_ranges(uids.0.iter().copied()).0 {
            // One extra row shows whether more items follow.
            let remaining = (Request::MAX_FLAG_ITEMS + 1).saturating_sub(cached_flags.items.len());
            if remaining == 0 {
                break;
            }
            let limit = i64::try_from(remaining).unwrap_or(i64::MAX);
            let id = signed(folder.folder.id.0);
            let mut rows = statement.query(params![id, first, last, limit])?;
            while let Some(row) = rows.next()? {
                let item = cached_flags.read(row)?;
                cached_flags.items.push(item);
            }
        }
        Ok(cached_flags.select(uids))
    }

    fn catch_up(
        &mut self,
        db: &rusqlite::Connection,
        folder: &FolderRow,
    ) -> Result<(), OperationError> {
        let id = signed(folder.folder.id.0);
        // An occasional full reload drops keyword sets that are not in use.
        let is_usable = self.loaded
            && self.modseq >= folder.horizon
            && self.keyword_sets.len() <= 1000 + self.items.len() / 8;
        // Mark the entry invalid during the update, in case the update fails.
        self.loaded = false;
        if is_usable {
            let expunged = expunged_uids(db, folder, self.modseq, folder.folder.highest_modseq)?;
            if !expunged.is_empty() {
                self.items.retain(|item| !expunged.contains(item.uid));
            }
        } else {
            *self = Self::new();
            reserve_sparingly(&mut self.items, folder.folder.exists as usize);
        }
        let which = if is_usable { "modseq > ?" } else { "uid > ? ORDER BY uid" };
        let mut statement = cached(db, &format!("{COLUMNS} AND {which}"))?;
        let mut rows = statement.query(params![id, signed(self.modseq)])?;
        let known = self.items.len();
        while let Some(row) = rows.next()? {
            let item = self.read(row)?;
            let at = self
                .items
                .get(..known)
                .map(|old| old.binary_search_by_key(&item.uid, |old| old.uid));
            match at.and_then(Result::ok).and_then(|at| self.items.get_mut(at)) {
                Some(old) => *old = item,
                None => {
                    reserve_sparingly(&mut self.items, 1);
                    self.items.push(item);
                }
            }
        }
        if !self.items.is_sorted_by_key(|item| item.uid) {
            self.items.sort_unstable_by_key(|item| item.uid);
        }
        self.modseq = folder.folder.highest_modseq;
        self.loaded = true;
        Ok(())
    }

    fn read(&mut self, row: &Row<'_>) -> Result<ItemFlags, OperationError> {
        let keyword_sets = match row.get_ref(3)?.as_str_or_null()? {
            Some(keyword_sets) => self.intern_keywords(keyword_sets),
            None => 0,
        };
        let (uid, modseq, system) = (row.get(0)?, unsigned(row.get(1)?), row.get(2)?);
        Ok(ItemFlags { uid, modseq, system, keyword_set: keyword_sets })
    }

    fn intern_keywords(&mut self, keyword_sets: &str) -> u32 {
        if let Some(index) = self.keyword_set_indexes.get(keyword_sets) {
            return *index;
        }
        let all = Arc::make_mut(&mut self.keyword_sets);
        let index = u32::try_from(all.len()).unwrap_or(0);
        all.push(keywords(keyword_sets));
        self.keyword_set_indexes.insert(keyword_sets.to_owned(), index);
        index
    }

    fn select(&self, uids: &UidSet) -> Response {
        let mut items = Vec::new();
        let mut more = false;
        for (first, last) in UidSet::from_ranges(uids.0.iter().copied()).0 {
            let from = self.items.partition_point(|item| item.uid < first);
            let to = self.items.partition_point(|item| item.uid <= last);
            let remaining = Request::MAX_FLAG_ITEMS - items.len();
            more = to - from > remaining;
            items.extend_from_slice(
                self.items.get(from..to.min(from + remaining)).unwrap_or_default(),
            );
            if more {
                break;
            }
        }
        Response::Flags { items, keyword_sets: self.keyword_sets.clone(), more }
    }

    fn bytes(&self) -> usize {
        let keyword_sets: usize =
            self.keyword_set_indexes.keys().map(|keyword_sets| 2 * keyword_sets.len() + 200).sum();
        100 + self.items.capacity() * size_of::<ItemFlags>() + keyword_sets
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Uid, read,
        tests::{ADA, TestBench, uid_set},
    };

    /// Returns the UIDs in the response and whether more follow.
    fn fetch_uids(items: &FlagCache, bench: &mut TestBench, uids: &UidSet) -> (Vec<Uid>, bool) {
        let id = bench.folder(ADA, "INBOX").id;
        let folder = read::folder(bench.reader(), ADA, id).unwrap();
        match items.fetch(bench.reader(), &folder, uids).unwrap() {
            Response::Flags { items, more, .. } => {
                (items.iter().map(|item| item.uid).collect(), more)
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn folder_larger_than_cache_is_loaded_once_for_all_pages() {
        let mut bench = TestBench::with_ada();
        let all = Request::MAX_FLAG_ITEMS as u32 + 500;
        bench.append_many(ADA, "INBOX", all as usize);
        let id = bench.folder(ADA, "INBOX").id;
        let marks = FlagCache(LruCache::new(1000));
        let (first, more) = fetch_uids(&marks, &mut bench, &UidSet(vec![(1, Uid::MAX)]));
        assert!(first.into_iter().eq(1..=Request::MAX_FLAG_ITEMS as u32) && more);
        let cached_flags = marks.0.get(id);
        let loaded = cached_flags.lock().items.as_ptr();
        assert_eq!(cached_flags.lock().items.capacity(), all as usize, "no more than is needed");
        drop(cached_flags);
        let rest = UidSet(vec![(Request::MAX_FLAG_ITEMS as u32 + 1, Uid::MAX)]);
        let (second, more) = fetch_uids(&marks, &mut bench, &rest);
        assert!(second.into_iter().eq(Request::MAX_FLAG_ITEMS as u32 + 1..=all) && !more);
        assert_eq!(marks.0.get(id).lock().items.as_ptr(), loaded);
    }

    #[test]
    fn partial_request_does_not_load_whole_folder() {
        let mut bench = TestBench::with_ada();
        let all = Request::MAX_FLAG_ITEMS as u32 + 5_000;
        bench.append_many(ADA, "INBOX", all as usize);
        let id = bench.folder(ADA, "INBOX").id;
        let marks = FlagCache::default();
        for (uids, expected, more) in [
            (uid_set(&[5, 7, all + 1]), vec![5, 7], false),
            (UidSet(vec![(1, 1), (3, 20_000), (24_000, all)]), vec![1], true),
            (UidSet(vec![(1, 20_000), (24_000, 24_000)]), vec![1], true),
            (UidSet(vec![(1, 20_000)]), vec![1], false),
        ] {
            let found = fetch_uids(&marks, &mut bench, &uids);
            assert!(found.0.starts_with(&expected) && found.1 == more, "{uids:?}");
            assert!(found.0.into_iter().eq(uids.iter().filter(|uid| *uid <= all).take(20_000)));
        }
        assert!(!marks.0.contains(&id));
    }
}
