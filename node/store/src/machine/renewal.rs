//! Renews identifiers and synchronisation states after the store has lost changes.
//!
//! Every new value depends on the time of the command. A fixed increment would yield the same
//! values again when a node is reverted to the same snapshot twice.

use rusqlite::params;

use super::{ApplyContext, OperationError, OperationResult};
use crate::{
    Event, MailboxId, Refusal, RenewalScope, Request, Response, Uid, read,
    rows::{FolderRow, cached, signed},
};

/// A folder skips one more UID for each such period since its mailbox was created or renewed.
const SECONDS_PER_UID: u32 = 8;
/// UIDs are not skipped beyond the highest NNTP article number (RFC 3977 §6).
const MAX_SKIPPED_UID: Uid = i32::MAX as Uid;
/// A lost history is assumed to have used one UID in each folder in this time, and one modseq in
/// each millisecond. The skips must be proportional to the downtime, so that they also exceed those
/// that the lost history made at its own restarts.
const MILLIS_PER_LOST_UID: u64 = 100;

/// Only backups follow these mailboxes, whose UIDs must be consecutive.
fn has_record_numbers(mailbox: MailboxId) -> bool {
    mailbox.is_archive() || mailbox.is_migration_state()
}

impl ApplyContext<'_> {
    /// Applies [`Request::RenewSyncState`].
    pub(super) fn renew_sync_state(&mut self, scope: RenewalScope) -> OperationResult {
        match scope {
            RenewalScope::Store => {
                let minimum = u64::from(Request::RENEWAL_GAP);
                self.skip_ids(minimum + self.at.0 % minimum)?;
            }
            RenewalScope::Downtime { millis } => self.skip_downtime(millis)?,
            RenewalScope::Mailbox(mailbox) => self.renew_mailbox(mailbox)?,
        }
        Ok(Response::Done)
    }

    fn skip_ids(&self, count: u64) -> Result<(), OperationError> {
        // The upper 32 bits identify the store, so half of its range is reserved for real use.
        let sql = "INSERT INTO counters (name, value)
                   VALUES ('folder', ?1), ('object', ?1), ('spool', ?1), ('submission', ?1)
                   ON CONFLICT (name) DO UPDATE SET value = value + ?1 WHERE value & 0x80000000 = 0";
        cached(self.db, sql)?.execute([signed(count)])?;
        Ok(())
    }

    fn skip_downtime(&mut self, millis: u64) -> Result<(), OperationError> {
        let count = millis.div_ceil(MILLIS_PER_LOST_UID);
        self.skip_ids(count.min(u64::from(MAX_SKIPPED_UID) / 16))?;
        for id in read::mailbox_ids(self.db)? {
            let mut mailbox = read::mailbox(self.db, id)?;
            if mailbox.frozen || has_record_numbers(id) {
                continue;
            }
            mailbox.modseq = mailbox.modseq.saturating_add(millis);
            mailbox.save(self.db)?;
            let sql = "UPDATE folders SET uid_next = uid_next + min(?2, max(0, ?3 - uid_next) / 2)
                       WHERE mailbox = ?1";
            cached(self.db, sql)?.execute(params![mailbox.row, signed(count), MAX_SKIPPED_UID])?;
            let sql = "UPDATE email_mailboxes SET next_id = next_id + ?2 WHERE mailbox = ?1";
            cached(self.db, sql)?.execute(params![mailbox.row, signed(count)])?;
            self.events.push(Event::Folders { mailbox: id });
        }
        Ok(())
    }

    fn renew_mailbox(&mut self, id: MailboxId) -> Result<(), OperationError> {
        let mut mailbox = read::mailbox(self.db, id)?;
        if mailbox.frozen {
            return Err(Refusal::Moving(id).into());
        }
        let now = self.uid_validity_from_clock();
        let age = now.saturating_sub(mailbox.next_uid_validity);
        let gap =
            if has_record_numbers(id) { 0 } else { Request::RENEWAL_GAP + age / SECONDS_PER_UID };
        mailbox.next_uid_validity = mailbox.next_uid_validity.max(now);
        mailbox.modseq = mailbox.modseq.max(self.at.0).saturating_add(Request::RENEWAL_GAP.into());
        for row in FolderRow::all(self.db, &mailbox)? {
            if row.folder.is_present() {
                let room = MAX_SKIPPED_UID.saturating_sub(row.folder.uid_next);
                self.reset_folder(&mut mailbox, row, gap.min(room / 2))?;
            }
        }
        self.reset_email_state(&mailbox)?;
        self.events.push(Event::Folders { mailbox: id });
        Ok(mailbox.save(self.db)?)
    }
}
