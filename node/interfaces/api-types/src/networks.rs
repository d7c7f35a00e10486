//! Named network groups.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A network group.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct NetworkGroupView {
    /// The group name, without `@`.
    pub name: String,
    /// Comma-separated networks, addresses and other groups.
    pub networks: String,
    /// A description for administrators.
    pub description: String,
    /// The settings, rules, lists and groups that refer to this group.
    pub used_by: Vec<String>,
}

/// All network groups.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct NetworkGroups {
    /// The groups, sorted by name.
    pub items: Vec<NetworkGroupView>,
}

/// The contents of a network group.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NetworkGroupInput {
    /// Comma-separated networks such as `192.0.2.0/24`, addresses, and other groups such as
    /// `@office`.
    pub networks: String,
    /// A description for administrators.
    #[serde(default)]
    pub description: String,
}
