//! Delivers spooled recipients in local domains, without an MX lookup. These are mailboxes in other
//! stores, mailboxes that were over quota, recipients that need a success DSN, and domains that
//! became local after the message was queued.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use futures_util::{StreamExt, future::join_all, stream};
use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, Resolution, Target, Waiting};
use posthouse_filter::rules::has_rules;
use posthouse_store::{
    DeliveryId, FolderUse, LocalRecipient, MailboxId, Message, Place, Placed, Refusal,
    RelayRecipient, Request, Response, SpoolEntry, SpoolRecipient, StoreError,
};

use super::{
    SenderContext,
    meetings::{Booked, Found, Invitation},
    outcome::{Failure, Outcome},
    sorting::Arriving,
    work::Results,
};
use crate::{
    codec::Reply,
    message::with_delivered_to,
    serve::{MAILBOX, NAMED, Placing, SENT, SETTLED, create_mailboxes, parse_remote},
};

/// Maximum number of calendars that process an invitation concurrently.
const CALENDARS: usize = 16;
/// Maximum number of rounds of creating mailboxes and excluding those that cannot accept the
/// message at the moment.
const MAX_ROUNDS: u32 = 6;
/// Maximum total size in bytes of the copies of one message that differ only in `Delivered-To`.
/// Above this size the field is omitted.
const MAX_COPIES: usize = 256 << 20;
/// The cluster level from which all nodes derive the id of a forwarded message with the original's
/// log id.
const ONE_NAME: u32 = 7;
/// The timeout for a request to another store. It can be short because the entry is retried soon.
pub(super) const PATIENCE: Duration = Duration::from_secs(4);

/// The resolved destinations of a recipient.
struct Route<'a> {
    state: &'a SpoolRecipient,
    mailboxes: Vec<MailboxId>,
    relay: Vec<RelayRecipient>,
    /// The delegates who also receive an invitation.
    copies: Vec<MailboxId>,
    /// The result to report if the delegates could not be determined.
    undecided: Option<Outcome>,
    /// The tracking note for a meeting message, if it is known before any calendar is read.
    note: Option<String>,
}

/// An invitation and the mailboxes whose calendars it updates. Other mailboxes only receive the
/// message.
type Planned<'a> = Option<(&'a Arc<Invitation>, &'a BTreeSet<MailboxId>)>;

/// Mailboxes grouped by the value of their `Delivered-To` field.
type ByAddress = BTreeMap<Option<String>, BTreeMap<MailboxId, String>>;

/// The result for each mailbox. A mailbox that is absent received the message and has no note.
type Refused = HashMap<MailboxId, Outcome>;

