//! Computes the changes to emails, threads and folders since a state (RFC 8620 §5.2).

use std::collections::BTreeMap;

use posthouse_cluster::Timestamp;
use rusqlite::Connection;

use super::MailboxView;
use crate::{
    ChangeCursor, ChangeSet, EmailEvent, EmailId, FolderId, ModSeq, Refusal, ThreadId,
    error::OperationError,
    rows::{cached, signed, unsigned},
};

/// The maximum number of ids in one response.
const MAX_IDS: u32 = 5000;

/// Passes the events after a cursor to `each` until it returns false.
pub(super) fn events(
    db: &Connection,
    mailbox: i64,
    since: ChangeCursor,
    mut each: impl FnMut(EmailEvent) -> bool,
) -> Result<(), OperationError> {
    let sql = "SELECT modseq, id, thread, came, went, at FROM email_events
               WHERE mailbox = ? AND (modseq, id) > (?, ?) ORDER BY modseq, id";
    let mut statement = cached(db, sql)?;
    let within = since.within.map_or(i64::MAX, |id| signed(id.0));
    let mut rows = statement.query([mailbox, signed(since.modseq), within])?;
    while let Some(row) = rows.next()? {
        let at = |column: usize| row.get(column).map(unsigned);
        let folder = |id: u64| (id > 0).then_some(FolderId(id));
        let event = EmailEvent {
            modseq: at(0)?,
            id: EmailId(at(1)?),
            thread: ThreadId(at(2)?),
            from: folder(at(3)?),
            to: folder(at(4)?),
            at: Timestamp(at(5)?),
        };
        if !each(event) {
            break;
        }
    }
    Ok(())
}

impl<Id> ChangeSet<Id> {
    fn new(upto: ChangeCursor, more: bool) -> Self {
        let (created, updated, destroyed) = (Vec::new(), Vec::new(), Vec::new());
        Self { created, updated, destroyed, upto, more, only_counts: false }
    }

    fn add(&mut self, id: Id, was: bool, is: bool) {
        match (was, is) {
            (false, true) => self.created.push(id),
            (true, true) => self.updated.push(id),
            (true, false) => self.destroyed.push(id),
            (false, false) => {}
        }
    }
}

impl MailboxView<'_> {
    /// Returns whether the change log has all events after a cursor.
    pub(super) fn has_changes_since(&self, since: ChangeCursor) -> bool {
        let counters = self.counters();
        let first = counters.horizon + u64::from(since.within.is_some());
        let is_missed = |at: &ModSeq| since.modseq < *at && *at <= counters.state;
        (first..=counters.state).contains(&since.modseq) && !self.hidden_at.iter().any(is_missed)
    }

    /// Returns whether the email was visible before an event, and whether it is visible afterwards.
    pub(super) fn visibility(&self, event: &EmailEvent) -> (bool, bool) {
        if self.is_hidden(event.id) {
            return (false, false);
        }
        let is_visible =
            |folder: Option<FolderId>| folder.is_some_and(|id| self.folder_scope.contains(id));
        (is_visible(event.from), is_visible(event.to))
    }

    /// Passes events to `take` until it rejects one, and returns an empty change set with the
    /// position reached.
    fn page<Id>(
        &self,
        since: ChangeCursor,
        mut take: impl FnMut(&EmailEvent) -> bool,
    ) -> Result<ChangeSet<Id>, OperationError> {
        if !self.has_changes_since(since) {
            return Err(Refusal::StateTooOld.into());
        }
        let (mut upto, mut more) = (since, false);
        events(self.db, self.mailbox.row, since, |event| {
            more = !take(&event);
            // A cursor must not reveal an email that the user may not see.
            if !more && self.visibility(&event) != (false, false) {
                upto = ChangeCursor { modseq: event.modseq, within: Some(event.id) };
            }
            !more
        })?;
        Ok(ChangeSet::new(if more { upto } else { self.counters().state.into() }, more))
    }

    pub(super) fn changes(
        &self,
        since: ChangeCursor,
        limit: u32,
    ) -> Result<ChangeSet<EmailId>, OperationError> {
        let (mut emails, limit) = (BTreeMap::new(), limit.clamp(1, MAX_IDS) as usize);
        let mut changed = self.page(since, |event| {
            let (was, is) = self.visibility(event);
            if !was && !is {
                return true;
            }
            let fits = emails.len() < limit || emails.contains_key(&event.id);
            if fits {
                emails.entry(event.id).or_insert((was, is)).1 = is;
            }
            fits
        })?;
        emails.into_iter().for_each(|(id, (was, is))| changed.add(id, was, is));
        Ok(changed)
    }

    pub(super) fn thread_changes(
        &self,
        since: ChangeCursor,
        limit: u32,
    ) -> Result<ChangeSet<ThreadId>, OperationError> {
        let growth = |event: &EmailEvent| {
            let (was, is) = self.visibility(event);
            i64::from(is) - i64::from(was)
        };
        // The net number of emails that each thread gained within this page, and after it.
        let mut threads = BTreeMap::<ThreadId, (i64, i64)>::new();
        let limit = limit.clamp(1, MAX_IDS) as usize;
        let mut changed = self.page(since, |event| {
            if growth(event) == 0 {
                return true;
            }
            let fits = threads.len() < limit || threads.contains_key(&event.thread);
            if fits {
                threads.entry(event.thread).or_default().0 += growth(event);
            }
            fits
        })?;
        events(self.db, self.mailbox.row, changed.upto, |event| {
            threads.entry(event.thread).and_modify(|(_, later)| *later += growth(&event));
            true
        })?;
        for (id, (within, later)) in threads {
            let then = self.thread_emails(id)?.len() as i64 - later;
            changed.add(id, then - within > 0, then > 0);
        }
        Ok(changed)
    }

    pub(super) fn folder_changes(
        &self,
        since: ModSeq,
    ) -> Result<ChangeSet<FolderId>, OperationError> {
        let counters = self.counters();
        if !(counters.folders_horizon..=counters.folders_state).contains(&since) {
            return Err(Refusal::StateTooOld.into());
        }
        let mut changed = ChangeSet::new(counters.folders_state.into(), false);
        changed.only_counts = true;
        for tracked in self.tracked.iter().map(|row| &row.tracked) {
            let (was, is) = (tracked.created <= since, tracked.deleted == 0);
            let last = tracked
                .created
                .max(tracked.relabelled)
                .max(tracked.counts_changed)
                .max(tracked.deleted);
            if last > since && self.folder_scope.contains(tracked.folder) {
                changed.add(tracked.folder, was, is);
                changed.only_counts &= !(was && is && tracked.relabelled > since);
            }
        }
        Ok(changed)
    }
}
