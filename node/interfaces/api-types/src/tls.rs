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
    /// A warning that the certificate expires soon or that its chain lacks an issuer; otherwise null.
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
    pub orders: AcmeOrdersView,
    /// The certificate that the responding node presents, including one from the internal CA.
    pub presented: Option<PresentedCertificate>,
    /// The pending certificate signing request, if there is one.
    pub request: Option<SigningRequestView>,
}

/// A failed TLS handshake.
#[derive(Serialize, Deserialize, ToSchema)]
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
pub struct AcmeOrdersView {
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

/// The certificate that one node presents.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PresentedCertificate {
    /// The host name of the node.
    pub node: String,
    /// The names that the certificate covers.
    pub names: Vec<String>,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub ends: u64,
}

/// A PFX (PKCS #12) file with a certificate for all nodes.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Pkcs12Input {
    /// The file, encoded in Base64. It may have up to 256 KiB and must contain one private key.
    #[schema(value_type = String)]
    pub file: Zeroizing<String>,
    /// The password of the file; empty if it has none.
    #[schema(value_type = String)]
    pub password: Zeroizing<String>,
}

/// The type of a new private key. `ecdsa` uses the curve P-256.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TlsKeyType {
    #[default]
    Rsa2048,
    Rsa4096,
    Ecdsa,
}

/// The contents of a new certificate signing request (CSR).
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SigningRequestInput {
    /// The host names, which may be wildcards. The first is also the common name.
    pub names: Vec<String>,
    /// The key type; `rsa2048` if omitted.
    #[serde(default)]
    pub key_type: TlsKeyType,
    /// The name of the organisation, if the CA requires it.
    #[serde(default)]
    pub organization: String,
    /// The city of the organisation.
    #[serde(default)]
    pub locality: String,
    /// The state or province of the organisation.
    #[serde(default)]
    pub state: String,
    /// The two-letter country code of the organisation.
    #[serde(default)]
    pub country: String,
}

/// A pending certificate signing request (CSR).
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SigningRequestView {
    /// The requested host names.
    pub names: Vec<String>,
    /// The type of the private key.
    pub key_type: TlsKeyType,
    /// The creation time, in milliseconds since the Unix epoch.
    pub created: u64,
    /// The request to submit to the CA, in PEM format.
    pub pem: String,
}

/// The certificate that a CA issued for the pending request.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SignedCertificateInput {
    /// The certificate and its intermediate certificates in any order, or a PKCS #7 bundle, in PEM
    /// format.
    pub certificate: String,
}
