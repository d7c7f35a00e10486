//! Configures and opens a test node.

use std::{path::Path, sync::Arc};

use futures_util::future::BoxFuture;
use posthouse_auth::{AuthOptions, Authenticator, ConnectionLimiter};
use posthouse_cluster::{
    Environment, LEVEL, Node, NodeId, NodeOptions,
    network::{Network, NoNetwork},
    sim::SimRandom,
};
use posthouse_directory::{Change, Directory, DirectoryOptions, DomainId, User, new_id};
use posthouse_store::{DeletedItemRetention, Store, StoreLocator, StoreOptions, Stores};
use tempfile::TempDir;
use tokio_util::task::TaskTracker;

use crate::{
    DOMAIN, HOST, STORE, TestCertificate, TestNode, actor,
    environment::{TestClock, TrackingSpawner},
};

/// The configuration of a [`TestNode`].
#[derive(Default)]
#[must_use]
pub struct NodeBuilder {
    users: &'static [&'static str],
    domain_aliases: &'static [&'static str],
    has_fixed_clock: bool,
    has_previous_data: bool,
    retention: DeletedItemRetention,
    network: Option<Arc<dyn Network>>,
    locator: Option<Arc<dyn StoreLocator>>,
}

impl NodeBuilder {
    /// Creates these users and their mailboxes.
    pub fn users(self, users: &'static [&'static str]) -> Self {
        Self { users, ..self }
    }

    /// Gives the primary domain these additional names.
    pub fn domain_aliases(self, domain_aliases: &'static [&'static str]) -> Self {
        Self { domain_aliases, ..self }
    }

    /// Stops the wall clock, so that everything happens in the same millisecond.
    pub fn fixed_clock(self) -> Self {
        Self { has_fixed_clock: true, ..self }
    }

    /// Applies changes of the directory as the previous release did, until
    /// [`TestNode::raise_level`] or the first change that needs the present level.
    pub fn previous_data(self) -> Self {
        Self { has_previous_data: true, ..self }
    }

    /// Keeps deleted items recoverable for this number of days.
    pub fn recovery_days(self, days: u32) -> Self {
        Self { retention: DeletedItemRetention { days, on_hold: false }, ..self }
    }

    /// Treats every mailbox as being on legal hold.
    pub fn on_hold(self) -> Self {
        Self { retention: DeletedItemRetention { on_hold: true, ..self.retention }, ..self }
    }

    /// Connects the node to the stores of other nodes. `locator` assigns mailboxes to stores.
    pub fn remote_stores(self, network: Arc<dyn Network>, locator: Arc<dyn StoreLocator>) -> Self {
        Self { network: Some(network), locator: Some(locator), ..self }
    }

    /// Starts a node in a new temporary directory.
    pub fn start(self) -> BoxFuture<'static, TestNode> {
        Box::pin(async move {
            let node = Arc::new(Machine::new(self)).boot().await;
            let config = &node.machine.config;
            node.put_domain(node.domain, DOMAIN, config.domain_aliases).await;
            for name in config.users {
                node.add_user(name, User::default()).await;
            }
            node
        })
    }
}

/// The state that outlasts a restart of the node.
pub(crate) struct Machine {
    config: NodeBuilder,
    env: Environment,
    domain: DomainId,
    pub(crate) clock: Arc<TestClock>,
    pub(crate) follow_ups: TaskTracker,
    pub(crate) data_dir: TempDir,
}

impl Machine {
    fn new(config: NodeBuilder) -> Self {
        let real = Environment::real();
        let fixed = config.has_fixed_clock.then(|| real.clock.now());
        let clock = Arc::new(TestClock { real: real.clock, fixed, offset: Default::default() });
        let follow_ups = TaskTracker::new();
        let spawner = TrackingSpawner { real: real.spawner, follow_ups: follow_ups.clone() };
        let env = Environment {
            clock: clock.clone(),
            disk: real.disk,
            random: Arc::new(SimRandom::new(1)),
            spawner: Arc::new(spawner),
            jobs: real.jobs,
        };
        let data_dir = tempfile::tempdir().unwrap();
        Self { config, env, domain: DomainId(new_id()), clock, follow_ups, data_dir }
    }

    pub(crate) async fn boot(self: Arc<Self>) -> TestNode {
        let path = self.data_dir.path();
        let options = NodeOptions::standalone(NodeId(1), path.join("log"));
        let options = NodeOptions { network: self.network(), ..options };
        let raft = Node::open(self.env.clone(), options).await.unwrap();
        let options = DirectoryOptions { folder: path.join("domain"), bootstrap: true };
        let directory = Directory::open(&raft, options).await.unwrap();
        if self.config.has_previous_data && directory.needs_upgrade() {
            directory.change(actor(), Change::SetLevel(LEVEL - 1)).await.unwrap();
        }
        let stores = self.open_stores(&raft, path).await;
        let options = AuthOptions { folder: path.join("auth"), host: HOST.into() };
        let auth = Authenticator::open(directory.clone(), options).await.unwrap();
        TestNode {
            directory,
            stores,
            auth,
            env: self.env.clone(),
            domain: self.domain,
            certificate: TestCertificate::new(&[HOST]),
            limiter: ConnectionLimiter::new(),
            stop: Default::default(),
            raft: Some(raft),
            tasks: Default::default(),
            queue: Default::default(),
            verifier: Default::default(),
            machine: self,
        }
    }

    async fn open_stores(&self, raft: &Node, path: &Path) -> Stores {
        let folder = path.join("store");
        let options = StoreOptions { group: STORE, folder, bootstrap: true, readers: 2 };
        let store = Store::open(raft, options).await.unwrap();
        let Some(locator) = self.config.locator.clone() else {
            return Stores::single_with_retention(store, self.config.retention);
        };
        let stores = Stores::new(self.env.clone(), self.network(), locator);
        stores.add(store);
        stores
    }

    fn network(&self) -> Arc<dyn Network> {
        self.config.network.clone().unwrap_or_else(|| Arc::new(NoNetwork))
    }
}
