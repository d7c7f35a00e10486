//! Events, and the queues in which they wait for the alert channels that subscribe to them.
//!
//! The state machine queues an event in the command that causes it, so none is lost or invented by
//! a crash. The alert service sends them and moves the position of the queue.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{AccountId, Document, DocumentSpace, Rights};

/// The position of a channel. The events after `delivered`, up to `last`, are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EventQueue {
    pub delivered: u64,
    pub last: u64,
    /// When an event was last discarded because the queue was full.
    pub overflowed: Option<Timestamp>,
}

impl EventQueue {
    /// The maximum number of waiting events. A further one replaces the oldest.
    pub const CAPACITY: u64 = if cfg!(test) { 8 } else { 50_000 };

    /// Returns the number of waiting events.
    pub fn waiting(&self) -> u64 {
        self.last.saturating_sub(self.delivered)
    }
}

impl Document for EventQueue {
    const SPACE: DocumentSpace = DocumentSpace::EventQueue;
    type Key = Uuid;
}

/// Something that has happened in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// Unique among all clusters, and the same on every node and for every channel.
    pub id: String,
    pub at: Timestamp,
    /// Who caused the event, as the audit log shows it.
    pub actor: String,
    pub fact: EventFact,
}

impl Event {
    /// Returns the key of the event that has this number in the queue of a channel.
    pub fn key(channel: Uuid, number: u64) -> (Uuid, Uuid) {
        (channel, Uuid::from_u128(number.into()))
    }
}

impl Document for Event {
    const SPACE: DocumentSpace = DocumentSpace::EventQueue;
    type Key = (Uuid, Uuid);
}

/// What an event reports. Other servers receive these fields, so none may hold a secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventFact {
    AccountCreated {
        account: EventAccount,
        enabled: bool,
    },
    AccountDisabled(EventAccount),
    AccountEnabled(EventAccount),
    AccountRemoved(EventAccount),
    /// The strongest of a user's own role and the roles of the user's groups has changed.
    RoleChanged {
        account: EventAccount,
        old: Rights,
        new: Rights,
    },
    PermissionChanged(PermissionChange),
    BackupEnded(BackupEnd),
}

impl EventFact {
    /// Returns the name by which channels subscribe. It must never change.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::AccountCreated { .. } => "account.created",
            Self::AccountDisabled(_) => "account.disabled",
            Self::AccountEnabled(_) => "account.enabled",
            Self::AccountRemoved(_) => "account.removed",
            Self::RoleChanged { .. } => "role.changed",
            Self::PermissionChanged(_) => "permission.changed",
            Self::BackupEnded(BackupEnd { error: None, .. }) => "backup.succeeded",
            Self::BackupEnded(_) => "backup.failed",
        }
    }
}

/// An account, by the name that it had at the time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventAccount {
    pub id: AccountId,
    /// The name with its domain.
    pub name: String,
    /// `user`, `group`, `contact`, `alias` or `resource`; for a grantee also `domain` or `everybody`.
    pub kind: String,
}

/// A permission that was granted, changed or revoked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PermissionChange {
    pub permission: EventPermission,
    pub action: PermissionAction,
    /// Who holds the permission.
    pub account: EventAccount,
    /// The account to which it gives access, if it concerns only one.
    pub owner: Option<EventAccount>,
}

/// The permissions whose changes are events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventPermission {
    ArchiveSearch,
    ServiceAccount,
    SendAs,
    Delegate,
    MailboxAccess,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PermissionAction {
    Granted,
    Changed,
    Revoked,
}

/// The result of one run of a backup job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupEnd {
    /// The name of the job.
    pub job: String,
    pub restore_point: Option<u64>,
    /// Why there is no complete restore point.
    pub error: Option<String>,
}

/// The part of an alert channel's document that the directory reads.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct EventSubscription {
    /// The values of [`EventFact::kind`].
    pub(crate) events: Vec<String>,
    pub(crate) disabled: bool,
    sealed_signing_secret: Vec<u8>,
}

impl EventSubscription {
    /// Reads the document of a channel. An unreadable one subscribes to nothing.
    pub(crate) fn of_channel(json: &str) -> Self {
        serde_json::from_str(json).unwrap_or_default()
    }

    /// Returns whether the channel has a field that the previous release would drop.
    pub(crate) fn is_used(&self) -> bool {
        !self.events.is_empty() || !self.sealed_signing_secret.is_empty()
    }
}
