//! Delivers one copy of a spooled message to mailboxes that are in the same store.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use futures_util::{StreamExt, stream};
use posthouse_calendar::{CalendarError, Invitation};
use posthouse_cluster::GroupId;
use posthouse_mime::Header;
use posthouse_store::{
    CallError, DeliveryFolder, Flags, FolderDelivery, FolderUse, LocalRecipient, MailboxId,
    Message, NewDelivery, Refusal,
};

use super::{
    InvitationTargets, MailboxOutcomes, STORE_TIMEOUT, SpooledMessage, store_error_outcome,
    store_unavailable,
};
use crate::{
    folder_selector::FolderSelector,
    mailboxes::create_mailboxes,
    message::Instruction,
    message::with_private_mark,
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
    /// Like `pending`, for the mailboxes whose copy must be marked as private.
    private: BTreeMap<MailboxId, String>,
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
            private: BTreeMap::new(),
            placements: HashMap::new(),
            outcomes: MailboxOutcomes::new(),
        };
        delivery.choose_folders(rcpt, invitation.map(|targets| &**targets.invitation)).await;
        if let Some(invitation) = invitation {
            delivery.update_calendars(invitation).await;
            invitation.left_to_delegates.iter().for_each(|owner| delivery.file_in_trash(*owner));
        }
        let message = spooled.unpacked.unwrap_or(spooled.message);
        delivery.deliver_pending(message).await;
        if !delivery.private.is_empty() {
            delivery.pending = std::mem::take(&mut delivery.private);
            delivery.deliver_pending(&Message(with_private_mark(&message.0).into())).await;
        }
        delivery.outcomes
    }

    /// Returns the tracking note, and whether the mailbox's copy must be marked as private.
    async fn update_calendar(
        &self,
        mailbox: MailboxId,
        invitation: &Arc<Invitation>,
        is_junk: bool,
    ) -> Result<(Option<String>, bool), CalendarError> {
        let needs_mark = self.itip.is_private_only_in_calendar(mailbox, invitation).await?;
        Ok((self.itip.apply_to_calendar(mailbox, invitation, is_junk).await?, needs_mark))
    }
}

impl StoreDelivery<'_> {
    /// Chooses the folders in each mailbox, by its Sieve scripts if it has any.
    async fn choose_folders(&mut self, rcpt: Option<&str>, invitation: Option<&Invitation>) {
        let (context, store) = (self.context, self.target);
        let SpooledMessage { delivery, entry, message, .. } = self.spooled;
        let directory = &context.directory;
        let mut selector = FolderSelector::new(&message.0);
        let mailboxes: Vec<_> = self.pending.keys().copied().collect();
        let stores = context.stores.with_timeout(STORE_TIMEOUT);
        if let Err(error) = selector.load(directory, &stores, mailboxes.clone()).await {
            for mailbox in mailboxes {
                self.exclude(mailbox, store_unavailable(error.to_string()));
            }
            return;
        }
        if let Some(tracker) = &context.tracker {
            let delivery_ref = (delivery, &entry.envelope, context.env.clock.now());
            tracker.record_list_matches(directory, &selector, self.pending.keys(), delivery_ref);
        }
        for (mailbox, address) in self.pending.clone() {
            let folder = selector.folder(directory, mailbox);
            if !selector.has_rules(mailbox) {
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
                invitation,
            };
            match context.run_sieve(&incoming, folder).await {
                Ok(placed) if placed.is_empty() => {
                    self.pending.remove(&mailbox);
                    if let Err(outcome) = context.preserve_incoming(vec![mailbox], message).await {
                        self.exclude(mailbox, outcome);
                    }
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
        let InvitationTargets { invitation, attendees, private_copies, .. } = targets;
        for delegate in private_copies.iter().filter(|mailbox| !attendees.contains(mailbox)) {
            self.private.extend(self.pending.remove_entry(delegate));
        }
        let (context, placements) = (self.context, &self.placements);
        let is_junk = |placed: &FolderDelivery| {
            placed.destination == DeliveryFolder::SpecialUse(FolderUse::Junk)
        };
        let wanted = self.pending.keys().copied().filter(|mailbox| attendees.contains(mailbox));
        let wanted: Vec<MailboxId> = wanted.collect();
        let schedule = async |mailbox| {
            let is_junk = placements.get(&mailbox).is_some_and(|all| all.iter().all(is_junk));
            (mailbox, context.update_calendar(mailbox, invitation, is_junk).await)
        };
        let mut scheduled = stream::iter(wanted.into_iter().map(schedule))
            .buffer_unordered(MAX_CONCURRENT_CALENDARS);
        while let Some((mailbox, outcome)) = scheduled.next().await {
            let outcome = match outcome {
                Ok((note, needs_mark)) => {
                    if needs_mark {
                        self.private.extend(self.pending.remove_entry(&mailbox));
                    }
                    DeliveryOutcome::Delivered(note)
                }
                Err(error) => {
                    self.pending.remove(&mailbox);
                    store_unavailable(error.to_string())
                }
            };
            self.outcomes.insert(mailbox, outcome);
        }
    }

    /// Keeps a scheduling message that delegates handle out of its owner's Inbox. It is not
    /// discarded, because a delegate's rules or quota can prevent the delivery of the copy.
    fn file_in_trash(&mut self, owner: MailboxId) {
        let inbox = DeliveryFolder::SpecialUse(FolderUse::Inbox);
        let mut placements = self.placements.get_mut(&owner).into_iter().flatten();
        let Some(placed) = placements.find(|placed| placed.destination == inbox) else { return };
        placed.destination = DeliveryFolder::SpecialUse(FolderUse::Trash);
        placed.flags.system |= Flags::SEEN;
        if let Some(DeliveryOutcome::Delivered(note)) = self.outcomes.get_mut(&owner) {
            let reason =
                "The message is in Trash, because only delegates receive meeting messages.";
            *note =
                Some(note.as_ref().map_or(reason.to_owned(), |note| format!("{note} {reason}")));
        }
    }

    async fn deliver_pending(&mut self, message: &Message) {
        if let Err(outcome) = self.commit(message).await {
            self.outcomes.extend(self.pending.keys().map(|mailbox| (*mailbox, outcome.clone())));
        }
    }

    /// Stores the message. An error is the result for all mailboxes that are still pending.
    async fn commit(&mut self, message: &Message) -> Result<(), DeliveryOutcome> {
        let stores = self.context.stores.with_timeout(STORE_TIMEOUT).without_archiving();
        let deferred = |status: &str, text: &str| {
            DeliveryOutcome::Deferred(DeliveryFailure::local(status, text))
        };
        let received = Instruction::collected_late(&Header::parse(&message.0));
        let received = crate::inbound::arrival_time(&self.context.directory, received.flatten());
        for _ in 0..MAX_ROUNDS {
            if self.pending.is_empty() {
                return Ok(());
            }
            match stores
                .in_store(self.target)
                .deliver_repeatable(self.new_delivery(message), received)
                .await
            {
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

    fn new_delivery(&self, message: &Message) -> NewDelivery<FolderDelivery> {
        let local = self.pending.keys().filter_map(|mailbox| self.placements.get(mailbox));
        NewDelivery {
            delivery: self.spooled.delivery,
            envelope: self.spooled.entry.envelope.clone(),
            local: local.flatten().cloned().collect(),
            relay: Vec::new(),
            message: message.clone(),
        }
    }

    fn exclude(&mut self, mailbox: MailboxId, outcome: DeliveryOutcome) {
        self.pending.remove(&mailbox);
        self.outcomes.insert(mailbox, outcome);
    }
}
