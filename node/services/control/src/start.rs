//! Opens the components of a node from its data directory.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use posthouse_auth::{AuthOptions, Authenticator};
use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, OpenError, Timestamp,
    link::{LinkOptions, LinkTiming, Links},
    network::Network,
};
use posthouse_datadir::{DataDirectory, NodeConfig, Port};
use posthouse_directory::{AccountId, Directory, DirectoryOptions, StoreId, StoreInfo};
use posthouse_jobs::NodeState;
use posthouse_net::egress;
use posthouse_store::{MailboxId, Store, StoreLocator, StoreOptions, Stores};

use crate::{
    corruption,
    identity::NodeIdentity,
    listen::{self, UnboundPorts},
    replica_removal,
    sync_renewal::Downtimes,
};

/// The number of threads that read a store's index.
const STORE_READER_THREADS: usize = 4;
/// How often fetching a lost directory is retried before startup fails.
const MAX_DIRECTORY_RETRIES: u32 = 60;
const DIRECTORY_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The store that the first node of a cluster creates.
const FIRST_STORE: StoreId = StoreId(1);

/// An open node: its components and the Raft layer that they share.
#[derive(Clone)]
pub struct OpenNode {
    /// The Raft log and groups.
    pub node: Node,
    /// The connections to other nodes.
    pub links: Links,
    /// The key and certificates with which this node authenticates to other nodes.
    pub identity: NodeIdentity,
    /// The components that the services use.
    pub parts: NodeState,
    /// The ports that could not be bound yet.
    pub unbound: UnboundPorts,
    /// How long the stores have been closed.
    pub downtimes: Downtimes,
    _gate: egress::Gate,
}

/// Opens the node's components from disk. A new node is bootstrapped as a single-node cluster.
/// The caller ends [`Stores::set_starting`] after [`Downtimes::skip`].
pub async fn open(layout: &DataDirectory, config: &NodeConfig) -> Result<OpenNode> {
    config.check_level()?;
    let env = Environment::real();
    let mut identity = NodeIdentity::open(&layout.links(), config.id, &config.host, &env)?;
    if replica_removal::is_marked_for_reset(&layout.domain()) && !identity.trust.joined {
        // The local directory is being reset, so it must be fetched from other nodes. Marking the
        // node as joined ensures this even on the node that bootstrapped the cluster.
        identity.trust.joined = true;
        identity.trust.save(&layout.links())?;
    }
    let unbound = UnboundPorts::default();
    let links = start_links(&env, &identity, config, &unbound).await?;
    let network: Arc<dyn Network> = Arc::new(links.clone());
    let options = NodeOptions {
        id: NodeId(config.id),
        log: layout.log(),
        network: network.clone(),
        level: config.level(),
    };
    let node = Node::open(env.clone(), options).await.context("the Raft log cannot be opened")?;
    replica_removal::reset_if_marked(&node, layout, GroupId::DOMAIN).await?;
    let bootstrap = !identity.trust.joined;
    let peers = identity.trust.peers.iter().filter(|peer| !peer.removed);
    let others: Vec<_> = peers.map(|peer| peer.node).collect();
    let directory = open_directory(&node, layout, bootstrap, &others)
        .await
        .context("the configuration database cannot be opened")?;
    let mut downtimes = Downtimes::new(layout, directory.clock_status());
    let followed = directory.clone();
    let _gate = egress::install(move || followed.is_on_standby());
    let stores = Stores::new(env.clone(), network, Arc::new(DirectoryLocator(directory.clone())));
    stores.set_starting(true);
    for info in assigned_stores(&directory, config.id, bootstrap) {
        match open_store(&node, layout, &info, &[]).await {
            Ok(store) => {
                downtimes.measure(&store).await;
                stores.add(store);
            }
            // A lost store that other nodes have is reseeded later.
            Err(error) => drop(corruption::quarantine_store(&node, layout, &info, error).await?),
        }
    }
    let options = AuthOptions { folder: layout.auth(), host: config.host.clone() };
    let auth = Authenticator::open(directory.clone(), options)
        .await
        .map_err(|error| anyhow::anyhow!("cannot start the authentication service: {error}"))?;
    let parts = NodeState { directory, auth, stores, env, node: config.id };
    Ok(OpenNode { node, links, identity, parts, unbound, downtimes, _gate })
}

/// Opens the directory. A lost directory is first fetched from `others`.
async fn open_directory(
    node: &Node,
    layout: &DataDirectory,
    bootstrap: bool,
    others: &[NodeId],
) -> Result<Directory> {
    let options = DirectoryOptions { folder: layout.domain(), bootstrap };
    match Directory::open(node, options.clone()).await {
        Ok(directory) => return Ok(directory),
        Err(error) => corruption::quarantine_directory(node, layout, others, error).await?,
    }
    let mut retries = 0;
    loop {
        match Directory::open_from(node, options.clone(), others).await {
            // The other nodes may not be connected yet.
            Err(OpenError::StateBehindLog(reason)) if retries < MAX_DIRECTORY_RETRIES => {
                tracing::warn!(target: "warning", reason,
                    "cannot fetch the configuration database yet");
                node.environment().clock.sleep(DIRECTORY_RETRY_DELAY).await;
                retries += 1;
            }
            opened => return Ok(opened?),
        }
    }
}

