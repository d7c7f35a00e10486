//! Reviews and removes the mail of a user that has not been sent yet.

use std::collections::HashSet;

use posthouse_api_types::{AccessKind, Procedure, UncheckedPart};
use posthouse_cluster::GroupId;
use posthouse_mta::{
    Quarantine, Requester, ScheduledMail,
    tracking::{DiscardReason, TrackingEvent},
};
use posthouse_store::{
    CallError, CallResult, HeldMessage, HeldSubmission, HoldReason, HoldTarget, Refusal,
    SpoolEntry, SpoolId,
};

use super::{Case, Found, Remedy, Review, remedy::RemedyError};

/// The number of queue entries that are read at a time.
const PAGE_SIZE: u32 = 1_000;

impl Case<'_> {
    pub(super) async fn review_outgoing_mail(&self, review: &mut Review) {
        let scheduled = ScheduledMail::new(self.context.mta.clone());
        let listing = scheduled.list().await;
        review.unchecked.extend((!listing.is_complete).then_some(UncheckedPart::Queue));
        for (store, held) in listing.messages {
            if held.submission.owner.0 == self.user.id.0 {
                let subject = scheduled.subject(store, &held.submission).await.unwrap_or_default();
                review.found.push(self.scheduled_message(store, held).named(subject));
            }
        }
        // What a leaver has sent is still to be delivered.
        if self.procedure == Procedure::Offboard {
            return;
        }
        let mut queued = Vec::new();
        for store in self.stores.all() {
            match self.queued_in(store).await {
                Ok(entries) => {
                    queued.extend(entries);
                    review.add(UncheckedPart::Queue, self.held_in(store).await);
                }
                Err(_) => review.unchecked.extend([UncheckedPart::Queue]),
            }
        }
        if !queued.is_empty() {
            let count = queued.len();
            let found = Found::new(AccessKind::QueuedMail, "", Remedy::QueuedMail(queued));
            review.found.push(found.count(count));
        }
    }

    fn scheduled_message(&self, store: GroupId, held: HeldSubmission) -> Found {
        let HeldSubmission { submission, recipients, .. } = held;
        let to = recipients.into_iter().map(|to| to.address).collect();
        let id = submission.id;
        let remedy = Remedy::ScheduledMessage(store, Box::new(submission));
        let found = Found::new(AccessKind::ScheduledMessage, id, remedy);
        found.sending_to(&self.admin.directory, to)
    }

    fn sender_addresses(&self) -> HashSet<String> {
        let addresses = self.admin.directory.own_addresses(self.user.id);
        addresses.iter().map(|one| one.to_lowercase()).collect()
    }

    /// Returns the user's messages that a release would send. They are stored in the mailboxes of
    /// the postmaster and of moderators.
    async fn held_in(&self, store: GroupId) -> CallResult<Vec<Found>> {
        let mut found = Vec::new();
        let own = self.sender_addresses();
        for mailbox in self.stores.in_store(store).quarantine_mailboxes().await? {
            let all = self.stores.mailbox(mailbox).held_messages(None).await?.into_iter();
            let sent = all.filter(|held| own.contains(&held.record.envelope.sender.to_lowercase()));
            found.extend(sent.filter_map(|held| self.held_message(held)));
        }
        Ok(found)
    }

    /// Returns `None` for inbound mail, whose sender may be forged.
    fn held_message(&self, held: HeldMessage) -> Option<Found> {
        let to = match (&held.record.target, &held.record.reason) {
            (_, HoldReason::Moderation(_)) => Vec::new(),
            (HoldTarget::Recipients(all), _) => {
                // The others stand for later steps, such as journaling.
                let addresses = all.iter().filter(|to| to.address.contains('@'));
                addresses.map(|to| to.address.clone()).collect()
            }
            _ => return None,
        };
        let identity = (held.mailbox, held.uid);
        let received = held.received;
        let subject = held.summary.subject.clone();
        let found =
            Found::new(AccessKind::HeldMessage, identity, Remedy::HeldMessage(Box::new(held)));
        Some(found.named(subject).created(received).sending_to(&self.admin.directory, to))
    }

    pub(super) async fn delete_held(&self, held: &HeldMessage) -> Result<(), RemedyError> {
        let quarantine = Quarantine::new(self.context.mta.clone());
        let by = Requester::Administrator(format!("an administrator who secured {}", self.name()));
        Ok(quarantine.delete(held, &by).await?)
    }

    async fn queued_in(&self, store: GroupId) -> CallResult<Vec<SpoolEntry>> {
        let own = self.sender_addresses();
        let mut found = Vec::new();
        let mut after = SpoolId::base(store);
        loop {
            let page = self.stores.in_store(store).spool(after, PAGE_SIZE, None).await?;
            let Some(last) = page.last() else { return Ok(found) };
            after = last.id;
            let is_own = |entry: &SpoolEntry| own.contains(&entry.envelope.sender.to_lowercase());
            found.extend(page.into_iter().filter(is_own));
        }
    }

    pub(super) async fn delete_queued(&self, entries: Vec<SpoolEntry>) -> CallResult<()> {
        for entry in entries {
            match self.stores.in_store(entry.id.store()).cancel_spooled(&entry).await {
                Err(CallError::Refused(Refusal::NotFound)) => continue,
                result => result?,
            }
            if let Some(tracker) = self.context.mta.tracker() {
                let event = TrackingEvent::for_entry(&entry, self.admin.env.clock.now());
                tracker.record(event.discarded(DiscardReason::QueueDeleted));
            }
        }
        Ok(())
    }
}
