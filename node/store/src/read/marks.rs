//! Caches the flags of whole folders and updates them incrementally.

use std::{collections::HashMap, sync::Arc};

use rusqlite::{Row, params};

use super::{
    buried,
    shelf::{Shelf, make_room},
};
use crate::{
    FolderId, MarkedItem, ModSeq, Request, Response, UidSet,
    outcome::Stop,
    rows::{FolderRow, cached, keywords, signed, unsigned},
};

/// The memory for the flags of all folders, which holds about a million messages.
const ROOM: usize = 24 << 20;

/// The cache of flags. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Marks(Shelf<FolderId, Column>);

impl Default for Marks {
    fn default() -> Self {
        Self(Shelf::new(ROOM))
    }
}

/// The cached flags of one folder.
#[derive(Default)]
struct Column {
    /// The items in ascending UID order.
    marks: Vec<MarkedItem>,
    /// The distinct keyword sets, indexed by [`ItemFlags::keyword_set`]. The first is the empty
    /// set.
    words: Arc<Vec<Vec<String>>>,
    places: HashMap<String, u32>,
    /// The entry reflects all changes up to this modseq.
    modseq: ModSeq,
    loaded: bool,
}

impl Marks {
    /// Returns the flags of the items with the given UIDs.
    pub(crate) fn of(
        &self,
        db: &rusqlite::Connection,
        folder: &FolderRow,
        uids: &UidSet,
    ) -> Result<Response, Stop> {
        let id = folder.folder.id;
        if is_part(folder, uids) && !self.0.has(&id) {
            return Column::part(db, folder, uids);
        }
        let column = self.0.get(id);
        let mut column = column.lock();
        // The entry may come from a reader with a newer snapshot, which is equally valid.
        if !column.loaded || column.modseq < folder.folder.highest_modseq {
            column.catch_up(db, folder)?;
            self.0.weigh(id, column.bytes());
        }
        Ok(column.select(uids))
    }
}

/// Returns whether the request covers clearly less than the whole folder. The tolerance allows for
/// items that were added or expunged without the client's knowledge.
fn is_part(folder: &FolderRow, uids: &UidSet) -> bool {
    let asked: u64 =
        uids.0.iter().map(|(first, last)| u64::from(last.saturating_sub(*first)) + 1).sum();
    let exists = u64::from(folder.folder.exists);
    asked < exists - exists / 64
}

const COLUMNS: &str = "SELECT uid, modseq, flags, keywords FROM items WHERE folder = ?";

impl Column {
    fn new() -> Self {
        Self { words: Arc::new(vec![Vec::new()]), ..Self::default() }
    }

    /// Reads only the requested items, up to the size of one response, without caching them.
    fn part(
        db: &rusqlite::Connection,
        folder: &FolderRow,
        uids: &UidSet,
    ) -> Result<Response, Stop> {
        let mut column = Self::new();
        let sql = format!("{COLUMNS} AND uid BETWEEN ? AND ? ORDER BY uid LIMIT ?");
        let mut statement = cached(db, &sql)?;
        for (first, last) in UidSet::from_ranges(uids.0.iter().copied()).0 {
            // One extra row shows whether more items follow.
            let left = (Request::MAX_MARKS + 1).saturating_sub(column.marks.len());
            if left == 0 {
                break;
            }
            let limit = i64::try_from(left).unwrap_or(i64::MAX);
            let id = signed(folder.folder.id.0);
            let mut rows = statement.query(params![id, first, last, limit])?;
            while let Some(row) = rows.next()? {
                let mark = column.read(row)?;
                column.marks.push(mark);
            }
        }
        Ok(column.select(uids))
    }

    fn catch_up(&mut self, db: &rusqlite::Connection, folder: &FolderRow) -> Result<(), Stop> {
        let id = signed(folder.folder.id.0);
        // An occasional full reload drops keyword sets that are not in use.
        let is_usable = self.loaded
            && self.modseq >= folder.horizon
            && self.words.len() <= 1000 + self.marks.len() / 8;
        // Mark the entry invalid during the update, in case the update fails.
        self.loaded = false;
        if is_usable {
            let gone = buried(db, folder, self.modseq, folder.folder.highest_modseq)?;
            if !gone.is_empty() {
                self.marks.retain(|mark| !gone.contains(mark.uid));
            }
        } else {
            *self = Self::new();
            make_room(&mut self.marks, folder.folder.exists as usize);
        }
        let which = if is_usable { "modseq > ?" } else { "uid > ? ORDER BY uid" };
        let mut statement = cached(db, &format!("{COLUMNS} AND {which}"))?;
        let mut rows = statement.query(params![id, signed(self.modseq)])?;
        let known = self.marks.len();
        while let Some(row) = rows.next()? {
            let mark = self.read(row)?;
            let at = self
                .marks
                .get(..known)
                .map(|old| old.binary_search_by_key(&mark.uid, |old| old.uid));
            match at.and_then(Result::ok).and_then(|at| self.marks.get_mut(at)) {
                Some(old) => *old = mark,
                None => {
                    make_room(&mut self.marks, 1);
                    self.marks.push(mark);
                }
            }
        }
        if !self.marks.is_sorted_by_key(|mark| mark.uid) {
            self.marks.sort_unstable_by_key(|mark| mark.uid);
        }
        self.modseq = folder.folder.highest_modseq;
        self.loaded = true;
        Ok(())
    }

