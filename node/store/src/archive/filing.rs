//! Finds the messages in a request, and asks the rules about each: whoever hands mail to [`crate::Stores`] cannot forget the archive.

use std::{net::IpAddr, sync::Arc};

use serde::{Deserialize, Serialize};

use super::Entry;
use crate::{
    Actor, Call, DeliveryId, LocalRecipient, Locate, MailboxId, ObjectChange, RelayRecipient,
    Request, SubmissionChange,
};

/// Where a recipient leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reached {
    /// Into a mailbox.
    Mailbox(MailboxId),
    /// To another address.
    Address(String),
}

/// A recipient of an envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addressed {
    /// As it was given.
    pub address: String,
    /// Where it leads; empty: nobody has looked yet.
    pub reached: Vec<Reached>,
}

/// What is known of a message where it is accepted, and does not stand in a request.
#[derive(Clone, Debug, Default)]
pub struct Provenance {
    /// From where it came; `None`: this program has made it.
    pub client: Option<IpAddr>,
    /// The account that sends it, then who is signed on if that is somebody else.
    pub signed_on: Vec<MailboxId>,
    /// All recipients.
    pub recipients: Vec<Addressed>,
}

/// A message that is about to be accepted.
#[derive(Clone, Copy, Debug)]
pub struct Arriving<'a> {
    /// Its id.
    pub delivery: DeliveryId,
    /// MAIL FROM.
    pub sender: &'a str,
    /// The rest of its envelope.
    pub provenance: &'a Provenance,
    /// The message.
    pub message: &'a [u8],
}

/// A message of a request that goes into the archive.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Filing {
    /// Which of its messages, from 0.
    pub message: u32,
    /// Its envelope.
    pub entry: Entry,
}

/// What the messages of somebody's requests are.
#[derive(Clone, Default)]
pub(crate) enum Intake {
    /// New ones that this program has made.
    #[default]
    Own,
    /// New ones.
    From(Arc<Provenance>),
    /// They were accepted before.
    PassedOn,
}

impl Intake {
    /// What is to be archived with a call.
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
        // for what has no id of its own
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
                // the object is the first message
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
    // an invitation is of whoever changes the event
    let by = matches!(request, Request::ChangeObjects { .. }).then(Actor::present);
    match by.and_then(|by| Some((by.account?, by.address.parse().ok()))) {
        Some((account, client)) => Provenance { client, signed_on: vec![account], recipients },
        None => Provenance { recipients, ..Provenance::default() },
    }
}
