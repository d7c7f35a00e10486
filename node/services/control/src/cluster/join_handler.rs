//! Handles join requests by registering new nodes in the directory.

use std::{net::SocketAddr, sync::Arc};

use posthouse_cluster::{
    NodeId,
    ca::{VALIDITY, public_key_hash},
    env::BoxFuture,
    join::{Admission, InviteId, JoinHandler, JoinRefusal, JoinRequest, SecretVerifier},
};
use posthouse_directory::{
    Actor, Change, ChangeError, ChangeRefusedError, JoinInfo, JoinedNode, StoreId,
};

use super::Cluster;

/// The cluster port that is assumed if a joining node advertises no address.
const DEFAULT_CLUSTER_PORT: u16 = 4041;

/// This node's handler for join requests.
pub(super) struct NodeJoinHandler(pub(super) Arc<Cluster>);

impl JoinHandler for NodeJoinHandler {
    fn verifier(&self, invite: &InviteId) -> Option<SecretVerifier> {
        let invites = self.0.parts.directory.invites();
        let known = invites.into_iter().find(|known| known.id == *invite)?;
        Some(SecretVerifier(known.verifier.try_into().ok()?))
    }

    fn admit(
        &self,
        invite: InviteId,
        request: JoinRequest,
        from: SocketAddr,
    ) -> BoxFuture<Result<Admission, JoinRefusal>> {
        let cluster = self.0.clone();
        Box::pin(async move { cluster.admit(invite, request, from).await })
    }
}

impl Cluster {
    async fn admit(
        &self,
        invite: InviteId,
        request: JoinRequest,
        from: SocketAddr,
    ) -> Result<Admission, JoinRefusal> {
        let directory = &self.parts.directory;
        let needs = directory.level();
        if request.level < needs {
            return Err(JoinRefusal::Level { needs });
        }
        self.check_approval(&invite, &request, from).await?;
        let own = directory.nodes().into_iter().find(|node| node.id == self.parts.node);
        let site = request.site.clone().or(own.map(|own| own.site)).unwrap_or_default();
        let branch = self.invited_branch(&invite, &site).await?;
        let info = JoinInfo {
            invite,
            key: public_key_hash(&request.public_key).to_vec(),
            host: request.host.clone(),
            site,
            links: joiner_addresses(&request, from),
            version: request.version.clone(),
            level: request.level,
        };
        let actor = Actor::System(format!("join of {}", request.host));
        let join = Change::Join(Box::new(info));
        let change = match branch {
            Some(branch) => Change::All(vec![join, branch]),
            None => join,
        };
        let outcome = directory.change_with_outcome(actor, change).await;
        let joined = match outcome.map(|outcome| outcome.joined) {
            Ok(Some(joined)) => joined,
            Err(ChangeError::Refused(ChangeRefusedError::KeyTaken(node))) => {
                return self.readmit(invite, node, &request).await;
            }
            Ok(None) => {
                return Err(JoinRefusal::NotNow(
                    "the configuration database assigned no node ID".into(),
                ));
            }
            Err(error) => return Err(refusal(error)),
        };
        tracing::info!(target: "security", node = joined.node, host = request.host, %from, "a node joined");
        let admission = self.admission(joined, &request);
        // The node is already registered, but it can safely retry after an error here, because a
        // repeated join request gets the same node id.
        admission.map_err(|error| JoinRefusal::NotNow(format!("{error:#}")))
    }

    /// Issues a new certificate to an existing member that was offline during a CA rotation and now
    /// requests to join with its existing key. This consumes the invite.
    async fn readmit(
        &self,
        invite: InviteId,
        node: u64,
        request: &JoinRequest,
    ) -> Result<Admission, JoinRefusal> {
        let invalid = |text: String| JoinRefusal::Invalid(text);
        let nodes = self.parts.directory.nodes();
        let known = nodes.into_iter().find(|known| known.id == node && known.is_member());
        let known = known.ok_or_else(|| {
            invalid(format!(
                "node {node} was removed from the cluster; join with an empty data directory"
            ))
        })?;
        if !known.host.eq_ignore_ascii_case(&request.host) {
            return Err(invalid(format!(
                "the key belongs to node {node}, which is {}",
                known.host
            )));
        }
        let actor = Actor::System(format!("rejoin of node {node}"));
        let spent = self.parts.directory.change(actor, Change::RevokeInvite(invite)).await;
        spent.map_err(refusal)?;
        tracing::info!(target: "security", node,
            "a member rejoined and received a new certificate");
        let joined = JoinedNode { node, store: StoreId(0) };
        self.admission(joined, request).map_err(|error| JoinRefusal::NotNow(format!("{error:#}")))
    }

    fn admission(&self, joined: JoinedNode, request: &JoinRequest) -> anyhow::Result<Admission> {
        let authorities = self.cluster_cas()?;
        let node = NodeId(joined.node);
        let now = self.parts.env.clock.now();
        let certificate =
            authorities.newest().issue_certificate(&request.public_key, node, now, VALIDITY)?;
        let mut peers = self.known_peers();
        // Update the peers in memory now, because the new node may connect immediately. The
        // `local_state` task saves them to the peer file for the next start.
        self.links.set_peers(peers.clone());
        peers.retain(|peer| peer.node != node);
        peers.extend(self.own_peer());
        Ok(Admission {
            node,
            store: joined.store.0,
            cluster: self.parts.directory.cluster_name(),
            certificate,
            authorities: authorities.certificates(),
            vault_key: self.parts.auth.vault_key(),
            peers,
            level: self.parts.directory.level(),
        })
    }
}

/// Returns the addresses that a joining node advertises or, if there are none, its source address
/// with the default port.
fn joiner_addresses(request: &JoinRequest, from: SocketAddr) -> Vec<String> {
    match request.addresses.is_empty() {
        true => vec![SocketAddr::new(from.ip(), DEFAULT_CLUSTER_PORT).to_string()],
        false => request.addresses.clone(),
    }
}

fn refusal(error: ChangeError) -> JoinRefusal {
    match error {
        ChangeError::Refused(refusal) => match refusal {
            ChangeRefusedError::InviteUnknown => JoinRefusal::Unknown,
            ChangeRefusedError::InviteUsed(_) => JoinRefusal::Used,
            ChangeRefusedError::InviteExpired => JoinRefusal::Expired,
            ChangeRefusedError::InviteRevoked => JoinRefusal::Revoked,
            other => JoinRefusal::Invalid(other.to_string()),
        },
        other => JoinRefusal::NotNow(other.to_string()),
    }
}
