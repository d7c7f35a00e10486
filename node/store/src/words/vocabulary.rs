//! The words of all bodies of a mailbox, to find those that have a piece in them. FTS5 lists its terms only by reading all of itself.
//!
//! Lists with one word in each line. New ones are appended, which writes little, and merged when they have become as long as the old.

use std::collections::{BTreeSet, HashSet};

use memchr::{memchr, memmem, memrchr};
use rusqlite::{Connection, Result, params};

use crate::rows::cached;

/// Words are spread over so many lists, so that merging one of them takes little time and memory.
pub(super) const LISTS: u32 = 32;
/// Bytes below which merging is not worth while.
const SMALL: i64 = 64 << 10;

/// Adds words, which may be there already.
pub(super) fn add(db: &Connection, words: &HashSet<String>) -> Result<()> {
    let mut lists = vec![Vec::new(); LISTS as usize];
    for word in words {
        lists[(crc32fast::hash(word.as_bytes()) % LISTS) as usize].push(word.as_str());
    }
    for (list, mut words) in (0..).zip(lists) {
        words.sort_unstable();
        append(db, list, false, words)?;
    }
    Ok(())
}

fn append(db: &Connection, list: u32, merged: bool, words: Vec<&str>) -> Result<()> {
    if !words.is_empty() {
        cached(db, "INSERT INTO vocabulary (list, merged, words) VALUES (?, ?, ?)")?
            .execute(params![list, merged, format!("\n{}\n", words.join("\n")).as_bytes()])?;
    }
    Ok(())
}

/// Whether more was appended to a list than it had when it was merged.
pub(super) fn has_grown(db: &Connection, list: u32) -> Result<bool> {
    let sql = "SELECT total(length(words) * (1 - 2 * merged)) > ? FROM vocabulary WHERE list = ?";
    cached(db, sql)?.query_row(params![SMALL / i64::from(LISTS), list], |row| row.get(0))
}

/// Leaves each word of a list once, if it is to be kept.
pub(super) fn merge(
    db: &Connection,
    list: u32,
    mut keep: impl FnMut(&str) -> Result<bool>,
) -> Result<()> {
    let parts: Vec<Vec<u8>> = cached(db, "DELETE FROM vocabulary WHERE list = ? RETURNING words")?
        .query_map([list], |row| row.get(0))?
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

/// The words that have a piece in them, if they are no more than `most`. A line end in the piece is the beginning or end of the word.
pub(super) fn with(db: &Connection, piece: &str, most: usize) -> Result<Option<BTreeSet<String>>> {
    let (finder, mut found) = (memmem::Finder::new(piece), BTreeSet::new());
    let mut statement = cached(db, "SELECT words FROM vocabulary")?;
    let mut rows = statement.query([])?;
    while let Some(row) = rows.next()? {
        let mut rest = row.get_ref(0)?.as_blob()?;
        while let Some(at) = finder.find(rest) {
            let (before, behind) = rest.split_at(at + 1);
            let start = memrchr(b'\n', before).map_or(0, |end| end + 1);
            let end = before.len() + memchr(b'\n', behind).unwrap_or(behind.len());
            let word = std::str::from_utf8(rest.get(start..end).unwrap_or_default())?;
            if !found.contains(word) {
                found.insert(word.to_owned());
            }
            if found.len() > most {
                return Ok(None);
            }
            rest = rest.get(end..).unwrap_or_default();
        }
    }
    Ok(Some(found))
}
