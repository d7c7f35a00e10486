//! Plans the synchronisation of a mail folder from a position alone.
//!
//! The client has exactly the messages whose UID is in `low..top` and that arrived on or after
//! `first_day`, in their state at `modseq`. A plan sends, in this order: deletions and flag changes,
//! new messages, the effects of a moved filter, and older messages from the newest down.
//!
//! An edited draft counts with the UID and the arrival time of its first version, so an edit never
//! moves it into or out of what the client has.

pub mod hidden;

use std::ops::Range;

use posthouse_cluster::Timestamp;
use posthouse_store::{Folder, ModSeq, Query, Uid, UidSet};
use serde::{Deserialize, Serialize};

use crate::{
    ItemError, ItemSession, MailFolder, Result,
    mail::ids::{ChangedMessage, MessageChanges},
};

const DAY_MILLIS: u64 = 24 * 3_600_000;
/// Beyond this many deletions, the client starts again if the folder has fewer messages. The store
/// keeps no more tombstones either, and then reports every UID that was ever removed.
const MAX_DELETIONS: u64 = 20_000;
/// The minimum number of UIDs that one search request covers.
const MIN_WINDOW: Uid = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Add,
    Change,
    /// The content of a draft has changed.
    Edit,
    Delete,
    /// The item still exists, but has left the filter.
    SoftDelete,
}

/// One change for the client.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    pub action: Action,
    /// The [id](crate::mail::ids) of the message.
    pub uid: Uid,
    /// The position after this step. A response can end after any step.
    pub position: MailPosition,
}

#[derive(Debug)]
pub struct Plan {
    pub steps: Vec<Step>,
    /// The position at which the client is up to date, or `None` if more steps follow.
    pub end: Option<MailPosition>,
}

/// What a client has of a folder. Clients keep positions across updates, so the encoding must not
/// change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailPosition {
    pub modseq: ModSeq,
    low: Uid,
    top: Uid,
    first_day: u32,
    /// Whether no message below `low` passes the filter.
    is_complete: bool,
    round: Round,
}

/// A stage that did not fit into one response. It has been sent up to the UID `after`. Its goal is
/// fixed, because a goal that moved between responses would skip messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Round {
    None,
    Changes { modseq: ModSeq, after: Uid },
    Filter { first_day: u32, after: Uid },
}

impl MailPosition {
    /// The position with the longest encoding, for protocols that limit the length of their keys.
    pub const LONGEST: Self = Self {
        modseq: 1 << 48,
        low: Uid::MAX,
        top: Uid::MAX,
        first_day: 100_000,
        is_complete: true,
        round: Round::Changes { modseq: 1 << 48, after: Uid::MAX },
    };

    pub fn initial(folder: &Folder) -> Self {
        let (modseq, next) = (folder.highest_modseq, folder.uid_next);
        Self { modseq, low: next, top: next, first_day: 0, is_complete: false, round: Round::None }
    }

    pub fn is_possible(&self, folder: &Folder) -> bool {
        self.low <= self.top && self.top <= folder.uid_next
    }

    /// Returns the modseq up to which the client has been sent the changes of one message.
    pub fn modseq_of(&self, id: Uid) -> ModSeq {
        match self.round {
            Round::Changes { modseq, after } if id <= after => modseq,
            _ => self.modseq,
        }
    }

    pub fn has_passed(&self, uid: u64) -> bool {
        uid < u64::from(self.top)
    }
}

fn start_of(day: u32) -> Timestamp {
    Timestamp(u64::from(day) * DAY_MILLIS)
}

/// Returns the UIDs from `from` up to, but excluding, `to`.
fn between(from: Uid, to: Uid) -> UidSet {
    UidSet::from_ranges((from < to && to > 1).then(|| (from, to - 1)))
}

#[derive(Clone, Copy)]
enum Order {
    OldestFirst,
    NewestFirst,
}

/// Splits UIDs into consecutive windows, starting with `size` UIDs. The windows grow, so that a range
/// with few matches needs few requests.
fn windows(mut rest: Range<Uid>, order: Order, mut size: Uid) -> impl Iterator<Item = UidSet> {
    std::iter::from_fn(move || {
        let Range { start, end } = rest;
        let length = end.checked_sub(start).filter(|length| *length > 0)?.min(size);
        size = size.saturating_mul(4);
        Some(match order {
            Order::OldestFirst => {
                rest.start += length;
                between(start, rest.start)
            }
            Order::NewestFirst => {
                rest.end -= length;
                between(rest.end, end)
            }
        })
    })
}

