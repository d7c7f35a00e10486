//! Giving items their ids and threads.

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

/// Most removed folders of a mailbox that are remembered.
const MAX_GONE: i64 = 1000;

impl Step<'_> {
    /// [`crate::EmailChange::Number`]. What has changed since the leader looked is left out.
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
            // joined with the span that is known, or else in its place: nothing but a hint where to look next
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

    /// Notes which folders have come, gone or changed, as of the mailbox's modseq; whether any have.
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

    /// Numbers with which no earlier state is valid. Ids go on from the time: a mailbox that begins anew, or comes from a backup,
    /// must not give out ids that programs know as other emails.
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
        // a thread has a number of its own: that of its first email would tell of one in a folder that somebody may not see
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

    /// The first thread with room that the latest email with one of these links is in.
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
