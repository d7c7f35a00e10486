//! The vocabulary of all bodies in a mailbox, which is used to find the words that contain a
//! substring. FTS5 can list its terms only by reading the whole index.
//!
//! The vocabulary is stored as compressed lists with one word per line. New words are appended,
//! which writes little, and a list is merged when the appended part has grown as large as the rest.

use std::{
    collections::{BTreeSet, HashSet},
    ops::ControlFlow,
};

use memchr::{memchr, memmem, memrchr};
use rusqlite::{Connection, Result, params};

use super::{
    blob_cache::BlobCache,
    compression::{compress, decompress},
};
use crate::rows::cached;

/// The number of lists over which words are sharded, so that merging one takes little time and
/// memory.
pub(super) const LIST_COUNT: u32 = 32;
/// The size below which merging is not worthwhile.
const MIN_MERGE_BYTES: i64 = 64 << 10;

/// Adds words, which may already be present.
pub(super) fn add(db: &Connection, words: &HashSet<String>) -> Result<()> {
    let mut lists = vec![Vec::new(); LIST_COUNT as usize];
    for word in words {
        lists[(crc32fast::hash(word.as_bytes()) % LIST_COUNT) as usize].push(word.as_str());
    }
    for (list, mut words) in (0..).zip(lists) {
        words.sort_unstable();
        append(db, list, false, words)?;
    }
    Ok(())
}

fn append(db: &Connection, list: u32, merged: bool, words: Vec<&str>) -> Result<()> {
    if !words.is_empty() {
        let lines = format!("\n{}\n", words.join("\n"));
        cached(db, "INSERT INTO vocabulary (list, merged, words) VALUES (?, ?, ?)")?
            .execute(params![list, merged, compress(lines.as_bytes())?])?;
    }
    Ok(())
}

/// Returns whether more has been appended to a list than it held after its last merge.
pub(super) fn needs_merge(db: &Connection, list: u32) -> Result<bool> {
    let sql = "SELECT total(length(words) * (1 - 2 * merged)) > ? FROM vocabulary WHERE list = ?";
    cached(db, sql)?
        .query_row(params![MIN_MERGE_BYTES / i64::from(LIST_COUNT), list], |row| row.get(0))
}

/// Deduplicates a list and drops the words that `keep` rejects.
pub(super) fn merge(
    db: &Connection,
    list: u32,
    mut keep: impl FnMut(&str) -> Result<bool>,
) -> Result<()> {
    let parts: Vec<Vec<u8>> = cached(db, "DELETE FROM vocabulary WHERE list = ? RETURNING words")?
        .query_map([list], |row| decompress(row.get_ref(0)?.as_blob()?))?
        .collect::<Result<_>>()?;
    let mut words = Vec::new();
    for part in &parts {
        words.extend(std::str::from_utf8(part)?.split('\n').filter(|word| !word.is_empty()));
    }
    words.sort();
    words.dedup();
    let mut kept = Vec::new();
    for word in words {
        if keep(word)? {
            kept.push(word);
        }
    }
    append(db, list, true, kept)
}

/// Returns the words that contain a substring, or `None` if there are more than `max`. A line feed
/// in the substring matches the start or end of a word.
pub(super) fn words_containing(
    db: &Connection,
    cache: &mut BlobCache,
    substring: &str,
    max: usize,
) -> Result<Option<BTreeSet<String>>> {
    let finder = memmem::Finder::new(substring);
    let mut found = BTreeSet::new();
    let sql = "SELECT rowid, words FROM vocabulary WHERE rowid > ? ORDER BY rowid";
    cache.scan(db, sql, |mut rest| {
        while let Some(at) = finder.find(rest) {
            let (before, after) = rest.split_at(at + 1);
            let start = memrchr(b'\n', before).map_or(0, |end| end + 1);
            let end = before.len() + memchr(b'\n', after).unwrap_or(after.len());
            let word = std::str::from_utf8(rest.get(start..end).unwrap_or_default())?;
            if !found.contains(word) {
                found.insert(word.to_owned());
            }
            if found.len() > max {
                return Ok(ControlFlow::Break(()));
            }
            rest = rest.get(end..).unwrap_or_default();
        }
        Ok(ControlFlow::Continue(()))
    })?;
    Ok((found.len() <= max).then_some(found))
}
