//! The indexing queue, which decides when to index and which mailbox is next.

use std::{cmp::Reverse, collections::BTreeMap, time::Duration};

use rusqlite::Connection;

use crate::{
    MailboxId,
    full_text::IndexTask,
    rows::{cached, unsigned},
};

/// A mailbox is indexed when it has gained this many items.
const NEW_ITEMS_THRESHOLD: u64 = 100;
/// The threshold on a busy node. A burst of mail below it is accepted at the full rate, and a search
/// reads this many messages in a fraction of a second.
const BUSY_NEW_ITEMS_THRESHOLD: u64 = 500;
/// A mailbox is indexed this long after any change, regardless of the number of items.
pub(super) const MAX_DELAY: Duration = Duration::from_secs(3600);
/// The delay that replaces [`MAX_DELAY`] for a mailbox with new mail if the queue is eager and
/// the node is not busy.
const EAGER_DELAY: Duration = Duration::from_secs(60);
/// A node with a higher rate of changes than this is busy.
const BUSY_CHANGES_PER_SECOND: u128 = 50;

/// Detects whether a node is busy.
#[derive(Default)]
pub(super) struct LoadMonitor(Option<(u64, Duration)>);

impl LoadMonitor {
    /// Returns whether there were few changes since the previous call.
    pub(super) fn is_idle(&mut self, changes: u64, now: Duration) -> bool {
        self.0.replace((changes, now)).is_some_and(|(before, then)| {
            let allowed = 2 + BUSY_CHANGES_PER_SECOND * now.saturating_sub(then).as_millis() / 1000;
            u128::from(changes.abs_diff(before)) <= allowed
        })
    }
}

#[derive(Clone, Copy, Default)]
pub(super) struct MailboxVersion {
    modseq: u64,
    items: u64,
}

/// Returns the mailboxes that have items, excluding the hidden copies of mailbox moves.
pub(super) fn mailboxes(db: &Connection) -> rusqlite::Result<BTreeMap<MailboxId, MailboxVersion>> {
    let sql = "SELECT uuid, modseq, used_items FROM mailboxes WHERE used_items > 0
               AND uuid NOT IN (SELECT id FROM arrivals UNION ALL SELECT id FROM departures)";
    cached(db, sql)?
        .query_map([], |row| {
            let state =
                MailboxVersion { modseq: unsigned(row.get(1)?), items: unsigned(row.get(2)?) };
            Ok((MailboxId(uuid::Uuid::from_bytes(row.get(0)?)), state))
        })?
        .collect()
}

#[derive(Default)]
struct QueueEntry {
    current: MailboxVersion,
    /// The version at the start of the last indexing job.
    indexed: MailboxVersion,
    /// The time since which the mailbox has had pending work.
    pending_since: Option<Duration>,
}

struct IndexingJob {
    mailbox: MailboxId,
    task: IndexTask,
    /// A query is waiting for this mailbox.
    requested: bool,
}

#[derive(Default)]
pub(super) struct IndexingQueue {
    entries: BTreeMap<MailboxId, QueueEntry>,
    /// A stack of jobs. The last is running, and any other was interrupted for it.
    jobs: Vec<IndexingJob>,
    /// Whether the node has a high rate of changes.
    pub is_busy: bool,
    /// Whether new mail is indexed early. A query indexes new mail itself, but it does not wait for
    /// the text of attachments, which must therefore be extracted beforehand.
    pub is_eager: bool,
}

impl IndexingQueue {
    /// Updates the queue with the current mailbox versions, and returns whether a mailbox has
    /// disappeared.
    pub(super) fn update(
        &mut self,
        mailboxes: BTreeMap<MailboxId, MailboxVersion>,
        now: Duration,
    ) -> bool {
        let before = self.entries.len();
        self.entries.retain(|id, _| mailboxes.contains_key(id));
        self.jobs.retain(|job| mailboxes.contains_key(&job.mailbox));
        let any_removed = self.entries.len() < before;
        for (id, state) in mailboxes {
            let entries = self.entries.entry(id).or_default();
            entries.current = state;
            entries.indexed.items = entries.indexed.items.min(state.items);
            if state.modseq != entries.indexed.modseq {
                entries.pending_since.get_or_insert(now);
            }
        }
        any_removed
    }

    pub(super) fn mailboxes(&self) -> impl Iterator<Item = MailboxId> {
        self.entries.keys().copied()
    }

    /// Returns the next task. A mailbox that a query has requested takes priority.
    pub(super) fn next(
        &mut self,
        now: Duration,
        requested: impl FnOnce() -> Option<MailboxId>,
    ) -> Option<(MailboxId, IndexTask)> {
        if self.jobs.last().is_none_or(|job| !job.requested) {
            if let Some(mailbox) = requested() {
                self.begin(mailbox, true);
            } else if self.jobs.is_empty() {
                self.begin(self.due(now)?, false);
            }
        }
        self.jobs.last().map(|job| (job.mailbox, job.task))
    }

    /// Records the task that follows the one just completed.
    pub(super) fn advance(&mut self, task: IndexTask, now: Duration) {
        let Some(job) = self.jobs.last_mut() else { return };
        job.task = task;
        if let IndexTask::Done { again } = task {
            if let Some(entries) = self.entries.get_mut(&job.mailbox).filter(|_| again) {
                entries.pending_since.get_or_insert(now);
            }
            self.jobs.pop();
        }
    }