impl SenderContext {
    /// Delivers to local recipients with one request per store. The delivery id is the same for
    /// every attempt and every route, so a crash before the result is recorded cannot cause a
    /// duplicate.
    pub(super) async fn deliver_here<'a>(
        &self,
        store: GroupId,
        entry: &SpoolEntry,
        states: Vec<&'a SpoolRecipient>,
        message: &Message,
    ) -> Results<'a> {
        let delivery = delivery(store, entry);
        let (mut routes, mut results) = (Vec::new(), Vec::new());
        let mut by_store: BTreeMap<GroupId, ByAddress> = BTreeMap::new();
        let (invitation, unread) = match self.invitation(message).await {
            Found::Invitation(invitation) => (Some(invitation), None),
            Found::Unread(why) => (None, Some(why)),
            Found::Nothing => (None, None),
        };
        let mut guests = BTreeSet::new();
        for state in states {
            if state.recipient.notify & SENT != 0 {
                results.push((
                    state,
                    self.keep_sent((delivery, entry), &state.recipient, message).await,
                ));
                continue;
            }
            let mut note = unread.clone();
            if let Some(invitation) = &invitation
                && let Some(room) = self.booked_room(&state.recipient.address)
            {
                match self.book(room, (store, entry), invitation).await {
                    Booked::Done(outcome) => {
                        results.push((state, outcome));
                        continue;
                    }
                    Booked::ForManagers(why) => note = Some(why),
                }
            }
            match self.route(state) {
                Ok(route) => {
                    guests.extend(route.mailboxes.iter().filter(|_| note.is_none()));
                    routes.push(Route { note, ..route });
                }
                Err(failure) => results.push((state, Outcome::Failed(failure))),
            }
        }
        let mut reached: BTreeSet<MailboxId> =
            routes.iter().flat_map(|route| &route.mailboxes).copied().collect();
        for route in &mut routes {
            if let Some(invitation) = invitation.as_ref().filter(|_| route.note.is_none()) {
                let mut all = Vec::new();
                for own in &route.mailboxes {
                    match self.deputies(*own, invitation).await {
                        Ok(deputies) => all.extend(deputies),
                        Err(error) => {
                            route.undecided = Some(Outcome::Waiting(Failure::own("4.3.0", error)));
                        }
                    }
                }
                route.copies = all.into_iter().filter(|deputy| reached.insert(*deputy)).collect();
            }
            let recipient = &route.state.recipient;
            for mailbox in route.mailboxes.iter().chain(&route.copies) {
                let of_store = by_store.entry(self.stores.store_of(*mailbox)).or_default();
                let same = of_store.entry(came_by(recipient)).or_default();
                same.insert(*mailbox, recipient.address.clone());
            }
        }
        let copies = by_store.values().flat_map(BTreeMap::keys).collect::<BTreeSet<_>>().len();
        let own = copies.saturating_mul(message.0.len()) <= MAX_COPIES;
        let invitation = invitation.as_ref().map(|invitation| (invitation, &guests));
        let hand_overs = by_store.into_iter().map(async |(target, by_address)| {
            let mut refused = Refused::new();
            for (address, mailboxes) in by_address {
                let address = address.filter(|_| own);
                let copy = with_delivered_to(&message.0, address.as_deref());
                let copy = copy.map_or_else(|| message.clone(), |copy| Message(copy.into()));
                let copy = (&copy, invitation);
                refused.extend(self.hand_over(target, (delivery, entry), mailboxes, copy).await);
            }
            refused
        });
        let refused: Refused = join_all(hand_overs).await.into_iter().flatten().collect();
        for route in routes {
            let own = || route.mailboxes.iter().filter_map(|mailbox| refused.get(mailbox));
            let mut copies = route.copies.iter().filter_map(|mailbox| refused.get(mailbox));
            // A delegate's full mailbox is not reported to the sender.
            let waiting = copies.find(|outcome| matches!(outcome, Outcome::Waiting(_)));
            let waiting = waiting.or(route.undecided.as_ref()).cloned();
            let failed = own().find(|one| !matches!(one, Outcome::Delivered(_)));
            let outcome = match failed {
                Some(outcome) => outcome.clone(),
                None => match self.forward(store, (delivery, entry), &route, message).await {
                    Outcome::Delivered(_) => {
                        let note = route.note.or_else(|| notes(own()));
                        waiting.unwrap_or(Outcome::Delivered(note))
                    }
                    other => other,
                },
            };
            results.push((route.state, outcome));
        }
        results
    }

    fn route<'a>(&self, state: &'a SpoolRecipient) -> Result<Route<'a>, Failure> {
        let given = &state.recipient;
        let resolution = self.resolve(given);
        if resolution.limit.is_some() {
            return Err(Failure::own("5.4.6", "the address leads round in circles"));
        }
        let (mailboxes, relay, copies) = (Vec::new(), Vec::new(), Vec::new());
        let mut route = Route { state, mailboxes, relay, copies, undecided: None, note: None };
        for target in resolution.targets {
            // The local mailboxes may already have been determined at acceptance.
            let target = if given.notify & MAILBOX == 0 { self.or_there(target) } else { target };
            match target {
                Target::Mailbox(account) => route.mailboxes.push(MailboxId(account.0)),
                Target::Remote(address) if parse_remote(&address).is_some() => {
                    let notify = given.notify & !(MAILBOX | SETTLED | NAMED);
                    route.relay.push(RelayRecipient { address, notify, ..given.clone() });
                }
                Target::Remote(_) => {}
            }
        }
        if route.mailboxes.is_empty() && route.relay.is_empty() {
            if resolution.left {
                let (_, status, text) = Reply::HasLeft.parts();
                return Err(Failure::own(status, text));
            }
            return Err(Failure::own("5.1.1", "there is no such mailbox"));
        }
        Ok(route)
    }

    /// Resolves the recipient against the current directory, but keeps the decisions that were made
    /// at acceptance.
    fn resolve(&self, given: &RelayRecipient) -> Resolution {
        if given.notify & MAILBOX == 0 {
            return self.directory.resolve(&given.address);
        }
        let is = |bit| given.notify & bit != 0;
        let waiting = Waiting { settled: is(SETTLED), named: is(NAMED) };
        self.directory.resolve_user(&given.address, waiting)
    }

    /// Delivers to the mailboxes of one store.
    async fn hand_over(
        &self,
        target: GroupId,
        (delivery, entry): (DeliveryId, &SpoolEntry),
        mut mailboxes: BTreeMap<MailboxId, String>,
        (message, invitation): (&Message, Planned<'_>),
    ) -> Refused {
        let mut refused = Refused::new();
        let stores = self.stores.patient(PATIENCE).passing_on();
        let placing = Placing::of(&message.0);
        let mut places: HashMap<MailboxId, Vec<Placed>> = HashMap::new();
        if let Some(history) = &self.history {
            let of = (delivery, &entry.envelope, self.env.clock.now());
            history.note_lists(&self.directory, &placing, mailboxes.keys(), of);
        }
        for (mailbox, address) in mailboxes.clone() {
            if !has_rules(&self.directory, AccountId(mailbox.0)) {
                let folder = placing.folder(&self.directory, mailbox);
                let recipient = LocalRecipient { mailbox, address };
                places.insert(mailbox, vec![Placed::plain(recipient, folder)]);
                continue;
            }
            let arriving =
                Arriving { store: target, delivery, entry, mailbox, address: &address, message };
            match self.sort(&arriving).await {
                Ok(placed) if placed.is_empty() => {
                    mailboxes.remove(&mailbox);
                }
                Ok(placed) => {
                    places.insert(mailbox, placed);
                }
                Err(error) => {
                    mailboxes.remove(&mailbox);
                    refused.insert(mailbox, Outcome::Waiting(Failure::own("4.3.0", error)));
                }
            }
        }
        if let Some((invitation, guests)) = invitation {
            let is_junk = |placed: &Placed| placed.place == Place::Use(FolderUse::Junk);
            let wanted = mailboxes.keys().copied().filter(|mailbox| guests.contains(mailbox));
            let wanted: Vec<MailboxId> = wanted.collect();
            let schedule = async |mailbox| {
                let is_junk = places.get(&mailbox).is_some_and(|all| all.iter().all(is_junk));
                (mailbox, self.schedule(mailbox, invitation, is_junk).await)
            };
            let mut scheduled =
                stream::iter(wanted.into_iter().map(schedule)).buffer_unordered(CALENDARS);
            while let Some((mailbox, outcome)) = scheduled.next().await {
                let outcome = outcome.map(Outcome::Delivered).unwrap_or_else(|error| {
                    mailboxes.remove(&mailbox);
                    Outcome::Waiting(Failure::own("4.3.0", error))
                });
                refused.insert(mailbox, outcome);
            }
        }
        for _ in 0..MAX_ROUNDS {
            if mailboxes.is_empty() {
                return refused;
            }
            let local = mailboxes.keys().filter_map(|mailbox| places.get(mailbox));
            let local = local.flatten().cloned().collect();
            let request = Request::DeliverTo {
                delivery,
                envelope: entry.envelope.clone(),
                local,
                relay: Vec::new(),
                message: message.clone(),
            };
            let mut leave_out = |mailbox: MailboxId, outcome: Outcome| {
                mailboxes.remove(&mailbox);
                refused.insert(mailbox, outcome);
            };
            match stores.request_in(target, request).await {
                Ok(Response::Accepted { .. }) => return refused,
                Ok(Response::Refused(Refusal::NoSuchMailbox(_))) => {
                    let all = mailboxes.keys().copied();
                    if let Err(error) = create_mailboxes(&stores, &self.directory, all).await {
                        refused.extend(mailboxes.into_keys().map(|m| (m, out_of_reach(&error))));
                        return refused;
                    }
                }
                Ok(Response::Refused(Refusal::OverQuota(full))) => {
                    let failure = Failure::own("4.2.2", "the mailbox is full");
                    for mailbox in full {
                        leave_out(mailbox, Outcome::Deferred(failure.clone()));
                    }
                }
                Ok(Response::Refused(
                    refusal @ (Refusal::Moving(mailbox) | Refusal::Moved { mailbox, .. }),
                )) => {
                    let failure = Failure::own("4.3.0", refusal.to_string());
                    leave_out(mailbox, Outcome::Waiting(failure));
                }
                Ok(other) => {
                    tracing::error!(target: "error", ?other, "the store refused a message");
                    let failure = Failure::own("4.3.0", "the store refused the message");
                    let outcome = Outcome::Deferred(failure);
                    refused.extend(mailboxes.into_keys().map(|m| (m, outcome.clone())));
                    return refused;
                }
                Err(error) => {
                    refused.extend(mailboxes.into_keys().map(|m| (m, out_of_reach(&error))));
                    return refused;
                }
            }
        }
        let failure = Failure::own("4.3.0", "the mailbox cannot be made");
        refused.extend(mailboxes.into_keys().map(|m| (m, Outcome::Deferred(failure.clone()))));
        refused
    }

    /// Returns the delivery id for a message forwarded by a local address. It differs from the
    /// original id but has the same log id.
    fn forwarded(&self, delivery: DeliveryId, address: &str) -> DeliveryId {
        let whole = derived(&format!("{:032x} {address}", delivery.0));
        if self.stores.level() < ONE_NAME {
            // Another node may attempt the same forward with an older release.
            return whole;
        }
        const LOW: u128 = u64::MAX as u128;
        DeliveryId((delivery.0 & !LOW) | (whole.0 & LOW))
    }

    /// Forwards to the remote targets of a local address by adding an entry to the same spool.
    async fn forward(
        &self,
        store: GroupId,
        (delivery, entry): (DeliveryId, &SpoolEntry),
        route: &Route<'_>,
        message: &Message,
    ) -> Outcome {
        if route.relay.is_empty() {
            return Outcome::Delivered(None);
        }
        let address = &route.state.recipient.address;
        let request = Request::DeliverOnce {
            delivery: self.forwarded(delivery, address),
            envelope: entry.envelope.clone(),
            local: Vec::new(),
            relay: route.relay.clone(),
            message: message.clone(),
        };
        match self.stores.passing_on().request_in(store, request).await {
            Ok(Response::Accepted { .. }) => Outcome::Delivered(None),
            Ok(other) => {
                tracing::error!(target: "error", ?other, "the store refused a message");
                Outcome::Deferred(Failure::own("4.3.0", "the store refused the message"))
            }
            Err(error) => out_of_reach(&error),
        }
    }
}

