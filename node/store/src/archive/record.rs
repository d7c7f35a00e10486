//! What the archive says of a message. Hashes are made of the encoding: no field here ever changes, and new variants come last.

use std::net::IpAddr;

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{BodyHash, DeliveryId, Uid};

/// Makes a message of a record, and one in which full text finds nothing to read.
const HEAD: &[u8] = b"Content-Type: application/octet-stream\r\n\r\n";

/// Which way mail goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// From outside to an address here.
    In,
    /// From here to outside.
    Out,
    /// From here to here.
    Internal,
    /// From somebody who is not signed on to outside.
    Relayed,
}

/// An address, and whose it was.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Party {
    /// The address.
    pub address: String,
    /// The account, if it is one here.
    pub account: Option<Uuid>,
}

/// A recipient of the envelope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recipient {
    /// As it was given.
    pub address: String,
    /// Whom it led to.
    pub reached: Vec<Party>,
}

/// The envelope of a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Its id in the history of messages.
    pub delivery: DeliveryId,
    /// Why it is archived: for which domains, as mail of which direction.
    pub ways: Vec<(Option<Uuid>, Direction)>,
    /// MAIL FROM; empty for the null sender.
    pub sender: Party,
    /// All of them, hidden ones too.
    pub recipients: Vec<Recipient>,
    /// The account that has sent it, then who was signed on if that is somebody else.
    pub signed_on: Vec<Party>,
    /// From where it came; `None`: this program has made it.
    pub client: Option<IpAddr>,
    /// The address in From.
    pub author: String,
    /// The beginning of its subject.
    pub subject: String,
}

impl Entry {
    /// Everybody who stands for its sending.
    fn senders(&self) -> impl Iterator<Item = (&str, Option<Uuid>)> {
        let parties = self.signed_on.iter().chain([&self.sender]);
        parties.map(|one| (one.address.as_str(), one.account)).chain([(self.author.as_str(), None)])
    }

    fn receivers(&self) -> impl Iterator<Item = (&str, Option<Uuid>)> {
        self.recipients.iter().flat_map(|to| {
            let reached = to.reached.iter().map(|one| (one.address.as_str(), one.account));
            reached.chain([(to.address.as_str(), None)])
        })
    }

    /// Addresses and accounts of all whom it concerns.
    pub fn people(&self) -> impl Iterator<Item = (&str, Option<Uuid>)> {
        self.senders().chain(self.receivers())
    }
}

/// Records that followed each other and were erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// What the first one named.
    pub previous: BodyHash,
    /// The hash of the last one.
    pub link: BodyHash,
    /// How many.
    pub count: u32,
}

/// What a record is about.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Recorded {
    /// A message was accepted.
    Mail {
        /// Its hash.
        body: BodyHash,
        /// Its size in bytes.
        size: u32,
        /// Its envelope.
        entry: Box<Entry>,
    },
    /// Messages were erased with their records. This one never is.
    Erased(Vec<Gap>),
    /// Its hash is noted elsewhere, and stands for all before it. It is never erased either.
    Sealed,
}

/// A link of a volume's chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The hash of the record before it.
    pub previous: BodyHash,
    /// Its number in the volume.
    pub number: Uid,
    /// When it was made.
    pub at: Timestamp,
    /// What happened.
    pub what: Recorded,
}

impl Record {
    /// As it is stored and hashed.
    pub fn encode(&self) -> Result<Vec<u8>, postcard::Error> {
        postcard::to_extend(self, HEAD.to_vec())
    }

    /// `None` if it is none.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(HEAD)?).ok()
    }
}

/// Which messages are looked for. Texts are in lower case, and parts are enough; empty ones match all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sought {
    /// From this time on.
    pub since: Option<Timestamp>,
    /// Before this time.
    pub before: Option<Timestamp>,
    /// In the envelope, in From, or signed on.
    pub sender: String,
    /// As given, or reached.
    pub recipient: String,
    /// One or the other.
    pub person: String,
    /// In the subject.
    pub subject: String,
    /// Only of this direction.
    pub direction: Option<Direction>,
    /// Only what is archived for one of these.
    pub domains: Option<Vec<Uuid>>,
}

impl Sought {
    /// Whether a record is of such a message.
    pub fn matches(&self, record: &Record) -> bool {
        fn has<'a>(part: &str, mut all: impl Iterator<Item = (&'a str, Option<Uuid>)>) -> bool {
            part.is_empty() || all.any(|(text, _)| text.to_lowercase().contains(part))
        }
        let Recorded::Mail { entry, .. } = &record.what else { return false };
        let is_way = |(domain, direction): &(Option<Uuid>, Direction)| {
            self.direction.is_none_or(|wanted| wanted == *direction)
                && self.domains.as_ref().is_none_or(|all| domain.is_some_and(|d| all.contains(&d)))
        };
        self.since.is_none_or(|since| since <= record.at)
            && self.before.is_none_or(|before| record.at < before)
            && entry.ways.iter().any(is_way)
            && has(&self.sender, entry.senders())
            && has(&self.recipient, entry.receivers())
            && has(&self.person, entry.people())
            && has(&self.subject, [(entry.subject.as_str(), None)].into_iter())
    }
}
