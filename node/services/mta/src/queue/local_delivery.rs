//! Delivers spooled recipients in local domains, without an MX lookup. These are mailboxes in other
//! stores, mailboxes that were over quota, recipients that need a success DSN, and domains that
//! became local after the message was queued.

mod forwarded_spam;
mod meetings;
mod store_delivery;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use posthouse_calendar::{CalendarError, Invitation};
use posthouse_cluster::GroupId;
use posthouse_directory::{DeliveryTarget, QueuedRecipientFlags, Resolution};
use posthouse_smtp_proto::Reply;
use posthouse_store::{
    CallError, DeliveryId, FolderUse, MailboxId, Message, NewDelivery, QueuedMailbox,
    RecipientKind, RelayRecipient, SpoolEntry, SpoolRecipient, StoreError,
    directive::{MailOrigin, MailOriginKind},
};

use super::{
    QueueContext,
    active::RecipientOutcomes,
    delivery_id::{derive_id, original_delivery},
    imip::ItipContent,
    retry::{DeliveryFailure, DeliveryOutcome},
    scheduling_order::Turn,
};
use crate::{
    legal_hold::preserve,
    mail_flow::{in_place_of, screened},
    mailboxes::parse_remote,
    message::with_delivered_to,
    tracking::DUPLICATE_NOTE,
    unpack::unpack,
};

/// Maximum total size in bytes of the copies of one message that differ only in `Delivered-To`.
/// Above this size the field is omitted.
const MAX_COPY_BYTES: usize = 256 << 20;
/// The timeout for a request to another store. It can be short because the entry is retried soon.
pub(super) const STORE_TIMEOUT: Duration = Duration::from_secs(4);

/// A message from the spool of `store`.
#[derive(Clone, Copy)]
struct SpooledMessage<'a> {
    store: GroupId,
    delivery: DeliveryId,
    entry: &'a SpoolEntry,
    message: &'a Message,
    /// The form that mailboxes receive, if it differs. Forwards and Sieve scripts use the original,
    /// so that its DKIM signatures stay valid.
    unpacked: Option<&'a Message>,
}

/// The resolved destinations of a recipient.
struct LocalRoute<'a> {
    state: &'a SpoolRecipient,
    mailboxes: Vec<MailboxId>,
    relay: Vec<RelayRecipient>,
    /// The mailboxes whose mail goes only elsewhere.
    bypassed: Vec<MailboxId>,
    /// The delegates who also receive an invitation.
    delegates: Vec<MailboxId>,
    /// Those of them whose copy must be marked as private.
    private_copies: Vec<MailboxId>,
    /// Those of `mailboxes` whose owners leave the invitation to their delegates.
    left_to_delegates: Vec<MailboxId>,
    /// The result to report if the delegates could not be determined.
    delegate_error: Option<DeliveryOutcome>,
    /// The tracking note for a meeting message, if it is known before any calendar is read.
    note: Option<String>,
}

/// An invitation and the mailboxes whose calendars it updates. Other mailboxes only receive the
/// message.
#[derive(Clone, Copy)]
struct InvitationTargets<'a> {
    invitation: &'a Arc<Invitation>,
    attendees: &'a BTreeSet<MailboxId>,
    /// The delegates whose copy must be marked as private.
    private_copies: &'a [MailboxId],
    /// The attendees who leave the invitation to their delegates.
    left_to_delegates: &'a [MailboxId],
}

/// The copies of one attendee's invitation.
struct DelegateCopies {
    delegates: Vec<MailboxId>,
    /// Whether they must be marked as private. A delegate's own mailbox may be shared too.
    needs_mark: bool,
    /// Whether the attendee does not need to see the invitation.
    is_left_to_delegates: bool,
}

/// Mailboxes grouped by the value of their `Delivered-To` field.
type MailboxesByAddress = BTreeMap<Option<String>, BTreeMap<MailboxId, String>>;

/// The result for each mailbox. A mailbox that is absent received the message and has no note.
type MailboxOutcomes = HashMap<MailboxId, DeliveryOutcome>;