    /// Returns the due mailbox with the largest backlog, because its searches are the slowest. A
    /// mailbox that is long overdue comes first, so that none is starved.
    fn due(&self, now: Duration) -> Option<MailboxId> {
        let threshold = if self.is_busy { BUSY_NEW_ITEMS_THRESHOLD } else { NEW_ITEMS_THRESHOLD };
        let is_eager = self.is_eager && !self.is_busy;
        let due = self.entries.iter().filter_map(|(id, entry)| {
            let backlog = entry.current.items.saturating_sub(entry.indexed.items);
            let delay = if is_eager && backlog > 0 { EAGER_DELAY } else { MAX_DELAY };
            let has_waited = |delay| entry.pending_since.is_some_and(|since| now >= since + delay);
            let priority = Reverse((has_waited(2 * MAX_DELAY), backlog));
            (backlog >= threshold || has_waited(delay)).then_some((priority, *id))
        });
        due.min().map(|(_, id)| id)
    }

    fn begin(&mut self, mailbox: MailboxId, requested: bool) {
        if let Some(entries) = self.entries.get_mut(&mailbox) {
            (entries.indexed, entries.pending_since) = (entries.current, None);
        }
        self.jobs.retain(|job| job.mailbox != mailbox);
        self.jobs.push(IndexingJob { mailbox, task: IndexTask::Begin, requested });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{ADA, BOB};

    const DONE: IndexTask = IndexTask::Done { again: false };

    fn with(items: &[(MailboxId, u64)]) -> BTreeMap<MailboxId, MailboxVersion> {
        items.iter().map(|&(id, items)| (id, MailboxVersion { modseq: items, items })).collect()
    }

    #[test]
    fn mailbox_is_due_after_100_messages_an_hour_or_a_query() {
        let (mut queue, now) = (IndexingQueue::default(), Duration::ZERO);
        queue.update(with(&[(ADA, 99), (BOB, 5)]), now);
        assert_eq!(queue.next(now, || None), None);
        queue.update(with(&[(ADA, 100), (BOB, 5)]), now);
        assert_eq!(queue.next(now, || None), Some((ADA, IndexTask::Begin)));
        queue.advance(IndexTask::IndexMessages, now);
        assert_eq!(queue.next(now, || Some(BOB)), Some((BOB, IndexTask::Begin)));
        queue.advance(DONE, now);
        assert_eq!(queue.next(now, || None), Some((ADA, IndexTask::IndexMessages)));
        queue.advance(DONE, now);
        assert_eq!(queue.next(MAX_DELAY, || None), None, "nothing has changed");
        assert!(queue.update(with(&[(BOB, 6)]), MAX_DELAY), "one has gone");
        assert_eq!(queue.next(MAX_DELAY, || None), None);
        assert_eq!(queue.next(2 * MAX_DELAY, || None), Some((BOB, IndexTask::Begin)));
        queue.advance(IndexTask::Done { again: true }, 2 * MAX_DELAY);
        assert_eq!(queue.next(2 * MAX_DELAY, || None), None);
        assert_eq!(queue.next(3 * MAX_DELAY, || None), Some((BOB, IndexTask::Begin)));
    }

    #[test]
    fn eager_queue_indexes_new_mail_after_a_minute() {
        let mut queue = IndexingQueue { is_eager: true, ..IndexingQueue::default() };
        queue.update(with(&[(ADA, 1)]), Duration::ZERO);
        assert_eq!(queue.next(Duration::ZERO, || None), None);
        assert_eq!(queue.next(EAGER_DELAY, || None), Some((ADA, IndexTask::Begin)));
        queue.advance(IndexTask::Done { again: true }, EAGER_DELAY);
        assert_eq!(queue.next(3 * EAGER_DELAY, || None), None, "there is no new mail");
    }

    #[test]
    fn busy_node_indexes_large_backlogs_largest_first_and_starves_none() {
        let mut queue = IndexingQueue { is_busy: true, is_eager: true, ..IndexingQueue::default() };
        let mut next = |ada, bob, now| {
            queue.update(with(&[(ADA, ada), (BOB, bob)]), now);
            let next = queue.next(now, || None);
            queue.advance(DONE, now);
            next.map(|(mailbox, _)| mailbox)
        };
        assert_eq!(next(499, 499, Duration::ZERO), None);
        assert_eq!(next(499, 499, EAGER_DELAY), None);
        assert_eq!(next(500, 600, EAGER_DELAY), Some(BOB));
        assert_eq!(next(500, 700, EAGER_DELAY), Some(ADA));
        assert_eq!(next(5000, 700, MAX_DELAY), Some(ADA));
        assert_eq!(next(9000, 700, 3 * MAX_DELAY), Some(BOB));
    }

    #[test]
    fn node_is_not_idle_under_heavy_delivery_load() {
        let mut monitor = LoadMonitor::default();
        let samples = [(0, 0), (60, 2000), (400, 4000), (405, 4100), (425, 4200), (425, 6200)];
        let found =
            samples.map(|(changes, at)| monitor.is_idle(changes, Duration::from_millis(at)));
        assert_eq!(found, [false, true, false, true, false, true]);
    }
}
