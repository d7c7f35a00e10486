//! Opens the components of a node from its data directory.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::{Context, Result};
use posthouse_auth::{AuthOptions, Authenticator};
use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, OpenError,
    env::BoxFuture,
    link::{LinkOptions, Links, Timing},
    network::Network,
};
use posthouse_datadir::{Layout, NodeConfig, Port};
use posthouse_directory::{AccountId, Directory, DirectoryOptions, StoreId, StoreInfo};
use posthouse_provisioning::{Opener, Parts};
use posthouse_store::{Locate, MailboxId, Store, StoreOptions, Stores};
use tokio::sync::Mutex;

use crate::{
    damaged, given_up,
    identity::{self, Identity},
    listen::{self, Silent},
};

/// The number of threads that read a store's index.
const READERS: usize = 4;
/// How often fetching a lost directory is retried before startup fails.
const DIRECTORY_TRIES: u32 = 60;
const DIRECTORY_PAUSE: Duration = Duration::from_secs(1);
/// The store that the first node of a cluster creates.
const FIRST_STORE: StoreId = StoreId(1);

/// An open node: its components and the Raft layer that they share.
#[derive(Clone)]
pub(crate) struct Open {
    /// The Raft log and groups.
    pub(crate) node: Node,
    /// The connections to other nodes.
    pub(crate) links: Links,
    /// The key and certificates with which this node authenticates to other nodes.
    pub(crate) identity: Identity,
    /// The components that the services use.
    pub(crate) parts: Parts,
    /// The ports that could not be bound yet.
    pub(crate) silent: Silent,
}

/// Opens the node's components from disk. A new node is bootstrapped as a single-node cluster.
pub(crate) async fn open(layout: &Layout, config: &NodeConfig) -> Result<Open> {
    let env = Environment::real();
    let mut identity = Identity::open(&layout.links(), config.id, &config.host, &env)?;
    if given_up::is_void(&layout.domain()) && !identity.trust.joined {
        // The directory must now be fetched from other nodes, even by the node that bootstrapped
        // the cluster.
        identity.trust.joined = true;
        identity.trust.save(&layout.links())?;
    }
    let silent = Silent::default();
    let links = link(&env, &identity, config, &silent).await?;
    let network: Arc<dyn Network> = Arc::new(links.clone());
    let options = NodeOptions {
        id: NodeId(config.id),
        log: layout.log(),
        network: network.clone(),
        level: config.level(),
    };
    let node = Node::open(env.clone(), options).await.context("the log cannot be opened")?;
    given_up::begin_anew(&node, GroupId::DOMAIN, layout.domain()).await?;
    let bootstrap = !identity.trust.joined;
    let peers = identity.trust.peers.iter().filter(|peer| !peer.removed);
    let others: Vec<_> = peers.map(|peer| peer.node).collect();
    let directory = open_directory(&node, layout, bootstrap, &others)
        .await
        .context("the directory cannot be opened")?;
    let stores = Stores::new(env.clone(), network, Arc::new(Places(directory.clone())));
    for info in stores_of(&directory, config.id, bootstrap) {
        match open_store(&node, layout, &info, &[]).await {
            Ok(store) => stores.add(store),
            // A lost store that other nodes have is reseeded later.
            Err(error) => drop(damaged::set_aside(&node, layout, &info, error).await?),
        }
    }
    let options = AuthOptions { folder: layout.auth(), host: config.host.clone() };
    let auth = Authenticator::open(directory.clone(), options)
        .await
        .map_err(|error| anyhow::anyhow!("sign-on cannot be opened: {error}"))?;
    let parts = Parts { directory, auth, stores, env, node: config.id };
    Ok(Open { node, links, identity, parts, silent })
}

/// Opens the directory. A lost directory is first fetched from `others`.
async fn open_directory(
    node: &Node,
    layout: &Layout,
    bootstrap: bool,
    others: &[NodeId],
) -> Result<Directory> {
    let options = DirectoryOptions { folder: layout.domain(), bootstrap };
    match Directory::open(node, options.clone()).await {
        Ok(directory) => return Ok(directory),
        Err(error) => damaged::set_directory_aside(node, layout, others, error).await?,
    }
    let mut tries = 0;
    loop {
        match Directory::open_from(node, options.clone(), others).await {
            // The other nodes may not be connected yet.
            Err(OpenError::Behind(reason)) if tries < DIRECTORY_TRIES => {
                tracing::warn!(target: "warning", reason, "the directory cannot be had yet");
                node.environment().clock.sleep(DIRECTORY_PAUSE).await;
                tries += 1;
            }
            opened => return Ok(opened?),
        }
    }
}

