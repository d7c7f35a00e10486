//! The leaver policy: the handling of mail for leavers, and the steps that follow a departure.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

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

/// A step of the leaver policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LeaverStepKind {
    /// Senders receive an automatic reply.
    Reply,
    /// The manager can read the mailbox, except for private items.
    ManagerAccess,
    /// The manager receives a copy of new mail, including private messages.
    ManagerForward,
    /// The user's shares and published calendars are suspended.
    EndShares,
    /// New mail is rejected.
    Reject,
    /// The future meetings that the user organises are cancelled.
    CancelMeetings,
    /// The account is wiped from the user's devices.
    WipeDevices,
    /// The account is removed, and its mailbox is retained.
    Remove,
}

/// A step and its period.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ScheduledLeaverStep {
    /// The step.
    pub step: LeaverStepKind,
    /// The number of days from the departure until the step starts. It is at least 1 for
    /// `cancel_meetings`, `wipe_devices` and `remove`.
    pub after_days: u16,
}

/// What happens when the directory disables or removes a user of a domain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DomainLeaverPolicy {
    /// The steps that are turned on. `remove` includes `cancel_meetings` and `wipe_devices`.
    pub steps: Vec<ScheduledLeaverStep>,
    /// The text of the automatic reply, with the placeholders `{name}`, `{manager}` and
    /// `{manager_address}`. If it is empty, the standard text is sent.
    #[serde(default)]
    pub reply_text: String,
}

/// Where a user stands with the leaver policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LeaverStatus {
    /// The user has not left. The steps are those that would follow.
    NotLeft,
    /// The account is local, is no person's mailbox, or was disabled when it was created.
    NotApplicable,
    /// An administrator has exempted the user.
    Exempt,
    /// The departure is part of a mass change. Until it is confirmed, the mail stays in the mailbox.
    MassChange,
    /// The policy has steps that did not apply when the user left. They wait for confirmation.
    Unconfirmed,
    /// The steps run as planned.
    Running,
    /// No step starts, because the directory connection has been removed.
    Disconnected,
    /// The account has been removed, and its mailbox is retained.
    Removed,
}

/// The progress of a step for one user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LeaverStepState {
    /// The step has started.
    Done,
    /// The step starts when it is due.
    Planned,
    /// The step waits for confirmation.
    Unconfirmed,
    /// A legal hold prevents the step.
    OnHold,
    /// The user has no manager who may stand in.
    NoManager,
    /// The user's own action for mail takes precedence.
    Overridden,
    /// A mailbox is being transferred from or to the user.
    Transfer,
    /// The identity provider has not deleted the user yet.
    StillProvisioned,
}

/// A step in a user's timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LeaverStepView {
    /// The step.
    pub step: LeaverStepKind,
    /// Its progress.
    pub state: LeaverStepState,
    /// The number of days from the departure until the step starts.
    pub after_days: u16,
    /// When the step started or is due, in milliseconds since the Unix epoch. It is null if the user
    /// has not left.
    pub at: Option<u64>,
}

/// A user's timeline under the leaver policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LeaverView {
    /// The ID of the user, or of the retained mailbox.
    pub id: Uuid,
    /// The primary address.
    pub mail: String,
    /// The display name.
    pub display_name: String,
    /// Where the user stands.
    pub status: LeaverStatus,
    /// When the departure was recorded, in milliseconds since the Unix epoch.
    pub since: Option<u64>,
    /// The address of the manager who may stand in.
    pub manager: Option<String>,
    /// The steps, in the order in which they start.
    pub steps: Vec<LeaverStepView>,
}

/// A page of leavers, with those who wait for confirmation first.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct LeaverPage {
    /// At most 200 leavers.
    pub items: Vec<LeaverView>,
    /// The number of leavers on all pages.
    pub total: usize,
    /// How many of them wait for confirmation.
    pub unconfirmed: usize,
}

/// The departures to confirm.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct LeaverConfirmation {
    /// The users. If omitted, all who wait for confirmation.
    #[serde(default)]
    pub users: Option<Vec<Uuid>>,
    /// Reports whom the request would confirm, without changing anything.
    #[serde(default)]
    pub dry_run: bool,
}

/// Whether a user is exempt from the leaver policy.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct LeaverExemptionInput {
    /// If true, neither the steps nor the domain's action for mail apply to the user.
    pub exempt: bool,
}
