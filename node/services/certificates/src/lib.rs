//! The TLS certificates that clients see.
//!
//! The directory stores the built-in CA and the certificate for all nodes, which an administrator
//! installs ([`admin`]) or the leader orders with ACME ([`start_acme`]). Each node copies them to its
//! own [`files`] ([`CertificateSync`]), from which its listeners load them ([`CertificateReloader`]).
#![forbid(unsafe_code)]

mod acme;
pub mod admin;
mod chain;
mod error;
mod expiry;
pub mod files;
mod names;
mod reload;
mod stored;
mod sync;

use posthouse_auth::ServerTls;
use posthouse_jobs::{NodeState, ServiceTasks};

pub use acme::challenges::http_challenge_response;
pub use error::CertificateError;
pub use expiry::ExpiryWarning;
pub use names::AcmeNames;
pub use reload::CertificateReloader;
pub use stored::{
    ACME_STATE_SECRET, AcmeState, INTERNAL_CA_SECRET, KeyPair, SERVER_CERTIFICATE_SECRET,
};
pub use sync::CertificateSync;

/// Starts the jobs that order certificates and respond to the CA's challenges.
pub fn start_acme(parts: &NodeState, tls: ServerTls, tasks: &mut ServiceTasks) {
    tasks.spawn_job("acme-challenges", parts, move |parts| {
        acme::challenges::run(parts, tls.clone())
    });
    tasks.spawn_job("acme", parts, acme::run);
}

/// Generates a P-256 key. rcgen's default is P-384, which makes handshakes slower.
pub(crate) fn generate_key() -> Result<rcgen::KeyPair, rcgen::Error> {
    rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}
