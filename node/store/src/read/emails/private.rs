//! Removes private emails from a view of a mailbox.

use std::collections::BTreeSet;

use rusqlite::params;

use super::MailboxView;
use crate::{
    EmailRequest, FolderId, ThreadId,
    error::OperationError,
    read::PrivateItems,
    rows::{cached, email::EmailRow, signed},
};

impl MailboxView<'_> {
    /// Hides the private emails from a request.
    pub(crate) fn hide(
        &mut self,
        private: &PrivateItems,
        request: &EmailRequest,
    ) -> Result<(), OperationError> {
        use EmailRequest::{Folders, Query, QueryChanges};
        let emails = self.private_emails(private)?;
        self.hidden = Some(emails.iter().map(|email| email.id).collect());
        let folders = self.folders.iter().filter(|folder| self.visible.contains(&folder.id));
        let by_events = folders.flat_map(|folder| private.hidden_by_events(folder));
        self.hidden_at = by_events.map(|(_, modseq)| *modseq).collect();
        if matches!(request, Folders | Query(_) | QueryChanges { .. }) {
            let threads = emails.iter().map(|email| (email.folder, email.thread));
            for (folder, thread) in threads.collect::<BTreeSet<_>>() {
                self.subtract_hidden(folder, thread)?;
            }
        }
        Ok(())
    }

    fn private_emails(&self, private: &PrivateItems) -> Result<Vec<EmailRow>, OperationError> {
        let columns = EmailRow::COLUMNS;
        let sql = format!("SELECT {columns} FROM emails WHERE folder = ? AND uid BETWEEN ? AND ?");
        let mut statement = cached(self.db, &sql)?;
        let mut emails = Vec::new();
        for folder in self.folders.iter().filter(|folder| self.visible.contains(&folder.id)) {
            let id = signed(folder.id.0);
            for (first, last) in private.hidden(folder).0 {
                for email in statement.query_map(params![id, first, last], EmailRow::read)? {
                    emails.push(email?);
                }
            }
        }
        Ok(emails)
    }

    /// Subtracts the hidden emails of a thread from the counters of a folder.
    fn subtract_hidden(
        &mut self,
        folder: FolderId,
        thread: ThreadId,
    ) -> Result<(), OperationError> {
        let mut members = EmailRow::by_thread(self.db, self.mailbox.row, thread)?;
        members.retain(|email| email.visible_folder() == Some(folder));
        let before = thread_counts(&members);
        members.retain(|email| !self.is_hidden(email.id));
        let after = thread_counts(&members);
        if let Some(row) = self.tracked.iter_mut().find(|row| row.tracked.folder == folder) {
            let all = &mut row.counts;
            let counters =
                [&mut all.emails, &mut all.unread, &mut all.threads, &mut all.unread_threads];
            for ((counter, before), after) in counters.into_iter().zip(before).zip(after) {
                *counter = counter.saturating_sub(before - after);
            }
        }
        Ok(())
    }
}

/// Returns what the emails of one thread add to each field of [`crate::EmailCounts`].
fn thread_counts(members: &[EmailRow]) -> [u32; 4] {
    let emails = members.len() as u32;
    let unread = members.iter().filter(|email| email.is_unread()).count() as u32;
    [emails, unread, emails.min(1), unread.min(1)]
}
