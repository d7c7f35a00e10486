//! The API types for single-file backups.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The last backup that was downloaded completely.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LastBackup {
    /// When the backup started, in milliseconds since the Unix epoch.
    #[schema(value_type = u64)]
    pub at: Timestamp,
    /// The number of mailboxes.
    pub mailboxes: u64,
    /// The number of messages.
    pub messages: u64,
    /// The total size of the messages in bytes.
    pub bytes: u64,
}
