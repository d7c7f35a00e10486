//! The peers that this node trusts, and the certificates that it presents.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::RwLock;
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, PrivatePkcs8KeyDer},
    sign::CertifiedKey,
};

use super::{LinkConfigError, Peer};
use crate::{
    Environment, NodeId,
    ca::{NodeIdentity, NodeKey, verify_node_certificate},
    tls::{PeerVerifyError, provider},
};

/// The trusted CAs, the pinned peer keys and this node's own certificate.
pub(crate) struct TrustStore {
    env: Environment,
    pub(crate) id: NodeId,
    key: NodeKey,
    state: RwLock<TrustState>,
}

struct TrustState {
    roots: Arc<RootCertStore>,
    ca_certificates: Vec<Vec<u8>>,
    certificate: Vec<u8>,
    /// The chain presented to members: only the node certificate.
    certified_key: Arc<CertifiedKey>,
    /// The chain presented to joining nodes. It includes all CA certificates, because those nodes
    /// know only a CA fingerprint.
    join_certified_key: Arc<CertifiedKey>,
    peers: BTreeMap<NodeId, Peer>,
}

impl std::fmt::Debug for TrustStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Trust of {}", self.id)
    }
}

impl TrustStore {
    pub(crate) fn new(
        env: &Environment,
        id: NodeId,
        key: NodeKey,
        certificate: Vec<u8>,
        ca_certificates: Vec<Vec<u8>>,
    ) -> Result<Self, LinkConfigError> {
        let state = TrustState {
            roots: Arc::new(roots(&ca_certificates)?),
            certified_key: certified_key(&key, &certificate, &[])?,
            join_certified_key: certified_key(&key, &certificate, &ca_certificates)?,
            ca_certificates,
            certificate,
            peers: BTreeMap::new(),
        };
        Ok(Self { env: env.clone(), id, key, state: RwLock::new(state) })
    }

    pub(crate) fn set_certificate(&self, certificate: Vec<u8>) -> Result<(), LinkConfigError> {
        let mut state = self.state.write();
        state.certified_key = certified_key(&self.key, &certificate, &[])?;
        state.join_certified_key = certified_key(&self.key, &certificate, &state.ca_certificates)?;
        state.certificate = certificate;
        Ok(())
    }

    pub(crate) fn set_ca_certificates(
        &self,
        ca_certificates: Vec<Vec<u8>>,
    ) -> Result<(), LinkConfigError> {
        let roots = Arc::new(roots(&ca_certificates)?);
        let mut state = self.state.write();
        state.join_certified_key = certified_key(&self.key, &state.certificate, &ca_certificates)?;
        (state.roots, state.ca_certificates) = (roots, ca_certificates);
        Ok(())
    }

    /// Replaces the peers, and returns whether they have changed.
    pub(crate) fn set_peers(&self, peers: &BTreeMap<NodeId, Peer>) -> bool {
        let mut state = self.state.write();
        let changed = state.peers != *peers;
        if changed {
            state.peers = peers.clone();
        }
        changed
    }

    pub(crate) fn certified_key(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.state.read().certified_key)
    }

    pub(crate) fn join_certified_key(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.state.read().join_certified_key)
    }

    /// Verifies a certificate against the current trust settings, and returns its node id.
    pub(crate) fn verify(
        &self,
        certificate: &CertificateDer<'_>,
    ) -> Result<NodeId, PeerVerifyError> {
        let roots = Arc::clone(&self.state.read().roots);
        let NodeIdentity { node, key } =
            verify_node_certificate(certificate, &roots, self.env.clock.now())?;
        let state = self.state.read();
        match state.peers.get(&node) {
            // The key is checked first, so that only the holder of a removed node's key learns that
            // the node was removed.
            Some(peer) if peer.key != key => Err(PeerVerifyError::KeyMismatch(node)),
            Some(peer) if peer.removed => Err(PeerVerifyError::Removed(node)),
            Some(_) => Ok(node),
            None => Err(PeerVerifyError::UnknownNode(node)),
        }
    }
}

fn roots(ca_certificates: &[Vec<u8>]) -> Result<RootCertStore, LinkConfigError> {
    let mut roots = RootCertStore::empty();
    for authority in ca_certificates {
        roots.add(authority.clone().into()).map_err(|error| {
            LinkConfigError::Certificate(format!("a CA certificate is unusable: {error}"))
        })?;
    }
    if roots.is_empty() {
        return Err(LinkConfigError::Certificate("there is no trusted CA".into()));
    }
    Ok(roots)
}

fn certified_key(
    key: &NodeKey,
    certificate: &[u8],
    more: &[Vec<u8>],
) -> Result<Arc<CertifiedKey>, LinkConfigError> {
    let key = PrivatePkcs8KeyDer::from(key.to_bytes().to_vec());
    let chain = std::iter::once(certificate).chain(more.iter().map(Vec::as_slice));
    let chain = chain.map(|der| CertificateDer::from(der.to_vec())).collect();
    let certified = CertifiedKey::from_der(chain, key.into(), &provider());
    certified.map(Arc::new).map_err(|error| {
        LinkConfigError::Certificate(format!("this node's certificate is unusable: {error}"))
    })
}
