//! Client certificates and the CAs that are trusted to issue them.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// A client certificate with which a user signs in.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct CertificateView {
    /// The ID of the registration.
    pub id: Uuid,
    /// The label.
    pub label: String,
    /// The certificate's subject.
    pub subject: String,
    /// The SHA-256 fingerprint.
    pub fingerprint: String,
    /// When the certificate was registered, in milliseconds since the Unix epoch.
    pub registered: u64,
    /// When the certificate expires; null if an older version of the server registered it.
    pub ends: Option<u64>,
}

/// A certificate to register.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct CertificateInput {
    /// The certificate in PEM format.
    pub certificate: String,
    /// A label for the certificate.
    #[serde(default)]
    pub label: String,
}

/// The trusted CAs and the registered client certificates.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ClientCertificates {
    /// Whether mail clients are asked for a certificate (setting `auth.certificates.ask`).
    pub asked: bool,
    /// The CAs whose certificates are trusted to identify users.
    pub authorities: Vec<TrustedCaView>,
    /// Up to 200 registered certificates, earliest expiry first.
    pub registered: Vec<UserCertificate>,
    /// The total number of registered certificates.
    pub total: usize,
}

/// A CA that is trusted to issue client certificates.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TrustedCaView {
    /// The CA's subject.
    pub subject: String,
    /// The SHA-256 fingerprint.
    pub fingerprint: String,
    /// When the CA certificate expires, in milliseconds since the Unix epoch.
    pub ends: u64,
}

/// A client certificate and its user.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UserCertificate {
    /// The user ID.
    pub user: Uuid,
    /// The user's address or name.
    pub user_name: String,
    /// The certificate.
    pub certificate: CertificateView,
}

/// The CAs to trust.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TrustedCaInput {
    /// One or more certificates in PEM format.
    pub certificate: String,
}
