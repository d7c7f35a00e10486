//! Implements SORT (RFC 5256 §3, RFC 5957) and gathers the input for THREAD.

use std::cmp::Ordering;

use rusqlite::{Connection, params};

use super::{
    subject,
    texts::{Open, Text},
    thread::{Message, threads},
};
use crate::{
    SortBy, SortKey, Threading, Uid, UidSet,
    outcome::Stop,
    rows::{FolderRow, cached, signed, unsigned},
};

/// The sort criteria of an item that are stored in its row.
struct Dates {
    uid: Uid,
    size: u32,
    /// The INTERNALDATE in milliseconds.
    received: u64,
    /// The sent date in seconds, or the INTERNALDATE if there is no Date header.
    sent: i64,
}

/// Returns the header fields that the sort keys need.
pub(crate) fn texts_of(keys: &[SortKey]) -> Vec<Text> {
    keys.iter().filter_map(|key| text_of(key.by)).collect()
}

fn text_of(by: SortBy) -> Option<Text> {
    match by {
        SortBy::Arrival | SortBy::Date | SortBy::Size => None,
        SortBy::Cc => Some(Text::CcMailbox),
        SortBy::From => Some(Text::FromMailbox),
        SortBy::Subject => Some(Text::Subject),
        SortBy::To => Some(Text::ToMailbox),
        SortBy::DisplayFrom => Some(Text::FromDisplay),
        SortBy::DisplayTo => Some(Text::ToDisplay),
    }
}

/// Sorts the existing items with the given UIDs. Items that compare equal stay in folder order.
pub(crate) fn sorted(
    db: &Connection,
    folder: &FolderRow,
    uids: &UidSet,
    keys: &[SortKey],
    texts: &mut Open<'_>,
) -> Result<Vec<Uid>, Stop> {
    let dates = dates(db, folder, uids)?;
    let mut columns = Vec::with_capacity(keys.len());
    for key in keys {
        let ranks = match key.by {
            SortBy::Arrival => ranks(dates.iter().map(|item| item.received).collect()),
            SortBy::Date => ranks(dates.iter().map(|item| item.sent).collect()),
            SortBy::Size => ranks(dates.iter().map(|item| item.size).collect()),
            by => ranks(dates.iter().map(|item| text(texts, by, item.uid)).collect()),
        };
        columns.push((ranks, key.reverse));
    }
    let mut places: Vec<usize> = (0..dates.len()).collect();
    places.sort_unstable_by(|a, b| {
        let compare = |(ranks, reverse): &(Vec<u32>, bool)| {
            let order = ranks.get(*a).cmp(&ranks.get(*b));
            if *reverse { order.reverse() } else { order }
        };
        columns.iter().map(compare).find(|order| *order != Ordering::Equal).unwrap_or(a.cmp(b))
    });
    Ok(places.into_iter().filter_map(|place| dates.get(place)).map(|item| item.uid).collect())
}

fn text(texts: &mut Open<'_>, by: SortBy, uid: Uid) -> Vec<u8> {
    let found =
        text_of(by).and_then(|text| texts.get(text, uid)).map_or(&b""[..], |(text, _)| text);
    match by {
        SortBy::Subject => base(found).0.as_bytes().to_vec(),
        _ => found.to_vec(),
    }
}

/// Returns the base subject of a cached subject, which is valid UTF-8 except where it was
/// truncated.
fn base(subject: &[u8]) -> (&str, bool) {
    subject::base(match std::str::from_utf8(subject) {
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
    for place in order {
        let value = values.get(place);
        if last.is_some() && last != value {
            rank += 1;
        }
        last = value;
        if let Some(of) = ranks.get_mut(place) {
            *of = rank;
        }
    }
    ranks
}

/// Threads the items with the given UIDs.
pub(crate) fn threaded(
    db: &Connection,
    folder: &FolderRow,
    uids: &UidSet,
    how: Threading,
    texts: &mut Open<'_>,
) -> Result<Vec<(Uid, u32)>, Stop> {
    let dates = dates(db, folder, uids)?;
    let mut get = |text| -> Vec<Vec<u8>> {
        let found = dates
            .iter()
            .map(|item| texts.get(text, item.uid).map_or(&b""[..], |(text, _)| text).to_vec());
        found.collect()
    };
    let subjects = get(Text::Subject);
    let references = match how {
        Threading::References => get(Text::References),
        Threading::OrderedSubject => vec![Vec::new(); subjects.len()],
    };
    let texts = subjects.iter().zip(&references);
    let messages: Vec<Message<'_>> = dates
        .iter()
        .zip(texts)
        .map(|(item, (text, references))| {
            let (subject, answers) = base(text);
            Message { uid: item.uid, sent: item.sent, subject, answers, references }
        })
        .collect();
    Ok(threads(&messages, how))
}

fn dates(db: &Connection, folder: &FolderRow, uids: &UidSet) -> Result<Vec<Dates>, Stop> {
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
            dates.push(Dates { uid: row.get(0)?, size: row.get(1)?, received, sent });
        }
    }
    Ok(dates)
}

/// Returns the header fields that the threading algorithm needs.
pub(crate) fn texts_of_threads(how: Threading) -> Vec<Text> {
    match how {
        Threading::References => vec![Text::Subject, Text::References],
        Threading::OrderedSubject => vec![Text::Subject],
    }
}
