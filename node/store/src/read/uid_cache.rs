//! Caches the UID sets of recently used folders and updates them incrementally.

use std::sync::Arc;

use parking_lot::Mutex;
use posthouse_cache::Cache;
use rusqlite::{Connection, params};

use super::expunged_uids;
use crate::{
    FolderId, ModSeq, Uid, UidSet,
    error::OperationError,
    rows::{FolderRow, cached, signed},
};

/// The maximum number of cached folders.
const MAX_FOLDERS: usize = 4096;
/// A folder with more UID ranges than this is not cached.
const MAX_RANGES: usize = 1 << 20;

/// The cache of UID sets. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct UidCache(Arc<Mutex<Cache<FolderId, CachedUids, MAX_FOLDERS>>>);

#[derive(Clone)]
struct CachedUids {
    uids: Arc<UidSet>,
    modseq: ModSeq,
    uid_next: Uid,
}

impl UidCache {
    /// Returns the UIDs of a folder and the modseq at which the set is complete.
    pub(crate) fn uids(
        &self,
        db: &Connection,
        folder: &FolderRow,
    ) -> Result<(UidSet, ModSeq), OperationError> {
        let id = folder.folder.id;
        let cached_uids = self.0.lock().get(&id).cloned();
        let usable = cached_uids.filter(|cached_uids| cached_uids.modseq >= folder.horizon);
        let cached_uids = match usable {
            // The entry may come from a reader with a newer snapshot, which is equally valid.
            Some(cached_uids) if cached_uids.modseq >= folder.folder.highest_modseq => cached_uids,
            Some(cached_uids) => self.insert(id, catch_up(db, folder, &cached_uids)?),
            None => self.insert(id, append_uids(db, folder, UidSet::default(), 1)?),
        };
        Ok((UidSet::clone(&cached_uids.uids), cached_uids.modseq))
    }

    fn insert(&self, id: FolderId, cached_uids: CachedUids) -> CachedUids {
        let mut folders = self.0.lock();
        let newer = folders.get(&id).is_none_or(|existing| existing.modseq < cached_uids.modseq);
        if newer && cached_uids.uids.0.len() <= MAX_RANGES {
            folders.insert(id, cached_uids.clone());
        }
        cached_uids
    }
}

fn catch_up(
    db: &Connection,
    folder: &FolderRow,
    cached_uids: &CachedUids,
) -> Result<CachedUids, OperationError> {
    let expunged = expunged_uids(db, folder, cached_uids.modseq, folder.folder.highest_modseq)?;
    let remaining = if expunged.is_empty() {
        UidSet::clone(&cached_uids.uids)
    } else {
        cached_uids.uids.minus(&expunged)
    };
    append_uids(db, folder, remaining, cached_uids.uid_next)
}

/// Adds the folder's UIDs from `first` onwards.
fn append_uids(
    db: &Connection,
    folder: &FolderRow,
    mut uids: UidSet,
    first: Uid,
) -> Result<CachedUids, OperationError> {
    let mut statement =
        cached(db, "SELECT uid FROM items WHERE folder = ? AND uid >= ? ORDER BY uid")?;
    let mut rows = statement.query(params![signed(folder.folder.id.0), first])?;
    while let Some(row) = rows.next()? {
        uids.push(row.get(0)?);
    }
    Ok(CachedUids {
        uids: Arc::new(uids),
        modseq: folder.folder.highest_modseq,
        uid_next: folder.folder.uid_next,
    })
}
