//! Delivers one copy of a spooled message to mailboxes that are in the same store.

use std::collections::{BTreeMap, HashMap};

use futures_util::{StreamExt, stream};
use posthouse_cluster::GroupId;
use posthouse_directory::AccountId;
use posthouse_filter::rules::has_rules;
use posthouse_store::{
    CallError, DeliveryFolder, FolderDelivery, FolderUse, LocalRecipient, MailboxId, NewDelivery,
    Refusal,
};

use super::{
    InvitationTargets, MailboxOutcomes, STORE_TIMEOUT, SpooledMessage, store_error_outcome,
    store_unavailable,
};
use crate::{
    folder_selector::FolderSelector,
    mailboxes::create_mailboxes,
    queue::{
        QueueContext,
        retry::{DeliveryFailure, DeliveryOutcome},
        sieve::IncomingMessage,
    },
    tracking::DUPLICATE_NOTE,
};

/// Maximum number of calendars that process an invitation concurrently.
const MAX_CONCURRENT_CALENDARS: usize = 16;
/// Maximum number of rounds of creating mailboxes and excluding those that cannot accept the
/// message at the moment.
const MAX_ROUNDS: u32 = 6;

/// The state of a delivery to one store.
struct StoreDelivery<'a> {
    context: &'a QueueContext,
    target: GroupId,
    spooled: SpooledMessage<'a>,
    /// The mailboxes that are still to receive the message, each with its recipient address.
    pending: BTreeMap<MailboxId, String>,
    placements: HashMap<MailboxId, Vec<FolderDelivery>>,
    outcomes: MailboxOutcomes,
}

impl QueueContext {
    /// Delivers to the mailboxes of one store. `rcpt` is the address through which all of them were
    /// reached, or `None` if each was reached through its own.
    pub(super) async fn deliver_to_store(
        &self,
        target: GroupId,
        spooled: SpooledMessage<'_>,
        rcpt: Option<&str>,
        mailboxes: BTreeMap<MailboxId, String>,
        invitation: Option<InvitationTargets<'_>>,
    ) -> MailboxOutcomes {
        let mut delivery = StoreDelivery {
            context: self,
            target,
            spooled,
            pending: mailboxes,
            placements: HashMap::new(),
            outcomes: MailboxOutcomes::new(),
        };
        delivery.choose_folders(rcpt).await;
        if let Some(invitation) = invitation {
            delivery.update_calendars(invitation).await;
        }
        if let Err(outcome) = delivery.commit().await {
            let failed = delivery.pending.into_keys().map(|mailbox| (mailbox, outcome.clone()));
            delivery.outcomes.extend(failed);
        }
        delivery.outcomes
    }
}

