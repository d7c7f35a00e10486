//! The resolution of an address.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{ForwardView, aliases::UnresolvedTarget};

/// Where mail for an address goes, and why.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ResolutionView {
    /// The address.
    pub address: String,
    /// Whether the domain is local.
    pub local_domain: bool,
    /// Whether mail for the address would be accepted.
    pub accepted: bool,
    /// The final delivery targets.
    pub targets: Vec<DeliveryTargetView>,
    /// The resolution steps, in order.
    pub steps: Vec<ResolutionStepView>,
    /// The limit that ended the resolution, if one did.
    pub limit: Option<String>,
    /// The addresses found during the resolution that belonged to removed users whose mailboxes are
    /// retained.
    pub removed_users: Vec<UnresolvedTarget>,
    /// The forwards of the target mailboxes, and of the local mailboxes that they forward to.
    #[serde(default)]
    pub forwards: Vec<ForwardView>,
    /// Whether forwards may be missing because a mailbox is unreachable.
    #[serde(default)]
    pub forwards_incomplete: bool,
}

/// A final delivery target.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DeliveryTargetView {
    /// The primary address of the mailbox, or the external address.
    pub address: String,
    /// The user ID, for a local mailbox.
    pub user: Option<Uuid>,
}

/// One step in the resolution of an address.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ResolutionStepView {
    /// The address that was looked up.
    pub address: String,
    /// The result of the lookup.
    pub found: String,
}
