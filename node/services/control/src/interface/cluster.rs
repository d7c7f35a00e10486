//! The interface to the cluster. The node implements it, and the API, the web UI and the command
//! line use it.

use std::{net::IpAddr, time::Duration};

use posthouse_alerts::Finding;
use posthouse_api_types::{
    ClusterOperation, ClusterOutcome, ClusterStatus, FailoverTest, FloatingAddressView, InviteView,
    MoveView, NewInvite,
};
use posthouse_cluster::env::BoxFuture;
use posthouse_directory::Actor;
use uuid::Uuid;

/// The reason why a cluster operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterError {
    /// The operation would lose data or is invalid in the current state, and nothing was changed.
    /// The text gives the reason and the remedy.
    #[error("{0}")]
    Refused(String),
    /// There is no quorum, or a required node is not responding. The operation can be retried.
    #[error("{0}")]
    Unavailable(String),
    /// There is no such node, store, invite, move or account.
    #[error("there is no such {0}")]
    NotFound(String),
}

/// The future result of a cluster operation.
pub type ClusterResult<T> = BoxFuture<Result<T, ClusterError>>;

/// The health of another cluster member, as this node observes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerHealth {
    /// The node's ID.
    pub id: u64,
    /// The node's host name.
    pub host: String,
    /// Whether this node can reach it.
    pub reachable: bool,
    /// Whether its disk is full; `None` if it has not reported recently.
    pub disk_full: Option<bool>,
}

/// Inspects and administers the cluster. The results are the same on every node, regardless of
/// which node is the leader.
pub trait ClusterControl: Send + Sync {
    /// Checks whether settings can be changed now. The error gives the reason as a sentence
    /// fragment, such as `this node cannot reach a quorum of the cluster (node 2 cannot be reached)`.
    /// It is called before every change and by every page, so it must return immediately from
    /// memory.
    fn writable(&self) -> Result<(), String>;

    /// Returns the full status. It queries the other nodes, waits at most two seconds for each, and
    /// leaves values unknown if no node reported them.
    fn status(&self) -> ClusterResult<ClusterStatus>;

    /// Returns the warnings of [`Self::status`] as findings. The call uses cached reports.
    fn findings(&self) -> BoxFuture<Vec<Finding>>;

    /// Passes this node's pending blocks to the other nodes, and returns the host names of those
    /// that have not stored them.
    fn share_blocks(&self) -> BoxFuture<Vec<String>>;

    /// The health of all other members. The call uses cached reports and never blocks.
    fn peers(&self) -> Vec<PeerHealth>;

    /// Returns the sites that have floating addresses. It waits at most a second for their nodes.
    fn floating_addresses(&self) -> BoxFuture<Vec<FloatingAddressView>>;

    /// Checks that the nodes of `site` can assign `addresses`, and that no other host uses them. A
    /// conflict is reported as [`ClusterError::Refused`].
    fn probe_floating_addresses(&self, site: String, addresses: Vec<IpAddr>) -> ClusterResult<()>;

    /// Makes the node `holder` hand its floating addresses over, and returns the running test.
    fn start_failover_test(&self, holder: u64) -> ClusterResult<FailoverTest>;

    /// Creates an invite for one node. If `host` is given, only a node with that name may use it.
    /// `lifetime` is limited to [`NewInvite::MAX_LIFETIME`]. If `independent` is given, the node's
    /// site becomes a branch that must, or need not, work without its WAN link.
    fn invite(
        &self,
        actor: Actor,
        host: Option<String>,
        lifetime: Duration,
        independent: Option<bool>,
    ) -> ClusterResult<NewInvite>;

    /// Returns the invites, newest first, including those used or expired in the last few days.
    fn invites(&self) -> ClusterResult<Vec<InviteView>>;

    /// Revokes an invite immediately.
    fn revoke_invite(&self, actor: Actor, id: Uuid) -> ClusterResult<()>;

    /// Admits the node that is waiting with an invite, if it has the fingerprint that the
    /// administrator has confirmed.
    fn admit(&self, actor: Actor, invite: Uuid, fingerprint: String) -> ClusterResult<()>;

    /// Returns the mailbox moves: first the running and waiting ones, then those that ended most
    /// recently.
    fn moves(&self) -> ClusterResult<Vec<MoveView>>;

    /// Runs a command or, with `dry_run`, only plans it. If the plan lists reasons in
    /// `refuses`, the command is not run and the plan is returned in `Ok`.
    /// Long-running work, such as mailbox moves and reseeding of replicas, has started but may not
    /// have finished when this returns.
    fn order(
        &self,
        actor: Actor,
        order: ClusterOperation,
        dry_run: bool,
    ) -> ClusterResult<ClusterOutcome>;
}