impl StoreDelivery<'_> {
    /// Chooses the folders in each mailbox, by its Sieve scripts if it has any.
    async fn choose_folders(&mut self, rcpt: Option<&str>) {
        let (context, store) = (self.context, self.target);
        let SpooledMessage { delivery, entry, message, .. } = self.spooled;
        let directory = &context.directory;
        let selector = FolderSelector::new(&message.0);
        if let Some(tracker) = &context.tracker {
            let delivery_ref = (delivery, &entry.envelope, context.env.clock.now());
            tracker.record_list_matches(directory, &selector, self.pending.keys(), delivery_ref);
        }
        for (mailbox, address) in self.pending.clone() {
            if !has_rules(directory, AccountId(mailbox.0)) {
                let folder = selector.folder(directory, mailbox);
                let recipient = LocalRecipient { mailbox, address };
                let placed = vec![FolderDelivery::without_flags(recipient, folder)];
                self.placements.insert(mailbox, placed);
                continue;
            }
            let rcpt = rcpt.unwrap_or(&address);
            let incoming = IncomingMessage {
                store,
                delivery,
                entry,
                mailbox,
                address: &address,
                rcpt,
                message,
            };
            match context.run_sieve(&incoming).await {
                Ok(placed) if placed.is_empty() => {
                    self.pending.remove(&mailbox);
                }
                Ok(placed) => {
                    self.placements.insert(mailbox, placed);
                }
                Err(error) => self.exclude(mailbox, store_unavailable(error)),
            }
        }
    }

    /// Applies an invitation to the calendars of its attendees.
    async fn update_calendars(&mut self, targets: InvitationTargets<'_>) {
        let InvitationTargets { invitation, attendees } = targets;
        let (context, placements) = (self.context, &self.placements);
        let is_junk = |placed: &FolderDelivery| {
            placed.destination == DeliveryFolder::SpecialUse(FolderUse::Junk)
        };
        let wanted = self.pending.keys().copied().filter(|mailbox| attendees.contains(mailbox));
        let wanted: Vec<MailboxId> = wanted.collect();
        let schedule = async |mailbox| {
            let is_junk = placements.get(&mailbox).is_some_and(|all| all.iter().all(is_junk));
            (mailbox, context.itip.apply_to_calendar(mailbox, invitation, is_junk).await)
        };
        let mut scheduled = stream::iter(wanted.into_iter().map(schedule))
            .buffer_unordered(MAX_CONCURRENT_CALENDARS);
        while let Some((mailbox, outcome)) = scheduled.next().await {
            let outcome = outcome.map(DeliveryOutcome::Delivered).unwrap_or_else(|error| {
                self.pending.remove(&mailbox);
                store_unavailable(error.to_string())
            });
            self.outcomes.insert(mailbox, outcome);
        }
    }

    /// Stores the message. An error is the result for all mailboxes that are still pending.
    async fn commit(&mut self) -> Result<(), DeliveryOutcome> {
        let stores = self.context.stores.with_timeout(STORE_TIMEOUT).without_archiving();
        let deferred = |status: &str, text: &str| {
            DeliveryOutcome::Deferred(DeliveryFailure::local(status, text))
        };
        for _ in 0..MAX_ROUNDS {
            if self.pending.is_empty() {
                return Ok(());
            }
            match stores.in_store(self.target).deliver_repeatable(self.new_delivery()).await {
                Ok(duplicates) => {
                    let outcome = DeliveryOutcome::Delivered(Some(DUPLICATE_NOTE.to_owned()));
                    self.outcomes.extend(duplicates.into_iter().map(|id| (id, outcome.clone())));
                    return Ok(());
                }
                Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => {
                    let all = self.pending.keys().copied();
                    let created = create_mailboxes(&stores, &self.context.directory, all).await;
                    created.map_err(|error| store_error_outcome(&error))?;
                }
                Err(CallError::Refused(Refusal::OverQuota(full))) => {
                    for mailbox in full {
                        self.exclude(mailbox, deferred("4.2.2", "the mailbox is full"));
                    }
                }
                Err(CallError::Refused(
                    refusal @ (Refusal::Moving(mailbox) | Refusal::Moved { mailbox, .. }),
                )) => self.exclude(mailbox, store_unavailable(refusal.to_string())),
                Err(error) => return Err(store_error_outcome(&error)),
            }
        }
        Err(deferred("4.3.0", "cannot create the mailbox"))
    }

    fn new_delivery(&self) -> NewDelivery<FolderDelivery> {
        let local = self.pending.keys().filter_map(|mailbox| self.placements.get(mailbox));
        NewDelivery {
            delivery: self.spooled.delivery,
            envelope: self.spooled.entry.envelope.clone(),
            local: local.flatten().cloned().collect(),
            relay: Vec::new(),
            message: self.spooled.unpacked.unwrap_or(self.spooled.message).clone(),
        }
    }

    fn exclude(&mut self, mailbox: MailboxId, outcome: DeliveryOutcome) {
        self.pending.remove(&mailbox);
        self.outcomes.insert(mailbox, outcome);
    }
}
