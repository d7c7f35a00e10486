//! One node's part of the cluster.

use std::{fmt, path::PathBuf, sync::Arc, time::Duration};

use futures_util::future::{BoxFuture, join_all};
use tokio::sync::{Semaphore, oneshot};

use crate::{
    CopyRate, Environment, Group, GroupId, LEVEL, NodeId, OpenError,
    group::{GroupService, Neighbours, RaftService, Running, SnapshotService},
    log::{LogEngine, LogError, LogOptions, SegmentedLog},
    network::{Alone, Network, Service},
    raft::{snapshot::Bulk, storage::FileReader},
};

mod force;
mod groups;

pub use force::{ForceError, Forced};

/// How to open a node.
#[derive(Clone)]
pub struct NodeOptions {
    /// This node's number.
    pub id: NodeId,
    /// Folder of the shared log; created if missing.
    pub log: PathBuf,
    /// How other nodes are reached, and reach this one.
    pub network: Arc<dyn Network>,
    /// Highest level that this node takes part in: [`LEVEL`], or less to act as an older program does.
    pub level: u32,
}

impl NodeOptions {
    /// A node without others.
    pub fn alone(id: NodeId, log: impl Into<PathBuf>) -> Self {
        Self { id, log: log.into(), network: Arc::new(Alone), level: LEVEL }
    }
}

impl fmt::Debug for NodeOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeOptions").field("id", &self.id).field("log", &self.log).finish()
    }
}

/// How often free space is looked at.
const SPACE_INTERVAL: Duration = Duration::from_secs(1);

/// One node's part of the cluster: the shared log and the groups that use it.
#[derive(Clone)]
pub struct Node {
    inner: Arc<Inner>,
}

struct Inner {
    env: Environment,
    options: NodeOptions,
    engine: Arc<dyn LogEngine>,
    files: FileReader,
    bulk: Bulk,
    in_flight: Arc<Semaphore>,
    groups: Arc<Running>,
}

impl Node {
    /// Opens the shared log, cuts a torn tail, refuses damage before it.
    pub async fn open(env: Environment, options: NodeOptions) -> Result<Self, OpenError> {
        Self::open_with(env, options, LogOptions::default()).await
    }

    /// As [`Self::open`], with a log that fits into a simulated disk: commands are at most 100 KiB long.
    #[cfg(feature = "simulation")]
    pub async fn open_small(env: Environment, options: NodeOptions) -> Result<Self, OpenError> {
        let log = LogOptions { segment: 256 << 10, min_free: 512 << 10, cache: 64 << 10 };
        Self::open_with(env, options, log).await
    }

    /// As [`Self::open`], with other sizes.
    pub(crate) async fn open_with(
        env: Environment,
        options: NodeOptions,
        log: LogOptions,
    ) -> Result<Self, OpenError> {
        let engine: Arc<dyn LogEngine> = Arc::new(open_log(&env, &options, log).await?);
        let files = FileReader::start(&env, "log-reader")?;
        let in_flight = Arc::new(Semaphore::new(engine.in_flight_limit()));
        watch_space(&env, &engine);
        let (bulk, groups) = (Bulk::start(&env)?, Running::on(options.id));
        let inner = Arc::new(Inner { env, options, engine, files, bulk, in_flight, groups });
        let (network, groups) = (&inner.options.network, Neighbours::of(&inner.groups));
        network.serve(Service::RAFT, Arc::new(RaftService(groups.clone())));
        network.serve(Service::GROUP, Arc::new(GroupService(groups.clone())));
        network.serve(Service::SNAPSHOT, Arc::new(SnapshotService(groups.clone())));
        crate::group::watch_leaders(network.as_ref(), groups);
        Ok(Self { inner })
    }

    /// Highest level that this node takes part in.
    pub fn level(&self) -> u32 {
        self.inner.options.level
    }

    /// What was handed in.
    pub fn environment(&self) -> &Environment {
        &self.inner.env
    }

    /// This node's number.
    pub fn id(&self) -> NodeId {
        self.inner.options.id
    }

    /// How other nodes are reached.
    pub fn network(&self) -> &Arc<dyn Network> {
        &self.inner.options.network
    }

    /// Bytes per second that this node copies for replicas, all together.
    pub fn set_copy_rate(&self, bytes_per_second: u64) {
        self.inner.bulk.rate.set(bytes_per_second);
    }

    /// What copies for replicas keep to.
    pub fn copy_rate(&self) -> &CopyRate {
        &self.inner.bulk.rate
    }

    /// The groups that run here.
    pub fn groups(&self) -> Vec<Group> {
        self.inner.groups.all()
    }

    /// The groups of which the log holds anything, whether they run or not. What does not run keeps the log from being used
    /// again: start it, or forget it ([`Self::forget_group`]).
    pub fn logged(&self) -> Vec<GroupId> {
        self.inner.engine.groups()
    }

    /// The group with this number, if it runs here.
    pub fn group(&self, id: GroupId) -> Option<Group> {
        self.inner.groups.get(id)
    }

    /// Hands over every leadership to a voter that can take it, stops all groups after what was proposed
    /// is answered, and closes the log.
    pub fn shutdown(&self) -> BoxFuture<'_, Result<(), OpenError>> {
        Box::pin(async move {
            let groups = self.groups();
            groups.iter().for_each(Group::leave);
            join_all(groups.iter().map(Group::hand_over)).await;
            for group in &groups {
                group.end().await;
            }
            self.inner.groups.clear();
            let (done, closed) = oneshot::channel();
            self.inner.engine.close(Box::new(move |outcome| drop(done.send(outcome))));
            match closed.await {
                Ok(Ok(()) | Err(LogError::Closed)) | Err(_) => Ok(()),
                Ok(Err(error)) => Err(OpenError::Storage(error.to_string())),
            }
        })
    }
}

/// Opens the log on a thread that may block.
async fn open_log(
    env: &Environment,
    options: &NodeOptions,
    log: LogOptions,
) -> Result<SegmentedLog, OpenError> {
    let (answer, opened) = oneshot::channel();
    let (inner, folder) = (env.clone(), options.log.clone());
    let open = async move {
        let _ = answer.send(SegmentedLog::open(&inner, &folder, log));
    };
    let storage = |reason: String| OpenError::Storage(reason);
    env.spawner.worker("log-open", Box::pin(open)).map_err(|error| storage(error.to_string()))?;
    opened.await.map_err(|_| storage("opening the log was given up".into()))?
}

/// Looks for free space as long as the log is there.
fn watch_space(env: &Environment, engine: &Arc<dyn LogEngine>) {
    let (clock, engine) = (env.clock.clone(), Arc::downgrade(engine));
    let watch = async move {
        while let Some(engine) = engine.upgrade() {
            engine.check_space();
            drop(engine);
            clock.sleep(SPACE_INTERVAL).await;
        }
    };
    env.spawner.spawn("log-space", Box::pin(watch));
}
