//! The peers that this node trusts, and the certificates that it presents.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::RwLock;
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, PrivatePkcs8KeyDer},
    sign::CertifiedKey,
};

use super::{Peer, StartError};
use crate::{
    Environment, NodeId,
    authority::{Identified, NodeKey, identify},
    tls::{Verdict, provider},
};

/// The trusted CAs, the pinned peer keys and this node's own certificate.
pub(crate) struct Trust {
    env: Environment,
    pub(crate) id: NodeId,
    key: NodeKey,
    state: RwLock<State>,
}

struct State {
    roots: Arc<RootCertStore>,
    authorities: Vec<Vec<u8>>,
    certificate: Vec<u8>,
    /// The chain presented to members: only the node certificate.
    shown: Arc<CertifiedKey>,
    /// The chain presented to joining nodes. It includes all CA certificates, because those nodes
    /// know only a CA fingerprint.
    shown_at_door: Arc<CertifiedKey>,
    peers: BTreeMap<NodeId, Peer>,
}

impl std::fmt::Debug for Trust {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Trust of {}", self.id)
    }
}

impl Trust {
    pub(crate) fn new(
        env: &Environment,
        id: NodeId,
        key: NodeKey,
        certificate: Vec<u8>,
        authorities: Vec<Vec<u8>>,
    ) -> Result<Self, StartError> {
        let state = State {
            roots: Arc::new(roots(&authorities)?),
            shown: shown(&key, &certificate, &[])?,
            shown_at_door: shown(&key, &certificate, &authorities)?,
            authorities,
            certificate,
            peers: BTreeMap::new(),
        };
        Ok(Self { env: env.clone(), id, key, state: RwLock::new(state) })
    }

    pub(crate) fn set_certificate(&self, certificate: Vec<u8>) -> Result<(), StartError> {
        let mut state = self.state.write();
        state.shown = shown(&self.key, &certificate, &[])?;
        state.shown_at_door = shown(&self.key, &certificate, &state.authorities)?;
        state.certificate = certificate;
        Ok(())
    }

    pub(crate) fn set_authorities(&self, authorities: Vec<Vec<u8>>) -> Result<(), StartError> {
        let roots = Arc::new(roots(&authorities)?);
        let mut state = self.state.write();
        state.shown_at_door = shown(&self.key, &state.certificate, &authorities)?;
        (state.roots, state.authorities) = (roots, authorities);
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

    pub(crate) fn shown(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.state.read().shown)
    }

    pub(crate) fn shown_at_door(&self) -> Arc<CertifiedKey> {
        Arc::clone(&self.state.read().shown_at_door)
    }

    /// Verifies a certificate against the current trust settings, and returns its node id.
    pub(crate) fn judge(&self, certificate: &CertificateDer<'_>) -> Result<NodeId, Verdict> {
        let roots = Arc::clone(&self.state.read().roots);
        let Identified { node, key } = identify(certificate, &roots, self.env.clock.now())?;
        let state = self.state.read();
        match state.peers.get(&node) {
            // Only the holder of a removed node's key may learn that the node was removed.
            Some(peer) if peer.key != key => Err(Verdict::OtherKey(node)),
            Some(peer) if peer.removed => Err(Verdict::Removed(node)),
            Some(_) => Ok(node),
            None => Err(Verdict::Stranger(node)),
        }
    }
}

fn roots(authorities: &[Vec<u8>]) -> Result<RootCertStore, StartError> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        roots.add(authority.clone().into()).map_err(|error| {
            StartError::Certificate(format!("the certificate of an authority is unusable: {error}"))
        })?;
    }
    if roots.is_empty() {
        return Err(StartError::Certificate("there is no authority to believe".into()));
    }
    Ok(roots)
}

fn shown(
    key: &NodeKey,
    certificate: &[u8],
    more: &[Vec<u8>],
) -> Result<Arc<CertifiedKey>, StartError> {
    let key = PrivatePkcs8KeyDer::from(key.to_bytes().to_vec());
    let chain = std::iter::once(certificate).chain(more.iter().map(Vec::as_slice));
    let chain = chain.map(|der| CertificateDer::from(der.to_vec())).collect();
    let made = CertifiedKey::from_der(chain, key.into(), &provider());
    made.map(Arc::new).map_err(|error| {
        StartError::Certificate(format!("this node's certificate is unusable: {error}"))
    })
}
