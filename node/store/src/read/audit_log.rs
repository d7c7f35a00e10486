//! Reads the audit log of a mailbox.

use posthouse_cluster::Timestamp;
use posthouse_mime::decode_words;
use rusqlite::Connection;

use super::fold::fold;
use crate::{
    AuditLogPage, AuditLogQuery, AuditLogRow, AuditRecord, MailEnvelope, MessageSummary, MoveStep,
    RecoverableFilter,
    audit_log::AuditBatch,
    error::OperationError,
    rows::{MailboxRow, cached, recovery_folder, signed, unsigned},
};

/// The approximate maximum size of the rows in one chunk.
const MAX_CHUNK_BYTES: usize = 512 << 10;

impl MessageSummary {
    /// Returns the summary under which the audit log lists a message.
    pub fn of(envelope: MailEnvelope) -> Self {
        decode_summary(recovery_folder::summarise(envelope))
    }
}

pub(super) fn decode_summary(summary: MessageSummary) -> MessageSummary {
    let decode = |text: &str| decode_words(text).trim().to_owned();
    MessageSummary { subject: decode(&summary.subject), sender: decode(&summary.sender), ..summary }
}

/// Returns whether the summary contains a folded text.
pub(super) fn summary_contains(summary: &MessageSummary, text: &str) -> bool {
    any_contains([&summary.subject, &summary.sender, &summary.message_id], text)
}

fn any_contains<'a>(texts: impl IntoIterator<Item = &'a String>, wanted: &str) -> bool {
    wanted.is_empty() || texts.into_iter().any(|text| fold(text).contains(wanted))
}

pub(super) fn page(
    db: &Connection,
    mailbox: &MailboxRow,
    query: &AuditLogQuery,
) -> Result<AuditLogPage, OperationError> {
    let (text, limit) =
        (fold(query.text.trim()), (query.limit as usize).clamp(1, RecoverableFilter::MAX_ITEMS));
    let (below, since) = (query.after.unwrap_or(u64::MAX), query.since.map_or(0, |at| at.0));
    let sql = "SELECT number, at, bytes FROM trail INDEXED BY trail_by_number
               WHERE mailbox = ? AND number <= ? AND at >= ? ORDER BY number DESC";
    let mut statement = cached(db, sql)?;
    let from = below.saturating_add(AuditBatch::MAX_MESSAGES as u64);
    let mut rows = statement.query([mailbox.row, signed(from), signed(since)])?;
    let (mut records, mut cursor) = (Vec::new(), None);
    while let Some(row) = rows.next()? {
        let (number, at) = (unsigned(row.get(0)?), Timestamp(unsigned(row.get(1)?)));
        let Ok(AuditBatch { by, action, from, to, items, messages }) =
            postcard::from_bytes(row.get_ref(2)?.as_blob()?)
        else {
            continue;
        };
        let fields = [&by.name, &by.protocol, &by.user_agent, &by.address, &from];
        let batch_matches = any_contains(fields.into_iter().chain(&to), &text);
        let none = messages.is_empty().then_some(None);
        let lines = messages.into_iter().rev().map(Some).chain(none).zip((0..=number).rev());
        for (message, number) in lines.filter(|(_, number)| *number < below) {
            let message = message.map(decode_summary);
            if !batch_matches
                && !message.as_ref().is_some_and(|message| summary_contains(message, &text))
            {
                continue;
            }
            if records.len() == limit {
                return Ok(AuditLogPage { records, next: cursor });
            }
            let (by, from, to) = (by.clone(), from.clone(), to.clone());
            records.push(AuditRecord { at, by, action, from, to, message, items });
            cursor = Some(number);
        }
    }
    Ok(AuditLogPage { records, next: None })
}

/// Returns the number of the last record, or 0 if the log is empty.
pub(crate) fn last(db: &Connection, mailbox: &MailboxRow) -> Result<u64, OperationError> {
    let sql = "SELECT coalesce(max(number), 0) FROM trail WHERE mailbox = ?";
    Ok(unsigned(cached(db, sql)?.query_row([mailbox.row], |row| row.get(0))?))
}

/// Returns a chunk of the rows after a number, in ascending order.
pub(crate) fn rows(
    db: &Connection,
    mailbox: &MailboxRow,
    after: u64,
) -> Result<Vec<AuditLogRow>, OperationError> {
    let sql =
        "SELECT number, at, bytes FROM trail WHERE mailbox = ? AND number > ? ORDER BY number";
    let mut statement = cached(db, sql)?;
    let mut rows = statement.query([mailbox.row, signed(after)])?;
    let (mut found, mut size) = (Vec::new(), 0);
    while let Some(row) =
        rows.next()?.filter(|_| found.len() < MoveStep::CHUNK_SIZE && size < MAX_CHUNK_BYTES)
    {
        let (number, at) = (unsigned(row.get(0)?), Timestamp(unsigned(row.get(1)?)));
        let bytes: Vec<u8> = row.get(2)?;
        size += bytes.len();
        found.push(AuditLogRow { number, at, bytes: bytes.into() });
    }
    Ok(found)
}
