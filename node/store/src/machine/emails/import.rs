//! Imports the emails of a mailbox that is being moved into this store.

use std::collections::BTreeSet;

use posthouse_cluster::Timestamp;

use super::super::{Step, Stop};
use crate::{
    BodyHash, EmailEvent, EmailNumbers, EmailsState, MovedEmail, Refusal,
    command::NewBody,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached,
        email::{EmailRow, NotedRow},
        signed, unsigned,
    },
};

/// No counter reaches this value, so a larger id indicates corruption.
const LAST_ID: u64 = 1 << 60;

fn check_id(id: u64) -> Result<(), Stop> {
    if id > LAST_ID {
        return Err(Refusal::Limit("ids of a portion".into()).into());
    }
    Ok(())
}

impl Step<'_> {
    /// Imports [`crate::MoveChunk::Emails`]. Emails whose items have since been removed are
    /// skipped.
    pub(in crate::machine) fn import_emails(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
        emails: &[MovedEmail],
    ) -> Result<(), Stop> {
        for MovedEmail { id, thread, uid, modseq, gist } in emails {
            check_id(id.0)?;
            let Some(item) = self.item(folder, *uid)? else { continue };
            self.email_goes(mailbox, folder, *uid)?;
            if let Some(elsewhere) = EmailRow::by_id(self.db, mailbox.row, *id)? {
                self.remove_email(mailbox, &elsewhere)?;
            }
            let email = EmailRow {
                item: ItemRow { modseq: *modseq, ..item },
                mailbox: mailbox.row,
                id: *id,
                thread: *thread,
                folder: folder.folder.id,
                has_attachment: gist.has_attachment,
            };
            self.add_email(mailbox, &email, gist)?;
        }
        Ok(())
    }

    /// Imports [`crate::MoveChunk::EmailEvents`].
    pub(in crate::machine) fn import_events(
        &self,
        mailbox: &MailboxRow,
        events: &[EmailEvent],
    ) -> Result<(), Stop> {
        events.iter().try_for_each(|event| self.put_event(mailbox, event).map(drop))
    }

    /// Imports [`crate::MoveChunk::EmailsState`].
    pub(in crate::machine) fn import_emails_state(
        &self,
        mailbox: &MailboxRow,
        state: &EmailsState,
    ) -> Result<(), Stop> {
        let Some(numbers) = state.numbers else { return Ok(()) };
        check_id(numbers.next_id)?;
        state.folders.iter().try_for_each(|noted| noted.save(self.db, mailbox.row))?;
        let known: BTreeSet<_> = state.folders.iter().map(|noted| noted.folder).collect();
        for row in NotedRow::all(self.db, mailbox.row)? {
            let folder = row.noted.folder;
            if !known.contains(&folder) && FolderRow::by_id(self.db, mailbox, folder)?.is_none() {
                cached(self.db, "DELETE FROM email_folders WHERE mailbox = ? AND folder = ?")?
                    .execute([mailbox.row, signed(folder.0)])?;
            }
        }
        self.forget_events_up_to(mailbox, numbers.horizon)?;
        let sql = "SELECT count(*) FROM email_events WHERE mailbox = ?";
        let logged = unsigned(cached(self.db, sql)?.query_row([mailbox.row], |row| row.get(0))?);
        Ok(EmailNumbers { logged, ..numbers }.save(self.db, mailbox.row)?)
    }

    /// Imports [`crate::MoveChunk::Upload`].
    pub(in crate::machine) fn import_upload(
        &self,
        mailbox: &MailboxRow,
        (hash, at): (BodyHash, Timestamp),
        bodies: &[NewBody],
    ) -> Result<(), Stop> {
        let body = bodies.iter().find(|body| body.hash == hash).ok_or(Refusal::NotFound)?;
        self.upload(mailbox.row, body, at)
    }

    /// Resets the email state of a mailbox that resumes from an older copy. Emails keep their ids,
    /// but clients must resynchronise.
    pub(in crate::machine) fn renew_emails(&self, mailbox: &MailboxRow) -> Result<(), Stop> {
        let old = EmailNumbers::load(self.db, mailbox.row)?;
        if old.is_none() && NotedRow::all(self.db, mailbox.row)?.is_empty() {
            return Ok(());
        }
        for sql in [
            "DELETE FROM email_events WHERE mailbox = ?",
            "UPDATE email_folders SET low = 1, high = 0 WHERE mailbox = ?",
        ] {
            cached(self.db, sql)?.execute([mailbox.row])?;
        }
        let numbers = self.first_numbers(mailbox, old.map_or(0, |old| old.next_id))?;
        // The lost store may have allocated further ids.
        let next_id = numbers.next_id + (1 << 20);
        Ok(EmailNumbers { next_id, ..numbers }.save(self.db, mailbox.row)?)
    }
}
