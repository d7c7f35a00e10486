//! The entries of the mail queue.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A message in the queue.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct QueueEntry {
    /// The queue ID.
    pub id: u64,
    /// When the message was accepted, in milliseconds since the Unix epoch.
    pub accepted: u64,
    /// The earliest time of the next delivery attempt.
    pub due: u64,
    /// The envelope sender; empty for bounces and other DSNs.
    pub sender: String,
    /// Size in bytes.
    pub size: u32,
    /// The recipients to whom delivery is pending.
    pub recipients: Vec<QueueRecipient>,
}

/// A recipient of a message in the queue.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct QueueRecipient {
    /// The recipient's address.
    pub address: String,
    /// The number of delivery attempts so far.
    pub attempts: u32,
    /// The last response from the next hop.
    pub last_error: Option<String>,
    /// Why no delivery is attempted: the hold, a schedule or a pending ETRN. It is null otherwise.
    pub waiting: Option<String>,
}

/// A queued message that matches a search.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct QueueMatch {
    /// The queue entry.
    pub entry: QueueEntry,
    /// The subject, or null if the message could not be read.
    pub subject: Option<String>,
}

/// The matches in one part of the queue.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct QueueMatches {
    /// The matching messages. The list can be empty although later parts have matches.
    pub items: Vec<QueueMatch>,
    /// The number of messages that were examined.
    pub scanned: u32,
    /// The value of `after` for the next part, or null at the end of the queue.
    pub next: Option<u64>,
    /// Whether a store or a message could not be read, so that matches may be missing.
    pub incomplete: bool,
}

/// An action on queued messages.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum QueueAction {
    /// Retries delivery now.
    Retry,
    /// Deletes the messages without a bounce.
    Delete,
}

/// An action and the queued messages to which it applies.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct QueueBatch {
    /// The action.
    pub action: QueueAction,
    /// The queue IDs, from 1 to 100 of them.
    pub ids: Vec<u64>,
}

/// The result of an action on several queued messages.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct QueueBatchResult {
    /// The number of messages to which the action was applied.
    pub done: u32,
    /// The number of messages that were no longer in the queue.
    pub missing: u32,
    /// The number of messages for which the store did not confirm the action.
    pub failed: u32,
    /// The reason for the last failure, if there was one.
    pub error: Option<String>,
}

/// A message that a user has scheduled for later.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ScheduledMessage {
    /// The ID by which the message is cancelled.
    pub id: String,
    /// The address of the user who scheduled the message; empty if the user was deleted.
    pub user: String,
    /// The envelope sender.
    pub sender: String,
    /// The envelope recipients.
    pub recipients: Vec<String>,
    /// The subject; empty if it is unknown.
    pub subject: String,
    /// The send time, in milliseconds since the Unix epoch.
    pub send_at: u64,
}

/// The scheduled messages that match a search.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ScheduledMessageList {
    /// The first 100 matches, in the order of their send times.
    pub items: Vec<ScheduledMessage>,
    /// The number of matches.
    pub total: usize,
    /// Whether a store could not be read, so that matches may be missing.
    pub incomplete: bool,
}

/// The scheduled messages to cancel.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ScheduledCancellation {
    /// The IDs, from 1 to 100 of them.
    pub ids: Vec<String>,
}

/// The hold and the sending window of the queue.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SendingView {
    /// Whether all mail for other servers is on hold.
    pub held: bool,
    /// The schedule during which mail for external domains is sent; empty for always.
    pub schedule: String,
    /// Whether new mail for external domains is sent at the moment.
    pub is_sending: bool,
}

/// A change of the hold or the sending window. An absent field keeps its value.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SendingPatch {
    /// Whether all mail for other servers is on hold.
    pub held: Option<bool>,
    /// The schedule during which mail for external domains is sent; empty for always.
    pub schedule: Option<String>,
}

/// When mail is forwarded to the other server of a split domain.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum SplitDomainForwardingMode {
    /// Mail is forwarded when it arrives.
    Immediate,
    /// Mail is forwarded during a schedule, and after ETRN.
    Schedule,
    /// Mail is forwarded only after ETRN.
    Etrn,
}

/// The forwarding options of a split domain.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ForwardingForm {
    /// When mail is forwarded.
    pub mode: SplitDomainForwardingMode,
    /// The name of the schedule. It applies only to the mode `schedule`.
    #[serde(default)]
    pub schedule: String,
    /// Whether unknown recipients in an alias of the domain are rejected instead of being forwarded.
    #[serde(default)]
    pub exclude_aliases: bool,
}
