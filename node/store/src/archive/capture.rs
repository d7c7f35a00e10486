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

impl MessageOrigin {
    /// Returns the messages of a call that must be archived.
    pub(crate) fn captures(&self, call: &Call, locate: &dyn StoreLocator) -> Vec<ArchiveCapture> {
        let mut captures = Vec::new();
        let mut capture = |(at, delivery, sender, message): (usize, DeliveryId, &str, &[u8]),
                           local: &mut dyn Iterator<Item = &LocalRecipient>,
                           relay: &[RelayRecipient]| {
            let generated;
            let provenance = match self {
                Self::AlreadyAccepted => return,
                _ if !locate.is_archiving_enabled() => return,
                Self::Received(provenance) => provenance,
                Self::Generated => {
                    generated = provenance(&call.request, local, relay);
                    &generated
                }
            };
            let envelope =
                locate.archive_envelope(&IncomingMessage { delivery, sender, provenance, message });
            captures
                .extend(envelope.map(|envelope| ArchiveCapture { message: at as u32, envelope }));
        };
        // A message without its own delivery id uses the request id.
        let by_request = DeliveryId(call.id.0);
        match &call.request {
            Request::Deliver { envelope, local, relay, message } => {
                capture((0, by_request, &envelope.sender, &message.0), &mut local.iter(), relay);
            }
            Request::DeliverOnce { delivery, envelope, local, relay, message } => {
                capture((0, *delivery, &envelope.sender, &message.0), &mut local.iter(), relay);
            }
            Request::DeliverTo { delivery, envelope, local, relay, message } => {
                let mut local = local.iter().map(|placed| &placed.recipient);
                capture((0, *delivery, &envelope.sender, &message.0), &mut local, relay);
            }
            Request::SpoolUpdate { dsn: Some(report), .. } => {
                capture(
                    (0, by_request, "", &report.message.0),
                    &mut report.local.iter(),
                    &report.relay,
                );
            }
            Request::ChangeSubmission(SubmissionChange::Add {
                id,
                envelope,
                recipients,
                message,
                ..
            }) => capture((0, *id, &envelope.sender, &message.0), &mut [].iter(), recipients),
            Request::ChangeObjects {
                change:
                    change @ (ObjectChange::Put { mail, .. } | ObjectChange::Remove { mail, .. }),
                ..
            } => {
                // The object occupies the first message slot.
                let first = usize::from(matches!(change, ObjectChange::Put { .. }));
                for (one, at) in mail.iter().zip(first..) {
                    let incoming =
                        (at, one.delivery, one.envelope.sender.as_str(), &one.message.0[..]);
                    capture(incoming, &mut [].iter(), &one.recipients);
                }
            }
            _ => {}
        }
        captures
    }
}

fn provenance(
    request: &Request,
    local: &mut dyn Iterator<Item = &LocalRecipient>,
    relay: &[RelayRecipient],
) -> Provenance {
    let local = local.map(|to| ResolvedRecipient {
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
