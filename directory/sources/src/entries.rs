//! The entries, limits and positions that the readers of all kinds of directory have in common.

use std::collections::HashSet;

use crate::{
    mapped::{MappedEntry, MappingError},
    packed_list::PackedList,
};

/// The maximum number of entries per source.
pub(crate) const MAX_ENTRIES: usize = 500_000;

/// The maximum number of members per group.
pub(crate) const MAX_MEMBERS: usize = 200_000;

/// The maximum number of skipped entries that are reported individually.
const MAX_WARNINGS: usize = 100;

const MAX_WARNING_BYTES: usize = 1_500;

/// Pairs of entry key and photo.
pub(crate) type Photos = Vec<(Vec<u8>, Vec<u8>)>;

pub(crate) type KeySet = HashSet<Vec<u8>>;

/// The key and DN of an entry, as the key listing returns them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListedEntry {
    pub(crate) key: Vec<u8>,
    pub(crate) dn: String,
}

/// The mapped entries, with warnings about those that were skipped.
#[derive(Debug, Default)]
pub(crate) struct MappedEntries {
    pub(crate) mapped: PackedList<MappedEntry>,
    pub(crate) warnings: Vec<String>,
}

impl MappedEntries {
    /// Adds an entry, or a warning if it could not be mapped.
    pub(crate) fn push(&mut self, entry: Result<MappedEntry, MappingError>) {
        let result = entry.and_then(|entry| match self.mapped.push(&entry) {
            Ok(()) => Ok(()),
            Err(_) => Err(MappingError::TooLong(entry.dn, u32::MAX as usize)),
        });
        if let Err(skipped) = result {
            self.warn(&skipped);
        }
    }

    /// Appends the results of another search.
    pub(crate) fn append(&mut self, other: Self) {
        for entry in other.mapped.drain() {
            // This cannot fail, because the entry has already been packed once.
            let _ = self.mapped.push(&entry);
        }
        self.warnings.extend(other.warnings);
        self.warnings.truncate(MAX_WARNINGS);
    }

    /// Records a warning about a skipped entry.
    fn warn(&mut self, skipped: &MappingError) {
        if self.warnings.len() < MAX_WARNINGS {
            let text = skipped.to_string();
            self.warnings.push(
                text.get(..text.floor_char_boundary(MAX_WARNING_BYTES))
                    .unwrap_or_default()
                    .to_owned(),
            );
        }
    }
}

/// The point from which a sync resumes. The number is specific to the server: an update sequence
/// number or a timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncStart {
    /// A full sync is needed, because there is no usable watermark or the database is a different
    /// one.
    Full,
    /// The changes after this point must be read.
    After(u64),
    /// Nothing has changed after this point.
    Unchanged(u64),
}

/// The position in a paged search for photos.
#[derive(Debug, Default)]
pub(crate) struct PhotoCursor {
    /// The index of the current search, if several are needed.
    pub(crate) search_index: usize,
    /// The cookie for the next page.
    pub(crate) cookie: Vec<u8>,
    /// Whether the last page has been read.
    pub(crate) finished: bool,
}

/// The identifiers by which groups may list a member.
#[derive(Clone, Debug)]
pub(crate) struct MemberName {
    pub(crate) dn: String,
    pub(crate) key: Vec<u8>,
    /// The login name of a user. It is empty for other entries.
    pub(crate) login: String,
}
