//! Implements the cluster operations of the admin API.

use std::{net::IpAddr, sync::Arc, time::Duration};

use posthouse_alerts::Finding;
use posthouse_api_types::{
    ClusterOperation, ClusterOutcome, ClusterStatus, FailoverTest, FloatingAddressView,
    InviteState, InviteView, MoveView, NewInvite,
};
use posthouse_cluster::{env::BoxFuture, join::InviteCode, network::Network};
use posthouse_directory::{Actor, Change, ChangeError, Invite, key};
use uuid::Uuid;

use super::{Cluster, branches};
use crate::interface::{ClusterControl, ClusterError, ClusterResult, PeerHealth};

/// The number of nodes whose addresses are included in an invite code, so that at least one is
/// likely to respond.
const MAX_NODES_IN_CODE: usize = 3;
/// The number of addresses in an invite code is limited because people type the code.
const MAX_ADDRESSES_IN_CODE: usize = 4;
const MIN_INVITE_LIFETIME: Duration = Duration::from_secs(60);
/// How long an invite waits for a node that has just started to register its addresses, and how often it checks.
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(10);
const REGISTRATION_POLL: Duration = Duration::from_millis(20);

/// The implementation of `ClusterControl` for the admin API.
pub(crate) struct ClusterApi(pub(super) Arc<Cluster>);

impl Cluster {
    /// Returns the handle for the admin API.
    pub fn control(self: &Arc<Self>) -> Arc<dyn ClusterControl> {
        Arc::new(ClusterApi(self.clone()))
    }

    /// Checks that settings can be changed. The error gives the reason if they cannot.
    pub(super) fn writable(&self) -> Result<(), String> {
        self.parts.directory.read_only_reason().map_or(Ok(()), Err)
    }

    async fn create_invite(
        &self,
        actor: Actor,
        host: Option<String>,
        lifetime: Duration,
        independent: Option<bool>,
    ) -> Result<NewInvite, ClusterError> {
        let authorities =
            self.cluster_cas().map_err(|error| ClusterError::Unavailable(format!("{error:#}")))?;
        let random = &self.parts.env.random;
        let (mut id, mut secret) = ([0; 16], [0; 16]);
        random.fill(&mut id);
        random.fill(&mut secret);
        self.wait_until_registered().await;
        let addresses = self.addresses_for_code();
        if addresses.is_empty() {
            return Err(ClusterError::Refused(
                "this node has no known address at which other nodes can reach it: set \
                 `advertise` in node.toml"
                    .into(),
            ));
        }
        let fingerprint = self.issuer_fingerprint(&authorities);
        let code = InviteCode::new(addresses.clone(), &fingerprint, id, secret);
        let now = self.parts.env.clock.now();
        let expires = now.after(lifetime.clamp(MIN_INVITE_LIFETIME, NewInvite::MAX_LIFETIME));
        let invite = Invite {
            id,
            verifier: code.verifier().0.to_vec(),
            created: now,
            expires,
            by: actor.clone(),
            host: host.map(|host| host.to_ascii_lowercase()),
            used: None,
            revoked: false,
        };
        let mut change = Change::PutInvite(invite);
        if let Some(independent) = independent {
            change = Change::All(vec![change, branches::invite_answer(id, independent, expires)]);
        }
        self.parts.directory.change(actor, change).await.map_err(to_cluster_error)?;
        let id = Uuid::from_bytes(id);
        Ok(NewInvite { id, code: code.to_string(), expires: expires.0, addresses })
    }

    /// A new node serves its API shortly before it has registered its addresses in the directory.
    async fn wait_until_registered(&self) {
        let clock = &self.parts.env.clock;
        let deadline = clock.monotonic() + REGISTRATION_TIMEOUT;
        let is_reachable = self.own_peer().is_some_and(|own| !own.addresses.is_empty());
        while is_reachable && self.addresses_for_code().is_empty() && clock.monotonic() < deadline {
            clock.sleep(REGISTRATION_POLL).await;
        }
    }

    /// Returns the addresses for an invite code: this node's first, then those of other reachable
    /// nodes.
    fn addresses_for_code(&self) -> Vec<String> {
        let peers = self.links.peers();
        let is_reachable = |id: u64| peers.iter().any(|peer| peer.node.0 == id && peer.reachable);
        let mut nodes = self.parts.directory.nodes();
        nodes.retain(|n| n.is_member() && (n.id == self.parts.node || is_reachable(n.id)));
        nodes.sort_by_key(|node| node.id != self.parts.node);
        let mut own: Vec<_> =
            nodes.iter().take(MAX_NODES_IN_CODE).map(|n| n.links.iter()).collect();
        // The addresses are taken from the nodes in round-robin order.
        let mut all: Vec<String> = Vec::new();
        while all.len() < MAX_ADDRESSES_IN_CODE {
            let before = all.len();
            all.extend(own.iter_mut().filter_map(Iterator::next).cloned());
            if all.len() == before {
                break;
            }
        }
        all.truncate(MAX_ADDRESSES_IN_CODE);
        all
    }

