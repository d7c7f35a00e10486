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
