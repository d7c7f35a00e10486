//! Rolling updates of appliances. The update file is staged on one node, and the other nodes fetch
//! it from there and restart with it one at a time. The node that has the file coordinates the
//! rollout and is updated last. It persists the progress in its data directory, so that the rollout
//! continues after its own restart.

mod api;
mod disks;
mod host;
mod peers;
mod releases;
mod rollout;
mod staging;
mod window;

use std::{
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_api_types::{RollingUpdate, RollingUpdateState, UPDATE_CHECK_JOB, UPDATE_WINDOW_JOB};
use posthouse_cluster::network::{Network, Service};
use posthouse_datadir::{update_protocol, web_client::AddressPolicy, write_file};
use posthouse_jobs::{Job, ServiceTasks, fail_run};
use posthouse_releases::{Installation, ReleaseChecker};
use tokio::sync::mpsc;

use self::{
    host::ApplianceHost,
    peers::{InstallProgress, NodeUpdateState, UpdateRequest, UpdateRequestHandler},
    rollout::{Rollout, RolloutAction, next_action},
    staging::StagedUpdate,
    window::WindowFailure,
};
use super::{Cluster, run_blocking};

/// The interval at which the node that is being updated is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The number of chunks that are buffered on the way to the appliance host.
const MAX_QUEUED_CHUNKS: usize = 4;

/// This node's role in rolling updates.
pub struct UpdateManager {
    cluster: Arc<Cluster>,
    host: ApplianceHost,
    checker: ReleaseChecker,
    folder: PathBuf,
    state: Mutex<UpdateState>,
    /// A reference to this value for background tasks.
    weak_self: Weak<Self>,
}

struct UpdateState {
    staged: StagedUpdate,
    /// Whether an upload or a download is being written to disk.
    receiving: bool,
    install: Option<InstallProgress>,
    rollout: Option<Rollout>,
    window_failure: Option<WindowFailure>,
}

impl UpdateManager {
    /// Loads the state that was saved before the last restart.
    pub fn new(cluster: Arc<Cluster>) -> Arc<Self> {
        let folder = cluster.layout.data.join("update");
        let bytes = std::fs::read(folder.join("round.json")).unwrap_or_default();
        let rollout: Option<Rollout> = serde_json::from_slice(&bytes).ok();
        let version = rollout.as_ref().filter(|rollout| rollout.current_node().is_some());
        let staged =
            StagedUpdate::open(&folder, version.map(|rollout| rollout.shown.version.clone()));
        let state =
            UpdateState { staged, receiving: false, install: None, rollout, window_failure: None };
        let checker =
            ReleaseChecker::open(Installation::from_env(), &folder, AddressPolicy::RemoteOnly);
        Arc::new_cyclic(|weak_self| Self {
            cluster,
            host: ApplianceHost::from_env(),
            checker,
            folder,
            state: Mutex::new(state),
            weak_self: weak_self.clone(),
        })
    }

    /// Starts handling requests from other nodes, coordinating any rollout and checking for releases.
    pub fn start(self: &Arc<Self>, tasks: &mut ServiceTasks) {
        self.cluster
            .links
            .serve(Service::UPDATES, Arc::new(UpdateRequestHandler(Arc::downgrade(self))));
        tasks.also_on_standby(|tasks| {
            tasks.spawn_job("update-rollout", self, Self::coordinate_rollout);
        });
        tasks.spawn_job(UPDATE_CHECK_JOB, self, Self::check_periodically);
        tasks.spawn_job(UPDATE_WINDOW_JOB, self, Self::install_in_windows);
    }

    /// Drives the rollout, one step at a time.
    async fn coordinate_rollout(self: Arc<Self>) {
        let clock = self.cluster.parts.env.clock.clone();
        let mut step_start = (None, clock.monotonic());
        let mut job = Job::every(POLL_INTERVAL, &self.cluster.parts.env);
        while job.next_run().await {
            let Some(round) = self.state.lock().rollout.clone() else { continue };
            let Some(node) = round.current_node() else { continue };
            let now = (Some((node, round.step)), clock.monotonic());
            if step_start.0 != now.0 {
                step_start = now;
            }
            let next =
                self.decide_next_action(&round, node, now.1.saturating_sub(step_start.1)).await;
            if let Err(error) = self.apply_action(&round, node, next).await {
                tracing::warn!(target: "warning", "cannot update node {node}: {error:#}");
                fail_run(error);
            }
        }
    }

    async fn decide_next_action(
        &self,
        round: &Rollout,
        node: u64,
        waited: Duration,
    ) -> RolloutAction {
        let node_state = self.call_node::<NodeUpdateState>(node, &UpdateRequest::State).await;
        let health = self.check_cluster_health(node).await;
        next_action(
            round.step,
            &round.shown.version,
            node_state.as_ref().map_err(Clone::clone),
            health,
            waited,
        )
    }

    /// Performs the next action. The new state is persisted first, so that the node is evaluated
    /// again after a crash.
    async fn apply_action(
        &self,
        round: &Rollout,
        node: u64,
        next: RolloutAction,
    ) -> anyhow::Result<()> {
        let changed = {
            let mut state = self.state.lock();
            // There is nothing to do if an administrator has stopped the rollout in the meantime.
            let Some(current) =
                state.rollout.as_mut().filter(|current| current.current_node().is_some())
            else {
                return Ok(());
            };
            current.apply(&next).then(|| current.clone())
        };
        if let Some(round) = changed {
            tracing::info!(target: "operation", node, next = next.name(),
                note = round.shown.note, version = round.shown.version,
                "rolling update progress");
            self.save_rollout(round).await?;
        }
        let request = match next {
            RolloutAction::Write => UpdateRequest::Write { size: round.size },
            RolloutAction::Start => UpdateRequest::Start { version: round.shown.version.clone() },
            RolloutAction::Wait(_) | RolloutAction::Good | RolloutAction::Stop(_) => return Ok(()),
        };
        // The next poll shows whether the node received the request.
        self.call_node::<()>(node, &request).await.map_err(anyhow::Error::msg)
    }

    async fn save_rollout(&self, round: Rollout) -> anyhow::Result<()> {
        let folder = self.folder.clone();
        run_blocking(move || {
            std::fs::create_dir_all(&folder)?;
            write_file(&folder.join("round.json"), &serde_json::to_vec(&round)?, false)
        })
        .await
    }

    /// Checks that the cluster can tolerate the downtime of `updating_node`: all nodes are healthy,
    /// all groups have a quorum, and all replicas on other nodes are complete. The replicas on
    /// `updating_node` are exempt, because they may be unable to catch up before the update: an
    /// older release does not accept a snapshot from a newer one.
    async fn check_cluster_health(&self, updating_node: u64) -> Result<(), String> {
        let view = self.cluster.cluster_status().await;
        let unhealthy = view.nodes.iter().find(|node| {
            node.state != posthouse_api_types::ClusterNodeState::Removed && !node.problem.is_empty()
        });
        if let Some(node) = unhealthy {
            return Err(format!("node {}: {}", node.id, node.problem));
        }
        if !view.domain_group.quorum {
            return Err("the configuration database has no quorum".to_owned());
        }
        for store in &view.stores {
            let mut others = store.replicas.iter().filter(|replica| replica.node != updating_node);
            let is_complete = others.all(|replica| replica.complete);
            if !store.quorum || !is_complete {
                return Err(format!("store {} is degraded", store.id));
            }
        }
        Ok(())
    }

    async fn local_state(&self) -> NodeUpdateState {
        // The installation progress is read before the releases. In the opposite order, an
        // installation that finished between the two reads would appear in neither.
        let (work, round) = {
            let state = self.state.lock();
            (state.install.clone(), state.rollout.as_ref().map(|round| round.shown.clone()))
        };
        let releases = match self.host.is_appliance() {
            true => self.host.releases().await,
            false => Err(anyhow::anyhow!("this node is not an appliance")),
        };
        let program = self.checker.running_version();
        NodeUpdateState { releases: releases.ok(), program, work, round }
    }

    /// Starts installing the update that is staged on node `from`, which may be this node.
    fn start_install(&self, from: u64, size: u64) -> Result<(), String> {
        let weak_self = self.weak_self.upgrade().ok_or("the node is stopping")?;
        let mut state = self.state.lock();
        if state.install.as_ref().is_some_and(|work| !work.failed) {
            return Err("an update is already being installed".to_owned());
        }
        state.install =
            Some(InstallProgress { text: "downloading the update".to_owned(), failed: false });
        drop(state);
        tokio::spawn(async move {
            let done = weak_self.install_from(from, size).await;
            if let Err(error) = &done {
                tracing::warn!(target: "warning", "cannot install the update: {error:#}");
            }
            let failed = |error| InstallProgress { text: format!("{error:#}"), failed: true };
            weak_self.state.lock().install = done.err().map(failed);
        });
        Ok(())
    }

    async fn install_from(self: &Arc<Self>, from: u64, size: u64) -> anyhow::Result<()> {
        let (sender, receiver) = mpsc::channel(MAX_QUEUED_CHUNKS);
        let this = self.clone();
        let feeding = tokio::spawn(async move { this.stream_chunks(from, size, sender).await });
        let on_progress = |text: String| {
            let text = text.trim().to_owned();
            self.state.lock().install = Some(InstallProgress { text, failed: false });
        };
        let written = self
            .host
            .request_version(update_protocol::UpdateRequest::Install, Some(receiver), on_progress)
            .await;
        // If both the transfer and the installation failed, the transfer error is reported, because
        // the truncated update caused the installation to fail.
        match (written, feeding.await?) {
            (Ok(_), _) => Ok(()),
            (Err(_), Err(cause)) => Err(anyhow::Error::msg(cause)),
            (Err(error), Ok(())) => Err(error),
        }
    }

    async fn stream_chunks(
        &self,
        from: u64,
        size: u64,
        chunks: mpsc::Sender<Bytes>,
    ) -> Result<(), String> {
        let mut offset = 0;
        while offset < size {
            let chunk = match from == self.cluster.parts.node {
                true => self.read_local_chunk(offset).await?,
                false => self.fetch_chunk(from, offset).await?,
            };
            if chunk.is_empty() {
                return Err("the update is truncated".to_owned());
            }
            offset += chunk.len() as u64;
            // The host has stopped reading and reports the reason itself.
            if chunks.send(chunk).await.is_err() {
                return Ok(());
            }
        }
        Ok(())
    }

    async fn read_local_chunk(&self, offset: u64) -> Result<Bytes, String> {
        let path = self.state.lock().staged.file();
        let chunk = run_blocking(move || StagedUpdate::read_chunk(&path, offset)).await;
        chunk.map(Bytes::from).map_err(|error| format!("{error:#}"))
    }

    /// Returns the running rollout that this node coordinates, if there is one.
    fn running_rollout(&self) -> Option<RollingUpdate> {
        let state = self.state.lock();
        let round = state.rollout.as_ref().map(|round| round.shown.clone());
        round.filter(|round| round.state == RollingUpdateState::Running)
    }
}
