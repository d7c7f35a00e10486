//! Servers that queue mail for local domains and are polled with ETRN (RFC 1985).

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{RelayInput, RelayView};

/// A server that is polled with ETRN, and its schedule.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct EtrnServerView {
    /// The ID of the entry.
    pub id: Uuid,
    /// The server.
    pub server: RelayView,
    /// The domains whose queued mail is requested.
    pub domains: Vec<String>,
    /// The polling interval in minutes.
    pub every: u32,
    /// The local time of one daily poll as `HH:MM`, which replaces the interval; empty for none.
    #[serde(default)]
    pub at: String,
    /// The name of the time range in which the server is polled; empty for always.
    pub during: String,
    /// A description for administrators.
    pub description: String,
    /// Whether polling is disabled.
    pub disabled: bool,
}

/// A server to poll with ETRN.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EtrnServerInput {
    /// The server.
    pub server: RelayInput,
    /// The domains whose queued mail is requested.
    pub domains: Vec<String>,
    /// The polling interval in minutes.
    #[serde(default = "EtrnServerInput::default_interval")]
    pub every: u32,
    /// The local time of one daily poll as `HH:MM`, which replaces the interval; empty for none.
    #[serde(default)]
    pub at: String,
    /// The name of the time range in which the server is polled; empty for always.
    #[serde(default)]
    pub during: String,
    /// A description for administrators.
    #[serde(default)]
    pub description: String,
    /// Whether polling is disabled.
    #[serde(default)]
    pub disabled: bool,
}

impl EtrnServerInput {
    /// Returns the default polling interval in minutes.
    pub const fn default_interval() -> u32 {
        15
    }
}
