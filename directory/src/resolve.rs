//! The result of resolving a recipient address.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::AccountId;

/// A final destination of a message.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum DeliveryTarget {
    /// The mailbox of a local user.
    Mailbox(AccountId),
    /// An address on another server.
    Remote(String),
}

/// Describes how a queued message was addressed when it was accepted for a user's mailbox.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueuedRecipientFlags {
    /// Whether the leaver policy and forwards were already applied on acceptance.
    pub policy_applied: bool,
    /// Whether the local part is the user's id, because the user had no address.
    pub by_id: bool,
}

/// One step in the trace of a resolution.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResolveStep {
    /// The address that was looked up.
    pub address: String,
    /// The result, such as `alias sales* → anna, bob`, `user anna`, `group all (12 members)` or
    /// `already visited`.
    pub found: String,
}

/// The result of resolving an address for one sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SenderResolution {
    /// The targets that the sender may reach.
    pub targets: Vec<DeliveryTarget>,
    /// The accounts on the way whose sender restrictions refuse the sender.
    pub refused_by: BTreeSet<AccountId>,
    /// See [`Resolution::via`].
    pub via: BTreeSet<AccountId>,
    /// Whether the mail limits have kept a user's forward from a target. If the forward reaches no
    /// other, that user's mailbox is among `targets`. The limits are not applied to other targets.
    pub is_forward_limited: bool,
}

/// The result of resolving an address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resolution {
    /// Whether the address is in a local domain.
    pub local_domain: bool,
    /// The delivery targets. If there are none and `local_domain` is set, the recipient is unknown.
    pub targets: Vec<DeliveryTarget>,
    /// The trace of the resolution.
    pub steps: Vec<ResolveStep>,
    /// Whether the address reaches a leaver whose mail is rejected. If `targets` is empty, this is
    /// the reason.
    #[serde(default)]
    pub left: bool,
    /// The limit that cut the resolution short, if any: a depth of 32, or 10,000 targets.
    pub limit: Option<String>,
    /// The groups, mailing lists and aliases through which the mail passes.
    #[serde(default)]
    pub via: BTreeSet<AccountId>,
    /// The users whose mail a forward or an alias with their address sends elsewhere. They may be
    /// targets too.
    #[serde(skip)]
    pub diverted: BTreeSet<AccountId>,
}
