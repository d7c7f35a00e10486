//! Assigns email ids and threads to items.

use rusqlite::{OptionalExtension, params};

use super::super::{ApplyContext, OperationError, row};
use crate::{
    Email, EmailCounters, EmailId, EmailSummary, IdAssignment, Refusal, Request, ThreadId,
    TrackedFolder, read,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached,
        email::{EmailRow, TrackedFolderRow},
        signed, unsigned,
    },
};

/// The maximum number of deleted folders that are tracked per mailbox.
const MAX_DELETED_FOLDERS: i64 = 1000;

impl ApplyContext<'_> {
    /// Applies [`crate::EmailChange::AssignIds`]. Items that have changed since the leader read
    /// them are skipped.
    pub(super) fn assign_ids(
        &mut self,
        mut mailbox: MailboxRow,
        batches: &[IdAssignment],
    ) -> Result<(), OperationError> {
        if batches.iter().map(|batch| batch.items.len() + 1).sum::<usize>() > Request::MAX_ITEMS {
            return Err(Refusal::Limit(format!("{} items at once", Request::MAX_ITEMS)).into());
        }
        mailbox.modseq += 1;
        self.track_folders(&mailbox)?;
        for batch in batches {
            let mut folder = match self.folder(&mailbox, batch.folder) {
                Err(OperationError::Refused(_)) => continue,
                found => found?,
            };
            let before = folder.folder.highest_modseq;
            for (uid, summary) in &batch.items {
                if EmailRow::by_item(self.db, batch.folder, *uid)?.is_none()
                    && let Some(item) = self.item(&folder, *uid)?
                {
                    self.assign_id(&mailbox, &folder, item, summary)?;
                    folder.folder.highest_modseq = mailbox.modseq;
                }
            }
            // Merge the span with the stored one if they adjoin, and otherwise replace it. The span
            // is only a hint for where to scan next.
            let sql = "UPDATE email_folders SET
                           low = iif(?3 <= high + 1 AND ?4 + 1 >= low, min(low, ?3), ?3),
                           high = iif(?3 <= high + 1 AND ?4 + 1 >= low, max(high, ?4), ?4)
                       WHERE mailbox = ?1 AND folder = ?2";
            let (first, last) = batch.span;
            cached(self.db, sql)?.execute(params![mailbox.row, row(&folder), first, last])?;
            if folder.folder.highest_modseq != before {
                folder.save(self.db)?;
                self.notify_folder_changed(&mailbox, &folder);
            }
        }
        Ok(mailbox.save(self.db)?)
    }

    /// Records the created, deleted and changed folders at the mailbox's modseq, and returns
    /// whether there are any.
    pub(super) fn track_folders(&self, mailbox: &MailboxRow) -> Result<bool, OperationError> {
        let (folders, tracked) =
            (read::mail_folders(self.db, mailbox)?, TrackedFolderRow::all(self.db, mailbox.row)?);
        let changes = TrackedFolder::changes(&folders, &tracked, mailbox.modseq);
        let mut counters = match EmailCounters::load(self.db, mailbox.row)? {
            Some(_) if changes.is_empty() => return Ok(false),
            Some(counters) => counters,
            None => self.initial_counters(mailbox, 0)?,
        };
        changes.iter().try_for_each(|tracked| tracked.save(self.db, mailbox.row))?;
        counters.folders_state = mailbox.modseq;
        let sql = "SELECT gone FROM email_folders WHERE mailbox = ? AND gone > 0
                   ORDER BY gone DESC LIMIT 1 OFFSET ?";
        let horizon: Option<i64> = cached(self.db, sql)?
            .query_row([mailbox.row, MAX_DELETED_FOLDERS], |row| row.get(0))
            .optional()?;
        if let Some(horizon) = horizon {
            let sql = "DELETE FROM email_folders WHERE mailbox = ? AND gone BETWEEN 1 AND ?";
            cached(self.db, sql)?.execute([mailbox.row, horizon])?;
            counters.folders_horizon = counters.folders_horizon.max(unsigned(horizon));
        }
        counters.save(self.db, mailbox.row)?;
        Ok(true)
    }

    /// Returns counters that invalidate every earlier state. Ids are seeded from the current time,
    /// so that a mailbox which is re-created or restored from a backup does not reuse ids that
    /// clients know as other emails.
    pub(super) fn initial_counters(
        &self,
        mailbox: &MailboxRow,
        next: u64,
    ) -> Result<EmailCounters, OperationError> {
        let sql = "SELECT coalesce(max(id), 0) FROM emails WHERE mailbox = ?";
        let last = unsigned(cached(self.db, sql)?.query_row([mailbox.row], |row| row.get(0))?);
        let next_id = next.max(last + 1).max(u64::from(self.uid_validity_from_clock()) << 10);
        let (now, before) = (mailbox.modseq, mailbox.modseq.saturating_sub(1));
        Ok(EmailCounters {
            next_id,
            state: before,
            horizon: before,
            folders_state: now,
            folders_horizon: now,
            event_count: 0,
        })
    }

    pub(super) fn assign_id(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
        item: ItemRow,
        summary: &EmailSummary,
    ) -> Result<EmailRow, OperationError> {
        // A thread gets its own id. Reusing the id of its first email could reveal an email in a
        // folder that the user may not see.
        let thread = match self.find_thread(mailbox, summary)? {
            Some(thread) => thread,
            None => ThreadId(self.next_id(mailbox)?),
        };
        let email = EmailRow {
            item: ItemRow { modseq: mailbox.modseq, ..item },
            mailbox: mailbox.row,
            id: EmailId(self.next_id(mailbox)?),
            thread,
            folder: folder.folder.id,
            has_attachment: summary.has_attachment,
        };
        self.add_email(mailbox, &email, summary)?;
        Ok(email)
    }

    fn next_id(&self, mailbox: &MailboxRow) -> Result<u64, OperationError> {
        let sql = "UPDATE email_mailboxes SET next_id = next_id + 1 WHERE mailbox = ?
                   RETURNING next_id - 1";
        Ok(unsigned(cached(self.db, sql)?.query_row([mailbox.row], |row| row.get(0))?))
    }

    /// Returns the thread of the latest email that shares a threading key, trying each key in turn
    /// and skipping full threads.
    fn find_thread(
        &self,
        mailbox: &MailboxRow,
        summary: &EmailSummary,
    ) -> Result<Option<ThreadId>, OperationError> {
        let latest = "SELECT thread FROM email_links WHERE mailbox = ? AND link = ?
                      ORDER BY id DESC LIMIT 1";
        let size = "SELECT count(*) FROM emails INDEXED BY emails_by_thread
                    WHERE mailbox = ? AND thread = ?";
        for link in &summary.links {
            let thread: Option<i64> = cached(self.db, latest)?
                .query_row([mailbox.row, *link], |row| row.get(0))
                .optional()?;
            let Some(thread) = thread else { continue };
            let size: i64 =
                cached(self.db, size)?.query_row([mailbox.row, thread], |row| row.get(0))?;
            if size < signed(Email::MAX_THREAD_SIZE as u64) {
                return Ok(Some(ThreadId(unsigned(thread))));
            }
        }
        Ok(None)
    }
}
