//! The TLS certificate that all nodes present to clients.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use zeroize::Zeroizing;

/// The certificate that is presented to clients.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TlsView {
    /// Whether one certificate is installed for all nodes. Otherwise each node has its own, issued
    /// by the internal CA.
    pub given: bool,
    /// Whether the certificate was obtained automatically through ACME.
    pub ordered: bool,
    /// A warning that the certificate expires soon; otherwise null.
    pub warning: Option<String>,
    /// The names that the certificate covers. For certificates from the internal CA, these are the
    /// names that all nodes share.
    pub names: Vec<String>,
    /// The node host names and configured additional names that the certificate does not cover.
    /// Clients that use them get a warning.
    pub missing: Vec<String>,
    /// The issuer.
    pub issuer: String,
    /// The expiry time, in milliseconds since the Unix epoch; null for certificates from the
    /// internal CA, which are renewed automatically.
    pub ends: Option<u64>,
    /// The SHA-256 fingerprint of the installed certificate, or of the internal CA.
    pub fingerprint: String,
    /// The key types for which the responding node has certificates, in order of preference. Each
    /// client is offered the first that it supports.
    pub kinds: Vec<String>,
    /// The TLS handshake failures of the last few days on the responding node, newest first.
    #[serde(rename = "misfits")]
    pub handshake_failures: Vec<HandshakeFailureView>,
    /// The ACME status.
    pub orders: OrdersView,
}

/// A failed TLS handshake.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = MisfitView)]
pub struct HandshakeFailureView {
    /// The client's IP address.
    pub address: String,
    /// The time of the last attempt, in milliseconds since the Unix epoch.
    pub at: u64,
    /// The reason for the failure.
    pub reason: String,
}

/// The status of ACME certificate orders (RFC 8555).
#[derive(Serialize, Deserialize, ToSchema)]
pub struct OrdersView {
    /// Whether ACME is enabled, which means that an administrator has accepted the CA's terms of
    /// service.
    pub agreed: bool,
    /// The directory URL of the CA.
    pub directory: String,
    /// The node names that are omitted from orders because no public CA certifies them.
    pub left_out: Vec<String>,
    /// The URL of the CA's terms of service; empty until the CA has been contacted.
    pub terms: String,
    /// Why the last attempt failed; empty if it did not.
    pub problem: String,
    /// The time of the next retry after a failure, in milliseconds since the Unix epoch.
    pub next: Option<u64>,
}

/// A certificate for all nodes.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TlsInput {
    /// The certificate and its intermediate certificates, in PEM format.
    pub certificate: String,
    /// The unencrypted private key, in PEM format.
    #[schema(value_type = String)]
    pub key: Zeroizing<String>,
    /// A second certificate chain for clients that do not support the first key. One key must be
    /// RSA and the other ECDSA. If omitted, the node issues a second certificate from the internal
    /// CA.
    pub second_certificate: Option<String>,
    /// The unencrypted private key of the second certificate, in PEM format.
    #[schema(value_type = Option<String>)]
    pub second_key: Option<Zeroizing<String>>,
}
