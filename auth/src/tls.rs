//! The server certificates and TLS settings that all listeners share.
//!
//! Protocol versions and certificates are configured only here. Certificates can be replaced at run
//! time, which affects new handshakes but not open connections.

mod accept;
mod acme_challenge;
mod cert_resolver;
mod certificate_info;
mod client_auth;
mod handshake_failures;
mod session_info;
#[cfg(test)]
mod tests;

use std::{net::IpAddr, sync::Arc};

use parking_lot::RwLock;
use rustls::{ServerConfig, sign::CertifiedKey};

pub(crate) use cert_resolver::end_point;
pub use cert_resolver::{PemPair, key_type};
pub use certificate_info::CertificateInfo;
pub(crate) use client_auth::ClientAuth;
pub use handshake_failures::{HandshakeFailure, HandshakeFailureCause};
pub use session_info::{ClientChain, TlsSessionInfo};

use acme_challenge::AcmeChallenges;
use cert_resolver::{CertResolver, ServerCertificates};
use handshake_failures::HandshakeFailureLog;

/// The reason why a certificate and key cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The PEM text holds no certificate or no key.
    #[error("the {0} is not in the expected PEM format: {1}")]
    Pem(&'static str, String),
    /// The certificate and key do not match, or the key type is not supported.
    #[error("the certificate and key cannot be used: {0}")]
    Unusable(String),
}

/// The TLS configuration for all listeners. Cloning is cheap.
#[derive(Clone)]
pub struct ServerTls(Arc<TlsState>);

struct TlsState {
    certificates: RwLock<Arc<ServerCertificates>>,
    /// The pending ACME challenges for the nodes' names.
    acme_challenges: RwLock<Arc<AcmeChallenges>>,
    /// The configuration that never requests a client certificate.
    no_client_auth: ServerConfig,
    /// The configuration for protocols that support SASL EXTERNAL.
    with_client_auth: RwLock<(ClientAuth, Arc<ServerConfig>)>,
    handshake_failures: HandshakeFailureLog,
}

impl ServerTls {
    /// Creates the configuration from a certificate chain and a private key in PEM.
    pub fn new(chain_pem: &[u8], key_pem: &[u8]) -> Result<Self, TlsError> {
        Self::with_certificates((chain_pem, key_pem), &[])
    }

    /// Creates the configuration with additional certificates for clients that cannot use the
    /// first. Each client receives the first certificate that it supports.
    pub fn with_certificates(first: PemPair<'_>, others: &[PemPair<'_>]) -> Result<Self, TlsError> {
        let certificates = Arc::new(ServerCertificates::load(first, others)?);
        let no_client_auth = build(&certificates, &ClientAuth::Off)?;
        let with_client_auth = RwLock::new((ClientAuth::Off, Arc::new(no_client_auth.clone())));
        Ok(Self(Arc::new(TlsState {
            certificates: RwLock::new(certificates),
            acme_challenges: RwLock::default(),
            no_client_auth,
            with_client_auth,
            handshake_failures: HandshakeFailureLog::default(),
        })))
    }

    /// Returns the current rustls configuration, for callers that perform the handshake themselves.
    pub fn config(&self) -> Arc<ServerConfig> {
        let mut config = ServerConfig::clone(&self.0.with_client_auth.read().1);
        let certificates = self.0.certificates.read().clone();
        config.cert_resolver = Arc::new(CertResolver::new(certificates, None));
        Arc::new(config)
    }

    /// Sets whether new connections request a client certificate. Browsers never get the request,
    /// because they would prompt the user.
    pub(crate) fn set_client_auth(&self, auth: &ClientAuth) {
        if self.0.with_client_auth.read().0 == *auth {
            return;
        }
        match build(&self.0.certificates.read(), auth) {
            Ok(config) => *self.0.with_client_auth.write() = (auth.clone(), Arc::new(config)),
            Err(error) => {
                tracing::error!(target: "error", %error, "cannot request client certificates");
            }
        }
    }

    /// Returns the tls-server-end-point channel binding data (RFC 5929 §4.1): the hash of the first
    /// certificate, without the `tls-server-end-point:` prefix.
    pub fn end_point(&self) -> Vec<u8> {
        self.0.certificates.read().end_point()
    }

    /// Returns the details of the first certificate.
    pub fn certificate_info(&self) -> Option<CertificateInfo> {
        self.0.certificates.read().info()
    }

    /// Returns the available key types (`ECDSA`, `RSA` or `Ed25519`) in order of preference.
    pub fn key_types(&self) -> Vec<&'static str> {
        self.0.certificates.read().key_types()
    }

    /// Returns the certificates and their keys in order of preference, for creating signatures as
    /// this server.
    pub fn keys(&self) -> Vec<Arc<CertifiedKey>> {
        self.0.certificates.read().keys()
    }

    /// Returns the failed handshakes of the last week, newest first.
    pub fn handshake_failures(&self) -> Vec<HandshakeFailure> {
        self.0.handshake_failures.all()
    }

    /// Returns whether a handshake with this address failed in the last few hours for lack of a
    /// common TLS version or cipher suite. If such a mail server were offered STARTTLS again, it
    /// would fail again and never deliver its mail.
    pub fn is_incompatible_peer(&self, address: IpAddr) -> bool {
        self.0.handshake_failures.is_incompatible(address.to_canonical())
    }

    /// Replaces the certificate for new connections. On error, the current certificates stay in
    /// use.
    pub fn replace(&self, chain_pem: &[u8], key_pem: &[u8]) -> Result<(), TlsError> {
        self.replace_with((chain_pem, key_pem), &[])
    }

    /// Works like [`ServerTls::replace`] with additional certificates; see
    /// [`ServerTls::with_certificates`].
    pub fn replace_with(&self, first: PemPair<'_>, others: &[PemPair<'_>]) -> Result<(), TlsError> {
        *self.0.certificates.write() = Arc::new(ServerCertificates::load(first, others)?);
        Ok(())
    }

    /// Sets the tls-alpn-01 challenges (RFC 8737) that are served on the HTTPS port, replacing any
    /// previous ones. Each consists of a name, a DER certificate and its PKCS #8 key. An empty list
    /// clears them.
    pub fn set_acme_challenges(
        &self,
        challenges: Vec<(String, Vec<u8>, Vec<u8>)>,
    ) -> Result<(), TlsError> {
        *self.0.acme_challenges.write() = Arc::new(AcmeChallenges::new(challenges)?);
        Ok(())
    }
}

fn build(
    certificates: &Arc<ServerCertificates>,
    auth: &ClientAuth,
) -> Result<ServerConfig, TlsError> {
    let provider = Arc::new(posthouse_net::tls::provider());
    let builder = ServerConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])
        .map_err(|e| TlsError::Unusable(e.to_string()))?;
    let builder = match auth {
        ClientAuth::Off => builder.with_no_client_auth(),
        ClientAuth::Any(hints) => {
            let verifier = client_auth::DeferredClientVerifier { hints: hints.clone(), provider };
            builder.with_client_cert_verifier(Arc::new(verifier))
        }
    };
    // This resolver is a placeholder. Each connection replaces it with its own, which remembers the
    // certificate that the client received.
    Ok(builder.with_cert_resolver(Arc::new(CertResolver::new(certificates.clone(), None))))
}
