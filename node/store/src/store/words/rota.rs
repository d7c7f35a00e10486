//! The indexing queue, which decides when to index and which mailbox is next.

use std::{
    collections::BTreeMap,
    ops::Bound::{Excluded, Unbounded},
    time::Duration,
};

use rusqlite::Connection;

use crate::{
    MailboxId,
    rows::{cached, unsigned},
    words::Chore,
};

/// A mailbox is indexed when it has gained this many items.
const MANY: u64 = 100;
/// A mailbox is indexed this long after any change, regardless of the number of items.
pub(super) const HOUR: Duration = Duration::from_secs(3600);
/// A node with a higher rate of changes than this is busy.
const BUSY: u128 = 50;

/// Detects whether a node is busy.
#[derive(Default)]
pub(super) struct Calm(Option<(u64, Duration)>);

impl Calm {
    /// Returns whether there were few changes since the previous call.
    pub(super) fn is(&mut self, changes: u64, now: Duration) -> bool {
        self.0.replace((changes, now)).is_some_and(|(before, then)| {
            let allowed = 2 + BUSY * now.saturating_sub(then).as_millis() / 1000;
            u128::from(changes.abs_diff(before)) <= allowed
        })
    }
}

#[derive(Clone, Copy, Default)]
pub(super) struct State {
    modseq: u64,
    items: u64,
}

/// Returns the mailboxes that have items, excluding the hidden copies of mailbox moves.
pub(super) fn mailboxes(db: &Connection) -> rusqlite::Result<BTreeMap<MailboxId, State>> {
    let sql = "SELECT uuid, modseq, used_items FROM mailboxes WHERE used_items > 0
               AND uuid NOT IN (SELECT id FROM arrivals UNION ALL SELECT id FROM departures)";
    cached(db, sql)?
        .query_map([], |row| {
            let state = State { modseq: unsigned(row.get(1)?), items: unsigned(row.get(2)?) };
            Ok((MailboxId(uuid::Uuid::from_bytes(row.get(0)?)), state))
        })?
        .collect()
}

#[derive(Default)]
struct Seen {
    now: State,
    /// The version at the start of the last indexing job.
    visited: State,
    /// The time since which the mailbox has had pending work.
    waits: Option<Duration>,
}

struct Visit {
    mailbox: MailboxId,
    chore: Chore,
    /// A query is waiting for this mailbox.
    wanted: bool,
}

#[derive(Default)]
pub(super) struct Rota {
    seen: BTreeMap<MailboxId, Seen>,
    /// A stack of jobs. The last is running, and any other was interrupted for it.
    visits: Vec<Visit>,
    last: Option<MailboxId>,
}

impl Rota {
    /// Updates the queue with the current mailbox versions, and returns whether a mailbox has
    /// disappeared.
    pub(super) fn update(&mut self, mailboxes: BTreeMap<MailboxId, State>, now: Duration) -> bool {
        let before = self.seen.len();
        self.seen.retain(|id, _| mailboxes.contains_key(id));
        self.visits.retain(|visit| mailboxes.contains_key(&visit.mailbox));
        let any_gone = self.seen.len() < before;
        for (id, state) in mailboxes {
            let seen = self.seen.entry(id).or_default();
            seen.now = state;
            seen.visited.items = seen.visited.items.min(state.items);
            if state.modseq != seen.visited.modseq {
                seen.waits.get_or_insert(now);
            }
        }
        any_gone
    }

    pub(super) fn mailboxes(&self) -> impl Iterator<Item = MailboxId> {
        self.seen.keys().copied()
    }

    /// Returns the next task. A mailbox that a query has requested takes priority.
    pub(super) fn next(
        &mut self,
        now: Duration,
        wanted: impl FnOnce() -> Option<MailboxId>,
    ) -> Option<(MailboxId, Chore)> {
        if self.visits.last().is_none_or(|visit| !visit.wanted) {
            if let Some(mailbox) = wanted() {
                self.begin(mailbox, true);
            } else if self.visits.is_empty() {
                self.last = Some(self.due(now)?);
                self.begin(self.last?, false);
            }
        }
        self.visits.last().map(|visit| (visit.mailbox, visit.chore))
    }

    /// Records the task that follows the one just completed.
    pub(super) fn goes_on(&mut self, chore: Chore, now: Duration) {
        let Some(visit) = self.visits.last_mut() else { return };
        visit.chore = chore;
        if let Chore::Done { again } = chore {
            if let Some(seen) = self.seen.get_mut(&visit.mailbox).filter(|_| again) {
                seen.waits.get_or_insert(now);
            }
            self.visits.pop();
        }
    }

    /// Returns the next due mailbox in round-robin order, so that none is starved.
    fn due(&self, now: Duration) -> Option<MailboxId> {
        let behind = self.seen.range((self.last.map_or(Unbounded, Excluded), Unbounded));
        let due = behind.chain(&self.seen).find(|(_, seen)| {
            seen.now.items >= seen.visited.items + MANY
                || seen.waits.is_some_and(|since| now >= since + HOUR)
        });
        due.map(|(id, _)| *id)
    }

    fn begin(&mut self, mailbox: MailboxId, wanted: bool) {
        if let Some(seen) = self.seen.get_mut(&mailbox) {
            (seen.visited, seen.waits) = (seen.now, None);
        }
        self.visits.retain(|visit| visit.mailbox != mailbox);
        self.visits.push(Visit { mailbox, chore: Chore::Begin, wanted });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{ADA, BOB};

    const DONE: Chore = Chore::Done { again: false };

    fn with(items: &[(MailboxId, u64)]) -> BTreeMap<MailboxId, State> {
        items.iter().map(|&(id, items)| (id, State { modseq: items, items })).collect()
    }

    #[test]
    fn a_mailbox_is_due_after_a_hundred_messages_or_an_hour_or_when_it_is_asked_for() {
        let (mut rota, now) = (Rota::default(), Duration::ZERO);
        rota.update(with(&[(ADA, 99), (BOB, 5)]), now);
        assert_eq!(rota.next(now, || None), None);
        rota.update(with(&[(ADA, 100), (BOB, 5)]), now);
        assert_eq!(rota.next(now, || None), Some((ADA, Chore::Begin)));
        rota.goes_on(Chore::Read, now);
        assert_eq!(rota.next(now, || Some(BOB)), Some((BOB, Chore::Begin)));
        rota.goes_on(DONE, now);
        assert_eq!(rota.next(now, || None), Some((ADA, Chore::Read)));
        rota.goes_on(DONE, now);
        assert_eq!(rota.next(HOUR, || None), None, "nothing has changed");
        assert!(rota.update(with(&[(BOB, 6)]), HOUR), "one has gone");
        assert_eq!(rota.next(HOUR, || None), None);
        assert_eq!(rota.next(2 * HOUR, || None), Some((BOB, Chore::Begin)));
        rota.goes_on(Chore::Done { again: true }, 2 * HOUR);
        assert_eq!(rota.next(2 * HOUR, || None), None);
        assert_eq!(rota.next(3 * HOUR, || None), Some((BOB, Chore::Begin)));
    }

    #[test]
    fn a_node_is_not_calm_while_much_mail_comes_in() {
        let mut calm = Calm::default();
        let looks = [(0, 0), (60, 2000), (400, 4000), (405, 4100), (425, 4200), (425, 6200)];
        let found = looks.map(|(changes, at)| calm.is(changes, Duration::from_millis(at)));
        assert_eq!(found, [false, true, false, true, false, true]);
    }
}
