//! Rolling updates of appliances. The update file is staged on one node, and the other nodes fetch
//! it from there and restart with it one at a time. The node that has the file coordinates the
//! rollout and is updated last. It persists the progress in its data directory, so that the rollout
//! continues after its own restart.

mod control;
mod host;
mod offer;
mod peers;
mod round;

use std::{
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_cluster::network::{Network, Service};
use posthouse_datadir::{door, write_file};
use posthouse_http::{RoundState, UpdateRound};
use tokio::{sync::mpsc, task::JoinSet};
use tokio_util::sync::CancellationToken;

use self::{
    host::Host,
    offer::Offer,
    peers::{Answerer, NodeSaid, Question, Work},
    round::{Next, Round, next},
};
use super::{Cluster, on_disk};
use crate::run::services::Ended;

/// The interval at which the node that is being updated is polled.
const LOOK: Duration = Duration::from_secs(2);
/// The number of chunks that are buffered on the way to the appliance host.
const PIECES: usize = 4;

/// This node's role in rolling updates.
pub(in crate::run) struct Updates {
    cluster: Arc<Cluster>,
    host: Host,
    folder: PathBuf,
    state: Mutex<State>,
    /// A reference to this value for background tasks.
    own: Weak<Self>,
}

struct State {
    offer: Offer,
    /// Whether an upload or a download is being written to disk.
    receiving: bool,
    work: Option<Work>,
    round: Option<Round>,
}

impl Updates {
    /// Loads the state that was saved before the last restart.
    pub(in crate::run) fn new(cluster: Arc<Cluster>) -> Arc<Self> {
        let folder = cluster.layout.data.join("update");
        let bytes = std::fs::read(folder.join("round.json")).unwrap_or_default();
        let round: Option<Round> = serde_json::from_slice(&bytes).ok();
        let version = round.as_ref().filter(|round| round.turn().is_some());
        let offer = Offer::open(&folder, version.map(|round| round.shown.version.clone()));
        let state = State { offer, receiving: false, work: None, round };
        Arc::new_cyclic(|own| Self {
            cluster,
            host: Host::of_node(),
            folder,
            state: Mutex::new(state),
            own: own.clone(),
        })
    }

    /// Starts handling requests from other nodes and coordinating any rollout, until `stop` is
    /// cancelled.
    pub(in crate::run) fn start(
        self: &Arc<Self>,
        tasks: &mut JoinSet<Ended>,
        stop: &CancellationToken,
    ) {
        self.cluster.links.serve(Service::UPDATES, Arc::new(Answerer(Arc::downgrade(self))));
        let (this, stop) = (self.clone(), stop.clone());
        tasks.spawn(async move {
            tokio::select! { () = stop.cancelled() => {}, () = this.lead() => {} }
            ("updates", Ok(()))
        });
    }

    /// Drives the rollout, one step at a time.
    async fn lead(&self) {
        let clock = self.cluster.parts.env.clock.clone();
        let mut begun = (None, clock.monotonic());
        loop {
            clock.sleep(LOOK).await;
            let Some(round) = self.state.lock().round.clone() else { continue };
            let Some(node) = round.turn() else { continue };
            let now = (Some((node, round.step)), clock.monotonic());
            if begun.0 != now.0 {
                begun = now;
            }
            let next = self.look(&round, node, now.1.saturating_sub(begun.1)).await;
            if let Err(error) = self.go_on(&round, node, next).await {
                tracing::warn!(target: "warning", "the update of node {node}: {error:#}");
            }
        }
    }

    async fn look(&self, round: &Round, node: u64, waited: Duration) -> Next {
        let said = self.ask_any::<NodeSaid>(node, &Question::State).await;
        let calm = self.calm(node).await;
        next(round.step, &round.shown.version, said.as_ref().map_err(Clone::clone), calm, waited)
    }

    /// Performs the next action. The new state is persisted first, so that the node is evaluated
    /// again after a crash.
    async fn go_on(&self, round: &Round, node: u64, next: Next) -> anyhow::Result<()> {
        let kept = {
            let mut state = self.state.lock();
            // An administrator has stopped the rollout in the meantime.
            let Some(present) = state.round.as_mut().filter(|present| present.turn().is_some())
            else {
                return Ok(());
            };
            present.take(&next).then(|| present.clone())
        };
        if let Some(round) = kept {
            tracing::info!(target: "operation", node, next = ?next, version = round.shown.version, "update of the nodes");
            self.keep(round).await?;
        }
        let question = match next {
            Next::Write => Question::Write { size: round.size },
            Next::Start => Question::Start { version: round.shown.version.clone() },
            Next::Wait(_) | Next::Good | Next::Stop(_) => return Ok(()),
        };
        // The next poll shows whether the node received the request.
        self.ask_any::<()>(node, &question).await.map_err(anyhow::Error::msg)
    }

    async fn keep(&self, round: Round) -> anyhow::Result<()> {
        let folder = self.folder.clone();
        on_disk(move || {
            std::fs::create_dir_all(&folder)?;
            write_file(&folder.join("round.json"), &serde_json::to_vec(&round)?, false)
        })
        .await
    }

    /// Checks that the cluster can tolerate the downtime of a node: all nodes are healthy, all
    /// groups have a quorum, and all replicas on other nodes are complete. The node's own replicas
    /// may be waiting for the update, because an older release does not accept a snapshot from a
    /// newer one.
    async fn calm(&self, missed: u64) -> Result<(), String> {
        let view = self.cluster.view().await;
        let silent = view.nodes.iter().find(|node| {
            node.state != posthouse_http::ClusterNodeState::Removed && !node.problem.is_empty()
        });
        if let Some(node) = silent {
            return Err(format!("node {}: {}", node.id, node.problem));
        }
        if !view.domain_group.quorum {
            return Err("the directory has no majority".to_owned());
        }
        for store in &view.stores {
            let mut others = store.replicas.iter().filter(|replica| replica.node != missed);
            let whole = others.all(|replica| replica.complete);
            if !store.quorum || !whole {
                return Err(format!("store {} is not whole", store.id));
            }
        }
        Ok(())
    }

    async fn own_state(&self) -> NodeSaid {
        // The install state is read before the releases, so that a finished installation is always
        // reported as written.
        let (work, round) = {
            let state = self.state.lock();
            (state.work.clone(), state.round.as_ref().map(|round| round.shown.clone()))
        };
        let releases = match self.host.is_appliance() {
            true => self.host.releases().await,
            false => Err(anyhow::anyhow!("no appliance")),
        };
        let program = super::super::VERSION.to_owned();
        NodeSaid { releases: releases.ok(), program, work, round }
    }

    /// Starts installing the update that is staged on node `from`, which may be this node.
    fn write(&self, from: u64, size: u64) -> Result<(), String> {
        let own = self.own.upgrade().ok_or("the node is stopping")?;
        let mut state = self.state.lock();
        if state.work.as_ref().is_some_and(|work| !work.failed) {
            return Err("an update is being written already".to_owned());
        }
        state.work = Some(Work { text: "the update is being fetched".to_owned(), failed: false });
        drop(state);
        tokio::spawn(async move {
            let done = own.write_from(from, size).await;
            if let Err(error) = &done {
                tracing::warn!(target: "warning", "the update was not written: {error:#}");
            }
            let failed = |error| Work { text: format!("{error:#}"), failed: true };
            own.state.lock().work = done.err().map(failed);
        });
        Ok(())
    }

    async fn write_from(self: &Arc<Self>, from: u64, size: u64) -> anyhow::Result<()> {
        let (sender, receiver) = mpsc::channel(PIECES);
        let this = self.clone();
        let feeding = tokio::spawn(async move { this.feed(from, size, sender).await });
        let tell = |text: String| {
            let text = text.trim().to_owned();
            self.state.lock().work = Some(Work { text, failed: false });
        };
        let written = self.host.version(door::Question::Install, Some(receiver), tell).await;
        // If the update was truncated, the transfer error is the cause.
        match (written, feeding.await?) {
            (Ok(_), _) => Ok(()),
            (Err(_), Err(cause)) => Err(anyhow::Error::msg(cause)),
            (Err(error), Ok(())) => Err(error),
        }
    }

    async fn feed(&self, from: u64, size: u64, pieces: mpsc::Sender<Bytes>) -> Result<(), String> {
        let mut offset = 0;
        while offset < size {
            let piece = match from == self.cluster.parts.node {
                true => self.own_piece(offset).await?,
                false => self.piece(from, offset).await?,
            };
            if piece.is_empty() {
                return Err("the update is shorter than it should be".to_owned());
            }
            offset += piece.len() as u64;
            // The host has stopped reading and reports the reason itself.
            if pieces.send(piece).await.is_err() {
                return Ok(());
            }
        }
        Ok(())
    }

    async fn own_piece(&self, offset: u64) -> Result<Bytes, String> {
        let path = self.state.lock().offer.file();
        let piece = on_disk(move || Offer::read(&path, offset)).await;
        piece.map(Bytes::from).map_err(|error| format!("{error:#}"))
    }

    /// Returns the running rollout that this node coordinates, if there is one.
    fn leads(&self) -> Option<UpdateRound> {
        let state = self.state.lock();
        let round = state.round.as_ref().map(|round| round.shown.clone());
        round.filter(|round| round.state == RoundState::Running)
    }
}
