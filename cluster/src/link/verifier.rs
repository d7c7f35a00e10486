//! The TLS configuration of links: TLS 1.3 only, no session resumption, and both sides verified by
//! [`TrustStore`].

use std::sync::Arc;

use parking_lot::Mutex;
use rustls::{
    ClientConfig, DigitallySignedStruct, DistinguishedName, Error, ServerConfig, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        NoServerSessionStorage,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
    sign::SingleCertAndKey,
    version::TLS13,
};

use super::trust::TrustStore;
use crate::{
    NodeId,
    tls::{
        ALPN_JOIN, ALPN_NODE, PeerVerifyError, provider, reject_tls12, signature_schemes,
        verify_signature,
    },
};

/// Verifies the peer's certificate on one connection.
#[derive(Debug)]
pub(super) struct PeerCertVerifier {
    trust: Arc<TrustStore>,
    expected: Option<NodeId>,
    outcome: Mutex<Option<Result<NodeId, PeerVerifyError>>>,
}

impl PeerCertVerifier {
    /// Creates a verifier that accepts only `expected`, or any trusted node if it is `None`.
    pub(super) fn new(trust: &Arc<TrustStore>, expected: Option<NodeId>) -> Arc<Self> {
        Arc::new(Self { trust: Arc::clone(trust), expected, outcome: Mutex::default() })
    }

    /// Returns the result of the verification, once it has run.
    pub(super) fn outcome(&self) -> Option<Result<NodeId, PeerVerifyError>> {
        self.outcome.lock().clone()
    }

    fn verify(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        let outcome = self.trust.verify(certificate).and_then(|node| match self.expected {
            Some(expected) if expected != node => Err(PeerVerifyError::UnexpectedNode(node)),
            _ => Ok(node),
        });
        *self.outcome.lock() = Some(outcome.clone());
        outcome.map(drop).map_err(Error::from)
    }
}

impl ServerCertVerifier for PeerCertVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(end_entity).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        reject_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signature_schemes()
    }
}

impl ClientCertVerifier for PeerCertVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // No CA names are sent, because they would reveal the name of the cluster to
        // unauthenticated clients.
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(end_entity).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        reject_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signature_schemes()
    }
}

/// Builds the configuration for connections to other nodes.
pub(super) fn client_config(
    trust: &TrustStore,
    verifier: Arc<PeerCertVerifier>,
) -> Result<ClientConfig, Error> {
    let builder = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier);
    let mut config =
        builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(trust.certified_key())));
    config.alpn_protocols = vec![ALPN_NODE.to_vec()];
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(config)
}

/// Builds the configuration for connections from other nodes.
pub(super) fn server_config(
    trust: &TrustStore,
    verifier: Arc<PeerCertVerifier>,
) -> Result<ServerConfig, Error> {
    let builder = ServerConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier);
    let config =
        builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(trust.certified_key())));
    Ok(finish_server_config(config, ALPN_NODE))
}

/// Builds the configuration for connections from joining nodes.
pub(super) fn join_server_config(trust: &TrustStore) -> Result<ServerConfig, Error> {
    let builder = ServerConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&TLS13])?
        .with_no_client_auth();
    let resolver = Arc::new(SingleCertAndKey::from(trust.join_certified_key()));
    Ok(finish_server_config(builder.with_cert_resolver(resolver), ALPN_JOIN))
}

fn finish_server_config(mut config: ServerConfig, protocol: &[u8]) -> ServerConfig {
    config.alpn_protocols = vec![protocol.to_vec()];
    // A resumed session would skip certificate verification.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config
}
