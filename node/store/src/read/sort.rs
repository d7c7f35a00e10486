//! Implements SORT (RFC 5256 §3, RFC 5957) and gathers the input for THREAD.

use std::cmp::Ordering;

use rusqlite::{Connection, params};

use super::{
    base_subject,
    header_cache::{CachedField, LockedHeaders},
    threading::{ThreadInput, threads},
};
use crate::{
    SortBy, SortKey, ThreadAlgorithm, Uid, UidSet,
    error::OperationError,
    rows::{FolderRow, cached, signed, unsigned},
};

/// The sort criteria of an item that are stored in its row.
struct ItemSortData {
    uid: Uid,
    size: u32,
    /// The INTERNALDATE in milliseconds.
    received: u64,
    /// The sent date in seconds, or the INTERNALDATE if there is no Date header.
    sent: i64,
}

/// Returns the header fields that the sort keys need.
pub(crate) fn fields_for_sort(keys: &[SortKey]) -> Vec<CachedField> {
    keys.iter().filter_map(|key| field_for_key(key.by)).collect()
}

fn field_for_key(by: SortBy) -> Option<CachedField> {
    match by {
        SortBy::Arrival | SortBy::Date | SortBy::Size => None,
        SortBy::Cc => Some(CachedField::CcMailbox),
        SortBy::From => Some(CachedField::FromMailbox),
        SortBy::Subject => Some(CachedField::Subject),
        SortBy::To => Some(CachedField::ToMailbox),
        SortBy::DisplayFrom => Some(CachedField::FromDisplay),
        SortBy::DisplayTo => Some(CachedField::ToDisplay),
    }
}

/// Sorts the existing items with the given UIDs. Items that compare equal stay in folder order.
pub(crate) fn sorted(
    db: &Connection,
    folder: &FolderRow,
    uids: &UidSet,
    keys: &[SortKey],
    headers: &mut LockedHeaders<'_>,
) -> Result<Vec<Uid>, OperationError> {
    let dates = dates(db, folder, uids)?;
    let mut columns = Vec::with_capacity(keys.len());
    for key in keys {
        let ranks = match key.by {
            SortBy::Arrival => ranks(dates.iter().map(|item| item.received).collect()),
            SortBy::Date => ranks(dates.iter().map(|item| item.sent).collect()),
            SortBy::Size => ranks(dates.iter().map(|item| item.size).collect()),
            by => ranks(dates.iter().map(|item| text(headers, by, item.uid)).collect()),
        };
        columns.push((ranks, key.reverse));
    }
    let mut positions: Vec<usize> = (0..dates.len()).collect();
    positions.sort_unstable_by(|a, b| {
        let compare = |(ranks, reverse): &(Vec<u32>, bool)| {
            let order = ranks.get(*a).cmp(&ranks.get(*b));
            if *reverse { order.reverse() } else { order }
        };
        columns.iter().map(compare).find(|order| *order != Ordering::Equal).unwrap_or(a.cmp(b))
    });
    Ok(positions
        .into_iter()
        .filter_map(|position| dates.get(position))
        .map(|item| item.uid)
        .collect())
}

fn text(headers: &mut LockedHeaders<'_>, by: SortBy, uid: Uid) -> Vec<u8> {
    let found = field_for_key(by)
        .and_then(|text| headers.get(text, uid))
        .map_or(&b""[..], |(text, _)| text);
    match by {
        SortBy::Subject => base_subject(found).0.as_bytes().to_vec(),
        _ => found.to_vec(),
    }
}

/// Returns the base subject of a cached subject, which is valid UTF-8 except where it was
/// truncated.
fn base_subject(subject: &[u8]) -> (&str, bool) {
    base_subject::base(match std::str::from_utf8(subject) {
        Ok(text) => text,
        Err(error) => std::str::from_utf8(subject.get(..error.valid_up_to()).unwrap_or_default())
            .unwrap_or_default(),
    })
}

/// Returns the rank of each value, which makes further comparisons cheap.
fn ranks<T: Ord>(values: Vec<T>) -> Vec<u32> {
    let mut order: Vec<usize> = (0..values.len()).collect();
    order.sort_unstable_by(|a, b| values.get(*a).cmp(&values.get(*b)));
    let mut ranks = vec![0; values.len()];
    let (mut rank, mut last) = (0, None);
    for position in order {
        let value = values.get(position);
        if last.is_some() && last != value {
            rank += 1;
        }
        last = value;
        if let Some(slot) = ranks.get_mut(position) {
            *slot = rank;
        }
    }
    ranks
}

/// Threads the items with the given UIDs.
pub(crate) fn threaded(
    db: &Connection,
    folder: &FolderRow,
    uids: &UidSet,
    algorithm: ThreadAlgorithm,
    headers: &mut LockedHeaders<'_>,
) -> Result<Vec<(Uid, u32)>, OperationError> {
    let dates = dates(db, folder, uids)?;
    let mut get = |text| -> Vec<Vec<u8>> {
        let found = dates
            .iter()
            .map(|item| headers.get(text, item.uid).map_or(&b""[..], |(text, _)| text).to_vec());
        found.collect()
    };
    let subjects = get(CachedField::Subject);
    let references = match algorithm {
        ThreadAlgorithm::References => get(CachedField::References),
        ThreadAlgorithm::OrderedSubject => vec![Vec::new(); subjects.len()],
    };
    let headers = subjects.iter().zip(&references);
    let messages: Vec<ThreadInput<'_>> = dates
        .iter()
        .zip(headers)
        .map(|(item, (text, references))| {
            let (subject, is_reply) = base_subject(text);
            ThreadInput { uid: item.uid, sent: item.sent, subject, is_reply, references }
        })
        .collect();
    Ok(threads(&messages, algorithm))
}

fn dates(
    db: &Connection,
    folder: &FolderRow,
    uids: &UidSet,
) -> Result<Vec<ItemSortData>, OperationError> {
    let mut statement = cached(
        db,
        "SELECT uid, size, received, sent FROM items WHERE folder = ? AND uid BETWEEN ? AND ? ORDER BY uid",
    )?;
    let mut dates = Vec::new();
    for (first, last) in UidSet::from_ranges(uids.0.iter().copied()).0 {
        let mut rows = statement.query(params![signed(folder.folder.id.0), first, last])?;
        while let Some(row) = rows.next()? {
            let received = unsigned(row.get(2)?);
            let sent: Option<i64> = row.get(3)?;
            let sent = sent.unwrap_or_else(|| i64::try_from(received / 1000).unwrap_or(i64::MAX));
            dates.push(ItemSortData { uid: row.get(0)?, size: row.get(1)?, received, sent });
        }
    }
    Ok(dates)
}

/// Returns the header fields that the threading algorithm needs.
pub(crate) fn fields_for_threading(algorithm: ThreadAlgorithm) -> Vec<CachedField> {
    match algorithm {
        ThreadAlgorithm::References => vec![CachedField::Subject, CachedField::References],
        ThreadAlgorithm::OrderedSubject => vec![CachedField::Subject],
    }
}
