//! The archive's record of a message. Hashes are computed over the encoding, so fields must never
//! change and new variants must be added last.

use std::net::IpAddr;

use posthouse_cluster::{Timestamp, binary};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{BodyHash, DeliveryId, Uid};

/// The header that precedes every encoded record. It makes the record a valid message, from which
/// the full-text index extracts no text.
const RECORD_HEADER: &[u8] = b"Content-Type: application/octet-stream\r\n\r\n";

/// The direction of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// From an external sender to a local recipient.
    In,
    /// From a local sender to an external recipient.
    Out,
    /// From a local sender to a local recipient.
    Internal,
    /// From an unauthenticated sender to an external recipient.
    Relayed,
}

/// An address and the account that owned it at the time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveParty {
    pub address: String,
    /// The account, if the address is local.
    pub account: Option<Uuid>,
}

/// An envelope recipient.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveRecipient {
    /// The address as the sender gave it.
    pub address: String,
    /// The parties to which the address resolved.
    pub targets: Vec<ArchiveParty>,
}

/// The envelope of an archived message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveEnvelope {
    /// The id of the message in message tracking.
    pub delivery: DeliveryId,
    /// The domains and directions for which the message is archived.
    pub matched_scopes: Vec<(Option<Uuid>, Direction)>,
    /// The MAIL FROM address, which is empty for the null sender.
    pub sender: ArchiveParty,
    /// All recipients, including Bcc recipients.
    pub recipients: Vec<ArchiveRecipient>,
    /// The sending account, followed by the authenticated user if that is a different account.
    pub authenticated: Vec<ArchiveParty>,
    /// The client's IP address, or `None` if the server generated the message.
    pub client: Option<IpAddr>,
    /// The address in the From header.
    pub author: String,
    /// The subject, truncated.
    pub subject: String,
}

impl ArchiveEnvelope {
    /// Returns the authenticated users, the envelope sender and the author.
    fn senders(&self) -> impl Iterator<Item = (&str, Option<Uuid>)> {
        let parties = self.authenticated.iter().chain([&self.sender]);
        parties.map(|one| (one.address.as_str(), one.account)).chain([(self.author.as_str(), None)])
    }

    fn recipient_addresses(&self) -> impl Iterator<Item = (&str, Option<Uuid>)> {
        self.recipients.iter().flat_map(|to| {
            let targets = to.targets.iter().map(|one| (one.address.as_str(), one.account));
            targets.chain([(to.address.as_str(), None)])
        })
    }

    /// Returns the addresses and accounts of all senders and recipients.
    pub fn participants(&self) -> impl Iterator<Item = (&str, Option<Uuid>)> {
        self.senders().chain(self.recipient_addresses())
    }
}

/// A run of consecutive records that were erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainGap {
    /// The predecessor hash in the first erased record.
    pub previous: BodyHash,
    /// The hash of the last erased record.
    pub link: BodyHash,
    /// The number of erased records.
    pub count: u32,
}

/// The event that an archive record documents.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordContent {
    /// A message was accepted.
    Mail {
        body: BodyHash,
        /// The size of the message in bytes.
        size: u32,
        envelope: Box<ArchiveEnvelope>,
    },
    /// Messages were erased with their records. This record is never erased.
    Erased(Vec<ChainGap>),
    /// The volume was sealed. The hash of this record covers all earlier records and is stored
    /// outside the volume, so that later tampering can be detected. This record is never erased.
    Sealed,
}

/// One record in the hash chain of a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveRecord {
    /// The hash of the previous record.
    pub previous: BodyHash,
    /// The record number within the volume.
    pub number: Uid,
    /// The time at which the record was created.
    pub at: Timestamp,
    pub content: RecordContent,
}

impl ArchiveRecord {
    /// Encodes the record in the form that is stored and hashed.
    pub fn encode(&self) -> Result<Vec<u8>, binary::EncodeError> {
        binary::encode_after(RECORD_HEADER.to_vec(), self)
    }

    /// Decodes a record, or returns `None` if the bytes are not a record.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(RECORD_HEADER)?).ok()
    }
}

/// Criteria for an archive search. Strings are in lower case and match as substrings, except that
/// each side of an `@` must equal that side of an address. An empty string or side matches all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveFilter {
    /// The earliest time, inclusive.
    pub since: Option<Timestamp>,
    /// The latest time, exclusive.
    pub before: Option<Timestamp>,
    /// Matches the envelope sender, the From address or the authenticated user.
    pub sender: String,
    /// Matches a recipient as given or as resolved.
    pub recipient: String,
    /// Matches a sender or a recipient.
    pub person: String,
    pub subject: String,
    pub direction: Option<Direction>,
    /// Restricts the search to messages archived for one of these domains.
    pub domains: Option<Vec<Uuid>>,
}

impl ArchiveFilter {
    /// Returns whether the record describes a matching message.
    pub fn matches(&self, record: &ArchiveRecord) -> bool {
        fn any_matches<'a>(
            term: &str,
            mut all: impl Iterator<Item = (&'a str, Option<Uuid>)>,
        ) -> bool {
            term.is_empty() || all.any(|(address, _)| names_address(term, &address.to_lowercase()))
        }
        let RecordContent::Mail { envelope, .. } = &record.content else { return false };
        let is_in_scope = |(domain, direction): &(Option<Uuid>, Direction)| {
            self.direction.is_none_or(|wanted| wanted == *direction)
                && self.domains.as_ref().is_none_or(|all| domain.is_some_and(|d| all.contains(&d)))
        };
        self.since.is_none_or(|since| since <= record.at)
            && self.before.is_none_or(|before| record.at < before)
            && envelope.matched_scopes.iter().any(is_in_scope)
            && any_matches(&self.sender, envelope.senders())
            && any_matches(&self.recipient, envelope.recipient_addresses())
            && any_matches(&self.person, envelope.participants())
            && (self.subject.is_empty() || envelope.subject.to_lowercase().contains(&self.subject))
    }
}

fn names_address(term: &str, address: &str) -> bool {
    let Some((local, domain)) = term.rsplit_once('@') else { return address.contains(term) };
    address.rsplit_once('@').is_some_and(|(own_local, own_domain)| {
        (local.is_empty() || local == own_local) && (domain.is_empty() || domain == own_domain)
    })
}
