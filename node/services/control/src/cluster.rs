//! This node's role in the cluster. Every node reconciles its local state with the directory, the
//! leader of the domain group decides the desired state, and administrators monitor and control the
//! cluster through the API.

mod api;
mod archive;
mod blocks;
mod branches;
mod ca;
mod controller;
mod deferred_audit;
mod diverged;
mod expiry;
mod failed_entries;
mod floating_address;
mod group_state;
mod handover;
mod join_approval;
mod join_handler;
mod leave;
mod local_state;
mod mailbox_moves;
mod mailbox_transfer;
mod operations;
mod recovery;
mod registration;
mod replica_health;
mod request_handler;
mod requests;
mod reseed;
mod retention;
mod secure_channel;
mod snapshot_health;
mod snapshot_jobs;
mod source_blocks;
mod sources;
mod status;
mod store_membership;
mod unreachable_sites;
mod updates;
mod view;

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
use posthouse_datadir::{DataDirectory, NodeConfig};
use posthouse_directory::{Directory, NodeInfo};
use posthouse_jobs::{Leadership, NodeState, ServiceTasks};
use posthouse_migration::{MigrationScheduler, Migrations};
use tokio_util::sync::CancellationToken;
use zeroize::Zeroizing;

use crate::{
    identity::{NodeIdentity, TrustStore},
    interface::SourceControl,
    mailbox_provisioner,
    nodes::{Nodes, performance},
    start::OpenNode,
};
use status::NodeStatus;

pub use blocks::{describe_block, exchange_blocks};
pub use branches::save_branch_answer;
pub use ca::CA_SECRET as CLUSTER_CA_SECRET;
pub use ca::renew_at_startup;
pub use leave::REMOVED_MESSAGE;
pub(super) use mailbox_moves::DirectoryMoveLedger;
pub use sources::ClusterSources;
pub use updates::UpdateManager;

/// Runs blocking disk I/O outside the async worker threads.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

/// The status that a peer last reported.
#[derive(Clone, Debug)]
struct CachedStatus {
    /// The monotonic time of receipt.
    at: Duration,
    status: NodeStatus,
}

/// The cluster state and services of this node.
pub struct Cluster {
    node: Node,
    links: Links,
    parts: NodeState,
    layout: DataDirectory,
    config: NodeConfig,
    identity: Mutex<NodeIdentity>,
    /// The serialised CA that the first node created, until it is stored in the directory.
    pending_ca: Mutex<Option<Zeroizing<Vec<u8>>>>,
    /// Whether an administrator has asked this node to leave the cluster.
    leaving: AtomicBool,
    /// Whether this node is shutting down, and wants other nodes to take over its votes.
    stopping: AtomicBool,
    started: Timestamp,
    /// The last status of each other node.
    peer_statuses: Mutex<BTreeMap<u64, CachedStatus>>,
    replica_health: Mutex<replica_health::ReplicaHealth>,
    /// The actions that the cluster controller has planned, each with its reason.
    planned: Mutex<Vec<(String, String)>>,
    /// Shuts the process down when cancelled.
    stop: CancellationToken,
    /// Restarts the process when cancelled.
    restart: CancellationToken,
    /// The state of a recovery from permanent node loss.
    recovery: Mutex<recovery::RecoveryState>,
    moves: mailbox_moves::ActiveMoves,
    reseeding: reseed::ReseedingStores,
    floating: floating_address::FloatingState,
    /// This node's synchronisers for external directories.
    sources: Arc<dyn SourceControl>,
}

impl Cluster {
    pub fn new(
        open: &OpenNode,
        layout: &DataDirectory,
        config: &NodeConfig,
        sources: Arc<dyn SourceControl>,
        stop: CancellationToken,
    ) -> Arc<Self> {
        let this = Self {
            node: open.node.clone(),
            links: open.links.clone(),
            parts: open.parts.clone(),
            layout: layout.clone(),
            config: config.clone(),
            identity: Mutex::new(open.identity.clone()),
            pending_ca: Mutex::default(),
            leaving: AtomicBool::new(false),
            stopping: AtomicBool::new(false),
            started: open.parts.env.clock.now(),
            peer_statuses: Mutex::default(),
            replica_health: Mutex::default(),
            planned: Mutex::default(),
            stop,
            restart: CancellationToken::new(),
            recovery: Mutex::default(),
            moves: mailbox_moves::ActiveMoves::default(),
            reseeding: reseed::ReseedingStores::default(),
            floating: floating_address::FloatingState::new(config, open.unbound.clone()),
            sources,
        };
        this.load_recovery();
        Arc::new(this)
    }

