//! A join handler for tests, which applies the same rules as the directory.

use std::{collections::BTreeMap, net::SocketAddr, sync::Arc};

use parking_lot::Mutex;
use zeroize::Zeroizing;

use crate::{
    Environment, NodeId,
    ca::{CertificateAuthority, VALIDITY},
    env::BoxFuture,
    join::{
        Admission, InviteCode, InviteId, JoinHandler, JoinRefusal, JoinRequest, SecretVerifier,
    },
    link::Peer,
};

pub(super) const VAULT_KEY: &[u8] = b"the key of the vault, not for outsiders";

#[derive(Clone)]
pub(super) enum InviteState {
    Open,
    Used(Vec<u8>),
    Refused(JoinRefusal),
}

pub(super) struct TestJoinHandler {
    pub(super) authority: Arc<CertificateAuthority>,
    pub(super) invites: Mutex<BTreeMap<InviteId, (SecretVerifier, InviteState)>>,
    pub(super) peers: Vec<Peer>,
    pub(super) requests: Mutex<Vec<(InviteId, JoinRequest, SocketAddr)>>,
}

impl TestJoinHandler {
    pub(super) fn new(authority: &Arc<CertificateAuthority>, peers: Vec<Peer>) -> Arc<Self> {
        let (authority, invites) = (Arc::clone(authority), Mutex::default());
        Arc::new(Self { authority, invites, peers, requests: Mutex::default() })
    }

    pub(super) fn invite(&self, code: &InviteCode, state: InviteState) {
        self.invites.lock().insert(code.invite, (code.verifier(), state));
    }

    fn decide(&self, invite: InviteId, request: &JoinRequest) -> Result<Admission, JoinRefusal> {
        let mut invites = self.invites.lock();
        let (_, state) = invites.get_mut(&invite).ok_or(JoinRefusal::Unknown)?;
        match state {
            InviteState::Refused(refusal) => return Err(refusal.clone()),
            InviteState::Used(by) if *by != request.public_key => return Err(JoinRefusal::Used),
            _ => *state = InviteState::Used(request.public_key.clone()),
        }
        let now = Environment::real().clock.now();
        let node = NodeId(7);
        let certificate =
            self.authority.issue_certificate(&request.public_key, node, now, VALIDITY);
        Ok(Admission {
            node,
            store: 7,
            cluster: "Example".into(),
            certificate: certificate.map_err(|error| JoinRefusal::Invalid(error.to_string()))?,
            authorities: vec![self.authority.certificate_der().to_vec()],
            vault_key: Zeroizing::new(VAULT_KEY.to_vec()),
            peers: self.peers.clone(),
            level: 2,
        })
    }
}

impl JoinHandler for TestJoinHandler {
    fn verifier(&self, invite: &InviteId) -> Option<SecretVerifier> {
        self.invites.lock().get(invite).map(|(verifier, _)| *verifier)
    }

    fn admit(
        &self,
        invite: InviteId,
        request: JoinRequest,
        from: SocketAddr,
    ) -> BoxFuture<Result<Admission, JoinRefusal>> {
        let decision = self.decide(invite, &request);
        self.requests.lock().push((invite, request, from));
        Box::pin(async move { decision })
    }
}
