//! The admin API's requests and responses for volumes, rules, holds, search rights and searches.

use std::collections::BTreeSet;

use posthouse_store::Direction;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{ArchivedMessage, Seal};

/// An archive volume, which holds the mail that one store accepted in one month.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ArchiveVolume {
    /// The volume ID, as it appears in the audit log.
    pub id: String,
    /// The month, such as `2026-12`.
    pub month: String,
    /// The store that holds the volume; null if the volume was sealed and no store has it.
    pub store: Option<u64>,
    /// The number of messages.
    pub messages: u32,
    /// The total size of the messages. Content that is also in a mailbox of the same store is
    /// stored only once.
    pub bytes: u64,
    /// The number of messages erased by retention.
    pub erased: u64,
    /// The latest seal: a hash of all records so far, which you can store elsewhere to detect later
    /// tampering.
    pub seal: Option<Seal>,
    /// The problem that verification found when the volume was due to be sealed, if any.
    pub problem: String,
}

/// A hold, which protects mail from being erased.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct HoldView {
    /// The hold ID.
    pub id: Uuid,
    /// The address whose mail is held; null for all mail.
    pub address: Option<String>,
    /// Whether the hold also protects mail in mailboxes, in addition to the archive.
    pub mailbox: bool,
    /// The start of the period covered, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
    /// The end of the period covered (exclusive).
    pub before: Option<u64>,
    /// The reason for the hold.
    pub reason: String,
    /// The administrator who placed the hold.
    pub by: String,
    /// When the hold was placed.
    pub at: u64,
}

/// A hold to be placed.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HoldInput {
    /// A local or external address, or `*` for all mail. The address of a user or a retained
    /// mailbox covers all of that person's mail.
    pub address: String,
    /// The start of the period covered, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
    /// The end of the period covered (exclusive).
    pub before: Option<u64>,
    /// The reason for the hold.
    pub reason: String,
}

/// A user who may search the archive.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SearcherView {
    /// The user ID.
    pub id: Uuid,
    /// The user's name and domain.
    pub user: String,
    /// The domains whose mail the user may search; empty for all domains.
    pub domains: Vec<String>,
}

/// A grant of the right to search the archive.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SearcherInput {
    /// Login name or address.
    pub user: String,
    /// The names of the domains whose mail the user may search; empty for all domains.
    #[serde(default)]
    pub domains: Vec<String>,
}

/// The rules for which mail is archived, and for how long.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ArchiveRules {
    /// The mail to archive. If the list is empty, nothing is archived.
    pub scopes: Vec<ArchiveScope>,
    /// The retention rules. The longest matching rule applies, and mail that matches none is kept
    /// indefinitely.
    pub retention: Vec<ArchiveRetention>,
}

/// The mail of a domain that is archived.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ArchiveScope {
    /// The domain name; null for all domains without a scope of their own.
    pub domain: Option<String>,
    /// Any of `in`, `out`, `internal` and `relayed`.
    #[schema(value_type = Vec<String>)]
    pub directions: BTreeSet<Direction>,
}

/// A retention rule. An omitted criterion matches all mail.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ArchiveRetention {
    /// Mail of this domain.
    pub domain: Option<String>,
    /// Mail from or to this address.
    pub address: Option<String>,
    /// `in`, `out`, `internal` or `relayed`.
    #[schema(value_type = Option<String>)]
    pub direction: Option<Direction>,
    /// The retention period, from 1 to 36,500 days; null to keep the mail indefinitely.
    pub days: Option<u32>,
}

/// A page of search results.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ArchiveSearchResults {
    /// The messages, newest first.
    pub items: Vec<ArchivedMessage>,
    /// Where the next page begins.
    pub next: Option<String>,
    /// The number of archive records that were skipped because they have been altered since they
    /// were written.
    pub damaged: u32,
    /// The number of messages whose attachments were not searched, because they are not indexed yet.
    #[serde(default)]
    pub unexamined: u64,
    /// Whether archiving is turned off, so that only mail from earlier periods can be found.
    #[serde(default)]
    pub archiving_disabled: bool,
}
