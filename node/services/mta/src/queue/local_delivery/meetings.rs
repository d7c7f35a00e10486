//! Holds a scheduling message back from the calendars for which an earlier one was deferred.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_calendar::Invitation;
use posthouse_cluster::GroupId;
use posthouse_store::MailboxId;

use super::{MailboxOutcomes, MailboxesByAddress, store_unavailable};
use crate::queue::{
    QueueContext,
    in_flight::EntryId,
    retry::DeliveryOutcome,
    scheduling_order::{BEHIND, Meeting},
};

/// The copies of a meeting that one spool entry changes.
pub(super) struct Meetings<'a> {
    context: &'a QueueContext,
    id: EntryId,
    all: Vec<Meeting>,
}

impl QueueContext {
    pub(super) fn meetings(
        &self,
        id: EntryId,
        invitation: &Invitation,
        attendees: &BTreeSet<MailboxId>,
    ) -> Meetings<'_> {
        let all = attendees.iter().map(|mailbox| (*mailbox, Some(invitation.uid().to_owned())));
        Meetings { context: self, id, all: all.collect() }
    }
}

impl Meetings<'_> {
    /// Removes the mailboxes that must wait, and returns their results.
    pub(super) fn hold_back(
        &self,
        by_store: &mut BTreeMap<GroupId, MailboxesByAddress>,
    ) -> MailboxOutcomes {
        let (order, now) = (&self.context.order, self.context.env.clock.monotonic());
        let behind = self.all.iter().filter(|meeting| order.is_behind(meeting, self.id, now));
        let outcomes: MailboxOutcomes =
            behind.map(|(mailbox, _)| (*mailbox, store_unavailable(BEHIND.to_owned()))).collect();
        for mailboxes in by_store.values_mut().flat_map(BTreeMap::values_mut) {
            mailboxes.retain(|mailbox, _| !outcomes.contains_key(mailbox));
        }
        outcomes
    }

    pub(super) fn record(self, outcomes: &MailboxOutcomes) {
        let now = self.context.env.clock.monotonic();
        for meeting in self.all {
            let is_deferred =
                matches!(outcomes.get(&meeting.0), Some(DeliveryOutcome::StoreUnavailable(_)));
            self.context.order.record(meeting, self.id, now, is_deferred);
        }
    }
}
