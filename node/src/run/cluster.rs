//! This node's role in the cluster. Every node reconciles its local state with the directory, the
//! leader of the domain group decides the desired state, and administrators monitor and control the
//! cluster through the API.

mod archive;
mod authority;
mod channel;
mod control;
mod door;
mod expiry;
mod failures;
mod filling;
mod follow;
mod govern;
mod keeping;
mod leave;
pub(super) mod messages;
mod moves;
mod orders;
mod reconcile;
mod recovery;
mod report;
mod seen;
mod sources;
mod status;
mod successions;
mod updates;
mod view;
mod waiting;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_cluster::{
    Node, NodeId, Timestamp,
    link::{Links, Peer},
    network::{Network, Service},
};
use posthouse_datadir::{Layout, NodeConfig};
use posthouse_directory::{Directory, NodeInfo};
use posthouse_http::SourceControl;
use posthouse_migration::{Migrations, Runner};
use posthouse_provisioning::Parts;
use posthouse_smtp::history::History;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use crate::{
    identity::{Identity, Trust},
    start::Open,
};
pub(crate) use authority::SECRET as AUTHORITY;
pub(super) use leave::REMOVED;
pub(super) use moves::Register;
pub(super) use sources::ClusterSources;
use status::NodeStatus;
pub(super) use updates::Updates;

/// Runs blocking disk I/O outside the async worker threads.
async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// The status that a peer last reported.
#[derive(Clone, Debug)]
struct Heard {
    /// The monotonic time of receipt.
    at: Duration,
    status: NodeStatus,
}

/// The cluster state and services of this node.
pub(super) struct Cluster {
    node: Node,
    links: Links,
    parts: Parts,
    layout: Layout,
    config: NodeConfig,
    identity: Mutex<Identity>,
    /// The serialised CA that the first node created, until it is stored in the directory.
    pending: Mutex<Option<Zeroizing<Vec<u8>>>>,
    /// Whether an administrator has asked this node to leave the cluster.
    leaving: AtomicBool,
    started: Timestamp,
    /// The last status of each other node.
    heard: Mutex<BTreeMap<u64, Heard>>,
    /// The actions that the cluster controller has planned, each with its reason.
    planned: Mutex<Vec<(String, String)>>,
    /// Shuts the process down when cancelled.
    stop: CancellationToken,
    /// Restarts the process when cancelled.
    anew: CancellationToken,
    /// The state of a recovery from permanent node loss.
    recovery: Mutex<recovery::State>,
    moving: moves::Moving,
    filling: filling::Filling,
    /// This node's synchronisers for external directories.
    sources: Arc<dyn SourceControl>,
    /// This node's message tracking log.
    history: Option<History>,
}

impl Cluster {
    pub(super) fn new(
        open: &Open,
        layout: &Layout,
        config: &NodeConfig,
        (sources, history): (Arc<dyn SourceControl>, Option<History>),
        stop: CancellationToken,
    ) -> Arc<Self> {
        let this = Self {
            node: open.node.clone(),
            links: open.links.clone(),
            parts: open.parts.clone(),
            layout: layout.clone(),
            config: config.clone(),
            identity: Mutex::new(open.identity.clone()),
            pending: Mutex::default(),
            leaving: AtomicBool::new(false),
            started: open.parts.env.clock.now(),
            heard: Mutex::default(),
            planned: Mutex::default(),
            stop,
            anew: CancellationToken::new(),
            recovery: Mutex::default(),
            moving: moves::Moving::default(),
            filling: filling::Filling::default(),
            sources,
            history,
        };
        this.recall_recovery();
        Arc::new(this)
    }