/// Returns the stores of which node `me` has a replica. The first node's store exists before the
/// directory is set up.
fn stores_of(directory: &Directory, me: u64, first: bool) -> Vec<StoreInfo> {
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
    layout: &Layout,
    info: &StoreInfo,
    others: &[NodeId],
) -> Result<Store> {
    let me = node.id().0;
    // No files of an earlier replica may remain.
    given_up::finish(node, layout, info.id.0).await?;
    let folder = layout.store(info.id.0);
    given_up::begin_anew(node, GroupId(info.id.0), folder.clone()).await?;
    let bootstrap = info.home == me && info.replicas == [me];
    let options = StoreOptions { group: GroupId(info.id.0), folder, bootstrap, readers: READERS };
    let opened = Store::open_from(node, options, others).await;
    opened.with_context(|| format!("store {} cannot be opened", info.id.0))
}

async fn link(
    env: &Environment,
    identity: &Identity,
    config: &NodeConfig,
    silent: &Silent,
) -> Result<Links> {
    let configured =
        config.addresses().into_iter().find(|(port, _)| *port == Port::Nodes).map(|(_, at)| at);
    let had = match configured {
        Some(address) => silent.listen(Port::Nodes, address).await?,
        None => None,
    };
    let listener = match had {
        Some(listener) => listener,
        // The cluster port is disabled or busy. Other nodes cannot connect to this node, but it can
        // connect to them.
        None => listen::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await?,
    };
    let options = LinkOptions {
        id: NodeId(config.id),
        key: identity.key.clone(),
        certificate: identity.trust.certificate.clone(),
        authorities: identity.trust.authorities.clone(),
        listener,
        level: config.level(),
        timing: Timing::default(),
    };
    let links = Links::start(env.clone(), options)?;
    links.set_peers(identity.trust.peers.clone());
    for (port, address) in silent.addresses() {
        let (links, silent) = (links.clone(), silent.clone());
        tokio::spawn(async move { links.listen(silent.patiently(port, address).await.1) });
    }
    Ok(links)
}

/// Looks up the locations of mailboxes and stores in the directory.
struct Places(Directory);

impl Locate for Places {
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

    fn level(&self) -> u32 {
        self.0.level()
    }

    fn archives(&self) -> bool {
        posthouse_archive::archives(&self.0)
    }

    fn entry(&self, arriving: &posthouse_store::Arriving<'_>) -> Option<posthouse_store::Entry> {
        posthouse_archive::entry(&self.0, arriving)
    }

    fn is_lost(&self, store: GroupId) -> bool {
        self.0.stores().iter().any(|info| info.id.0 == store.0 && info.replicas.is_empty())
    }

    fn keeping(&self, mailbox: MailboxId) -> posthouse_store::Keep {
        let owner = AccountId(mailbox.0);
        let held = posthouse_archive::Held::of(&self.0, owner).any();
        posthouse_store::Keep { days: self.0.bin_days(owner), held }
    }
}

/// Opens a node during set-up, once its host name is known. Later calls reuse the open node.
pub(crate) struct LazyOpen {
    layout: Layout,
    config: NodeConfig,
    open: Mutex<Option<Open>>,
}

impl LazyOpen {
    pub(crate) fn new(layout: Layout, config: NodeConfig, open: Option<Open>) -> Arc<Self> {
        Arc::new(Self { layout, config, open: Mutex::new(open) })
    }

    /// Takes the node, if it has been opened.
    pub(crate) async fn take(&self) -> Option<Open> {
        self.open.lock().await.take()
    }

    async fn get(&self, host: &str, site: &str) -> Result<Parts> {
        let mut slot = self.open.lock().await;
        // The configuration is written first, because a node that is set up must know its host name
        // after a crash.
        let host = host.to_ascii_lowercase();
        let config = NodeConfig { host, site: site.to_owned(), ..self.config.clone() };
        if slot.is_none() {
            identity::forget_join(&self.layout.links())?;
        }
        config.save(&self.layout.data)?;
        match &*slot {
            Some(open) => Ok(open.parts.clone()),
            None => Ok(slot.insert(open(&self.layout, &config).await?).parts.clone()),
        }
    }
}

/// Opens the node for each of the set-up methods.
pub(crate) struct SetupOpener(pub(crate) Arc<LazyOpen>);

impl Opener for SetupOpener {
    fn open(&self, host: &str, site: &str) -> BoxFuture<Result<Parts, String>> {
        let (this, host, site) = (self.0.clone(), host.to_owned(), site.to_owned());
        Box::pin(async move { this.get(&host, &site).await.map_err(|error| format!("{error:#}")) })
    }
}
