//! The handling of mail for leavers.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How mail is handled for a leaver, that is, a user who is disabled or has expired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LeaverChoice {
    /// The domain's policy applies. When set on a domain itself, this value means `keep`.
    #[default]
    Domain,
    /// Mail is still delivered to the mailbox.
    Keep,
    /// Mail is forwarded.
    Forward,
    /// Mail is rejected, and the sender is notified.
    Reject,
}

/// How mail is handled for a user who is disabled or has expired.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct LeaverMailView {
    /// The handling that is set on this user or domain itself.
    pub mail: LeaverChoice,
    /// The forwarding address; empty if mail is not forwarded.
    pub to: String,
    /// Whether the mailbox keeps a copy of forwarded mail.
    pub copy: bool,
    /// Whether the domain allows mail for leavers to be forwarded to external addresses.
    pub outside: bool,
    /// A description of the effective handling.
    pub holds: String,
    /// For users only: the addresses through which the user's own rules or script forward mail
    /// externally. A leaver's forwards are suspended unless `outside` is set.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rule_forwards: Vec<String>,
    /// The user's mailbox did not respond, so `rule_forwards` is unknown.
    #[serde(default)]
    pub rules_unchecked: bool,
}

/// The handling to set for a leaver's mail.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct LeaverMailInput {
    /// The handling.
    pub mail: LeaverChoice,
    /// The forwarding target: a name in the same domain, or a full address.
    #[serde(default)]
    pub to: String,
    /// Whether the mailbox keeps a copy of forwarded mail.
    #[serde(default)]
    pub copy: bool,
    /// For domains only: whether mail may be forwarded to external addresses. If omitted, the value
    /// is unchanged.
    #[serde(default)]
    pub outside: Option<bool>,
}