impl QueueContext {
    /// Delivers to local recipients with one request per store. The delivery id is the same for
    /// every attempt and every route, including forwards, so a mailbox gets the message once.
    pub(super) async fn deliver_local<'a>(
        &self,
        (store, entry): (GroupId, &SpoolEntry),
        states: Vec<&'a SpoolRecipient>,
        message: &Message,
        turn: Arc<Turn>,
    ) -> RecipientOutcomes<'a> {
        let delivery = original_delivery(store, entry, message);
        let spooled = SpooledMessage { store, delivery, entry, message, unpacked: None };
        let itip = self.parse_invitation(message).await;
        let (mut routes, mut results) = (Vec::new(), Vec::new());
        for state in states {
            match self.route_or_complete(spooled, state, &itip).await {
                Ok(route) => routes.push(route),
                Err(outcome) => results.push((state, outcome)),
            }
        }
        let attending = routes.iter().filter(|route| route.note.is_none());
        let attendees = attending.flat_map(|route| &route.mailboxes).copied().collect();
        let invitation = match &itip {
            ItipContent::Invitation(invitation) => Some(invitation),
            ItipContent::Unusable(_) | ItipContent::Absent => None,
        };
        let mut by_store = self.group_by_store(&mut routes, invitation).await;
        let meetings = invitation.map(|one| self.meetings((store, entry.id), one, &attendees));
        let behind = meetings.iter().flat_map(|all| all.hold_back(&mut by_store));
        let mut outcomes: MailboxOutcomes = behind.collect();
        let private_copies: Vec<_> =
            routes.iter().flat_map(|route| &route.private_copies).copied().collect();
        let left_to_delegates: Vec<_> =
            routes.iter().flat_map(|route| &route.left_to_delegates).copied().collect();
        let targets = invitation.map(|invitation| InvitationTargets {
            invitation,
            attendees: &attendees,
            private_copies: &private_copies,
            left_to_delegates: &left_to_delegates,
        });
        let (unpacked, note) = unpack(&self.directory, &message.0)
            .await
            .map(|unpacked| (Message(unpacked.message.into()), unpacked.note))
            .unzip();
        let for_mailboxes = SpooledMessage { unpacked: unpacked.as_ref(), ..spooled };
        outcomes.extend(self.deliver_copies(for_mailboxes, by_store, targets).await);
        if let Some(meetings) = meetings {
            meetings.record(&outcomes);
        }
        drop(turn);
        if let Some(invitation) = invitation {
            self.itip.refresh_attendees(invitation, &attendees).await;
        }
        for route in routes {
            let (state, note) = (route.state, note.filter(|_| !route.mailboxes.is_empty()));
            let outcome = self.complete_route(spooled, route, &outcomes).await;
            results.push((state, with_note(outcome, note)));
        }
        results
    }

    /// Returns the route of a recipient, or its final result if it needs none. That is the case for
    /// a sent copy, for a room that handles the invitation itself, and for an invalid address.
    async fn route_or_complete<'a>(
        &self,
        spooled: SpooledMessage<'_>,
        state: &'a SpoolRecipient,
        itip: &ItipContent,
    ) -> Result<LocalRoute<'a>, DeliveryOutcome> {
        let SpooledMessage { store, delivery, entry, message, .. } = spooled;
        let mut recipient = state.recipient.clone();
        if let RecipientKind::SentCopy(mailbox) = state.recipient.kind() {
            let copy = (mailbox, recipient.address);
            return Err(self.save_sent_copy((delivery, entry), copy, message).await);
        }
        recipient.address = self.current_address(entry, &recipient.address);
        if let Some(outcome) = self.deliver_to_list((store, entry), &recipient, message).await {
            return Err(outcome);
        }
        let note = match itip {
            ItipContent::Invitation(invitation) => {
                match self.itip.room_for_address(&recipient.address) {
                    Some(room) => {
                        self.preserve_incoming(vec![MailboxId(room.0)], message).await?;
                        Some(self.deliver_to_room(room, store, entry, invitation).await?)
                    }
                    None => None,
                }
            }
            ItipContent::Unusable(reason) => Some(reason.clone()),
            ItipContent::Absent => None,
        };
        let mut route = self.route(entry, state).map_err(DeliveryOutcome::Failed)?;
        self.preserve_incoming(std::mem::take(&mut route.bypassed), message).await?;
        if let ItipContent::Invitation(invitation) = itip
            && let Some(address) = delivered_to_address(&state.recipient)
            && let Some(organizer) = invitation.excluded_member(&self.directory, &address)
        {
            route.mailboxes.retain(|mailbox| mailbox.0 != organizer.0);
        }
        Ok(LocalRoute { note, ..route })
    }

    /// Keeps a message that these mailboxes do not receive in those that are on hold.
    async fn preserve_incoming(
        &self,
        mailboxes: Vec<MailboxId>,
        message: &Message,
    ) -> Result<(), DeliveryOutcome> {
        let kept = preserve(&self.stores, &self.directory, (mailboxes, FolderUse::Inbox), message);
        kept.await.map_err(|error| store_error_outcome(&error))
    }

    /// Adds the delegates to the routes of an invitation, and groups all mailboxes by store.
    async fn group_by_store(
        &self,
        routes: &mut [LocalRoute<'_>],
        invitation: Option<&Arc<Invitation>>,
    ) -> BTreeMap<GroupId, MailboxesByAddress> {
        let mut by_store: BTreeMap<GroupId, MailboxesByAddress> = BTreeMap::new();
        let mut reached: BTreeSet<MailboxId> =
            routes.iter().flat_map(|route| &route.mailboxes).copied().collect();
        for route in routes {
            if let Some(invitation) = invitation.filter(|_| route.note.is_none()) {
                let mut all = Vec::new();
                for own in &route.mailboxes {
                    match self.delegate_copies(*own, invitation).await {
                        Ok(DelegateCopies { delegates, needs_mark, is_left_to_delegates }) => {
                            // A delegate's only copy may stand for the delegate or another owner.
                            let is_new = |one| !reached.contains(one) && !all.contains(one);
                            if is_left_to_delegates && delegates.iter().all(is_new) {
                                route.left_to_delegates.push(*own);
                            }
                            if needs_mark {
                                route.private_copies.extend(&delegates);
                            }
                            all.extend(delegates);
                        }
                        Err(error) => {
                            route.delegate_error = Some(store_unavailable(error.to_string()))
                        }
                    }
                }
                route.delegates =
                    all.into_iter().filter(|delegate| reached.insert(*delegate)).collect();
            }
            let recipient = &route.state.recipient;
            for mailbox in route.mailboxes.iter().chain(&route.delegates) {
                let of_store = by_store.entry(self.stores.store_of(*mailbox)).or_default();
                let same = of_store.entry(delivered_to_address(recipient)).or_default();
                same.insert(*mailbox, recipient.address.clone());
            }
        }
        by_store
    }

    async fn delegate_copies(
        &self,
        owner: MailboxId,
        invitation: &Arc<Invitation>,
    ) -> Result<DelegateCopies, CalendarError> {
        let delegates = self.itip.delegates(owner, invitation).await?;
        let needs_mark = !delegates.is_empty()
            && self.itip.is_private_only_in_calendar(owner, invitation).await?;
        let is_left_to_delegates =
            self.itip.is_left_to_delegates(owner, invitation, &delegates).await?;
        Ok(DelegateCopies { delegates, needs_mark, is_left_to_delegates })
    }

    /// Delivers to all stores concurrently, with one copy for each `Delivered-To` address.
    async fn deliver_copies(
        &self,
        spooled: SpooledMessage<'_>,
        by_store: BTreeMap<GroupId, MailboxesByAddress>,
        invitation: Option<InvitationTargets<'_>>,
    ) -> MailboxOutcomes {
        let message = spooled.message;
        let copies = by_store.values().flat_map(BTreeMap::keys).collect::<BTreeSet<_>>().len();
        let size = message.0.len() + spooled.unpacked.map_or(0, |unpacked| unpacked.0.len());
        let adds_field = copies.saturating_mul(size) <= MAX_COPY_BYTES;
        let deliveries = by_store.into_iter().map(|(target, by_address)| async move {
            let mut outcomes = MailboxOutcomes::new();
            for (address, mailboxes) in by_address {
                let address = address.as_deref();
                let copy_of = |message: &Message| {
                    let copy = with_delivered_to(&message.0, address.filter(|_| adds_field));
                    copy.map_or_else(|| message.clone(), |copy| Message(copy.into()))
                };
                let (copy, unpacked) = (copy_of(message), spooled.unpacked.map(copy_of));
                let copy =
                    SpooledMessage { message: &copy, unpacked: unpacked.as_ref(), ..spooled };
                outcomes.extend(
                    self.deliver_to_store(target, copy, address, mailboxes, invitation).await,
                );
            }
            outcomes
        });
        join_all(deliveries).await.into_iter().flatten().collect()
    }

    /// Returns the result of a route. Its remote targets get the message only after all its
    /// mailboxes have received it.
    async fn complete_route(
        &self,
        spooled: SpooledMessage<'_>,
        mut route: LocalRoute<'_>,
        outcomes: &MailboxOutcomes,
    ) -> DeliveryOutcome {
        let own = || route.mailboxes.iter().filter_map(|mailbox| outcomes.get(mailbox));
        let mut copies = route.delegates.iter().filter_map(|mailbox| outcomes.get(mailbox));
        // A delegate's full mailbox is not reported to the sender.
        let waiting =
            copies.find(|outcome| matches!(outcome, DeliveryOutcome::StoreUnavailable(_)));
        let waiting = waiting.or(route.delegate_error.as_ref()).cloned();
        if let Some(failed) = own().find(|one| !matches!(one, DeliveryOutcome::Delivered(_))) {
            return failed.clone();
        }
        let recipient = &route.state.recipient;
        let held = match self.hold_forwarded_spam(spooled, recipient, &mut route.relay).await {
            Ok(note) => note,
            Err(failure) => return DeliveryOutcome::Deferred(failure),
        };
        match self.forward(spooled, &route).await {
            DeliveryOutcome::Delivered(_) => {
                let note =
                    held.or(route.note).or_else(|| combined_notes(&route.mailboxes, outcomes));
                waiting.unwrap_or(DeliveryOutcome::Delivered(note))
            }
            other => other,
        }
    }

    fn route<'a>(
        &self,
        entry: &SpoolEntry,
        state: &'a SpoolRecipient,
    ) -> Result<LocalRoute<'a>, DeliveryFailure> {
        let recipient = &state.recipient;
        let resolution = self.resolve(entry, recipient);
        if resolution.limit.is_some() {
            return Err(DeliveryFailure::local("5.4.6", "alias or forwarding loop"));
        }
        let (mailboxes, relay, delegates) = (Vec::new(), Vec::new(), Vec::new());
        let mut route = LocalRoute {
            state,
            mailboxes,
            relay,
            bypassed: resolution.diverted.iter().map(|user| MailboxId(user.0)).collect(),
            delegates,
            private_copies: Vec::new(),
            left_to_delegates: Vec::new(),
            delegate_error: None,
            note: None,
        };
        for target in resolution.targets {
            // If local delivery was chosen at acceptance, the mail is not redirected to the old
            // server of a migration.
            let target =
                if recipient.is_mailbox() { target } else { self.redirect_if_unmigrated(target) };
            match target {
                DeliveryTarget::Mailbox(account) => route.mailboxes.push(MailboxId(account.0)),
                DeliveryTarget::Remote(address) if parse_remote(&address).is_some() => {
                    route.relay.push(in_place_of(recipient, address, recipient.notify()));
                }
                DeliveryTarget::Remote(_) => {}
            }
        }
        route.bypassed.retain(|mailbox| !route.mailboxes.contains(mailbox));
        if route.mailboxes.is_empty() && route.relay.is_empty() {
            if resolution.left {
                let (_, status, text) = Reply::RecipientHasLeft.parts();
                return Err(DeliveryFailure::local(status, text));
            }
            return Err(DeliveryFailure::local("5.1.1", "the mailbox does not exist"));
        }
        Ok(route)
    }

    /// Returns the present address of the account that `address` named at acceptance.
    fn current_address(&self, entry: &SpoolEntry, address: &str) -> String {
        let updated = self.directory.updated_address(address, entry.accepted);
        updated
            .or_else(|| self.updated_service_address(entry, address))
            .unwrap_or_else(|| address.to_owned())
    }

    /// Resolves the recipient against the current directory, but keeps the decisions that were made
    /// at acceptance.
    fn resolve(&self, entry: &SpoolEntry, recipient: &RelayRecipient) -> Resolution {
        let address = &self.current_address(entry, &recipient.address);
        match recipient.kind() {
            RecipientKind::Mailbox(QueuedMailbox { policy_applied, by_id, .. }) => {
                self.directory.resolve_user(address, QueuedRecipientFlags { policy_applied, by_id })
            }
            _ => self.directory.resolve(address),
        }
    }

    /// Returns the delivery id for a message forwarded by a local address. It differs from the
    /// original id but has the same log id.
    fn forward_id(&self, delivery: DeliveryId, address: &str) -> DeliveryId {
        let whole = derive_id(&format!("{:032x} {address}", delivery.0));
        const LOW: u128 = u64::MAX as u128;
        DeliveryId((delivery.0 & !LOW) | (whole.0 & LOW))
    }

    /// Forwards to the remote targets of a local address by adding an entry to the same spool.
    async fn forward(
        &self,
        spooled: SpooledMessage<'_>,
        route: &LocalRoute<'_>,
    ) -> DeliveryOutcome {
        let SpooledMessage { store, delivery, entry, message, .. } = spooled;
        if route.relay.is_empty() {
            return DeliveryOutcome::Delivered(None);
        }
        let address = &route.state.recipient.address;
        let mut relay = route.relay.clone();
        // The forward of a mailbox is newer than the message, so no rule has seen its targets.
        if route.state.recipient.is_mailbox() {
            let via = Some(address.clone());
            let origin = MailOrigin { kind: MailOriginKind::Forward, author: None, via };
            relay = screened(&self.directory, origin, relay);
        }
        let new = NewDelivery {
            delivery: self.forward_id(delivery, address),
            envelope: entry.envelope.clone(),
            local: Vec::new(),
            relay,
            message: message.clone(),
        };
        match self.stores.without_archiving().in_store(store).deliver_once(new).await {
            Ok(()) => DeliveryOutcome::Delivered(None),
            Err(error) => store_error_outcome(&error),
        }
    }
}