    /// Starts the cluster's request handlers and background tasks.
    pub fn start(self: &Arc<Self>, nodes: &Arc<Nodes>, tasks: &mut ServiceTasks) {
        let holder = Arc::new(secure_channel::LeaderChannel(Arc::downgrade(self)));
        self.parts.auth.set_netlogon_forwarder(holder);
        self.links.serve_join(Arc::new(join_handler::NodeJoinHandler(self.clone())));
        let (cluster, queries) = (Arc::downgrade(self), Arc::downgrade(nodes));
        let handler = request_handler::NodeRequestHandler { cluster, nodes: queries };
        self.links.serve(Service::NODE, Arc::new(handler));
        tasks.spawn_job("disabled-users", self, source_blocks::run);
        tasks.spawn_job("migrations", self, Self::run_migrations);
        tasks.spawn_job("retention", self, retention::run);
        tasks.spawn_job("recoverable-items", self, retention::purge_recoverable_items);
        tasks.spawn_job("archive", self, archive::run);
        tasks.also_on_standby(|tasks| self.start_local_jobs(nodes, tasks));
    }

    fn start_local_jobs(self: &Arc<Self>, nodes: &Arc<Nodes>, tasks: &mut ServiceTasks) {
        tasks.spawn_graceful_job("mailbox-provisioning", &self.parts, mailbox_provisioner::run);
        tasks.spawn_job("local-replicas", self, local_state::run);
        tasks.spawn_job("node-registration", self, registration::run);
        tasks.spawn_job("deferred-audit", self, deferred_audit::run);
        tasks.spawn_job("pending-blocks", self, blocks::run);
        tasks.spawn_job("node-status", self, status::run);
        tasks.spawn_job("performance-history", nodes, performance::run);
        tasks.spawn_job("cluster-controller", self, controller::run);
        tasks.spawn_job("guarded-time", self, expiry::guard_time);
        tasks.spawn_job("session-expiry", self, expiry::run);
        tasks.spawn_job("store-membership", self, store_membership::run);
        // The holder is not restarted: without its lease, the node must stop and release the addresses.
        tasks.spawn_interruptible(floating_address::holder::run(self.clone()));
        tasks.spawn_job("mailbox-move-settings", self, mailbox_moves::run);
        tasks.spawn_job("mailbox-transfers", self, mailbox_transfer::run);
        tasks.spawn_job("message-removal", self, retention::remove_messages);
        tasks.spawn_job("diverged-replicas", self, snapshot_jobs::process_diverged);
        tasks.spawn_job("sync-state-renewal", self, snapshot_jobs::renew_sync_states);
        tasks.spawn_job("damaged-databases", self, snapshot_jobs::delete_damaged);
        tasks.spawn_job("cluster-recovery", self, recovery::run);
    }

    async fn run_migrations(self: Arc<Self>) {
        let NodeState { directory, auth, stores, node, .. } = self.parts.clone();
        let migrations = Migrations::new(directory, auth, stores);
        let runner = MigrationScheduler::new(migrations, node, self.node.copy_rate().clone());
        runner.with_scratch_dir(self.layout.unpacked()).run().await;
    }

    /// Completes when the process should restart.
    pub async fn restart_requested(&self) {
        self.restart.cancelled().await;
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
        let addresses =
            crate::listen::advertised_addresses(&self.config, Some(self.links.local_addr()));
        Some(Peer { node: NodeId(self.parts.node), addresses, key, removed: false })
    }

    /// Passes the current peers to the cluster links and saves them for the next start. This may
    /// write a file.
    fn update_peers(&self) {
        let peers = self.known_peers();
        if peers.is_empty() {
            return;
        }
        let mut trust = self.trust();
        if trust.peers != peers {
            trust.peers = peers.clone();
            if let Err(error) = self.save_trust(trust) {
                tracing::warn!(target: "warning",
                    "cannot save the addresses of the other nodes: {error:#}");
            }
        }
        self.links.set_peers(peers);
    }

    /// Returns a copy of this node's trust store.
    fn trust(&self) -> TrustStore {
        self.identity.lock().trust.clone()
    }

    /// Persists and replaces the value that [`Cluster::trust`] returns. Only [`local_state`] calls
    /// this, so the lock need not be held during disk I/O.
    fn save_trust(&self, trust: TrustStore) -> anyhow::Result<()> {
        trust.save(&self.layout.links())?;
        self.identity.lock().trust = trust;
        Ok(())
    }

    /// Loads the node-local state from the `links` directory.
    fn load_local_state(&self) -> anyhow::Result<()> {
        self.load_leaving_marker();
        self.load_pending_ca().inspect_err(|error| {
            tracing::error!(target: "error",
                "cannot load the cluster CA that this node created: {error:#}");
        })
    }

    /// Returns whether this node is the cluster controller: the leader of the domain group, with a
    /// quorum.
    fn is_controller(&self) -> bool {
        Leadership::WithQuorum.is_held(&self.parts.directory, self.parts.node)
    }
}

fn peer(node: &NodeInfo) -> Option<Peer> {
    let key = node.key.as_slice().try_into().ok()?;
    let removed = !node.is_member();
    Some(Peer { node: NodeId(node.id), addresses: node.links.clone(), key, removed })
}
