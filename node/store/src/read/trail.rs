//! Reads the audit log of a mailbox.

use posthouse_cluster::Timestamp;
use posthouse_mime::decode_words;
use rusqlite::Connection;

use super::fold::fold;
use crate::{
    MoveStep, Pick, Summary, Trace, TrailPage, TrailQuestion, TrailRow,
    outcome::Stop,
    rows::{MailboxRow, cached, signed, unsigned},
    trail::Traces,
};

/// The approximate maximum size of the rows in one chunk.
const BYTES: usize = 512 << 10;

pub(super) fn decoded(summary: Summary) -> Summary {
    let decode = |text: &str| decode_words(text).trim().to_owned();
    Summary { subject: decode(&summary.subject), sender: decode(&summary.sender), ..summary }
}

/// Returns whether the summary contains a folded text.
pub(super) fn has(summary: &Summary, text: &str) -> bool {
    is_in([&summary.subject, &summary.sender, &summary.message_id], text)
}

fn is_in<'a>(texts: impl IntoIterator<Item = &'a String>, wanted: &str) -> bool {
    wanted.is_empty() || texts.into_iter().any(|text| fold(text).contains(wanted))
}

pub(super) fn page(
    db: &Connection,
    mailbox: &MailboxRow,
    question: &TrailQuestion,
) -> Result<TrailPage, Stop> {
    let (text, limit) = (fold(question.text.trim()), (question.limit as usize).clamp(1, Pick::MAX));
    let (below, since) = (question.after.unwrap_or(u64::MAX), question.since.map_or(0, |at| at.0));
    let sql = "SELECT number, at, bytes FROM trail INDEXED BY trail_by_number
               WHERE mailbox = ? AND number <= ? AND at >= ? ORDER BY number DESC";
    let mut statement = cached(db, sql)?;
    let from = below.saturating_add(Traces::MESSAGES as u64);
    let mut rows = statement.query([mailbox.row, signed(from), signed(since)])?;
    let (mut traces, mut place) = (Vec::new(), None);
    while let Some(row) = rows.next()? {
        let (number, at) = (unsigned(row.get(0)?), Timestamp(unsigned(row.get(1)?)));
        let Ok(Traces { by, action, from, to, items, messages }) =
            postcard::from_bytes(row.get_ref(2)?.as_blob()?)
        else {
            continue;
        };
        let about = [&by.name, &by.protocol, &by.program, &by.address, &from];
        let all = is_in(about.into_iter().chain(&to), &text);
        let none = messages.is_empty().then_some(None);
        let lines = messages.into_iter().rev().map(Some).chain(none).zip((0..=number).rev());
        for (message, number) in lines.filter(|(_, number)| *number < below) {
            let message = message.map(decoded);
            if !all && !message.as_ref().is_some_and(|message| has(message, &text)) {
                continue;
            }
            if traces.len() == limit {
                return Ok(TrailPage { traces, next: place });
            }
            let (by, from, to) = (by.clone(), from.clone(), to.clone());
            traces.push(Trace { at, by, action, from, to, message, items });
            place = Some(number);
        }
    }
    Ok(TrailPage { traces, next: None })
}

/// Returns the number of the last record, or 0 if the log is empty.
pub(crate) fn last(db: &Connection, mailbox: &MailboxRow) -> Result<u64, Stop> {
    let sql = "SELECT coalesce(max(number), 0) FROM trail WHERE mailbox = ?";
    Ok(unsigned(cached(db, sql)?.query_row([mailbox.row], |row| row.get(0))?))
}

/// Returns a chunk of the rows after a number, in ascending order.
pub(crate) fn rows(
    db: &Connection,
    mailbox: &MailboxRow,
    after: u64,
) -> Result<Vec<TrailRow>, Stop> {
    let sql =
        "SELECT number, at, bytes FROM trail WHERE mailbox = ? AND number > ? ORDER BY number";
    let mut statement = cached(db, sql)?;
    let mut rows = statement.query([mailbox.row, signed(after)])?;
    let (mut found, mut size) = (Vec::new(), 0);
    while let Some(row) = rows.next()?.filter(|_| found.len() < MoveStep::PORTION && size < BYTES) {
        let (number, at) = (unsigned(row.get(0)?), Timestamp(unsigned(row.get(1)?)));
        let bytes: Vec<u8> = row.get(2)?;
        size += bytes.len();
        found.push(TrailRow { number, at, bytes: bytes.into() });
    }
    Ok(found)
}