    fn invite_views(&self) -> Vec<InviteView> {
        let now = self.parts.env.clock.now();
        let view = |invite: Invite| InviteView {
            id: Uuid::from_bytes(invite.id),
            host: invite.host.clone().unwrap_or_default(),
            created: invite.created.0,
            expires: invite.expires.0,
            state: match (&invite.used, invite.revoked) {
                (Some(_), _) => InviteState::Used,
                (None, true) => InviteState::Revoked,
                (None, false) if invite.expires <= now => InviteState::Expired,
                (None, false) => InviteState::Open,
            },
            waiting: self.pending_node(&invite.id).filter(|_| invite.is_open()),
            node: invite.used.map(|used| used.node),
        };
        let mut all: Vec<_> = self.parts.directory.invites().into_iter().map(view).collect();
        all.sort_by_key(|invite| std::cmp::Reverse(invite.created));
        all
    }
}

/// Converts a rejected or failed directory change into an API error.
pub(super) fn to_cluster_error(error: ChangeError) -> ClusterError {
    match error {
        ChangeError::Refused(refusal) => ClusterError::Refused(refusal.to_string()),
        other => ClusterError::Unavailable(other.to_string()),
    }
}

impl ClusterControl for ClusterApi {
    fn writable(&self) -> Result<(), String> {
        self.0.writable()
    }

    fn status(&self) -> ClusterResult<ClusterStatus> {
        let cluster = self.0.clone();
        Box::pin(async move { Ok(cluster.cluster_status().await) })
    }

    fn findings(&self) -> BoxFuture<Vec<Finding>> {
        let cluster = self.0.clone();
        Box::pin(async move {
            [
                cluster.snapshot_findings(),
                super::view::findings(&cluster.cluster_status().await),
                cluster.replica_findings(),
            ]
            .concat()
        })
    }

    fn share_blocks(&self) -> BoxFuture<Vec<String>> {
        let cluster = self.0.clone();
        Box::pin(async move { super::exchange_blocks(&cluster.parts, &cluster.links).await })
    }

    fn peers(&self) -> Vec<PeerHealth> {
        let cluster = &self.0;
        let nodes = cluster.parts.directory.nodes().into_iter();
        let peers = nodes.filter(|node| node.is_member() && node.id != cluster.parts.node);
        peers
            .map(|node| PeerHealth {
                id: node.id,
                host: node.host.clone(),
                reachable: cluster.is_reachable(node.id),
                disk_full: cluster.peer_status(node.id).map(|status| status.is_disk_full()),
            })
            .collect()
    }

    fn floating_addresses(&self) -> BoxFuture<Vec<FloatingAddressView>> {
        let cluster = self.0.clone();
        Box::pin(async move { cluster.floating_address_views().await })
    }

    fn probe_floating_addresses(&self, site: String, addresses: Vec<IpAddr>) -> ClusterResult<()> {
        let cluster = self.0.clone();
        Box::pin(async move { cluster.probe_site(&site, addresses).await })
    }

    fn start_failover_test(&self, holder: u64) -> ClusterResult<FailoverTest> {
        let cluster = self.0.clone();
        Box::pin(async move { cluster.request_failover_test(holder).await })
    }

    fn invite(
        &self,
        actor: Actor,
        host: Option<String>,
        lifetime: Duration,
        independent: Option<bool>,
    ) -> ClusterResult<NewInvite> {
        let cluster = self.0.clone();
        Box::pin(async move { cluster.create_invite(actor, host, lifetime, independent).await })
    }

    fn invites(&self) -> ClusterResult<Vec<InviteView>> {
        let cluster = self.0.clone();
        Box::pin(async move { Ok(cluster.invite_views()) })
    }

    fn revoke_invite(&self, actor: Actor, id: Uuid) -> ClusterResult<()> {
        let cluster = self.0.clone();
        Box::pin(async move {
            let id = id.into_bytes();
            if !cluster.parts.directory.invites().iter().any(|invite| invite.id == id) {
                return Err(ClusterError::NotFound("invite".into()));
            }
            let change = Change::RevokeInvite(id);
            cluster.parts.directory.change(actor, change).await.map_err(to_cluster_error)
        })
    }

    fn admit(&self, actor: Actor, invite: Uuid, fingerprint: String) -> ClusterResult<()> {
        let cluster = self.0.clone();
        Box::pin(async move { cluster.approve_join(actor, invite, &fingerprint).await })
    }

    fn moves(&self) -> ClusterResult<Vec<MoveView>> {
        let cluster = self.0.clone();
        Box::pin(async move { Ok(cluster.all_moves().await) })
    }

    fn order(
        &self,
        actor: Actor,
        operation: ClusterOperation,
        dry_run: bool,
    ) -> ClusterResult<ClusterOutcome> {
        let cluster = self.0.clone();
        Box::pin(async move {
            let plan = cluster.plan_operation(&operation).await?;
            if dry_run || !plan.refuses.is_empty() {
                return Ok(ClusterOutcome { plan, done: false, invite: None });
            }
            let invite = cluster.execute_operation(actor, operation).await?;
            Ok(ClusterOutcome { plan, done: true, invite })
        })
    }
}

impl Cluster {
    /// Creates an invite for the node that replaces a failed node.
    pub(super) async fn replacement_invite(&self, actor: Actor) -> Result<NewInvite, ClusterError> {
        let minutes = self.parts.directory.integer(key::CLUSTER_INVITE_MINUTES);
        self.create_invite(actor, None, Duration::from_secs(minutes * 60), None).await
    }
}
