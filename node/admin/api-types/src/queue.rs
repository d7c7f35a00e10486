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
