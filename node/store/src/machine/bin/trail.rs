//! Writing the trail: a row for up to a hundred messages to which the same has happened.

use posthouse_cluster::Timestamp;
use rusqlite::params;

use super::super::{Step, Stop};
use crate::{
    Action, Actor, Summary, Trace, TrailRow, read,
    rows::{ItemRow, MailboxRow, cached, sack, signed},
    trail::Traces,
};

impl Step<'_> {
    /// Something has happened to messages, between two folders.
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

    /// Something has happened to so many items, which are not named: that would take time for each.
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
        // a trail that begins anew begins above all numbers that it has had: a move goes on behind the last one that it has seen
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

    /// Erases up to so many rows that have had their time, and says how many.
    pub(super) fn expire_trail(&self, mailbox: &MailboxRow, limit: usize) -> Result<usize, Stop> {
        let sql = "DELETE FROM trail WHERE mailbox = ?1 AND number IN
            (SELECT number FROM trail WHERE mailbox = ?1 AND at < ?2 ORDER BY at, number LIMIT ?3)";
        let values = [mailbox.row, signed(Trace::horizon(self.at).0), limit as i64];
        Ok(cached(self.db, sql)?.execute(values)?)
    }
}
