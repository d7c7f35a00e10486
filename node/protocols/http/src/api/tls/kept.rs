//! What the directory keeps of certificates for clients, sealed, as JSON: programs leave out what they do not know.

use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// Name of the secret with the authority that signs nodes' own certificates for clients.
pub const CLIENT_AUTHORITY: &str = "tls.authority";
/// Name of the secret with the certificate that an administrator gave for all nodes, or that was ordered for them.
pub const CLIENT_CERTIFICATE: &str = "tls.certificate";
/// Name of the secret with the state of orders: [`Ordering`].
pub const CERTIFICATE_ORDERS: &str = "tls.orders";

/// A certificate, or a chain, and its private key, both in PEM.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPair {
    /// The chain, the leaf first.
    pub certificate: String,
    /// The key.
    pub key: Zeroizing<String>,
    /// Another one for clients that cannot use a key of this kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second: Option<Box<KeyPair>>,
    /// Directory URL of the authority that it was ordered from; missing if an administrator gave it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ordered: Option<String>,
}

impl KeyPair {
    /// As it is sealed and kept.
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(serde_json::to_vec(self).unwrap_or_default())
    }

    /// Reads what [`KeyPair::to_bytes`] made.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice(bytes)
    }
}

/// What nodes know together of ordering certificates (RFC 8555): whichever leads goes on from it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Ordering {
    /// Account at the authority, with its key, as the library writes it.
    pub account: Option<Zeroizing<String>>,
    /// Directory URL of the authority that the account is at.
    pub directory: String,
    /// Address that the authority may write to, as the account has it.
    pub contact: String,
    /// The terms of service have changed: nothing is ordered before an administrator has agreed once more.
    pub asks_consent: bool,
    /// Where its terms of service can be read.
    pub terms: String,
    /// What the last attempt was for: authority and names. Another wish does not wait for [`Ordering::next`].
    pub wish: String,
    /// Attempts that have failed in a row.
    pub failures: u32,
    /// Why the last one did; empty if it did not.
    pub problem: String,
    /// Not to be tried before, in milliseconds since the Unix epoch.
    pub next: u64,
    /// What the authority asks now: names with the hash that answers it, in hexadecimal digits (RFC 8737).
    pub questions: Vec<(String, String)>,
}

impl Ordering {
    /// As it is sealed and kept.
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(serde_json::to_vec(self).unwrap_or_default())
    }

    /// What was kept; nothing where there is nothing, or nothing readable.
    pub fn from_bytes(bytes: &[u8]) -> Self {
        serde_json::from_slice(bytes).unwrap_or_default()
    }
}
