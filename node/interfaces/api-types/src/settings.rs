//! Cluster-wide settings.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// A setting.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SettingView {
    /// The setting's name.
    pub name: String,
    /// A description, including the unit.
    pub description: String,
    /// `bool`, `integer`, `text`, `choice`, `host`, `hosts`, `https_origin`, `domain_addresses` or
    /// `networks`.
    pub kind: String,
    /// The allowed values of a choice; empty for other kinds.
    pub choices: Vec<String>,
    /// The minimum value of an integer.
    pub min: Option<u64>,
    /// The maximum value of an integer, or the maximum length of a text in bytes.
    pub max: Option<u64>,
    /// The current value.
    pub value: Value,
    /// The default value.
    pub default: Value,
}

/// A new value.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SettingInput {
    /// The value; `null` restores the default.
    #[serde(default)]
    pub value: Value,
}
