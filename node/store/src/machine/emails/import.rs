//! Imports the emails of a mailbox that is being moved into this store.

use std::collections::BTreeSet;

use posthouse_cluster::Timestamp;

use super::super::{ApplyContext, OperationError};
use crate::{
    BodyHash, EmailCounters, EmailEvent, EmailsState, MovedEmail, Refusal,
    command::NewBody,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached,
        email::{EmailRow, TrackedFolderRow},
        signed, unsigned,
    },
};

/// No counter reaches this value, so a larger id indicates corruption.
const MAX_ID: u64 = 1 << 60;

fn check_id(id: u64) -> Result<(), OperationError> {
    if id > MAX_ID {
        return Err(Refusal::Limit("ids of a portion".into()).into());
    }
    Ok(())
}

impl ApplyContext<'_> {
    /// Imports [`crate::MoveChunk::Emails`]. Emails whose items have since been removed are
    /// skipped.
    pub(in crate::machine) fn import_emails(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
        emails: &[MovedEmail],
    ) -> Result<(), OperationError> {
        for MovedEmail { id, thread, uid, modseq, summary } in emails {
            check_id(id.0)?;
            let Some(item) = self.item(folder, *uid)? else { continue };
            self.on_item_removed(mailbox, folder, *uid)?;
            if let Some(existing) = EmailRow::by_id(self.db, mailbox.row, *id)? {
                self.remove_email(mailbox, &existing)?;
            }
            let email = EmailRow {
                item: ItemRow { modseq: *modseq, ..item },
                mailbox: mailbox.row,
                id: *id,
                thread: *thread,
                folder: folder.folder.id,
                has_attachment: summary.has_attachment,
            };
            self.add_email(mailbox, &email, summary)?;
        }
        Ok(())
    }

    /// Imports [`crate::MoveChunk::EmailEvents`].
    pub(in crate::machine) fn import_events(
        &self,
        mailbox: &MailboxRow,
        events: &[EmailEvent],
    ) -> Result<(), OperationError> {
        events.iter().try_for_each(|event| self.put_event(mailbox, event).map(drop))
    }

    /// Imports [`crate::MoveChunk::EmailsState`].
    pub(in crate::machine) fn import_emails_state(
        &self,
        mailbox: &MailboxRow,
        state: &EmailsState,
    ) -> Result<(), OperationError> {
        let Some(counters) = state.counters else { return Ok(()) };
        check_id(counters.next_id)?;
        state.folders.iter().try_for_each(|tracked| tracked.save(self.db, mailbox.row))?;
        let known: BTreeSet<_> = state.folders.iter().map(|tracked| tracked.folder).collect();
        for row in TrackedFolderRow::all(self.db, mailbox.row)? {
            let folder = row.tracked.folder;
            if !known.contains(&folder) && FolderRow::by_id(self.db, mailbox, folder)?.is_none() {
                cached(self.db, "DELETE FROM email_folders WHERE mailbox = ? AND folder = ?")?
                    .execute([mailbox.row, signed(folder.0)])?;
            }
        }
        self.prune_events_up_to(mailbox, counters.horizon)?;
        let sql = "SELECT count(*) FROM email_events WHERE mailbox = ?";
        let event_count =
            unsigned(cached(self.db, sql)?.query_row([mailbox.row], |row| row.get(0))?);
        Ok(EmailCounters { event_count, ..counters }.save(self.db, mailbox.row)?)
    }

    /// Imports [`crate::MoveChunk::Upload`].
    pub(in crate::machine) fn import_upload(
        &self,
        mailbox: &MailboxRow,
        (hash, at): (BodyHash, Timestamp),
        bodies: &[NewBody],
    ) -> Result<(), OperationError> {
        let body = bodies.iter().find(|body| body.hash == hash).ok_or(Refusal::NotFound)?;
        self.upload(mailbox.row, body, at)
    }

    /// Resets the email state of a mailbox that resumes from an older copy. Emails keep their ids,
    /// but clients must resynchronise.
    pub(in crate::machine) fn reset_email_state(
        &self,
        mailbox: &MailboxRow,
    ) -> Result<(), OperationError> {
        let old = EmailCounters::load(self.db, mailbox.row)?;
        if old.is_none() && TrackedFolderRow::all(self.db, mailbox.row)?.is_empty() {
            return Ok(());
        }
        for sql in [
            "DELETE FROM email_events WHERE mailbox = ?",
            "UPDATE email_folders SET low = 1, high = 0 WHERE mailbox = ?",
        ] {
            cached(self.db, sql)?.execute([mailbox.row])?;
        }
        let counters = self.initial_counters(mailbox, old.map_or(0, |old| old.next_id))?;
        // A range of ids is skipped, because the lost store may have allocated ids that this copy
        // does not have.
        let next_id = counters.next_id + (1 << 20);
        Ok(EmailCounters { next_id, ..counters }.save(self.db, mailbox.row)?)
    }
}
