//! The entries of the audit log.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// An audit log entry.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AuditEntryView {
    /// The sequence number, which increases with each entry.
    pub sequence: u64,
    /// The time of the entry, in milliseconds since the Unix epoch.
    pub at: u64,
    /// The actor: an address, or the name of an automatic task.
    pub who: String,
    /// The description of the action, followed by the old and new values.
    pub text: String,
    /// The description of the action alone.
    #[serde(default)]
    pub action: String,
    /// The object of the action, followed by others that it affects. Some entries name their object
    /// only in the text.
    #[serde(default)]
    pub objects: Vec<String>,
    /// The changed fields.
    #[serde(default)]
    pub changes: Vec<AuditChange>,
    /// The number of further changed fields, which exceeded the size limit of an entry.
    #[serde(default)]
    pub omitted_changes: u32,
    /// The previous value, if the entry records the change of a setting.
    pub revert: Option<AuditRevert>,
}

/// The change of one field. An empty text means that there is no value.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum AuditChange {
    /// The value was replaced.
    Replaced { field: String, old: String, new: String },
    /// A list has gained or lost entries.
    Edited { field: String, added: String, removed: String },
    /// The values are not recorded, because they may be secret.
    Hidden { field: String },
}

/// The request to `PUT /settings/{name}` that restores the previous value of a setting.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AuditRevert {
    /// The name of the setting.
    pub name: String,
    /// The previous value, or null for the default.
    pub value: Value,
}
