//! ETRN polling (RFC 1985), which requests the mail queued at another server, such as that of a
//! provider or head office.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Change, Directory, DocumentSpace, Relay};

/// A server that is polled with ETRN, and its polling schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EtrnServer {
    pub server: Relay,
    /// The domains whose queued mail is requested.
    pub domains: Vec<String>,
    #[serde(rename = "every")]
    pub interval_minutes: u32,
    /// The name of the time range during which the server is polled. Empty means always.
    pub during: String,
    pub description: String,
    /// Whether polling is suspended.
    pub disabled: bool,
}

impl EtrnServer {
    /// The maximum number of domains for one server.
    pub const MAX_DOMAINS: usize = 100;

    /// Returns the change that stores or removes an entry.
    pub fn set(id: Uuid, server: Option<&Self>) -> Change {
        let value = server.and_then(|server| serde_json::to_string(server).ok());
        Change::PutDocument { space: DocumentSpace::EtrnServer, key: id.as_bytes().to_vec(), value }
    }
}

impl Directory {
    pub fn etrn_server(&self, id: Uuid) -> Option<EtrnServer> {
        serde_json::from_str(&self.document(DocumentSpace::EtrnServer, id.as_bytes())?).ok()
    }

    pub fn etrn_servers(&self) -> Vec<(Uuid, EtrnServer)> {
        let read = |(key, text): (Vec<u8>, std::sync::Arc<str>)| {
            Some((Uuid::from_slice(&key).ok()?, serde_json::from_str(&text).ok()?))
        };
        self.documents(DocumentSpace::EtrnServer, &[]).into_iter().filter_map(read).collect()
    }
}
