//! Finds the messages in a request and applies the archive rules to each, so that no caller of
//! [`crate::Stores`] can bypass the archive.

use std::{net::IpAddr, sync::Arc};

use serde::{Deserialize, Serialize};

use super::ArchiveEnvelope;
use crate::{
    Actor, Call, DeliveryId, LocalRecipient, MailboxId, ObjectChange, RelayRecipient, Request,
    StoreLocator, SubmissionChange,
};

/// A destination to which a recipient address resolves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecipientTarget {
    Mailbox(MailboxId),
    Address(String),
}

/// An envelope recipient with its destinations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedRecipient {
    /// The address as the sender gave it.
    pub address: String,
    /// The destinations, or an empty list if the address has not been resolved yet.
    pub targets: Vec<RecipientTarget>,
}

/// Facts about a message that are known where it is accepted but are not part of the request.
#[derive(Clone, Debug, Default)]
pub struct Provenance {
    /// The client's IP address, or `None` if the server generated the message.
    pub client: Option<IpAddr>,
    /// The sending account, followed by the authenticated user if that is a different account.
    pub authenticated: Vec<MailboxId>,
    /// All envelope recipients.
    pub recipients: Vec<ResolvedRecipient>,
}

/// A message that is about to be accepted.
#[derive(Clone, Copy, Debug)]
pub struct IncomingMessage<'a> {
    pub delivery: DeliveryId,
    /// The MAIL FROM address.
    pub sender: &'a str,
    pub provenance: &'a Provenance,
    pub message: &'a [u8],
}

/// Selects one message of a request for archiving.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ArchiveCapture {
    /// The zero-based index of the message within the request.
    pub message: u32,
    pub envelope: ArchiveEnvelope,
}

/// The origin of the messages in a caller's requests.
#[derive(Clone, Default)]
pub(crate) enum MessageOrigin {
    /// New messages that the server generated.
    #[default]
    Generated,
    /// New messages with the given provenance.
    Received(Arc<Provenance>),
    /// Messages that were accepted earlier and are not archived again.
    AlreadyAccepted,
}

/// A message in a request, with its recipients.
struct RequestMessage<'a> {
    /// The zero-based index of the message within the request.
    index: usize,
    delivery: DeliveryId,
    sender: &'a str,
    message: &'a [u8],
    local: Vec<&'a LocalRecipient>,
    relay: &'a [RelayRecipient],
}

impl MessageOrigin {
    /// Returns the messages of a call that must be archived.
    pub(crate) fn captures(&self, call: &Call, locate: &dyn StoreLocator) -> Vec<ArchiveCapture> {
        let capture = |found: RequestMessage<'_>| {
            let RequestMessage { index, delivery, sender, message, local, relay } = found;
            let provenance = match self {
                Self::AlreadyAccepted => return None,
                _ if !locate.is_archiving_enabled() => return None,
                Self::Received(provenance) => provenance.as_ref(),
                Self::Generated => &provenance(&call.request, &local, relay),
            };
            let envelope = locate.archive_envelope(&IncomingMessage {
                delivery,
                sender,
                provenance,
                message,
            })?;
            Some(ArchiveCapture { message: index as u32, envelope })
        };
        messages(call).into_iter().filter_map(capture).collect()
    }
}

/// Returns the messages that a call delivers or queues.
fn messages<'a>(call: &'a Call) -> Vec<RequestMessage<'a>> {
    let only =
        |delivery, sender: &'a str, message: &'a [u8], local, relay: &'a [RelayRecipient]| {
            vec![RequestMessage { index: 0, delivery, sender, message, local, relay }]
        };
    // A message without its own delivery id uses the request id.
    let by_request = DeliveryId(call.id.0);
    match &call.request {
        Request::Deliver { envelope, local, relay, message } => {
            only(by_request, &envelope.sender, &message.0, local.iter().collect(), relay)
        }
        Request::DeliverOnce { delivery, envelope, local, relay, message } => {
            only(*delivery, &envelope.sender, &message.0, local.iter().collect(), relay)
        }
        Request::DeliverTo { delivery, envelope, local, relay, message } => {
            let local = local.iter().map(|placed| &placed.recipient).collect();
            only(*delivery, &envelope.sender, &message.0, local, relay)
        }
        Request::SpoolUpdate { dsn: Some(report), .. } => {
            only(by_request, "", &report.message.0, report.local.iter().collect(), &report.relay)
        }
        Request::ChangeSubmission(SubmissionChange::Add {
            id,
            envelope,
            recipients,
            message,
            ..
        }) => only(*id, &envelope.sender, &message.0, Vec::new(), recipients),
        Request::ChangeObjects {
            change: change @ (ObjectChange::Put { mail, .. } | ObjectChange::Remove { mail, .. }),
            ..
        } => {
            // The object occupies the first message slot.
            let first = usize::from(matches!(change, ObjectChange::Put { .. }));
            let outgoing = mail.iter().zip(first..).map(|(one, index)| RequestMessage {
                index,
                delivery: one.delivery,
                sender: &one.envelope.sender,
                message: &one.message.0,
                local: Vec::new(),
                relay: &one.recipients,
            });
            outgoing.collect()
        }
        _ => Vec::new(),
    }
}

fn provenance(
    request: &Request,
    local: &[&LocalRecipient],
    relay: &[RelayRecipient],
) -> Provenance {
    let local = local.iter().map(|to| ResolvedRecipient {
        address: to.address.clone(),
        targets: vec![RecipientTarget::Mailbox(to.mailbox)],
    });
    let relay =
        relay.iter().map(|to| ResolvedRecipient { address: to.address.clone(), targets: vec![] });
    let recipients = local.chain(relay).collect();
    // An invitation is attributed to the user who changes the event.
    let by = matches!(request, Request::ChangeObjects { .. }).then(Actor::current);
    match by.and_then(|by| Some((by.account?, by.address.parse().ok()))) {
        Some((account, client)) => Provenance { client, authenticated: vec![account], recipients },
        None => Provenance { recipients, ..Provenance::default() },
    }
}
