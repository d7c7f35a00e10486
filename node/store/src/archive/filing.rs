//! Finds the messages in a request and applies the archive rules to each, so that no caller of
//! [`crate::Stores`] can bypass the archive.

use std::{net::IpAddr, sync::Arc};

use serde::{Deserialize, Serialize};

use super::Entry;
use crate::{
    Actor, Call, DeliveryId, LocalRecipient, Locate, MailboxId, ObjectChange, RelayRecipient,
    Request, SubmissionChange,
};

/// A destination to which a recipient address resolves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reached {
    Mailbox(MailboxId),
    Address(String),
}

/// An envelope recipient with its destinations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addressed {
    /// The address as the sender gave it.
    pub address: String,
    /// The destinations, or an empty list if the address has not been resolved yet.
    pub reached: Vec<Reached>,
}

/// Facts about a message that are known where it is accepted but are not part of the request.
#[derive(Clone, Debug, Default)]
pub struct Provenance {
    /// The client's IP address, or `None` if the server generated the message.
    pub client: Option<IpAddr>,
    /// The sending account, followed by the authenticated user if that is a different account.
    pub signed_on: Vec<MailboxId>,
    /// All envelope recipients.
    pub recipients: Vec<Addressed>,
}

/// A message that is about to be accepted.
#[derive(Clone, Copy, Debug)]
pub struct Arriving<'a> {
    pub delivery: DeliveryId,
    /// The MAIL FROM address.
    pub sender: &'a str,
    pub provenance: &'a Provenance,
    pub message: &'a [u8],
}

/// Selects one message of a request for archiving.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Filing {
    /// The zero-based index of the message within the request.
    pub message: u32,
    pub entry: Entry,
}

/// The origin of the messages in a caller's requests.
#[derive(Clone, Default)]
pub(crate) enum Intake {
    /// New messages that the server generated.
    #[default]
    Own,
    /// New messages with the given provenance.
    From(Arc<Provenance>),
    /// Messages that were accepted earlier and are not archived again.
    PassedOn,
}

impl Intake {
    /// Returns the messages of a call that must be archived.
    pub(crate) fn filings(&self, call: &Call, locate: &dyn Locate) -> Vec<Filing> {
        let mut filings = Vec::new();
        let mut ask = |(at, delivery, sender, message): (usize, DeliveryId, &str, &[u8]),
                       local: &mut dyn Iterator<Item = &LocalRecipient>,
                       relay: &[RelayRecipient]| {
            let own;
            let provenance = match self {
                Self::PassedOn => return,
                _ if !locate.archives() => return,
                Self::From(provenance) => provenance,
                Self::Own => {
                    own = provenance(&call.request, local, relay);
                    &own
                }
            };
            let entry = locate.entry(&Arriving { delivery, sender, provenance, message });
            filings.extend(entry.map(|entry| Filing { message: at as u32, entry }));
        };
        // A message without its own delivery id uses the request id.
        let by_request = DeliveryId(call.id.0);
        match &call.request {
            Request::Deliver { envelope, local, relay, message } => {
                ask((0, by_request, &envelope.sender, &message.0), &mut local.iter(), relay);
            }
            Request::DeliverOnce { delivery, envelope, local, relay, message } => {
                ask((0, *delivery, &envelope.sender, &message.0), &mut local.iter(), relay);
            }
            Request::DeliverTo { delivery, envelope, local, relay, message } => {
                let mut local = local.iter().map(|placed| &placed.recipient);
                ask((0, *delivery, &envelope.sender, &message.0), &mut local, relay);
            }
            Request::SpoolUpdate { report: Some(report), .. } => {
                ask(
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
            }) => ask((0, *id, &envelope.sender, &message.0), &mut [].iter(), recipients),
            Request::ChangeObjects {
                change:
                    change @ (ObjectChange::Put { mail, .. } | ObjectChange::Remove { mail, .. }),
                ..
            } => {
                // The object occupies the first message slot.
                let first = usize::from(matches!(change, ObjectChange::Put { .. }));
                for (one, at) in mail.iter().zip(first..) {
                    let about =
                        (at, one.delivery, one.envelope.sender.as_str(), &one.message.0[..]);
                    ask(about, &mut [].iter(), &one.recipients);
                }
            }
            _ => {}
        }
        filings
    }
}

fn provenance(
    request: &Request,
    local: &mut dyn Iterator<Item = &LocalRecipient>,
    relay: &[RelayRecipient],
) -> Provenance {
    let local = local.map(|to| Addressed {
        address: to.address.clone(),
        reached: vec![Reached::Mailbox(to.mailbox)],
    });
    let relay = relay.iter().map(|to| Addressed { address: to.address.clone(), reached: vec![] });
    let recipients = local.chain(relay).collect();
    // An invitation is attributed to the user who changes the event.
    let by = matches!(request, Request::ChangeObjects { .. }).then(Actor::present);
    match by.and_then(|by| Some((by.account?, by.address.parse().ok()))) {
        Some((account, client)) => Provenance { client, signed_on: vec![account], recipients },
        None => Provenance { recipients, ..Provenance::default() },
    }
}
