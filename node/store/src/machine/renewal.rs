//! Renews identifiers and synchronisation states after the store has lost changes.
//!
//! Every new value depends on the time of the command. A fixed increment would yield the same
//! values again when a node is reverted to the same snapshot twice.

use super::{ApplyContext, OperationError, OperationResult};
use crate::{
    Event, MailboxId, Refusal, RenewalScope, Request, Response, Uid, read,
    rows::{FolderRow, cached, signed},
};

/// A folder skips one more UID for each such period since its mailbox was created or renewed.
const SECONDS_PER_UID: u32 = 8;
/// UIDs are not skipped beyond the highest NNTP article number (RFC 3977 §6).
const MAX_SKIPPED_UID: Uid = i32::MAX as Uid;

impl ApplyContext<'_> {
    /// Applies [`Request::RenewSyncState`].
    pub(super) fn renew_sync_state(&mut self, scope: RenewalScope) -> OperationResult {
        match scope {
            RenewalScope::Store => self.skip_ids()?,
            RenewalScope::Mailbox(mailbox) => self.renew_mailbox(mailbox)?,
        }
        Ok(Response::Done)
    }

    fn skip_ids(&self) -> Result<(), OperationError> {
        let minimum = u64::from(Request::RENEWAL_GAP);
        // The upper 32 bits identify the store, so half of its range is reserved for real use.
        let sql = "INSERT INTO counters (name, value)
                   VALUES ('folder', ?1), ('object', ?1), ('spool', ?1), ('submission', ?1)
                   ON CONFLICT (name) DO UPDATE SET value = value + ?1 WHERE value & 0x80000000 = 0";
        cached(self.db, sql)?.execute([signed(minimum + self.at.0 % minimum)])?;
        Ok(())
    }

    fn renew_mailbox(&mut self, id: MailboxId) -> Result<(), OperationError> {
        let mut mailbox = read::mailbox(self.db, id)?;
        if mailbox.frozen {
            return Err(Refusal::Moving(id).into());
        }
        let now = self.uid_validity_from_clock();
        let age = now.saturating_sub(mailbox.next_uid_validity);
        // Only backups follow these mailboxes, whose UIDs are record numbers.
        let is_internal = id.is_archive() || id.is_migration_state();
        let gap = if is_internal { 0 } else { Request::RENEWAL_GAP + age / SECONDS_PER_UID };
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