/// Combines the calendar results of one recipient, which may be a group, into a tracking note.
fn notes<'a>(outcomes: impl Iterator<Item = &'a Outcome>) -> Option<String> {
    let notes = outcomes.filter_map(|outcome| match outcome {
        Outcome::Delivered(note) => note.as_deref(),
        _ => None,
    });
    let notes: Vec<&str> = notes.collect::<BTreeSet<_>>().into_iter().collect();
    (!notes.is_empty()).then(|| format!("into the mailbox. {}", notes.join(" For others: ")))
}

/// Returns the address for the `Delivered-To` field, if the mailbox should get one. If aliases were
/// expanded at acceptance, the address is stored as the original recipient.
fn came_by(recipient: &RelayRecipient) -> Option<String> {
    match recipient.notify & MAILBOX {
        0 => Some(recipient.address.clone()),
        _ => recipient.original.as_ref()?.strip_prefix("rfc822;").map(str::to_owned),
    }
}

/// Returns the delivery id of an entry.
pub(super) fn delivery(store: GroupId, entry: &SpoolEntry) -> DeliveryId {
    entry.delivery.unwrap_or_else(|| derived(&format!("{} {}", store.0, entry.id.0)))
}

pub(super) fn out_of_reach(error: &StoreError) -> Outcome {
    let failure = Failure::own("4.3.0", error.to_string());
    match error {
        StoreError::Unavailable(_) | StoreError::OutOfReach(_) => Outcome::Waiting(failure),
        StoreError::Storage(_) | StoreError::Damaged(_) => Outcome::Deferred(failure),
    }
}

/// Derives a delivery id from `text` with 128-bit FNV-1a, which is stable across restarts.
pub(super) fn derived(text: &str) -> DeliveryId {
    const PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;
    const BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    DeliveryId(text.bytes().fold(BASIS, |hash, byte| (hash ^ u128::from(byte)).wrapping_mul(PRIME)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_derived_from_the_same_is_the_same() {
        assert_eq!(derived("1 7"), derived("1 7"));
        for other in ["1 8", "2 7", "17", ""] {
            assert_ne!(derived("1 7"), derived(other));
        }
    }
}