/// Plans at most `limit` steps. `first_day` is counted from the Unix epoch, and 0 selects all
/// messages. `own` holds the messages that the client has stored in the folder itself.
pub async fn plan(
    session: &ItemSession,
    folder: &MailFolder,
    at: MailPosition,
    first_day: u32,
    own: UidSet,
    limit: usize,
) -> Result<Plan> {
    let mut planner = Planner { session, folder, at, own, steps: Vec::new(), limit };
    if at.low == at.top && at.first_day != first_day {
        planner.at = MailPosition { first_day, is_complete: false, ..at };
    }
    if let Round::Filter { first_day, after } = at.round {
        planner.move_filter(first_day, after).await?;
    }
    planner.changes().await?;
    planner.new_messages().await?;
    planner.move_filter(first_day, 0).await?;
    planner.older_messages().await?;
    let end = (planner.steps.len() <= limit).then_some(planner.at);
    planner.steps.truncate(limit);
    Ok(Plan { steps: planner.steps, end })
}

struct Planner<'a> {
    session: &'a ItemSession,
    folder: &'a MailFolder,
    at: MailPosition,
    /// The messages that the client has stored in the folder itself.
    own: UidSet,
    steps: Vec<Step>,
    limit: usize,
}

impl Planner<'_> {
    /// Returns how many steps to add. The one beyond the limit shows that more are available, and
    /// nothing after it is used.
    fn room(&self) -> usize {
        self.limit.saturating_add(1).saturating_sub(self.steps.len())
    }

    fn push(&mut self, action: Action, uid: Uid) {
        self.steps.push(Step { action, uid, position: self.at });
    }

    /// Searches until it has enough messages for the plan, even without the client's own. The cost
    /// of a page therefore does not depend on the number of pages that remain.
    async fn search(
        &self,
        uids: Range<Uid>,
        order: Order,
        first_day: u32,
        end_day: u32,
    ) -> Result<UidSet> {
        let wanted = (self.room() as u64).saturating_add(self.own.count());
        let size = Uid::try_from(wanted).unwrap_or(Uid::MAX).max(MIN_WINDOW);
        let mut found = UidSet::default();
        for window in windows(uids, order, size) {
            let more = self.search_window(window, first_day, end_day).await?;
            found = UidSet::from_ranges(found.0.into_iter().chain(more.0));
            if found.count() >= wanted {
                break;
            }
        }
        Ok(found)
    }

    /// Returns the messages that arrived from `first_day` on, and before `end_day` unless that is 0.
    async fn search_window(&self, uids: UidSet, first_day: u32, end_day: u32) -> Result<UidSet> {
        let mut criteria = vec![Query::Uids(uids.clone())];
        criteria.extend((first_day > 0).then(|| Query::ReceivedSince(start_of(first_day))));
        criteria.extend((end_day > 0).then(|| Query::ReceivedBefore(start_of(end_day))));
        let client = self.session.store_client(self.folder.mailbox());
        let found = client.search(self.folder.folder.id, Query::And(criteria)).await?.uids;
        let drafts = self.folder.edited_drafts(self.session, uids.clone()).await?;
        let mut ids = found.minus(&drafts.versions()).0;
        for (draft, _) in drafts.existing() {
            let is_in_period = draft.created >= start_of(first_day)
                && (end_day == 0 || draft.created < start_of(end_day));
            if is_in_period && uids.contains(draft.first) {
                ids.push((draft.first, draft.first));
            }
        }
        Ok(UidSet::from_ranges(ids))
    }

    async fn changes(&mut self) -> Result<()> {
        while self.room() > 0 && self.at.modseq < self.folder.folder.highest_modseq {
            let MessageChanges { changed, vanished, modseq } =
                self.folder.changes_by_id(self.session, self.at.modseq).await?;
            let (modseq, after) = match self.at.round {
                Round::Changes { modseq, after } => (modseq, after),
                _ => (modseq, 0),
            };
            for (uid, action) in self.relevant_changes(&changed, &vanished, after)? {
                self.at.round = Round::Changes { modseq, after: uid };
                self.push(action, uid);
            }
            let has_advanced = modseq > self.at.modseq;
            (self.at.modseq, self.at.round) = (modseq.max(self.at.modseq), Round::None);
            if !has_advanced {
                break;
            }
        }
        Ok(())
    }

    /// Returns the next changes above the UID `after` that concern messages on the client.
    fn relevant_changes(
        &self,
        changed: &[ChangedMessage],
        vanished: &UidSet,
        after: Uid,
    ) -> Result<Vec<(Uid, Action)>> {
        let sent = between(1, after.saturating_add(1));
        let held =
            between(self.at.low, self.at.top).0.into_iter().chain(self.own.0.iter().copied());
        let held = UidSet::from_ranges(held).minus(&sent);
        let is_held = |one: &&ChangedMessage| {
            held.contains(one.id)
                && (one.created >= start_of(self.at.first_day) || self.own.contains(one.id))
        };
        let changed = changed
            .iter()
            .filter(is_held)
            .map(|one| (one.id, if one.is_edited { Action::Edit } else { Action::Change }));
        let deleted = vanished.minus(&vanished.minus(&held));
        if deleted.count() > MAX_DELETIONS.max(self.folder.folder.exists.into()) {
            return Err(ItemError::PositionExpired);
        }
        let deleted = deleted.iter().map(|uid| (uid, Action::Delete));
        let mut all: Vec<_> = changed.take(self.room()).chain(deleted.take(self.room())).collect();
        all.sort_unstable_by_key(|(uid, _)| *uid);
        all.truncate(self.room());
        Ok(all)
    }

    async fn new_messages(&mut self) -> Result<()> {
        if self.room() == 0 {
            return Ok(());
        }
        let next = self.folder.folder.uid_next;
        let new = self.search(self.at.top..next, Order::OldestFirst, self.at.first_day, 0).await?;
        for uid in new.minus(&self.own).iter().take(self.room()) {
            self.at.top = uid + 1;
            self.push(Action::Add, uid);
        }
        self.at.top = self.at.top.max(next);
        Ok(())
    }

    async fn move_filter(&mut self, first_day: u32, after: Uid) -> Result<()> {
        let old = self.at.first_day;
        if self.room() == 0 || first_day == old {
            return Ok(());
        }
        let action = if first_day < old { Action::Add } else { Action::SoftDelete };
        let uids = self.at.low.max(after.saturating_add(1))..self.at.top;
        let affected =
            self.search(uids, Order::OldestFirst, first_day.min(old), first_day.max(old)).await?;
        for uid in affected.iter().take(self.room()) {
            self.at.round = Round::Filter { first_day, after: uid };
            self.push(action, uid);
        }
        let is_complete = self.at.is_complete && first_day > old;
        self.at = MailPosition { first_day, is_complete, round: Round::None, ..self.at };
        Ok(())
    }

    async fn older_messages(&mut self) -> Result<()> {
        if self.room() == 0 || self.at.is_complete {
            return Ok(());
        }
        let older = self.search(1..self.at.low, Order::NewestFirst, self.at.first_day, 0).await?;
        let newest_first = older.0.iter().rev().flat_map(|(first, last)| (*first..=*last).rev());
        for uid in newest_first.take(self.room()) {
            self.at.low = uid;
            self.push(Action::Add, uid);
        }
        self.at.is_complete = true;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn windows_grow_and_cover_each_uid_once() {
        let all = |from, to, order, size| -> Vec<_> {
            windows(from..to, order, size).flat_map(|window| window.0).collect()
        };
        assert_eq!(all(1, 101, Order::OldestFirst, 10), [(1, 10), (11, 50), (51, 100)]);
        assert_eq!(all(1, 101, Order::NewestFirst, 10), [(91, 100), (51, 90), (1, 50)]);
        assert_eq!(all(1, Uid::MAX, Order::NewestFirst, Uid::MAX), [(1, Uid::MAX - 1)]);
        assert_eq!(all(7, 7, Order::OldestFirst, 10), []);
        assert_eq!(all(8, 7, Order::NewestFirst, 10), []);
    }
}
