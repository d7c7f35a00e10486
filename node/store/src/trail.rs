//! The trail: who moved or deleted a message, by which client and when.

use std::net::IpAddr;

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{MailboxId, bin::DAY};

tokio::task_local! {
    static ACTOR: Actor;
}

/// Somebody who changes a mailbox.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// Their account; `None`: the server by itself, or its command line.
    pub account: Option<MailboxId>,
    /// Their address, or what the server was at.
    pub name: String,
    /// `IMAP`, `POP3`, `DAV`, `JMAP`, `API`; empty for the server.
    pub protocol: String,
    /// What the program calls itself, if it does.
    pub program: String,
    /// Where it is in the network.
    pub address: String,
    /// What they delete now they have just put into this folder of another mailbox.
    pub onward: Option<String>,
}

impl Actor {
    /// The server, at this work.
    pub fn server(work: &str) -> Self {
        Self { name: work.to_owned(), ..Self::default() }
    }

    /// Somebody who has signed on by a protocol, from this address.
    pub fn client(account: MailboxId, name: String, protocol: &str, from: IpAddr) -> Self {
        let (protocol, address) = (protocol.to_owned(), from.to_canonical().to_string());
        Self { account: Some(account), name, protocol, address, ..Self::default() }
    }

    /// All that `work` asks of [`crate::Stores`] is done in their name. Not so what it spawns.
    pub fn does<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        ACTOR.scope(self, work)
    }

    /// Who is at work; the server if nobody has said so.
    pub fn present() -> Self {
        ACTOR.try_with(Self::clone).unwrap_or_else(|_| Self::server("server"))
    }

    /// With texts of one short line: clients choose some of them.
    pub(crate) fn bounded(self) -> Self {
        Self {
            account: self.account,
            name: line(&self.name, 200),
            protocol: line(&self.protocol, 20),
            program: line(&self.program, 120),
            address: line(&self.address, 60),
            onward: self.onward.map(|name| line(&name, 500)),
        }
    }
}

/// The first bytes of a text, without control characters.
pub(crate) fn line(text: &str, bytes: usize) -> String {
    let end = (0..=bytes.min(text.len())).rev().find(|at| text.is_char_boundary(*at));
    let text = text.get(..end.unwrap_or(0)).unwrap_or_default();
    match text.as_bytes().iter().any(u8::is_ascii_control) {
        true => text.replace(|c: char| c.is_ascii_control(), " "),
        false => text.to_owned(),
    }
}

/// What people know a message by.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Subject.
    pub subject: String,
    /// From: name and address.
    pub sender: String,
    /// Message-ID.
    pub message_id: String,
}

/// What was done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// A message went to another folder, by a move or by a copy and a deletion.
    Moved,
    /// A message was deleted.
    Deleted,
    /// A draft was deleted for a newer one, or when it was sent.
    Replaced,
    /// A message came back from the bin.
    Recovered,
    /// A folder got another name or place.
    FolderMoved,
    /// A folder was deleted.
    FolderDeleted,
    /// Items of a folder were erased from the bin by hand.
    Erased,
}

/// One line of the trail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trace {
    /// When.
    pub at: Timestamp,
    /// Who.
    pub by: Actor,
    /// What.
    pub action: Action,
    /// From which folder.
    pub from: String,
    /// To which one.
    pub to: Option<String>,
    /// The message, if it is about one.
    pub message: Option<Summary>,
    /// How many items it is about.
    pub items: u64,
}

impl Trace {
    /// For how long it is known.
    pub const DAYS: u64 = 30;
    /// Most lines of one mailbox; beyond them the oldest go.
    pub const MAX: u64 = if cfg!(test) { 1000 } else { 100_000 };

    /// What is older is not told any more.
    pub fn horizon(now: Timestamp) -> Timestamp {
        Timestamp(now.0.saturating_sub(Self::DAYS * DAY))
    }
}

/// Which lines of a trail.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TrailQuestion {
    /// Only those with this in subject, sender, Message-ID, folders, name or client.
    pub text: String,
    /// Only those from then on.
    pub since: Option<Timestamp>,
    /// [`TrailPage::next`].
    pub after: Option<u64>,
    /// At most so many, up to [`crate::Pick::MAX`].
    pub limit: u32,
}

/// Lines of a trail, the last one first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailPage {
    /// The lines.
    pub traces: Vec<Trace>,
    /// There are more behind this place.
    pub next: Option<u64>,
}

/// Some lines of a trail as they are stored, and go along with their mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrailRow {
    /// Number of the last one; lines are counted on within a mailbox.
    pub number: u64,
    /// When.
    pub at: Timestamp,
    /// Only stores read this.
    pub bytes: Bytes,
}

/// What the bytes of a [`TrailRow`] are, by postcard.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Traces {
    pub by: Actor,
    pub action: Action,
    pub from: String,
    pub to: Option<String>,
    /// Where no messages are named.
    pub items: u64,
    /// As their headers have it: `apply` decodes nothing.
    pub messages: Vec<Summary>,
}

impl Traces {
    /// Most messages in a row.
    pub(crate) const MESSAGES: usize = 100;

    pub(crate) fn lines(&self) -> u64 {
        self.messages.len().max(1) as u64
    }
}
