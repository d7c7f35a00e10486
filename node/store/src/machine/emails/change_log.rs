//! The ordered log of changes to emails.

use rusqlite::{OptionalExtension, Row};

use super::super::{ApplyContext, OperationError, row};
use crate::{
    EmailEvent, FolderId,
    rows::{FolderRow, MailboxRow, cached, email::EmailRow, signed, unsigned},
};

/// The minimum time for which events are retained (RFC 8620 §5.2), subject to [`MAX_EVENTS`].
const RETENTION_MILLIS: u64 = 30 * 24 * 3600 * 1000;
/// The maximum number of events in a mailbox's change log. For a client that is further behind, a
/// full resynchronisation is cheaper anyway.
pub(crate) const MAX_EVENTS: u64 = if cfg!(test) { 2048 } else { 51_200 };
/// Old events are pruned each time this many new ones have been logged.
const PRUNE_INTERVAL: u64 = 256;
/// The maximum number of emails for which individual events are logged when a whole folder is moved
/// or deleted.
pub(crate) const MAX_FOLDER_EVENTS: i64 = 1000;

impl ApplyContext<'_> {
    pub(super) fn log_email(
        &self,
        mailbox: &MailboxRow,
        email: &EmailRow,
        from: Option<FolderId>,
        to: Option<FolderId>,
    ) -> Result<(), OperationError> {
        if self.is_copying || (from, to) == (None, None) {
            return Ok(());
        }
        let (modseq, id, thread, at) = (mailbox.modseq, email.id, email.thread, self.at);
        let is_new = self.put_event(mailbox, &EmailEvent { modseq, id, thread, from, to, at })?;
        let sql = "UPDATE email_mailboxes SET state = ?, logged = logged + ? WHERE mailbox = ?
                   RETURNING logged, horizon";
        let values = [signed(modseq), is_new.into(), mailbox.row];
        let read = |row: &Row<'_>| Ok((unsigned(row.get(0)?), unsigned(row.get(1)?)));
        match cached(self.db, sql)?.query_row(values, read).optional()? {
            // Earlier events with this modseq have already been pruned, so the new event is pruned
            // too.
            Some((_, horizon)) if horizon >= modseq => self.prune_events_up_to(mailbox, horizon),
            Some((logged, _)) if logged.is_multiple_of(PRUNE_INTERVAL) => {
                self.prune_events(mailbox, logged)
            }
            _ => Ok(()),
        }
    }

    /// Stores an event and returns whether it is the first for its email at its modseq. A further
    /// event only updates the destination.
    pub(super) fn put_event(
        &self,
        mailbox: &MailboxRow,
        event: &EmailEvent,
    ) -> Result<bool, OperationError> {
        let [from, to] = [event.from, event.to].map(|folder| folder.map_or(0, |id| signed(id.0)));
        let (modseq, id) = (signed(event.modseq), signed(event.id.0));
        let values =
            [mailbox.row, modseq, id, signed(event.thread.0), from, to, signed(event.at.0)];
        let sql = "INSERT OR IGNORE INTO email_events VALUES (?, ?, ?, ?, ?, ?, ?)";
        if cached(self.db, sql)?.execute(values)? > 0 {
            return Ok(true);
        }
        let sql = "UPDATE email_events SET went = ? WHERE mailbox = ? AND modseq = ? AND id = ?";
        cached(self.db, sql)?.execute([to, mailbox.row, modseq, id])?;
        Ok(false)
    }

    /// Logs that all emails of a folder are moved or deleted, and returns whether there are any.
    /// The time is bounded: for a large folder the log is pruned instead, which makes all clients
    /// resynchronise.
    pub(in crate::machine) fn log_folder(
        &self,
        mailbox: &MailboxRow,
        folder: &FolderRow,
        to: Option<FolderId>,
    ) -> Result<bool, OperationError> {
        let emails = EmailRow::all(
            self.db,
            "WHERE folder = ? LIMIT ?",
            [row(folder), MAX_FOLDER_EVENTS + 1],
        )?;
        if emails.len() as i64 > MAX_FOLDER_EVENTS {
            self.prune_events_up_to(mailbox, mailbox.modseq)?;
            return Ok(true);
        }
        for email in emails.iter().filter(|email| email.visible_folder().is_some()) {
            self.log_email(mailbox, email, email.visible_folder(), to)?;
        }
        Ok(!emails.is_empty())
    }

    fn prune_events(&self, mailbox: &MailboxRow, logged: u64) -> Result<(), OperationError> {
        let sql =
            "SELECT modseq, at FROM email_events WHERE mailbox = ? ORDER BY modseq, id LIMIT ?";
        let (mut statement, mut horizon) = (cached(self.db, sql)?, None);
        let mut rows = statement.query([mailbox.row, signed(4 * PRUNE_INTERVAL)])?;
        let mut remaining = logged;
        while let Some(row) = rows.next()? {
            let is_old = unsigned(row.get(1)?).saturating_add(RETENTION_MILLIS) < self.at.0;
            if !is_old && remaining <= MAX_EVENTS {
                break;
            }
            (horizon, remaining) = (Some(unsigned(row.get(0)?)), remaining.saturating_sub(1));
        }
        drop(rows);
        horizon.map_or(Ok(()), |horizon| self.prune_events_up_to(mailbox, horizon))
    }

    pub(super) fn prune_events_up_to(
        &self,
        mailbox: &MailboxRow,
        horizon: u64,
    ) -> Result<(), OperationError> {
        let sql = "DELETE FROM email_events WHERE mailbox = ? AND modseq <= ?";
        let pruned = cached(self.db, sql)?.execute([mailbox.row, signed(horizon)])?;
        let sql = "UPDATE email_mailboxes SET horizon = max(horizon, ?2), state = max(state, ?2),
                   logged = logged - ?3 WHERE mailbox = ?1";
        cached(self.db, sql)?.execute([mailbox.row, signed(horizon), pruned as i64])?;
        Ok(())
    }
}
