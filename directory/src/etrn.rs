//! ETRN polling (RFC 1985), which requests the mail queued at another server, such as that of a
//! provider or head office.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Document, DocumentSpace, Relay};

/// A server that is polled with ETRN, and its polling schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EtrnServer {
    pub server: Relay,
    /// The domains whose queued mail is requested.
    pub domains: Vec<String>,
    #[serde(rename = "every")]
    pub interval_minutes: u32,
    /// The local time of day as `HH:MM`. If it is set, the server is polled once a day instead of
    /// at the interval.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub at: String,
    /// The name of the time range during which the server is polled. Empty means always.
    pub during: String,
    pub description: String,
    /// Whether polling is suspended.
    pub disabled: bool,
}

impl Document for EtrnServer {
    const SPACE: DocumentSpace = DocumentSpace::EtrnServer;
    type Key = Uuid;
}

impl EtrnServer {
    /// The maximum number of domains for one server.
    pub const MAX_DOMAINS: usize = 100;
}
