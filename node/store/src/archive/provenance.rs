//! Describes an incoming message to the journaling rules.

use std::net::IpAddr;

use crate::{DeliveryId, MailboxId};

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
