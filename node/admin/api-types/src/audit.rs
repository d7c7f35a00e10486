//! The entries of the audit log.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An audit log entry.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AuditLine {
    /// The sequence number, which increases with each entry.
    pub sequence: u64,
    /// The time of the entry, in milliseconds since the Unix epoch.
    pub at: u64,
    /// The actor: an address, or the name of an automatic task.
    pub who: String,
    /// The description of the action.
    pub text: String,
}
