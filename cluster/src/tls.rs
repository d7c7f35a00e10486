//! TLS 1.3 helpers shared by the two protocols on the node port: links between members, and
//! joining.

use std::io;

use rustls::{
    AlertDescription, DigitallySignedStruct, Error, SignatureScheme,
    client::danger::HandshakeSignatureValid, pki_types::CertificateDer,
};

use crate::{NodeId, ca::NodeCertError};

pub(crate) use crate::ca::provider;

/// The ALPN protocol of links (RFC 7301).
pub(crate) const ALPN_NODE: &[u8] = b"posthouse-node/1";
/// The ALPN protocol of joining.
pub(crate) const ALPN_JOIN: &[u8] = b"posthouse-join/1";

/// The reason why a peer's certificate is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum PeerVerifyError {
    #[error("{0}")]
    Certificate(#[from] NodeCertError),
    #[error("{0} was removed from the cluster")]
    Removed(NodeId),
    #[error("{0} is not yet known to this node")]
    UnknownNode(NodeId),
    #[error("its key does not match the key registered for {0}")]
    KeyMismatch(NodeId),
    #[error("it identifies as {0}")]
    UnexpectedNode(NodeId),
}

impl From<PeerVerifyError> for Error {
    /// Determines the alert that the peer receives (RFC 8446 §6.2).
    fn from(error: PeerVerifyError) -> Self {
        use rustls::CertificateError::{
            ApplicationVerificationFailure, BadEncoding, Expired, NotValidYet, Revoked,
            UnknownIssuer,
        };
        Self::InvalidCertificate(match error {
            PeerVerifyError::Removed(_) => Revoked,
            PeerVerifyError::Certificate(NodeCertError::Expired { .. }) => Expired,
            PeerVerifyError::Certificate(NodeCertError::NotYetValid { .. }) => NotValidYet,
            PeerVerifyError::Certificate(NodeCertError::UnknownIssuer) => UnknownIssuer,
            PeerVerifyError::Certificate(NodeCertError::NoNodeId) => BadEncoding,
            _ => ApplicationVerificationFailure,
        })
    }
}

/// Verifies a handshake signature (RFC 8446 §4.4.3).
pub(crate) fn verify_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let algorithms = provider().signature_verification_algorithms;
    rustls::crypto::verify_tls13_signature(message, certificate, signed, &algorithms)
}

/// Returns the signature schemes that nodes use.
pub(crate) fn signature_schemes() -> Vec<SignatureScheme> {
    vec![SignatureScheme::ED25519]
}

/// Fails, because TLS 1.2 is not supported.
pub(crate) fn reject_tls12() -> Result<HandshakeSignatureValid, Error> {
    Err(Error::PeerIncompatible(rustls::PeerIncompatible::ServerDoesNotSupportTls12Or13))
}

/// Returns the alert that the peer sent, if the error is one.
pub(crate) fn received_alert(error: &io::Error) -> Option<AlertDescription> {
    match error.get_ref()?.downcast_ref::<Error>()? {
        Error::AlertReceived(alert) => Some(*alert),
        _ => None,
    }
}

/// Describes an error for the administrator.
pub(crate) fn describe_error(error: &io::Error) -> String {
    let text = match received_alert(error) {
        Some(AlertDescription::CertificateRevoked) => "this node was removed from the cluster",
        Some(AlertDescription::CertificateExpired) => {
            "it rejects this node's certificate as expired or not yet valid: the certificate \
             must be renewed, or one of the two clocks is wrong"
        }
        Some(AlertDescription::AccessDenied) => {
            "it does not yet know this node's ID or key: its replica of the configuration \
             database may be out of date"
        }
        Some(AlertDescription::UnknownCA) => {
            "it does not trust the CA that issued this node's certificate: if this node was \
             offline during a CA rotation, rejoin it (posthouse join --again CODE)"
        }
        Some(AlertDescription::NoApplicationProtocol) => {
            "its version of Posthouse uses a different protocol"
        }
        _ => return error.to_string(),
    };
    text.into()
}
