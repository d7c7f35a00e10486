//! A mail transaction as a protocol hands it to the MTA: client, user, envelope and message.

use std::net::IpAddr;

use posthouse_directory::{AccountId, DeliveryTarget};
use posthouse_smtp_proto::{Address, MailFrom, Reply};

/// The way in which a message arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Channel {
    /// Transfer from another server or a device (RFC 5321).
    Transfer,
    /// Submission by a local user (RFC 6409).
    Submission,
}

/// The client that hands a message to the MTA.
#[derive(Clone, Debug)]
pub struct Peer {
    pub address: IpAddr,
    /// The local address of the connection.
    pub local: Option<IpAddr>,
    /// The client's HELO name.
    pub helo: String,
    /// The client sent EHLO.
    pub extended: bool,
    /// The TLS version and cipher suite.
    pub tls: Option<String>,
}

/// The user that a session has authenticated as.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthenticatedUser {
    pub account: AccountId,
    /// The account whose credentials were used, if the session acts as a different account.
    pub acting: Option<AccountId>,
    /// The name to use in the log.
    pub name: String,
    /// The user's own maximum message size in bytes, if one is set.
    pub max_message_size: Option<u64>,
    /// The domain that qualifies addresses without one.
    pub default_domain: String,
}

/// An accepted recipient.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipient {
    /// The address as the client specified it.
    pub address: Address,
    /// The ORCPT parameter.
    pub original: Option<String>,
    /// The NOTIFY parameter as a bit set.
    pub notify: u8,
    /// The mailboxes and remote addresses that the recipient resolves to.
    pub targets: Vec<DeliveryTarget>,
    /// The targets that delivery restrictions have removed.
    pub excluded: Vec<DeliveryTarget>,
}

/// A message with its envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The arguments of MAIL.
    pub mail: MailFrom,
    /// The accepted recipients.
    pub recipients: Vec<Recipient>,
    pub message: Vec<u8>,
}

impl Transaction {
    /// Returns the envelope sender, or `None` for the null sender.
    pub fn sender(&self) -> Option<&Address> {
        self.mail.path.as_ref().map(|path| &path.address)
    }
}

/// A sender, recipient or message that was rejected before the message reached the acceptance
/// stage.
#[derive(Debug, PartialEq, Eq)]
pub struct EarlyRejection {
    /// The envelope sender, or empty for the null sender.
    pub sender: String,
    /// The affected recipients.
    pub recipients: Vec<String>,
    /// The reply that was sent.
    pub reply: Reply,
}
