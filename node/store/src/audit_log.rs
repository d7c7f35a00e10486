//! The mailbox audit log, which records who moved or deleted a message, with which client and when.

use std::net::IpAddr;

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{MailboxId, api::DAY_MILLIS};

tokio::task_local! {
    static ACTOR: Actor;
}

/// The user or server task that modifies a mailbox.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Actor {
    /// The user's account, or `None` for the server itself and its command line.
    pub account: Option<MailboxId>,
    /// The user's address, or the name of the server task.
    pub name: String,
    /// One of `IMAP`, `POP3`, `DAV`, `JMAP` and `API`, or empty for the server.
    pub protocol: String,
    /// The name that the client reports for itself, if any.
    pub user_agent: String,
    /// The client's IP address.
    pub address: String,
    /// The folder of another mailbox to which the actor has just copied the items that are now
    /// being deleted.
    pub copied_to: Option<String>,
}

impl Actor {
    /// Returns the actor for a server task.
    pub fn server(work: &str) -> Self {
        Self { name: work.to_owned(), ..Self::default() }
    }

    /// Returns the actor for a user who has authenticated through a protocol from this IP address.
    pub fn client(account: MailboxId, name: String, protocol: &str, from: IpAddr) -> Self {
        let (protocol, address) = (protocol.to_owned(), from.to_canonical().to_string());
        Self { account: Some(account), name, protocol, address, ..Self::default() }
    }

    /// Runs `work` so that all its requests to [`crate::Stores`] are attributed to this actor.
    /// Tasks that it spawns do not inherit the actor.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        ACTOR.scope(self, work)
    }

    /// Returns the actor of the current task, or the server if none is set.
    pub fn current() -> Self {
        ACTOR.try_with(Self::clone).unwrap_or_else(|_| Self::server("server"))
    }

    /// Returns the account of the current task's actor, without copying the actor.
    pub(crate) fn current_account() -> Option<MailboxId> {
        ACTOR.try_with(|actor| actor.account).ok().flatten()
    }

    /// Reduces each text to one short line, because clients control some of them.
    pub(crate) fn sanitised(self) -> Self {
        Self {
            account: self.account,
            name: truncate_line(&self.name, 200),
            protocol: truncate_line(&self.protocol, 20),
            user_agent: truncate_line(&self.user_agent, 120),
            address: truncate_line(&self.address, 60),
            copied_to: self.copied_to.map(|name| truncate_line(&name, 500)),
        }
    }
}

/// Truncates a text to at most `bytes` bytes and replaces its control characters with spaces.
pub(crate) fn truncate_line(text: &str, bytes: usize) -> String {
    let text = text.get(..text.floor_char_boundary(bytes)).unwrap_or_default();
    match text.as_bytes().iter().any(u8::is_ascii_control) {
        true => text.replace(|c: char| c.is_ascii_control(), " "),
        false => text.to_owned(),
    }
}

/// The header fields by which a user recognises a message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MessageSummary {
    pub subject: String,
    /// The display name and address in From.
    pub sender: String,
    pub message_id: String,
}

/// An audited action.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuditAction {
    /// A message was moved to another folder, either directly or by a copy and a deletion.
    Moved,
    /// A message was deleted.
    Deleted,
    /// A draft was deleted because it was replaced by a newer one or was sent.
    Replaced,
    /// A deleted message was recovered.
    Recovered,
    /// A folder was renamed or moved.
    FolderMoved,
    /// A folder was deleted.
    FolderDeleted,
    /// Recoverable items of a folder were purged manually.
    Purged,
}

/// One record of the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    pub at: Timestamp,
    pub by: Actor,
    pub action: AuditAction,
    /// The source folder.
    pub from: String,
    /// The target folder.
    pub to: Option<String>,
    /// The message, if the record concerns a single one.
    pub message: Option<MessageSummary>,
    /// The number of affected items.
    pub items: u64,
}

impl AuditRecord {
    pub const RETENTION_DAYS: u64 = 30;
    /// The maximum number of records per mailbox. Beyond it, the oldest are removed.
    pub const MAX_PER_MAILBOX: u64 = if cfg!(test) { 1000 } else { 100_000 };

    /// Returns the time before which records have expired.
    pub fn horizon(now: Timestamp) -> Timestamp {
        Timestamp(now.0.saturating_sub(Self::RETENTION_DAYS * DAY_MILLIS))
    }
}

/// Selects records from an audit log.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AuditLogQuery {
    /// Selects records with this text in the subject, sender, Message-ID, folders, actor name or
    /// client.
    pub text: String,
    /// Selects records from this time onwards.
    pub since: Option<Timestamp>,
    /// The [`AuditLogPage::next`] of the previous page.
    pub after: Option<u64>,
    /// The page size, capped at [`crate::RecoverableFilter::MAX_ITEMS`].
    pub limit: u32,
}

/// A page of audit records, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditLogPage {
    pub records: Vec<AuditRecord>,
    /// The cursor for the next page, if there is one.
    pub next: Option<u64>,
}

/// A batch of audit records in the form in which it is stored and moved with its mailbox.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditLogRow {
    /// The number of the last record in the batch. Records are numbered consecutively within a
    /// mailbox.
    pub number: u64,
    pub at: Timestamp,
    /// The encoded batch, which is opaque outside the store.
    pub bytes: Bytes,
}

/// The postcard-encoded content of an [`AuditLogRow`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AuditBatch {
    pub by: Actor,
    pub action: AuditAction,
    pub from: String,
    pub to: Option<String>,
    /// The number of affected items, if `messages` is empty.
    pub items: u64,
    /// The summaries as they appear in the headers, because the state machine does no decoding.
    pub messages: Vec<MessageSummary>,
}

impl AuditBatch {
    /// The maximum number of messages in one row.
    pub(crate) const MAX_MESSAGES: usize = 100;

    pub(crate) fn record_count(&self) -> u64 {
        self.messages.len().max(1) as u64
    }
}
