//! ETRN polling (RFC 1985), which requests the mail queued at another server, such as that of a
//! provider or head office.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Change, Directory, Relay, Space};

/// A server that is polled with ETRN, and its polling schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Pickup {
    pub server: Relay,
    /// The domains whose queued mail is requested.
    pub domains: Vec<String>,
    pub every: u32,
    /// The name of the time range during which the server is polled. Empty means always.
    pub during: String,
    pub description: String,
    /// Whether polling is suspended.
    pub disabled: bool,
}

impl Pickup {
    /// The maximum number of domains for one server.
    pub const MAX_DOMAINS: usize = 100;

    /// Returns the change that stores or removes an entry.
    pub fn set(id: Uuid, pickup: Option<&Self>) -> Change {
        let value = pickup.and_then(|pickup| serde_json::to_string(pickup).ok());
        Change::PutDocument { space: Space::Pickup, key: id.as_bytes().to_vec(), value }
    }
}

impl Directory {
    pub fn pickup(&self, id: Uuid) -> Option<Pickup> {
        serde_json::from_str(&self.document(Space::Pickup, id.as_bytes())?).ok()
    }

    pub fn pickups(&self) -> Vec<(Uuid, Pickup)> {
        let read = |(key, text): (Vec<u8>, std::sync::Arc<str>)| {
            Some((Uuid::from_slice(&key).ok()?, serde_json::from_str(&text).ok()?))
        };
        self.documents(Space::Pickup, &[]).into_iter().filter_map(read).collect()
    }
}
