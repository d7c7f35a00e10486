//! Writes the audit log. One row covers up to a hundred messages that were subject to the same
//! action.

use posthouse_cluster::Timestamp;
use rusqlite::params;

use super::super::{Step, Stop};
use crate::{
    Action, Actor, Summary, Trace, TrailRow, read,
    rows::{ItemRow, MailboxRow, cached, sack, signed},
    trail::Traces,
};

impl Step<'_> {
    /// Logs an action on individual messages, with the source and target folders.
    pub(super) fn trace(
        &self,
        mailbox: &MailboxRow,
        action: Action,
        (from, to): (&str, Option<&str>),
        items: &[ItemRow],
    ) -> Result<(), Stop> {
        for some in items.chunks(Traces::MESSAGES) {
            let messages = some.iter().map(|item| sack::summary(self.db, item.body));
            let messages = messages.collect::<Result<_, _>>()?;
            self.note(mailbox, action, (from.to_owned(), to.map(Into::into)), 1, messages)?;
        }
        Ok(())
    }

    /// Logs an action on a number of items without listing them, which would take time per item.
    pub(super) fn trace_many(
        &self,
        mailbox: &MailboxRow,
        action: Action,
        folders: (String, Option<String>),
        items: u64,
    ) -> Result<(), Stop> {
        self.note(mailbox, action, folders, items, Vec::new())
    }

    fn note(
        &self,
        mailbox: &MailboxRow,
        action: Action,
        (from, to): (String, Option<String>),
        items: u64,
        messages: Vec<Summary>,
    ) -> Result<(), Stop> {
        let Some(acting) = &self.acting else { return Ok(()) };
        let by = Actor { onward: None, ..acting.by.clone() };
        self.add_traces(mailbox, self.at, &Traces { by, action, from, to, items, messages })
    }

    pub(super) fn add_traces(
        &self,
        mailbox: &MailboxRow,
        at: Timestamp,
        traces: &Traces,
    ) -> Result<(), Stop> {
        // An empty log restarts above every number that it has used, because a mailbox move resumes
        // after the last number that it has seen.
        let last = Some(read::trail::last(self.db, mailbox)?).filter(|last| *last > 0);
        let number = last.unwrap_or(self.at.0).saturating_add(traces.lines());
        let bytes = postcard::to_stdvec(traces)?.into();
        self.put_trail(mailbox, &TrailRow { number, at, bytes })
    }

    pub(in crate::machine) fn put_trail(
        &self,
        mailbox: &MailboxRow,
        row: &TrailRow,
    ) -> Result<(), Stop> {
        let sql = "INSERT OR REPLACE INTO trail (mailbox, number, at, bytes) VALUES (?, ?, ?, ?)";
        let values = params![mailbox.row, signed(row.number), signed(row.at.0), &row.bytes[..]];
        cached(self.db, sql)?.execute(values)?;
        self.forget_trail(mailbox, row.number.saturating_sub(Trace::MAX))
    }

    pub(super) fn forget_trail(&self, mailbox: &MailboxRow, upto: u64) -> Result<(), Stop> {
        let sql = "DELETE FROM trail WHERE mailbox = ? AND number <= ?";
        cached(self.db, sql)?.execute([mailbox.row, signed(upto)])?;
        Ok(())
    }

    /// Deletes up to `limit` expired rows and returns their number.
    pub(super) fn expire_trail(&self, mailbox: &MailboxRow, limit: usize) -> Result<usize, Stop> {
        let sql = "DELETE FROM trail WHERE mailbox = ?1 AND number IN
            (SELECT number FROM trail WHERE mailbox = ?1 AND at < ?2 ORDER BY at, number LIMIT ?3)";
        let values = [mailbox.row, signed(Trace::horizon(self.at).0), limit as i64];
        Ok(cached(self.db, sql)?.execute(values)?)
    }
}
