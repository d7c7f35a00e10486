//! Finds the iTIP content of a message (RFC 6047), and determines how well its author is
//! authenticated. The calendar service decides what follows from it.

#[cfg(test)]
mod encoding_tests;

use std::sync::Arc;

use posthouse_calendar::{BookingResult, Invitation, MessageOrigin, MtaHooks, unchanged_note};
use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, Directory, MemberStatus};
use posthouse_filter::{
    auth_results::AUTHENTICATED_DOMAIN_FIELD, bayes_training::is_known_correspondent,
};
use posthouse_mime::{
    Header, is_winmail_meeting, may_have_calendar, may_have_winmail, parse_addresses,
};
use posthouse_store::{FolderUse, MailboxId, Message, NewDelivery, OutgoingMessage, SpoolEntry};

use super::{
    QueueContext,
    delivery_id::derive_id,
    dkim::is_locally_submitted,
    retry::{DeliveryFailure, DeliveryOutcome},
    scheduling_order::BEHIND,
};
use crate::{List, legal_hold::preserve};

pub(super) const HOOKS: MtaHooks =
    MtaHooks { is_known_correspondent, is_list_member, derive_id, read_invitation };

fn read_invitation(message: &[u8]) -> Option<Invitation> {
    let text = posthouse_groupware::calendar_text(message)?;
    Invitation::parse(text, origin(&Header::parse(message))?).ok()
}

fn is_list_member(directory: &Directory, list: &str, member: &str) -> bool {
    let list = directory.list_address(list).and_then(|to| List::load(directory, to.group).ok());
    list.is_some_and(|list| list.status(member) == Some(MemberStatus::Subscribed))
}

/// The calendar content of a message.
pub(super) enum ItipContent {
    /// The message has no calendar content.
    Absent,
    /// The content cannot be applied to a calendar. The string is the tracking note.
    Unusable(String),
    Invitation(Arc<Invitation>),
}

impl ItipContent {
    /// Parses the whole message.
    fn parse(message: &[u8]) -> Self {
        let found = match posthouse_groupware::calendar_text(message) {
            Some(text) => match origin(&Header::parse(message)) {
                Some(origin) => Invitation::parse(text, origin),
                None => Err("The message has no From address.".to_owned()),
            },
            None if may_have_winmail(message) && is_winmail_meeting(message) => {
                Err("The meeting request is inside winmail.dat, which only Outlook can read. The \
                     sender must turn off Rich Text format."
                    .to_owned())
            }
            None => return Self::Absent,
        };
        match found {
            Ok(invitation) => Self::Invitation(Arc::new(invitation.with_files_of(message))),
            Err(reason) => Self::Unusable(format!("into the mailbox. {}", unchanged_note(reason))),
        }
    }
}

/// Returns `None` if the message has no From address.
fn origin(header: &Header<'_>) -> Option<MessageOrigin> {
    let first = |name: &str| header.all(name).next().map(|field| header.text(&field));
    let named = |name: &str| {
        let one = parse_addresses(&first(name)?, 1).into_iter().next()?;
        Some(format!("{}@{}", one.mailbox?, one.host?).to_lowercase())
    };
    let from = named("From")?;
    let host = from.rsplit_once('@').map_or("", |(_, host)| host);
    let authenticated_domain = first(AUTHENTICATED_DOMAIN_FIELD)
        .map(|domain| domain.trim().trim_matches('"').to_lowercase());
    let is_authenticated = authenticated_domain.is_some_and(|domain| {
        host == domain || host.strip_suffix(&domain).is_some_and(|rest| rest.ends_with('.'))
    });
    let by_user = is_locally_submitted(header);
    Some(MessageOrigin {
        from,
        sender: named("Sender"),
        is_internal: by_user && !crate::message::may_be_resent(header),
        is_authenticated: is_authenticated && !by_user,
    })
}

fn retry_later(error: impl ToString) -> DeliveryOutcome {
    DeliveryOutcome::StoreUnavailable(DeliveryFailure::local("4.3.0", error.to_string()))
}

impl QueueContext {
    /// Extracts the iTIP content of a message.
    pub(super) async fn parse_invitation(&self, message: &Message) -> ItipContent {
        if !may_have_calendar(&message.0) && !may_have_winmail(&message.0) {
            return ItipContent::Absent;
        }
        let message = message.0.clone();
        self.itip.compute(move || ItipContent::parse(&message)).await.unwrap_or(ItipContent::Absent)
    }

    /// Passes a message to a room. Returns the tracking note if the room's managers receive the
    /// message, and otherwise the result of the delivery.
    pub(super) async fn deliver_to_room(
        &self,
        room: AccountId,
        store: GroupId,
        entry: &SpoolEntry,
        invitation: &Arc<Invitation>,
    ) -> Result<String, DeliveryOutcome> {
        let id = derive_id(&format!("{} {} {} room", store.0, entry.id.0, room.0));
        let (calendar, place) = ((MailboxId(room.0), None), (store, entry.id));
        let booked = match self.order.is_behind(&calendar, place, self.env.clock.monotonic()) {
            true => Err(retry_later(BEHIND)),
            false => self.itip.book(room, invitation, id).await.map_err(retry_later),
        };
        self.order.record(calendar, place, self.env.clock.monotonic(), booked.is_err());
        let BookingResult { is_for_managers, note, replies } = booked?;
        for reply in &replies {
            let sender = (vec![MailboxId(room.0)], FolderUse::Sent);
            let kept = preserve(&self.stores, &self.directory, sender, &reply.message).await;
            kept.map_err(retry_later)?;
        }
        self.queue_replies(store, replies).await.map_err(retry_later)?;
        if is_for_managers { Ok(note) } else { Err(DeliveryOutcome::Delivered(Some(note))) }
    }

    /// Queues the replies in the store of the incoming message, which deduplicates them.
    async fn queue_replies(
        &self,
        store: GroupId,
        mail: Vec<OutgoingMessage>,
    ) -> Result<(), String> {
        for OutgoingMessage { delivery, envelope, recipients: relay, message } in mail {
            let local = Vec::new();
            let new = NewDelivery { delivery, envelope, local, relay, message };
            let spooled = self.stores.in_store(store).deliver_once(new).await;
            spooled.map_err(|error| format!("cannot send the booking response: {error}"))?;
        }
        Ok(())
    }
}
