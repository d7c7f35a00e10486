//! Required TLS for partner domains.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The security level that outbound connections must reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum TlsPolicyLevel {
    /// TLS is mandatory, and any certificate is accepted.
    Encrypt,
    /// TLS is mandatory, and the certificate must be trusted and must name the host.
    Verify,
}

/// The TLS requirement for the mail of a partner domain.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TlsPolicyInput {
    pub level: TlsPolicyLevel,
    /// The CA certificates in PEM format that the level `verify` trusts instead of the public CAs.
    #[serde(default)]
    pub ca: String,
    /// Whether the policy also covers the subdomains that have no policy of their own.
    #[serde(default)]
    pub subdomains: bool,
    /// Whether mail from the domain is rejected unless it arrives over TLS.
    #[serde(default)]
    pub inbound: bool,
}

/// A partner domain and its TLS policy.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TlsPolicyView {
    pub domain: String,
    /// The policy, or `null` if it is unreadable. Mail for the domain is then deferred.
    pub policy: Option<TlsPolicyInput>,
}