    fn read(&mut self, row: &Row<'_>) -> Result<MarkedItem, Stop> {
        let words = match row.get_ref(3)?.as_str_or_null()? {
            Some(words) => self.place(words),
            None => 0,
        };
        let (uid, modseq, system) = (row.get(0)?, unsigned(row.get(1)?), row.get(2)?);
        Ok(MarkedItem { uid, modseq, system, words })
    }

    fn place(&mut self, words: &str) -> u32 {
        if let Some(place) = self.places.get(words) {
            return *place;
        }
        let all = Arc::make_mut(&mut self.words);
        let place = u32::try_from(all.len()).unwrap_or(0);
        all.push(keywords(words));
        self.places.insert(words.to_owned(), place);
        place
    }

    fn select(&self, uids: &UidSet) -> Response {
        let mut marks = Vec::new();
        let mut more = false;
        for (first, last) in UidSet::from_ranges(uids.0.iter().copied()).0 {
            let from = self.marks.partition_point(|mark| mark.uid < first);
            let to = self.marks.partition_point(|mark| mark.uid <= last);
            let room = Request::MAX_MARKS - marks.len();
            more = to - from > room;
            marks.extend_from_slice(self.marks.get(from..to.min(from + room)).unwrap_or_default());
            if more {
                break;
            }
        }
        Response::Marks { marks, words: self.words.clone(), more }
    }

    fn bytes(&self) -> usize {
        let words: usize = self.places.keys().map(|words| 2 * words.len() + 200).sum();
        100 + self.marks.capacity() * size_of::<MarkedItem>() + words
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Uid, read,
        tests::{ADA, Bench, set},
    };

    /// Returns the UIDs in the response and whether more follow.
    fn ask(marks: &Marks, bench: &mut Bench, uids: &UidSet) -> (Vec<Uid>, bool) {
        let id = bench.folder(ADA, "INBOX").id;
        let folder = read::folder(bench.reader(), ADA, id).unwrap();
        match marks.of(bench.reader(), &folder, uids).unwrap() {
            Response::Marks { marks, more, .. } => {
                (marks.iter().map(|mark| mark.uid).collect(), more)
            }
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_folder_larger_than_the_memory_is_loaded_once_for_all_its_portions() {
        let mut bench = Bench::with_ada();
        let all = Request::MAX_MARKS as u32 + 500;
        bench.append_many(ADA, "INBOX", all as usize);
        let id = bench.folder(ADA, "INBOX").id;
        let marks = Marks(Shelf::new(1000));
        let (first, more) = ask(&marks, &mut bench, &UidSet(vec![(1, Uid::MAX)]));
        assert!(first.into_iter().eq(1..=Request::MAX_MARKS as u32) && more);
        let column = marks.0.get(id);
        let loaded = column.lock().marks.as_ptr();
        assert_eq!(column.lock().marks.capacity(), all as usize, "no more than is needed");
        drop(column);
        let rest = UidSet(vec![(Request::MAX_MARKS as u32 + 1, Uid::MAX)]);
        let (second, more) = ask(&marks, &mut bench, &rest);
        assert!(second.into_iter().eq(Request::MAX_MARKS as u32 + 1..=all) && !more);
        assert_eq!(marks.0.get(id).lock().marks.as_ptr(), loaded);
    }

    #[test]
    fn a_few_messages_are_read_without_the_rest_of_the_folder() {
        let mut bench = Bench::with_ada();
        let all = Request::MAX_MARKS as u32 + 5_000;
        bench.append_many(ADA, "INBOX", all as usize);
        let id = bench.folder(ADA, "INBOX").id;
        let marks = Marks::default();
        for (uids, expected, more) in [
            (set(&[5, 7, all + 1]), vec![5, 7], false),
            (UidSet(vec![(1, 1), (3, 20_000), (24_000, all)]), vec![1], true),
            (UidSet(vec![(1, 20_000), (24_000, 24_000)]), vec![1], true),
            (UidSet(vec![(1, 20_000)]), vec![1], false),
        ] {
            let found = ask(&marks, &mut bench, &uids);
            assert!(found.0.starts_with(&expected) && found.1 == more, "{uids:?}");
            assert!(found.0.into_iter().eq(uids.iter().filter(|uid| *uid <= all).take(20_000)));
        }
        assert!(!marks.0.has(&id));
    }
}