/// Returns the stores of which node `me` has a replica. The first node's store exists before the
/// directory is set up.
fn assigned_stores(directory: &Directory, me: u64, first: bool) -> Vec<StoreInfo> {
    if first && !directory.is_set_up() {
        let info =
            StoreInfo { id: FIRST_STORE, home: me, replicas: vec![me], ..StoreInfo::default() };
        return vec![info];
    }
    directory.stores().into_iter().filter(|store| store.replicas.contains(&me)).collect()
}

/// Opens this node's replica of a store. The home node bootstraps the store, and all other nodes
/// wait to receive it through replication. A lost database is copied from `others`, and the call
/// returns only when the copy is complete.
pub(crate) async fn open_store(
    node: &Node,
    layout: &DataDirectory,
    info: &StoreInfo,
    others: &[NodeId],
) -> Result<Store> {
    let me = node.id().0;
    // No files of an earlier replica may remain.
    replica_removal::finish_removal(node, layout, info.id.0).await?;
    let folder = layout.store(info.id.0);
    replica_removal::reset_if_marked(node, layout, GroupId(info.id.0)).await?;
    let bootstrap = info.home == me && info.replicas == [me];
    let options = StoreOptions {
        group: GroupId(info.id.0),
        folder,
        bootstrap,
        readers: STORE_READER_THREADS,
    };
    let opened = Store::open_from(node, options, others).await;
    opened.with_context(|| format!("store {} cannot be opened", info.id.0))
}

async fn start_links(
    env: &Environment,
    identity: &NodeIdentity,
    config: &NodeConfig,
    unbound: &UnboundPorts,
) -> Result<Links> {
    let configured =
        config.addresses().into_iter().find(|(port, _)| *port == Port::Nodes).map(|(_, at)| at);
    let bound = match configured {
        Some(address) => unbound.try_bind(Port::Nodes, address).await?,
        None => None,
    };
    let listener = match bound {
        Some(listener) => listener,
        // The cluster port is disabled or busy. Other nodes cannot connect to this node, but it can
        // connect to them.
        None => listen::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await?,
    };
    let options = LinkOptions {
        id: NodeId(config.id),
        key: identity.key.clone(),
        certificate: identity.trust.certificate.clone(),
        ca_certificates: identity.trust.authorities.clone(),
        listener,
        level: config.level(),
        timing: LinkTiming::default(),
    };
    let links = Links::start(env.clone(), options)?;
    links.set_peers(identity.trust.peers.clone());
    for (port, address) in unbound.addresses() {
        let (links, unbound) = (links.clone(), unbound.clone());
        tokio::spawn(async move { links.listen(unbound.bind_with_retry(port, address).await.1) });
    }
    Ok(links)
}

/// Looks up the locations of mailboxes and stores in the directory.
pub struct DirectoryLocator(pub Directory);

impl StoreLocator for DirectoryLocator {
    fn store_of(&self, mailbox: MailboxId) -> GroupId {
        GroupId(self.0.store_of(AccountId(mailbox.0)).unwrap_or(FIRST_STORE).0)
    }

    fn replicas(&self, store: GroupId) -> Vec<NodeId> {
        let Some(info) = self.0.stores().into_iter().find(|info| info.id.0 == store.0) else {
            return Vec::new();
        };
        let others = info.replicas.iter().filter(|node| **node != info.home);
        let home = info.replicas.contains(&info.home).then_some(info.home);
        home.into_iter().chain(others.copied()).map(NodeId).collect()
    }

    fn stores(&self) -> Vec<GroupId> {
        let mut stores: Vec<_> =
            self.0.stores().into_iter().map(|info| GroupId(info.id.0)).collect();
        if stores.is_empty() {
            stores.push(GroupId(FIRST_STORE.0));
        }
        stores
    }

    fn is_archiving_enabled(&self) -> bool {
        posthouse_archive::is_enabled(&self.0)
    }

    fn archive_envelope(
        &self,
        arriving: &posthouse_store::IncomingMessage<'_>,
    ) -> Option<posthouse_store::ArchiveEnvelope> {
        posthouse_archive::build_entry(&self.0, arriving)
    }

    fn earliest_stamp(&self) -> Option<Timestamp> {
        self.0.clock_status().earliest_stamp()
    }

    fn expiry_time(&self, now: Timestamp, retention: Duration) -> Timestamp {
        let status = self.0.clock_status();
        status.adjust_for(now.min(status.guarded_time()), retention)
    }

    fn is_lost(&self, store: GroupId) -> bool {
        self.0.stores().iter().any(|info| info.id.0 == store.0 && info.replicas.is_empty())
    }

    fn deleted_item_retention(&self, mailbox: MailboxId) -> posthouse_store::DeletedItemRetention {
        let owner = AccountId(mailbox.0);
        // An unreadable retention policy counts as a hold, so that nothing is erased.
        let on_hold = posthouse_archive::MailboxHolds::for_account(&self.0, owner).any()
            || self.0.retention(owner).is_err();
        posthouse_store::DeletedItemRetention { days: self.0.recovery_days(owner), on_hold }
    }

    fn may_have_holds(&self) -> bool {
        !posthouse_archive::holds(&self.0).is_empty()
    }

    fn preserves_items(&self) -> bool {
        self.0.supports(posthouse_directory::Feature::PreservedItems)
    }
}
