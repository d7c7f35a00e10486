//! Writes the audit log. One row covers up to a hundred messages that were subject to the same
//! action.

use posthouse_cluster::Timestamp;
use rusqlite::params;

use super::super::{ApplyContext, OperationError};
use crate::{
    Actor, AuditAction, AuditLogRow, AuditRecord, MessageSummary,
    audit_log::AuditBatch,
    read,
    rows::{ItemRow, MailboxRow, cached, recovery_folder, signed},
};

impl ApplyContext<'_> {
    /// Logs an action on individual messages, with the source and target folders.
    pub(super) fn audit_messages(
        &self,
        mailbox: &MailboxRow,
        action: AuditAction,
        (from, to): (&str, Option<&str>),
        items: &[ItemRow],
    ) -> Result<(), OperationError> {
        for chunk in items.chunks(AuditBatch::MAX_MESSAGES) {
            let messages = chunk.iter().map(|item| recovery_folder::summary(self.db, item.body));
            let messages = messages.collect::<Result<_, _>>()?;
            self.write_audit(mailbox, action, (from.to_owned(), to.map(Into::into)), 1, messages)?;
        }
        Ok(())
    }

    /// Logs an action on a number of items without listing them, which would take time per item.
    pub(super) fn audit_bulk(
        &self,
        mailbox: &MailboxRow,
        action: AuditAction,
        folders: (String, Option<String>),
        items: u64,
    ) -> Result<(), OperationError> {
        self.write_audit(mailbox, action, folders, items, Vec::new())
    }

    fn write_audit(
        &self,
        mailbox: &MailboxRow,
        action: AuditAction,
        (from, to): (String, Option<String>),
        items: u64,
        messages: Vec<MessageSummary>,
    ) -> Result<(), OperationError> {
        let Some(audit) = &self.audit else { return Ok(()) };
        let by = Actor { copied_to: None, ..audit.by.clone() };
        self.append_audit_batch(
            mailbox,
            self.at,
            &AuditBatch { by, action, from, to, items, messages },
        )
    }

    pub(super) fn append_audit_batch(
        &self,
        mailbox: &MailboxRow,
        at: Timestamp,
        batch: &AuditBatch,
    ) -> Result<(), OperationError> {
        // In an empty log, numbering restarts from the current time, which is above every number
        // used before. Otherwise a mailbox move, which resumes after the last number that it has
        // seen, would miss the new rows.
        let last = Some(read::audit_log::last(self.db, mailbox)?).filter(|last| *last > 0);
        let number = last.unwrap_or(self.at.0).saturating_add(batch.record_count());
        let bytes = postcard::to_vec(batch)?.into();
        self.put_audit_row(mailbox, &AuditLogRow { number, at, bytes })
    }

    pub(in crate::machine) fn put_audit_row(
        &self,
        mailbox: &MailboxRow,
        row: &AuditLogRow,
    ) -> Result<(), OperationError> {
        let sql = "INSERT OR REPLACE INTO trail (mailbox, number, at, bytes) VALUES (?, ?, ?, ?)";
        let values = params![mailbox.row, signed(row.number), signed(row.at.0), &row.bytes[..]];
        cached(self.db, sql)?.execute(values)?;
        self.truncate_audit_log(mailbox, row.number.saturating_sub(AuditRecord::MAX_PER_MAILBOX))
    }

    pub(super) fn truncate_audit_log(
        &self,
        mailbox: &MailboxRow,
        upto: u64,
    ) -> Result<(), OperationError> {
        let sql = "DELETE FROM trail WHERE mailbox = ? AND number <= ?";
        cached(self.db, sql)?.execute([mailbox.row, signed(upto)])?;
        Ok(())
    }

    /// Deletes up to `limit` expired rows and returns their number.
    pub(super) fn expire_audit_log(
        &self,
        mailbox: &MailboxRow,
        limit: usize,
    ) -> Result<usize, OperationError> {
        let sql = "DELETE FROM trail WHERE mailbox = ?1 AND number IN
            (SELECT number FROM trail WHERE mailbox = ?1 AND at < ?2 ORDER BY at, number LIMIT ?3)";
        let values = [mailbox.row, signed(AuditRecord::horizon(self.at).0), limit as i64];
        Ok(cached(self.db, sql)?.execute(values)?)
    }
}
