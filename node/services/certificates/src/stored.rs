//! The server certificates and the ACME state, which the directory stores as encrypted secrets.
//! They are encoded as JSON, so that each version ignores the fields that it does not know.

use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

/// The name of the secret that holds the CA which signs the certificates that nodes present to
/// clients.
pub const INTERNAL_CA_SECRET: &str = "tls.authority";
/// The name of the secret that holds the certificate for all nodes, whether installed by an
/// administrator or obtained through ACME.
pub const SERVER_CERTIFICATE_SECRET: &str = "tls.certificate";
/// The name of the secret that holds the [`AcmeState`].
pub const ACME_STATE_SECRET: &str = "tls.orders";

/// A certificate, or a chain, and its private key, both in PEM.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyPair {
    /// The chain, the leaf first.
    pub certificate: String,
    /// The private key.
    pub key: Zeroizing<String>,
    /// A second pair for clients that do not support this key type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second: Option<Box<KeyPair>>,
    /// The directory URL of the ACME CA that issued the certificate, or `None` if an administrator
    /// installed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ordered: Option<String>,
    /// For the built-in CA, when its earlier certificates expire, in seconds since the Unix epoch.
    /// Clients may still have one of them installed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_expiries: Vec<i64>,
}

impl KeyPair {
    /// Encodes the pair for storage as an encrypted secret.
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(serde_json::to_vec(self).unwrap_or_default())
    }

    /// Decodes the output of [`KeyPair::to_bytes`].
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice(bytes)
    }
}

/// The ACME state (RFC 8555) that all nodes share, so that any leader can resume an order.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AcmeState {
    /// The ACME account and its key, as the library serialises them.
    pub account: Option<Zeroizing<String>>,
    /// The directory URL of the CA at which the account is registered.
    pub directory: String,
    /// The contact address that is registered with the account.
    pub contact: String,
    /// Whether the terms of service have changed. Nothing is ordered until an administrator accepts
    /// them again.
    pub asks_consent: bool,
    /// The URL of the terms of service.
    pub terms: String,
    /// The CA and names of the last attempt. An order for a different CA or different names does
    /// not wait for [`AcmeState::next`].
    #[serde(rename = "wish")]
    pub last_request: String,
    /// The number of consecutive failed attempts.
    pub failures: u32,
    /// The reason why the last attempt failed; empty if it succeeded.
    pub problem: String,
    /// The earliest time of the next attempt, in milliseconds since the Unix epoch.
    pub next: u64,
    /// The pending TLS-ALPN-01 challenges (RFC 8737): each name with its response digest in
    /// hexadecimal.
    #[serde(rename = "questions")]
    pub challenges: Vec<(String, String)>,
    /// The pending HTTP-01 challenges (RFC 8555 §8.3): each token with its key authorization.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub http_challenges: Vec<(String, String)>,
}

impl AcmeState {
    /// Withdraws the responses to all challenges.
    pub fn clear_challenges(&mut self) {
        self.challenges.clear();
        self.http_challenges.clear();
    }

    /// Encodes the state for storage as an encrypted secret.
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(serde_json::to_vec(self).unwrap_or_default())
    }

    /// Decodes the stored state. Empty or invalid input yields the default state.
    pub fn from_bytes(bytes: &[u8]) -> Self {
        serde_json::from_slice(bytes).unwrap_or_default()
    }
}
