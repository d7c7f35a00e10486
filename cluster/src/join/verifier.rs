//! TLS verification for a new node, which trusts only the cluster that its invite code names.

use std::{io, sync::Arc};

use parking_lot::Mutex;
use rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        Resumption,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    version::TLS13,
};

use super::{InviteCode, JoinError};
use crate::{
    Environment,
    ca::{NodeCertError, verify_node_certificate},
    tls,
};

/// Verifies the certificate of one server.
pub(super) struct ClusterCertVerifier {
    env: Environment,
    code: InviteCode,
    problem: Mutex<Option<NodeCertError>>,
}

impl std::fmt::Debug for ClusterCertVerifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Cluster")
    }
}

impl ClusterCertVerifier {
    pub(super) fn new(env: &Environment, code: &InviteCode) -> Arc<Self> {
        Arc::new(Self { env: env.clone(), code: code.clone(), problem: Mutex::default() })
    }

    /// Returns the reason why the server's certificate was rejected, if it was.
    pub(super) fn problem(&self) -> Option<NodeCertError> {
        self.problem.lock().clone()
    }

    fn verify(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
    ) -> Result<(), NodeCertError> {
        let authority = chain
            .iter()
            .find(|one| self.code.matches_ca(one))
            .ok_or(NodeCertError::UnknownIssuer)?;
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone().into_owned()).map_err(|_| NodeCertError::UnknownIssuer)?;
        verify_node_certificate(certificate, &roots, self.env.clock.now()).map(drop)
    }
}

impl ServerCertVerifier for ClusterCertVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(end_entity, intermediates).map_err(|problem| {
            *self.problem.lock() = Some(problem.clone());
            Error::from(tls::PeerVerifyError::from(problem))
        })?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        tls::reject_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        tls::verify_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        tls::signature_schemes()
    }
}

/// Builds the TLS configuration for a new node's connections.
pub(super) fn client_config(verifier: Arc<ClusterCertVerifier>) -> Result<ClientConfig, Error> {
    let mut config = ClientConfig::builder_with_provider(Arc::new(tls::provider()))
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    config.alpn_protocols = vec![tls::ALPN_JOIN.to_vec()];
    config.resumption = Resumption::disabled();
    config.enable_sni = false;
    Ok(config)
}

/// Maps a handshake failure in which no certificate was rejected.
pub(super) fn handshake_error(address: &str, error: &io::Error) -> JoinError {
    let is_tls_error = error.get_ref().is_some_and(|inner| inner.is::<Error>());
    match is_tls_error {
        true => JoinError::Protocol(address.into(), tls::describe_error(error)),
        false => JoinError::Unreachable(error.to_string()),
    }
}
