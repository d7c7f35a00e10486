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

use super::trust::Trust;
use crate::{
    NodeId,
    tls::{JOIN, NODE, Verdict, no_older_tls, provider, schemes, signature},
};

/// Verifies the peer's certificate on one connection.
#[derive(Debug)]
pub(super) struct Judge {
    trust: Arc<Trust>,
    expected: Option<NodeId>,
    outcome: Mutex<Option<Result<NodeId, Verdict>>>,
}

impl Judge {
    /// Creates a verifier that accepts only `expected`, or any trusted node if it is `None`.
    pub(super) fn new(trust: &Arc<Trust>, expected: Option<NodeId>) -> Arc<Self> {
        Arc::new(Self { trust: Arc::clone(trust), expected, outcome: Mutex::default() })
    }

    /// Returns the result of the verification, once it has run.
    pub(super) fn outcome(&self) -> Option<Result<NodeId, Verdict>> {
        self.outcome.lock().clone()
    }

    fn judge(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        let outcome = self.trust.judge(certificate).and_then(|node| match self.expected {
            Some(expected) if expected != node => Err(Verdict::OtherNode(node)),
            _ => Ok(node),
        });
        *self.outcome.lock() = Some(outcome.clone());
        outcome.map(drop).map_err(Error::from)
    }
}

impl ServerCertVerifier for Judge {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.judge(end_entity).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        no_older_tls()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        schemes()
    }
}

impl ClientCertVerifier for Judge {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // Unauthenticated clients must not learn the name of the cluster.
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.judge(end_entity).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        no_older_tls()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        schemes()
    }
}

/// Builds the configuration for connections to other nodes.
pub(super) fn to_node(trust: &Trust, judge: Arc<Judge>) -> Result<ClientConfig, Error> {
    let builder = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(judge);
    let mut config =
        builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(trust.shown())));
    config.alpn_protocols = vec![NODE.to_vec()];
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(config)
}

/// Builds the configuration for connections from other nodes.
pub(super) fn from_node(trust: &Trust, judge: Arc<Judge>) -> Result<ServerConfig, Error> {
    let builder = ServerConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(judge);
    let config = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(trust.shown())));
    Ok(server(config, NODE))
}

/// Builds the configuration for connections from joining nodes.
pub(super) fn from_joiner(trust: &Trust) -> Result<ServerConfig, Error> {
    let builder = ServerConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&TLS13])?
        .with_no_client_auth();
    let shown = Arc::new(SingleCertAndKey::from(trust.shown_at_door()));
    Ok(server(builder.with_cert_resolver(shown), JOIN))
}

fn server(mut config: ServerConfig, protocol: &[u8]) -> ServerConfig {
    config.alpn_protocols = vec![protocol.to_vec()];
    // A resumed session would skip certificate verification.
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    config
}