    /// Starts the cluster's request handlers and background tasks. The tasks end when `stop` is
    /// cancelled.
    pub(super) fn start(
        self: &Arc<Self>,
        tasks: &mut JoinSet<super::services::Ended>,
        stop: &CancellationToken,
    ) {
        let holder = Arc::new(channel::Leader(Arc::downgrade(self)));
        self.parts.auth.ask_domain_through(holder);
        self.links.serve_join(Arc::new(door::NodeDoor(self.clone())));
        self.links.serve(Service::NODE, Arc::new(status::Answerer(Arc::downgrade(self))));
        let mut spawn =
            |name: &'static str, task: std::pin::Pin<Box<dyn Future<Output = ()> + Send>>| {
                let stop = stop.clone();
                tasks.spawn(async move {
                    tokio::select! { () = stop.cancelled() => {}, () = task => {} }
                    (name, Ok(()))
                });
            };
        spawn("cluster-follow", Box::pin(follow::run(self.clone())));
        spawn("cluster-report", Box::pin(report::run(self.clone())));
        spawn("cluster-status", Box::pin(status::run(self.clone())));
        spawn("cluster-govern", Box::pin(govern::run(self.clone())));
        spawn("cluster-expiry", Box::pin(expiry::run(self.clone())));
        spawn("cluster-reconcile", Box::pin(reconcile::run(self.clone())));
        spawn("cluster-moves", Box::pin(moves::run(self.clone())));
        spawn("cluster-successions", Box::pin(successions::run(self.clone())));
        spawn("cluster-archive", Box::pin(archive::run(self.clone())));
        let Parts { directory, auth, stores, node, .. } = self.parts.clone();
        let migrations = Migrations::new(directory, auth, stores);
        let runner = Runner::new(migrations, node, self.node.copy_rate().clone());
        spawn("cluster-migrations", Box::pin(runner.unpacking_in(self.layout.unpacked()).run()));
        spawn("cluster-keeping", Box::pin(keeping::run(self.clone())));
        spawn("cluster-bins", Box::pin(keeping::tend_bins(self.clone())));
        spawn("cluster-recovery", Box::pin(recovery::run(self.clone())));
    }

    /// Completes when the process should restart.
    pub(super) async fn starts_anew(&self) {
        self.anew.cancelled().await;
    }

    pub(super) fn directory(&self) -> &Directory {
        &self.parts.directory
    }

    /// Returns this node's entry in the directory.
    fn own_info(&self) -> Option<NodeInfo> {
        self.parts.directory.nodes().into_iter().find(|node| node.id == self.parts.node)
    }

    /// Returns all other nodes in the directory that have a key, including removed nodes.
    fn known_peers(&self) -> Vec<Peer> {
        let nodes = self.parts.directory.nodes().into_iter();
        nodes.filter(|node| node.id != self.parts.node).filter_map(|node| peer(&node)).collect()
    }

    /// Returns the peer entry that other nodes should have for this node.
    fn own_peer(&self) -> Option<Peer> {
        let key = self.identity.lock().key.public_key_hash();
        let addresses = crate::join::advertised(&self.config, Some(self.links.local_addr()));
        Some(Peer { node: NodeId(self.parts.node), addresses, key, removed: false })
    }

    /// Passes the current peers to the cluster links and saves them for the next start. This may
    /// write a file.
    fn meet(&self) {
        let peers = self.known_peers();
        if peers.is_empty() {
            return;
        }
        let mut trust = self.trust();
        if trust.peers != peers {
            trust.peers = peers.clone();
            if let Err(error) = self.keep(trust) {
                tracing::warn!(target: "warning", "the other nodes' addresses are not kept: {error:#}");
            }
        }
        self.links.set_peers(peers);
    }

    /// Returns a copy of this node's trust store.
    fn trust(&self) -> Trust {
        self.identity.lock().trust.clone()
    }

    /// Persists and replaces the value that [`Cluster::trust`] returns. Only [`local_state`] calls
    /// this, so the lock need not be held during disk I/O.
    fn keep(&self, trust: Trust) -> anyhow::Result<()> {
        trust.save(&self.layout.links())?;
        self.identity.lock().trust = trust;
        Ok(())
    }

    /// Loads the node-local state from the `links` directory.
    fn recall(&self) -> anyhow::Result<()> {
        self.recall_leaving();
        self.recall_authority().inspect_err(|error| {
            tracing::error!(target: "error", "the authority that this node made: {error:#}");
        })
    }

    /// Returns whether this node is the cluster controller: the leader of the domain group, with a
    /// quorum.
    fn governs(&self) -> bool {
        self.parts.directory.leader() == Some(NodeId(self.parts.node))
            && self.parts.directory.has_quorum()
    }
}

fn peer(node: &NodeInfo) -> Option<Peer> {
    let key = node.key.as_slice().try_into().ok()?;
    let removed = !node.is_member();
    Some(Peer { node: NodeId(node.id), addresses: node.links.clone(), key, removed })
}
