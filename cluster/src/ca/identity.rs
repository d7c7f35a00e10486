//! Verifies node certificates. Both ends of every link use this check.

use rustls::{
    RootCertStore,
    client::verify_server_cert_signed_by_trust_anchor,
    pki_types::{CertificateDer, UnixTime},
    server::ParsedCertificate,
};

use super::{certificate, public_key_hash};
use crate::{NodeId, Timestamp};

/// The subject of a node certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeIdentity {
    pub(crate) node: NodeId,
    /// The SHA-256 of the certificate's public key.
    pub(crate) key: [u8; 32],
}

/// The reason why a node certificate is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NodeCertError {
    #[error(
        "its certificate was not issued by a CA that this node trusts: if one of the two nodes \
         was offline during a CA rotation, rejoin that node (posthouse join --again CODE)"
    )]
    UnknownIssuer,
    #[error("its certificate contains no node ID")]
    NoNodeId,
    #[error(
        "its certificate expired {days} days ago according to this node's clock: the certificate \
         must be renewed, or one of the two clocks is wrong"
    )]
    Expired { days: u64 },
    #[error(
        "its certificate becomes valid in {days} days according to this node's clock: one of the \
         two clocks is wrong"
    )]
    NotYetValid { days: u64 },
}

/// Converts seconds to days, rounding up to at least 1.
fn days(seconds: i64) -> u64 {
    (seconds.max(0) as u64).div_ceil(24 * 3600).max(1)
}

/// Checks that a certificate was issued by one of the CAs and is valid now, and returns its
/// subject. The caller must still compare the key with the pinned one.
pub(crate) fn verify_node_certificate(
    end_entity: &CertificateDer<'_>,
    authorities: &RootCertStore,
    now: Timestamp,
) -> Result<NodeIdentity, NodeCertError> {
    let parsed = ParsedCertificate::try_from(end_entity).map_err(|_| NodeCertError::NoNodeId)?;
    let provider = super::provider();
    let instant = UnixTime::since_unix_epoch(std::time::Duration::from_millis(now.0));
    let algorithms = provider.signature_verification_algorithms.all;
    let checked =
        verify_server_cert_signed_by_trust_anchor(&parsed, authorities, &[], instant, algorithms);
    if let Err(error) = checked {
        return Err(classify_error(&error, end_entity, now));
    }
    let (node, key) = certificate::parse_node(end_entity).ok_or(NodeCertError::NoNodeId)?;
    Ok(NodeIdentity { node, key: public_key_hash(&key) })
}

fn classify_error(error: &rustls::Error, end_entity: &[u8], now: Timestamp) -> NodeCertError {
    use rustls::CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
    let rustls::Error::InvalidCertificate(error) = error else {
        return NodeCertError::UnknownIssuer;
    };
    let (start, end) = certificate::validity(end_entity).unwrap_or_default();
    let now = now.seconds() as i64;
    match error {
        Expired | ExpiredContext { .. } => {
            NodeCertError::Expired { days: days(now.saturating_sub(end)) }
        }
        NotValidYet | NotValidYetContext { .. } => {
            NodeCertError::NotYetValid { days: days(start.saturating_sub(now)) }
        }
        _ => NodeCertError::UnknownIssuer,
    }
}
