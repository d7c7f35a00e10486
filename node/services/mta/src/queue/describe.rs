//! The administrator's view of the queue.

use posthouse_store::SpoolEntry;
use serde::Serialize;

/// A queued message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct SpoolDescription {
    /// The id to use for retrying or removing the message.
    pub id: u64,
    /// The envelope sender, which is empty for DSNs.
    pub sender: String,
    /// Size in bytes.
    pub size: u32,
    /// The time of acceptance, in milliseconds since the Unix epoch.
    pub accepted: u64,
    /// The time of the next attempt, in milliseconds since the Unix epoch.
    pub due: u64,
    /// The recipients that are still pending.
    pub recipients: Vec<RecipientDescription>,
}

/// A recipient of a queued message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RecipientDescription {
    /// Envelope address.
    pub address: String,
    /// The number of delivery attempts so far.
    pub attempts: u32,
    /// The error of the last attempt.
    pub last_error: Option<String>,
}

/// Describes a spool entry for the API, the command line and the web UI.
pub fn describe(entry: &SpoolEntry) -> SpoolDescription {
    SpoolDescription {
        id: entry.id.0,
        sender: entry.envelope.sender.clone(),
        size: entry.size,
        accepted: entry.accepted.0,
        due: entry.due.0,
        recipients: entry
            .recipients
            .iter()
            .map(|state| RecipientDescription {
                address: state.recipient.address.clone(),
                attempts: state.attempts,
                last_error: state.last_error.clone(),
            })
            .collect(),
    }
}
