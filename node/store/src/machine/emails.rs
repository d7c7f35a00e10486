//! Keeps emails consistent with their items. A mailbox has no email rows, and none are written,
//! until its emails are first requested.

mod assign_ids;
mod change_log;
mod edit;
pub(super) mod fuzz;
mod import;
mod uploads;

#[cfg(test)]
pub(crate) use change_log::{MAX_EVENTS, MAX_FOLDER_EVENTS};
pub(crate) use uploads::has_expired_uploads;

use rusqlite::params;

use super::{ApplyContext, OperationError, OperationResult, row, single_body};
use crate::{
    EmailChange, EmailCounters, EmailResponse, EmailSummary, FolderId, MailboxId, Response, Uid,
    WithState,
    command::NewBody,
    rows::{FolderRow, ItemRow, MailboxRow, cached, email::EmailRow, signed},
};

impl ApplyContext<'_> {
    /// Applies [`crate::Request::ChangeEmails`].
    pub(super) fn change_emails(
        &mut self,
        mailbox: MailboxId,
        change: EmailChange,
        bodies: &[NewBody],
    ) -> OperationResult {
        let mailbox = self.mailbox(mailbox)?;
        let owner = mailbox.row;
        let value = match change {
            EmailChange::Edit { edits, if_in_state, rights } => {
                EmailResponse::Edited(self.edit_emails(mailbox, &edits, if_in_state, &rights)?)
            }
            EmailChange::Create { new, if_in_state, summary } => EmailResponse::Created(
                self.create_email(mailbox, &new, if_in_state, &summary, single_body(bodies)?)?,
            ),
            EmailChange::Upload(_) => {
                let body = single_body(bodies)?;
                self.upload(owner, body, self.at)?;
                EmailResponse::Uploaded(body.hash)
            }
            EmailChange::AssignIds(batches) => {
                self.assign_ids(mailbox, &batches)?;
                return Ok(Response::Done);
            }
        };
        let EmailCounters { state, folders_state, .. } = self.email_counters(owner)?;
        Ok(Response::Emails(Box::new(WithState { value, state, folders_state, complete: true })))
    }

    fn email_counters(&self, mailbox: i64) -> Result<EmailCounters, OperationError> {
        Ok(EmailCounters::load(self.db, mailbox)?.unwrap_or_default())
    }

    /// Updates the email after the flags of its item have changed.
    pub(super) fn on_item_flags_changed(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
        item: &ItemRow,
    ) -> Result<(), OperationError> {
        let Some(old) = EmailRow::by_item(self.db, folder.folder.id, item.uid)? else {
            return Ok(());
        };
        if folder.is_recovery_folder() {
            return self.erase_email(&old);
        }
        let mut new = old.clone();
        (new.item.flags, new.item.keywords) = (item.flags, item.keywords.clone());
        self.replace_email(mailbox, &old, &new)
    }

    /// Updates the email before its item is removed and added to another folder.
    pub(super) fn on_item_moved(
        &self,
        mailbox: &MailboxRow,
        from: (FolderId, Uid),
        to: (FolderId, Uid),
    ) -> Result<(), OperationError> {
        let Some(old) = EmailRow::by_item(self.db, from.0, from.1)? else { return Ok(()) };
        let mut new = old.clone();
        (new.folder, new.item.uid, new.item.modseq) = (to.0, to.1, mailbox.modseq);
        self.replace_email(mailbox, &old, &new)
    }

    /// Removes the email of an item that is being removed.
    pub(super) fn on_item_removed(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
        uid: Uid,
    ) -> Result<(), OperationError> {
        match EmailRow::by_item(self.db, folder.folder.id, uid)? {
            // No change event is logged here, because the email's removal was already logged when
            // its folder was deleted.
            Some(old) if folder.is_recovery_folder() => self.erase_email(&old),
            Some(old) => self.remove_email(mailbox, &old),
            None => Ok(()),
        }
    }

    /// Updates the emails after all items of a folder have moved to a new folder under the same
    /// UIDs.
    pub(super) fn on_all_items_moved(
        &self,
        mailbox: &MailboxRow,
        from: &FolderRow,
        to: &FolderRow,
    ) -> Result<(), OperationError> {
        if !self.log_folder(mailbox, from, Some(to.folder.id))? {
            return Ok(());
        }
        let values = [mailbox.row, row(from), row(to), signed(mailbox.modseq)];
        for sql in [
            "UPDATE emails SET folder = ?3, modseq = ?4 WHERE folder = ?2",
            "INSERT INTO email_folders
                 (mailbox, folder, born, counted, emails, unread, threads, unread_threads, numbered)
             SELECT ?1, ?3, ?4, ?4, emails, unread, threads, unread_threads, numbered
             FROM email_folders WHERE mailbox = ?1 AND folder = ?2",
            "UPDATE email_folders SET counted = ?4, emails = 0, unread = 0, threads = 0,
                 unread_threads = 0, numbered = 0 WHERE mailbox = ?1 AND folder = ?2",
            "UPDATE email_mailboxes SET folders_state = ?4 WHERE mailbox = ?1",
        ] {
            cached(self.db, sql)?.execute(values)?;
        }
        Ok(())
    }

    /// Erases the emails of a deleted folder up to the UID `last`.
    pub(super) fn erase_emails(&self, folder: &FolderRow, last: Uid) -> Result<(), OperationError> {
        let by = "WHERE folder = ? AND uid <= ?";
        let emails = EmailRow::all(self.db, by, [row(folder), last.into()])?;
        emails.iter().try_for_each(|email| self.erase_email(email))
    }

    /// Erases the email data and the audit log of a deleted mailbox, because a new mailbox may
    /// reuse its row id.
    pub(super) fn erase_mailbox_metadata(&self, mailbox: i64) -> Result<(), OperationError> {
        self.drop_uploads(mailbox)?;
        self.drop_mailbox_versions(mailbox)?;
        for table in [
            "emails",
            "email_gists",
            "email_links",
            "email_events",
            "email_folders",
            "email_mailboxes",
            "trail",
            "documents",
            "document_usage",
        ] {
            self.db.execute(&format!("DELETE FROM {table} WHERE mailbox = ?"), [mailbox])?;
        }
        Ok(())
    }

    fn add_email(
        &self,
        mailbox: &MailboxRow,
        new: &EmailRow,
        summary: &EmailSummary,
    ) -> Result<(), OperationError> {
        let (item, id, thread) = (&new.item, signed(new.id.0), signed(new.thread.0));
        let sql = format!(
            "INSERT INTO emails ({}) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
            EmailRow::COLUMNS
        );
        cached(self.db, &sql)?.execute(params![
            item.uid,
            signed(item.modseq),
            item.flags,
            item.size,
            signed(item.received.0),
            item.sent,
            item.body,
            item.keywords,
            new.mailbox,
            id,
            thread,
            signed(new.folder.0),
            new.has_attachment
        ])?;
        cached(self.db, "INSERT INTO email_gists (mailbox, id, bytes) VALUES (?, ?, ?)")?
            .execute(params![new.mailbox, id, postcard::to_vec(summary)?])?;
        for link in &summary.links {
            cached(self.db, "INSERT OR IGNORE INTO email_links VALUES (?, ?, ?, ?)")?.execute([
                new.mailbox,
                *link,
                id,
                thread,
            ])?;
        }
        self.count_email(mailbox, new, 1)?;
        self.log_email(mailbox, new, None, new.visible_folder())
    }

    fn replace_email(
        &self,
        mailbox: &MailboxRow,
        old: &EmailRow,
        new: &EmailRow,
    ) -> Result<(), OperationError> {
        let (item, id) = (&new.item, signed(new.id.0));
        let sql = "UPDATE emails SET flags = ?, keywords = ? WHERE mailbox = ? AND id = ?";
        if (&old.item.flags, &old.item.keywords) != (&item.flags, &item.keywords) {
            cached(self.db, sql)?.execute(params![item.flags, item.keywords, new.mailbox, id])?;
        }
        if (old.folder, old.item.uid) != (new.folder, item.uid) {
            let sql =
                "UPDATE emails SET folder = ?, uid = ?, modseq = ? WHERE mailbox = ? AND id = ?";
            let (folder, modseq) = (signed(new.folder.0), signed(item.modseq));
            cached(self.db, sql)?.execute(params![folder, item.uid, modseq, new.mailbox, id])?;
        }
        let counted = |email: &EmailRow| (email.folder, email.visible_folder(), email.is_unread());
        if counted(old) != counted(new) {
            self.count_email(mailbox, old, -1)?;
            self.count_email(mailbox, new, 1)?;
        }
        self.log_email(mailbox, new, old.visible_folder(), new.visible_folder())
    }

    fn remove_email(&self, mailbox: &MailboxRow, old: &EmailRow) -> Result<(), OperationError> {
        self.erase_email(old)?;
        self.count_email(mailbox, old, -1)?;
        self.log_email(mailbox, old, old.visible_folder(), None)
    }

    fn erase_email(&self, email: &EmailRow) -> Result<(), OperationError> {
        let (mailbox, id) = (email.mailbox, signed(email.id.0));
        for link in email.summary(self.db)?.links {
            cached(self.db, "DELETE FROM email_links WHERE mailbox = ? AND link = ? AND id = ?")?
                .execute([mailbox, link, id])?;
        }
        for sql in [
            "DELETE FROM email_gists WHERE mailbox = ? AND id = ?",
            "DELETE FROM emails WHERE mailbox = ? AND id = ?",
        ] {
            cached(self.db, sql)?.execute([mailbox, id])?;
        }
        Ok(())
    }

    /// Adds an email to the folder counters (`by` is 1) or subtracts it (`by` is -1).
    fn count_email(
        &self,
        mailbox: &MailboxRow,
        email: &EmailRow,
        by: i64,
    ) -> Result<(), OperationError> {
        let folder = signed(email.folder.0);
        let sql = "SELECT count(*), coalesce(sum(flags & 17 = 0), 0) FROM emails
                   INDEXED BY emails_by_thread
                   WHERE mailbox = ? AND thread = ? AND folder = ? AND flags & 8 = 0 AND id <> ?";
        let values = [email.mailbox, signed(email.thread.0), folder, signed(email.id.0)];
        let (others, unread_others): (i64, i64) =
            cached(self.db, sql)?.query_row(values, |row| Ok((row.get(0)?, row.get(1)?)))?;
        let (is_shown, is_unread) = (email.visible_folder().is_some(), email.is_unread());
        let [emails, unread, threads, unread_threads] =
            [is_shown, is_unread, is_shown && others == 0, is_unread && unread_others == 0]
                .map(|counts| i64::from(counts) * by);
        let now = if self.is_copying || !is_shown { 0 } else { signed(mailbox.modseq) };
        let sql = "INSERT INTO email_folders
                       (mailbox, folder, born, counted, emails, unread, threads, unread_threads, numbered)
                   VALUES (?1, ?2, ?9, ?3, ?4, ?5, ?6, ?7, ?8) ON CONFLICT (mailbox, folder)
                   DO UPDATE SET counted = max(counted, ?3), emails = emails + ?4, unread = unread + ?5,
                       threads = threads + ?6, unread_threads = unread_threads + ?7,
                       numbered = numbered + ?8";
        let (owner, born) = (email.mailbox, signed(mailbox.modseq));
        cached(self.db, sql)?.execute([
            owner,
            folder,
            now,
            emails,
            unread,
            threads,
            unread_threads,
            by,
            born,
        ])?;
        let sql = "UPDATE email_mailboxes SET folders_state = ?2 WHERE mailbox = ?1 AND folders_state < ?2";
        cached(self.db, sql)?.execute([owner, now])?;
        Ok(())
    }
}
