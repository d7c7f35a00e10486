//! The local node of the cluster, which owns the shared Raft log and runs the Raft groups.

use std::{fmt, path::PathBuf, sync::Arc, time::Duration};

use futures_util::future::{BoxFuture, join_all};
use tokio::sync::{Semaphore, oneshot};

use crate::{
    CopyRateLimiter, Environment, Group, GroupId, LEVEL, NodeId, OpenError,
    group::{GroupRegistry, GroupService, RaftService, SnapshotService, WeakGroupRegistry},
    log::{LogEngine, LogError, LogOptions, SegmentedLog},
    network::{Network, NoNetwork, Service},
    raft::{snapshot::SnapshotIo, storage::IoThread},
};

mod force;
mod groups;
mod skip;

pub use force::{ForceError, ForceReport};
pub use skip::{SkipError, SkipPlan};

/// The options for opening a node.
#[derive(Clone)]
pub struct NodeOptions {
    /// This node's id.
    pub id: NodeId,
    /// The directory of the shared log. It is created if it is missing.
    pub log: PathBuf,
    /// The transport to and from other nodes.
    pub network: Arc<dyn Network>,
    /// The highest cluster feature level that this node supports: [`LEVEL`], or less to emulate an
    /// earlier release.
    pub level: u32,
}

impl NodeOptions {
    /// Returns the options for a node without peers.
    pub fn standalone(id: NodeId, log: impl Into<PathBuf>) -> Self {
        Self { id, log: log.into(), network: Arc::new(NoNetwork), level: LEVEL }
    }
}

impl fmt::Debug for NodeOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeOptions").field("id", &self.id).field("log", &self.log).finish()
    }
}

/// How often the free disk space is checked.
const SPACE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The local node of the cluster. It owns the shared log and runs the Raft groups that use it.
#[derive(Clone)]
pub struct Node {
    inner: Arc<NodeInner>,
}

struct NodeInner {
    env: Environment,
    options: NodeOptions,
    engine: Arc<dyn LogEngine>,
    files: IoThread,
    snapshot_io: SnapshotIo,
    in_flight: Arc<Semaphore>,
    groups: Arc<GroupRegistry>,
    skip: skip::SkipService,
}

impl Node {
    /// Opens the shared log. A torn tail is truncated, and corruption before the tail is an error.
    pub async fn open(env: Environment, options: NodeOptions) -> Result<Self, OpenError> {
        Self::open_with(env, options, LogOptions::default()).await
    }

    /// Like [`Self::open`], but with a log that fits on a simulated disk. Commands are limited to
    /// 64 KiB, a quarter of a segment.
    #[cfg(feature = "simulation")]
    pub async fn open_small(env: Environment, options: NodeOptions) -> Result<Self, OpenError> {
        let log = LogOptions { segment_size: 256 << 10, min_free: 512 << 10, cache_size: 64 << 10 };
        Self::open_with(env, options, log).await
    }

    /// Like [`Self::open`], but with custom log options.
    pub(crate) async fn open_with(
        env: Environment,
        options: NodeOptions,
        log: LogOptions,
    ) -> Result<Self, OpenError> {
        let engine: Arc<dyn LogEngine> = Arc::new(open_log(&env, &options, log).await?);
        let files = IoThread::start(&env, "log-reader")?;
        let in_flight = Arc::new(Semaphore::new(engine.in_flight_limit()));
        spawn_space_monitor(&env, &engine);
        let (snapshot_io, groups) = (SnapshotIo::start(&env)?, GroupRegistry::new(options.id));
        let skip = skip::SkipService::new(WeakGroupRegistry::new(&groups));
        let inner = Arc::new(NodeInner {
            env,
            options,
            engine,
            files,
            snapshot_io,
            in_flight,
            groups,
            skip,
        });
        let (network, groups) = (&inner.options.network, WeakGroupRegistry::new(&inner.groups));
        network.serve(Service::RAFT, Arc::new(RaftService(groups.clone())));
        network.serve(Service::GROUP, Arc::new(GroupService(groups.clone())));
        network.serve(Service::SNAPSHOT, Arc::new(SnapshotService(groups.clone())));
        network.serve(Service::SKIP, Arc::new(inner.skip.clone()));
        crate::group::watch_leader_deaths(network.as_ref(), groups);
        Ok(Self { inner })
    }

    /// Returns the highest cluster level (the version of the commands) that this node supports.
    pub fn level(&self) -> u32 {
        self.inner.options.level
    }

    pub fn environment(&self) -> &Environment {
        &self.inner.env
    }

    pub fn id(&self) -> NodeId {
        self.inner.options.id
    }

    pub fn network(&self) -> &Arc<dyn Network> {
        &self.inner.options.network
    }

    /// Sets the combined rate limit for this node's replica copies.
    pub fn set_copy_rate(&self, bytes_per_second: u64) {
        self.inner.snapshot_io.rate.set(bytes_per_second);
    }

    /// Returns the rate limiter for replica copies.
    pub fn copy_rate(&self) -> &CopyRateLimiter {
        &self.inner.snapshot_io.rate
    }

    /// Returns the groups that run on this node.
    pub fn groups(&self) -> Vec<Group> {
        self.inner.groups.all()
    }

    /// Returns the groups that have state in the log, whether or not they are running. A group that
    /// is not running prevents log segments from being reused, so the caller must start it or
    /// remove it with [`Self::forget_group`].
    pub fn stored_groups(&self) -> Vec<GroupId> {
        self.inner.engine.groups()
    }

    /// Returns the group with this id, if it runs on this node.
    pub fn group(&self, id: GroupId) -> Option<Group> {
        self.inner.groups.get(id)
    }

    /// Transfers every leadership to an eligible voter, stops all groups after their pending
    /// proposals complete, and closes the log.
    pub fn shutdown(&self) -> BoxFuture<'_, Result<(), OpenError>> {
        Box::pin(async move {
            let groups = self.groups();
            groups.iter().for_each(Group::refuse_leadership);
            join_all(groups.iter().map(Group::step_down)).await;
            for group in &groups {
                group.stop().await;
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
    let (sender, opened) = oneshot::channel();
    let (inner, dir) = (env.clone(), options.log.clone());
    let open = async move {
        let _ = sender.send(SegmentedLog::open(&inner, &dir, log));
    };
    let storage = |reason: String| OpenError::Storage(reason);
    env.spawner.worker("log-open", Box::pin(open)).map_err(|error| storage(error.to_string()))?;
    opened.await.map_err(|_| storage("opening the log was aborted".into()))?
}

/// Spawns a task that checks the free disk space until the log is dropped.
fn spawn_space_monitor(env: &Environment, engine: &Arc<dyn LogEngine>) {
    let (clock, engine) = (env.clock.clone(), Arc::downgrade(engine));
    let watch = async move {
        while let Some(engine) = engine.upgrade() {
            engine.check_space();
            drop(engine);
            clock.sleep(SPACE_CHECK_INTERVAL).await;
        }
    };
    env.spawner.spawn("log-space", Box::pin(watch));
}
