//! Keeps the scheduling messages of a spool in order, although entries are delivered concurrently.
//!
//! A message waits for the earlier entries in flight that share an address with it. If an earlier
//! message was deferred for a calendar, later ones for the same calendar and meeting are deferred
//! too. For a room, that applies to all its meetings: a series that is split must release its dates
//! before the new series requests them.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::GroupId;
use posthouse_store::{MailboxId, SpoolEntry, SpoolId, directive};
use tokio::sync::Notify;

use super::in_flight::EntryId;

/// How long a deferred message holds back others without another attempt. It may have been removed.
const DEFERRAL_LIFETIME: Duration = Duration::from_secs(120);

pub(super) const BEHIND: &str = "an earlier scheduling message is still to be delivered";

/// A calendar, and the UID of a meeting unless the calendar is that of a room.
pub(super) type Meeting = (MailboxId, Option<String>);

#[derive(Default)]
pub(super) struct SchedulingOrder {
    /// The sender and the recipients of each entry that may still change a calendar.
    in_flight: Mutex<BTreeMap<EntryId, HashSet<String>>>,
    ended: Notify,
    /// The deferred entries, with the monotonic time of their last attempt.
    deferred: Mutex<HashMap<Meeting, BTreeMap<EntryId, Duration>>>,
}

/// The place of an entry in the order, which it leaves when this is dropped.
pub(super) struct Turn {
    order: Arc<SchedulingOrder>,
    id: EntryId,
}

impl SchedulingOrder {
    /// Must be called in the order of the spool.
    pub(super) fn enter(self: &Arc<Self>, store: GroupId, entry: &SpoolEntry) -> Turn {
        let recipients = entry.recipients.iter().flat_map(|to| directive::addresses(&to.recipient));
        let sender = Some(entry.envelope.sender.clone()).filter(|sender| !sender.is_empty());
        let id = (store, entry.id);
        let addresses = recipients.chain(sender).map(|address| address.to_lowercase());
        self.in_flight.lock().insert(id, addresses.collect());
        Turn { order: self.clone(), id }
    }

    /// Returns whether an earlier entry of the same spool is still to be applied to the meeting.
    pub(super) fn is_behind(&self, meeting: &Meeting, id: EntryId, now: Duration) -> bool {
        self.deferred.lock().get(meeting).is_some_and(|all| {
            all.range((id.0, SpoolId(0))..id).any(|(_, at)| now < *at + DEFERRAL_LIFETIME)
        })
    }

    /// Records whether an attempt has left the entry to be applied to the meeting later.
    pub(super) fn record(&self, meeting: Meeting, id: EntryId, now: Duration, is_deferred: bool) {
        let mut all = self.deferred.lock();
        if is_deferred {
            all.entry(meeting).or_default().insert(id, now);
        } else if let Some(entries) = all.get_mut(&meeting) {
            entries.retain(|other, at| *other != id && now < *at + DEFERRAL_LIFETIME);
            if entries.is_empty() {
                all.remove(&meeting);
            }
        }
    }
}

impl Turn {
    pub(super) fn has_predecessor(&self) -> bool {
        let all = self.order.in_flight.lock();
        let Some(own) = all.get(&self.id) else { return false };
        all.range((self.id.0, SpoolId(0))..self.id).rev().any(|(_, other)| !other.is_disjoint(own))
    }

    pub(super) async fn wait(&self) {
        loop {
            let ended = self.order.ended.notified();
            if !self.has_predecessor() {
                return;
            }
            ended.await;
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.order.in_flight.lock().remove(&self.id);
        self.order.ended.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::tests::entry;

    const STORE: GroupId = GroupId(1);

    #[test]
    fn entry_follows_only_earlier_ones_of_its_spool_that_share_an_address() {
        let order = Arc::new(SchedulingOrder::default());
        let enter = |store, id, sender: &str, to| {
            let mut entry = entry(id, &[to]);
            sender.clone_into(&mut entry.envelope.sender);
            order.enter(store, &entry)
        };
        let first = enter(STORE, 1, "anna@x.test", "room@x.test");
        let others = [
            (enter(STORE, 2, "ben@x.test", "Room@x.test"), true),
            (enter(STORE, 3, "chen@x.test", "dora@x.test"), false),
            (enter(STORE, 4, "eve@x.test", "anna@x.test"), true),
            (enter(GroupId(2), 5, "anna@x.test", "room@x.test"), false),
        ];
        assert!(!first.has_predecessor());
        assert!(others.iter().all(|(turn, waits)| turn.has_predecessor() == *waits));
        drop(first);
        assert!(others.iter().all(|(turn, _)| !turn.has_predecessor()));
    }

    #[test]
    fn deferred_message_holds_back_later_ones_until_it_succeeds_or_is_forgotten() {
        let order = SchedulingOrder::default();
        let meeting = |uid: &str| (MailboxId(uuid::Uuid::nil()), Some(uid.to_owned()));
        let is_behind = |uid, id, now| order.is_behind(&meeting(uid), (STORE, SpoolId(id)), now);
        order.record(meeting("a"), (STORE, SpoolId(2)), Duration::ZERO, true);
        assert_eq!([1, 2, 3].map(|id| is_behind("a", id, Duration::ZERO)), [false, false, true]);
        assert!(!is_behind("b", 3, Duration::ZERO) && !is_behind("a", 3, DEFERRAL_LIFETIME));
        order.record(meeting("a"), (STORE, SpoolId(2)), Duration::ZERO, false);
        assert!(!is_behind("a", 3, Duration::ZERO));
    }
}
