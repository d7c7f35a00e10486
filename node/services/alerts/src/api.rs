//! The admin API's requests and responses for alert channels and silences.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

pub use crate::{
    ChannelKind as AlertChannelKind, DeliveryResult as AlertDeliveryResult,
    EventKind as AlertEventKind, Severity as AlertSeverity,
};

/// A destination for alerts or heartbeats. Its URL is a secret and is never returned.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AlertChannelView {
    /// The ID of the channel.
    pub id: Uuid,
    /// The name of the channel.
    pub name: String,
    /// How the channel delivers alerts.
    pub kind: AlertChannelKind,
    /// The lowest severity that the channel receives.
    pub min_severity: AlertSeverity,
    /// The recipients of a mail channel; empty for the administrators.
    pub addresses: Vec<String>,
    /// Whether the channel is disabled.
    pub disabled: bool,
    /// The events that a JSON webhook receives.
    #[serde(default)]
    pub events: Vec<AlertEventKind>,
    /// The number of events that the receiver has not accepted yet.
    #[serde(default)]
    pub waiting_events: u64,
    /// Whether the requests are signed.
    #[serde(default)]
    pub signed: bool,
    /// The signing secret, only in the response to the request that generated it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_signing_secret: Option<String>,
    /// Whether this is the built-in channel, which can be changed and disabled but not removed.
    pub built_in: bool,
    /// The result of the last attempt on any node; null if there was none in the last 30 days.
    pub last_result: Option<AlertDeliveryResult>,
}

/// The settings of an alert channel.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AlertChannelInput {
    /// A unique name.
    pub name: String,
    /// How the channel delivers alerts. It cannot be changed later.
    pub kind: AlertChannelKind,
    /// The lowest severity that the channel receives.
    #[serde(default)]
    pub min_severity: AlertSeverity,
    /// The recipients of a mail channel; empty for the administrators.
    #[serde(default)]
    pub addresses: Vec<String>,
    /// The URL of a webhook or heartbeat. If it is omitted, the stored URL is kept.
    pub url: Option<String>,
    /// Whether the channel is disabled.
    #[serde(default)]
    pub disabled: bool,
    /// The events that a JSON webhook receives, from now on.
    #[serde(default)]
    pub events: Vec<AlertEventKind>,
    /// The secret with which a JSON webhook's requests are signed: `whsec_`, then 24 to 64 random
    /// bytes in Base64. If it is omitted, the stored one is kept. A webhook that has events and no
    /// secret gets a generated one.
    pub signing_secret: Option<String>,
}

/// A silence, which suppresses matching alerts until it expires.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AlertSilenceView {
    /// The ID of the silence.
    pub id: Uuid,
    /// The kind of finding.
    pub kind: String,
    /// The subject to which the silence is limited; empty for all subjects.
    pub subject: String,
    /// When the silence ends, in milliseconds since the Unix epoch.
    pub expires: u64,
    /// The reason for the silence.
    pub comment: String,
}

/// A new silence.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AlertSilenceInput {
    /// The kind of finding, such as `node_unreachable`.
    pub kind: String,
    /// The subject to which the silence is limited; empty for all subjects.
    #[serde(default)]
    pub subject: String,
    /// The duration in minutes, at most 365 days.
    pub minutes: u32,
    /// The reason for the silence.
    #[serde(default)]
    pub comment: String,
}