/// Appends a sentence to the tracking note of a successful delivery.
fn with_note(outcome: DeliveryOutcome, sentence: Option<&str>) -> DeliveryOutcome {
    let (DeliveryOutcome::Delivered(note), Some(sentence)) = (&outcome, sentence) else {
        return outcome;
    };
    let note = note.as_deref().unwrap_or("into the mailbox.");
    DeliveryOutcome::Delivered(Some(format!("{note} {sentence}")))
}

/// Combines the results of one recipient, which may be a group, into a tracking note.
fn combined_notes(mailboxes: &[MailboxId], outcomes: &MailboxOutcomes) -> Option<String> {
    let notes = mailboxes.iter().map(|mailbox| match outcomes.get(mailbox)? {
        DeliveryOutcome::Delivered(note) => note.as_deref(),
        _ => None,
    });
    let mut notes: BTreeSet<Option<&str>> = notes.collect();
    // The note would deny the delivery to the other members.
    if notes.len() > 1 {
        notes.remove(&Some(DUPLICATE_NOTE));
    }
    let notes: Vec<&str> = notes.into_iter().flatten().collect();
    (!notes.is_empty())
        .then(|| format!("into the mailbox. {}", notes.join(" For other recipients: ")))
}

/// Returns the address for the `Delivered-To` field, if the mailbox should get one.
fn delivered_to_address(recipient: &RelayRecipient) -> Option<String> {
    match recipient.kind() {
        RecipientKind::Mailbox(mailbox) => mailbox.delivered_to.map(str::to_owned),
        _ => Some(recipient.address.clone()),
    }
}

fn store_unavailable(text: String) -> DeliveryOutcome {
    DeliveryOutcome::StoreUnavailable(DeliveryFailure::local("4.3.0", text))
}

pub(super) fn store_error_outcome(error: &CallError) -> DeliveryOutcome {
    let failure = DeliveryFailure::local("4.3.0", error.to_string());
    match error {
        CallError::Failed(StoreError::Unavailable(_) | StoreError::Unreachable(_)) => {
            DeliveryOutcome::StoreUnavailable(failure)
        }
        CallError::Failed(StoreError::Storage(_) | StoreError::Damaged(_)) => {
            DeliveryOutcome::Deferred(failure)
        }
        CallError::Refused(refusal) => {
            tracing::error!(target: "error", %refusal, "the store rejected a message");
            DeliveryOutcome::Deferred(failure)
        }
    }
}
