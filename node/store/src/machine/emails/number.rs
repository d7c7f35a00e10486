//! Assigns email ids and threads to items.

use rusqlite::{OptionalExtension, params};

use super::super::{Step, Stop, row};
use crate::{
    Email, EmailId, EmailNumbers, Gist, NotedFolder, Numbering, Refusal, Request, ThreadId, read,
    rows::{
        FolderRow, ItemRow, MailboxRow, cached,
        email::{EmailRow, NotedRow},
        signed, unsigned,
    },
};

/// The maximum number of deleted folders that are tracked per mailbox.
const MAX_GONE: i64 = 1000;

impl Step<'_> {
    /// Applies [`crate::EmailChange::AssignIds`]. Items that have changed since the leader read
    /// them are skipped.
    pub(super) fn number(
        &mut self,
        mut mailbox: MailboxRow,
        portions: &[Numbering],
    ) -> Result<(), Stop> {
        if portions.iter().map(|portion| portion.items.len() + 1).sum::<usize>()
            > Request::MAX_ITEMS
        {
            return Err(Refusal::Limit(format!("{} items at once", Request::MAX_ITEMS)).into());
        }
        mailbox.modseq += 1;
        self.note_folders(&mailbox)?;
        for portion in portions {
            let mut folder = match self.folder(&mailbox, portion.folder) {
                Err(Stop::Refused(_)) => continue,
                found => found?,
            };
            let before = folder.folder.highest_modseq;
            for (uid, gist) in &portion.items {
                if EmailRow::of_item(self.db, portion.folder, *uid)?.is_none()
                    && let Some(item) = self.item(&folder, *uid)?
                {
                    self.number_item(&mailbox, &folder, item, gist)?;
                    folder.folder.highest_modseq = mailbox.modseq;
                }
            }
            // Merge the span with the stored one if they adjoin, and otherwise replace it. The span
            // is only a hint for where to scan next.
            let sql = "UPDATE email_folders SET
                           low = iif(?3 <= high + 1 AND ?4 + 1 >= low, min(low, ?3), ?3),
                           high = iif(?3 <= high + 1 AND ?4 + 1 >= low, max(high, ?4), ?4)
                       WHERE mailbox = ?1 AND folder = ?2";
            let (first, last) = portion.span;
            cached(self.db, sql)?.execute(params![mailbox.row, row(&folder), first, last])?;
            if folder.folder.highest_modseq != before {
                folder.save(self.db)?;
                self.changed(&mailbox, &folder);
            }
        }
        Ok(mailbox.save(self.db)?)
    }

    /// Records the created, deleted and changed folders at the mailbox's modseq, and returns
    /// whether there are any.
    pub(super) fn note_folders(&self, mailbox: &MailboxRow) -> Result<bool, Stop> {
        let (folders, noted) =
            (read::mail_folders(self.db, mailbox)?, NotedRow::all(self.db, mailbox.row)?);
        let news = NotedFolder::news(&folders, &noted, mailbox.modseq);
        let mut numbers = match EmailNumbers::load(self.db, mailbox.row)? {
            Some(_) if news.is_empty() => return Ok(false),
            Some(numbers) => numbers,
            None => self.first_numbers(mailbox, 0)?,
        };
        news.iter().try_for_each(|noted| noted.save(self.db, mailbox.row))?;
        numbers.folders_state = mailbox.modseq;
        let sql = "SELECT gone FROM email_folders WHERE mailbox = ? AND gone > 0
                   ORDER BY gone DESC LIMIT 1 OFFSET ?";
        let horizon: Option<i64> = cached(self.db, sql)?
            .query_row([mailbox.row, MAX_GONE], |row| row.get(0))
            .optional()?;
        if let Some(horizon) = horizon {
            let sql = "DELETE FROM email_folders WHERE mailbox = ? AND gone BETWEEN 1 AND ?";
            cached(self.db, sql)?.execute([mailbox.row, horizon])?;
            numbers.folders_horizon = numbers.folders_horizon.max(unsigned(horizon));
        }
        numbers.save(self.db, mailbox.row)?;
        Ok(true)
    }

    /// Returns counters that invalidate every earlier state. Ids are seeded from the current time,
    /// so that a mailbox which is re-created or restored from a backup does not reuse ids that
    /// clients know as other emails.
    pub(super) fn first_numbers(
        &self,
        mailbox: &MailboxRow,
        next: u64,
    ) -> Result<EmailNumbers, Stop> {
        let sql = "SELECT coalesce(max(id), 0) FROM emails WHERE mailbox = ?";
        let last = unsigned(cached(self.db, sql)?.query_row([mailbox.row], |row| row.get(0))?);
        let next_id = next.max(last + 1).max(u64::from(self.present_validity()) << 10);
        let (now, before) = (mailbox.modseq, mailbox.modseq.saturating_sub(1));
        Ok(EmailNumbers {
            next_id,
            state: before,
            horizon: before,
            folders_state: now,
            folders_horizon: now,
            logged: 0,
        })
    }

    pub(super) fn number_item(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
        item: ItemRow,
        gist: &Gist,
    ) -> Result<EmailRow, Stop> {
        // A thread gets its own id. Reusing the id of its first email could reveal an email in a
        // folder that the user may not see.
        let thread = match self.thread_for(mailbox, gist)? {
            Some(thread) => thread,
            None => ThreadId(self.next_id(mailbox)?),
        };
        let email = EmailRow {
            item: ItemRow { modseq: mailbox.modseq, ..item },
            mailbox: mailbox.row,
            id: EmailId(self.next_id(mailbox)?),
            thread,
            folder: folder.folder.id,
            has_attachment: gist.has_attachment,
        };
        self.add_email(mailbox, &email, gist)?;
        Ok(email)
    }

    fn next_id(&self, mailbox: &MailboxRow) -> Result<u64, Stop> {
        let sql = "UPDATE email_mailboxes SET next_id = next_id + 1 WHERE mailbox = ?
                   RETURNING next_id - 1";
        Ok(unsigned(cached(self.db, sql)?.query_row([mailbox.row], |row| row.get(0))?))
    }

    /// Returns the thread of the latest email that shares a threading key, trying each key in turn
    /// and skipping full threads.
    fn thread_for(&self, mailbox: &MailboxRow, gist: &Gist) -> Result<Option<ThreadId>, Stop> {
        let latest = "SELECT thread FROM email_links WHERE mailbox = ? AND link = ?
                      ORDER BY id DESC LIMIT 1";
        let size = "SELECT count(*) FROM emails INDEXED BY emails_by_thread
                    WHERE mailbox = ? AND thread = ?";
        for link in &gist.links {
            let thread: Option<i64> = cached(self.db, latest)?
                .query_row([mailbox.row, *link], |row| row.get(0))
                .optional()?;
            let Some(thread) = thread else { continue };
            let size: i64 =
                cached(self.db, size)?.query_row([mailbox.row, thread], |row| row.get(0))?;
            if size < signed(Email::MAX_THREAD as u64) {
                return Ok(Some(ThreadId(unsigned(thread))));
            }
        }
        Ok(None)
    }
}
