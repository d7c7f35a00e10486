//! Implements the update operations of the admin API.

use std::{io::Read, sync::Arc};

use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_datadir::{
    door::{self, Outcome},
    fetch,
    web_client::Reach,
};
use posthouse_directory::{Actor, NodeInfo};
use posthouse_http::{
    ClusterError, ClusterResult, InstalledRelease, NoUpdates, NodeUpdate, OfferedUpdate,
    RoundState, UpdateControl, UpdateRound, UpdateStatus,
};
use tokio::sync::mpsc;

use super::{
    Updates,
    offer::{MAX_SIZE, PIECE},
    on_disk,
    peers::{NodeSaid, Question},
    round::{Round, Step},
};

/// The number of bytes at the start of an update that are needed to verify its signature.
const HEAD: u64 = 80 << 10;

/// The implementation of `UpdateControl` for the admin API.
struct Control(Arc<Updates>);

impl Updates {
    /// Returns the handle for the admin API.
    pub(in crate::run) fn control(self: &Arc<Self>) -> Arc<dyn UpdateControl> {
        Arc::new(Control(self.clone()))
    }

    async fn said(&self) -> Vec<(NodeInfo, Result<NodeSaid, String>)> {
        let nodes = self.cluster.parts.directory.nodes().into_iter().filter(NodeInfo::is_member);
        let ask = |node: NodeInfo| async {
            let said = self.ask_any(node.id, &Question::State).await;
            (node, said)
        };
        join_all(nodes.map(ask)).await
    }

    async fn view(&self) -> UpdateStatus {
        let said = self.said().await;
        let rounds = said.iter().filter_map(|(_, said)| said.as_ref().ok()?.round.clone());
        let own = self.cluster.parts.node;
        // A running rollout takes precedence over a finished one, and this node's over another
        // node's.
        let round =
            rounds.max_by_key(|round| (round.state == RoundState::Running, round.leader == own));
        UpdateStatus {
            this_node: own,
            offered: self.state.lock().offer.shown.clone(),
            nodes: said.into_iter().map(|(node, said)| node_view(&node, said)).collect(),
            round,
        }
    }

    async fn receive(
        &self,
        offset: u64,
        size: u64,
        part: Bytes,
    ) -> Result<OfferedUpdate, ClusterError> {
        self.occupy()?;
        let received = self.receive_alone(offset, size, part).await;
        self.state.lock().receiving = false;
        received
    }

    /// Claims exclusive access to the staged update, because the chunks of two uploads would
    /// otherwise be mixed.
    fn occupy(&self) -> Result<(), ClusterError> {
        let mut state = self.state.lock();
        if state.receiving {
            return Err(ClusterError::Refused("another update is being received".to_owned()));
        }
        if state.round.as_ref().is_some_and(|round| round.turn().is_some()) {
            let text = "the nodes are being updated with the one that is here: stop that first";
            return Err(ClusterError::Refused(text.to_owned()));
        }
        state.receiving = true;
        Ok(())
    }

    async fn receive_alone(
        &self,
        offset: u64,
        size: u64,
        part: Bytes,
    ) -> Result<OfferedUpdate, ClusterError> {
        if offset == 0 {
            self.change_offer(move |offer, free| offer.begin(Some(size), free)).await?;
        }
        let present = self.state.lock().offer.shown.clone().unwrap_or_default();
        if present.received != offset || present.size != Some(size) || !present.version.is_empty() {
            let text = format!("{} bytes are here: go on there, or begin anew", present.received);
            return Err(ClusterError::Refused(text));
        }
        self.change_offer(move |offer, free| offer.append(&part, free)).await?;
        self.check().await
    }

    /// Modifies the staged update outside the async worker threads.
    async fn change_offer(
        &self,
        change: impl FnOnce(&mut super::Offer, u64) -> anyhow::Result<()> + Send + 'static,
    ) -> Result<(), ClusterError> {
        let own = self.own.upgrade().ok_or_else(stopping)?;
        let done = on_disk(move || {
            let parts = &own.cluster.parts;
            let free = parts.env.disk.free_space(&own.cluster.layout.data).unwrap_or(0);
            // The staged update is taken out of the mutex during the I/O, so that other tasks can
            // read the state.
            let folder = own.folder.clone();
            let empty = super::Offer::nothing(&folder);
            let mut offer = std::mem::replace(&mut own.state.lock().offer, empty);
            let done = change(&mut offer, free);
            own.state.lock().offer = offer;
            done
        });
        done.await.map_err(|error| ClusterError::Refused(format!("{error:#}")))
    }

    /// Verifies the signature and records the version, once the whole update has been received.
    async fn check(&self) -> Result<OfferedUpdate, ClusterError> {
        let shown = self.state.lock().offer.shown.clone().unwrap_or_default();
        if shown.size != Some(shown.received) {
            return Ok(shown);
        }
        let checked = self.version().await;
        let problem = checked.as_ref().err().map(|error| format!("{error:#}"));
        self.change_offer(move |offer, _| {
            match checked {
                Ok(version) => {
                    if let Some(shown) = &mut offer.shown {
                        shown.version = version;
                    }
                }
                Err(_) => offer.forget(),
            }
            Ok(())
        })
        .await?;
        match problem {
            Some(problem) => Err(ClusterError::Refused(problem)),
            None => Ok(self.state.lock().offer.shown.clone().unwrap_or_default()),
        }
    }

    /// Returns the version of the staged update if its signature is valid.
    async fn version(&self) -> anyhow::Result<String> {
        let path = self.state.lock().offer.file();
        let head = on_disk(move || {
            let mut head = Vec::new();
            std::fs::File::open(path)?.take(HEAD).read_to_end(&mut head)?;
            Ok(head)
        });
        let (sender, receiver) = mpsc::channel(1);
        sender.send(head.await?.into()).await?;
        drop(sender);
        self.host.version(door::Question::Check, Some(receiver), |_| {}).await
    }

    /// Downloads an update from a web server. This runs in a background task.
    async fn fetch_all(&self, url: &str) -> Result<(), ClusterError> {
        let (mut pieces, transfer) = fetch::open(url, Reach::Others)
            .await
            .map_err(|error| ClusterError::Refused(format!("{error:#}")))?;
        self.change_offer(|offer, free| offer.begin(None, free)).await?;
        loop {
            let read = on_disk(move || {
                let mut piece = Vec::new();
                pieces.by_ref().take(PIECE as u64).read_to_end(&mut piece)?;
                Ok((pieces, piece))
            });
            let piece;
            (pieces, piece) = read.await.map_err(|e| ClusterError::Refused(format!("{e:#}")))?;
            if piece.is_empty() {
                break;
            }
            self.change_offer(move |offer, free| offer.append(&piece, free)).await?;
        }
        let ended = transfer.await.map_err(anyhow::Error::from).flatten();
        ended.map_err(|error| ClusterError::Refused(format!("{error:#}")))?;
        if let Some(shown) = &mut self.state.lock().offer.shown {
            shown.size = Some(shown.received);
        }
        self.check().await.map(drop)
    }

    async fn begin_round(&self, nodes: Vec<u64>) -> Result<UpdateRound, ClusterError> {
        let refuse = |text: &str| Err(ClusterError::Refused(text.to_owned()));
        let offered = self.state.lock().offer.shown.clone().unwrap_or_default();
        if offered.version.is_empty() {
            return refuse("there is no update on this node: upload one first");
        }
        let said = self.said().await;
        let runs = |said: &NodeSaid| {
            said.round.as_ref().is_some_and(|round| round.state == RoundState::Running)
        };
        if said.iter().any(|(_, said)| said.as_ref().is_ok_and(runs)) {
            return refuse("nodes are being updated already");
        }
        let own = self.cluster.parts.node;
        let mut waiting = Vec::new();
        for (node, said) in &said {
            let wanted = nodes.is_empty() || nodes.contains(&node.id);
            match said {
                _ if !wanted => {}
                Err(why) => return refuse(&format!("node {} does not answer: {why}", node.id)),
                Ok(said) if said.releases.is_some() => waiting.push(node.id),
                Ok(_) if nodes.is_empty() => {}
                Ok(_) => return refuse(&format!("node {}: {}", node.id, NoUpdates::BY_HAND)),
            }
        }
        if let Some(unknown) = nodes.iter().find(|id| !said.iter().any(|(node, _)| node.id == **id))
        {
            return Err(ClusterError::NotFound(format!("node {unknown}")));
        }
        if waiting.is_empty() {
            return refuse(NoUpdates::BY_HAND);
        }
        // This node is updated last, because the other nodes fetch the update from it.
        waiting.sort_by_key(|node| (*node == own, *node));
        let shown = UpdateRound {
            version: offered.version,
            leader: own,
            waiting,
            ..UpdateRound::default()
        };
        let round = Round { shown: shown.clone(), size: offered.received, step: Step::Begun };
        self.keep(round.clone()).await.map_err(|e| ClusterError::Unavailable(format!("{e:#}")))?;
        self.state.lock().round = Some(round);
        Ok(shown)
    }

    async fn stop_round(&self) -> Result<(), ClusterError> {
        let Some(present) = self.leads() else {
            return Err(ClusterError::Refused("this node leads no update of the nodes".to_owned()));
        };
        let stopped = {
            let mut state = self.state.lock();
            let round = state.round.as_mut().ok_or_else(stopping)?;
            round.shown.state = RoundState::Stopped;
            round.shown.note = format!("an administrator stopped it. {}", present.note);
            round.clone()
        };
        self.keep(stopped).await.map_err(|error| ClusterError::Unavailable(format!("{error:#}")))
    }
}

fn stopping() -> ClusterError {
    ClusterError::Unavailable("the node is stopping".to_owned())
}

fn node_view(node: &NodeInfo, said: Result<NodeSaid, String>) -> NodeUpdate {
    let view = NodeUpdate { node: node.id, host: node.host.clone(), ..NodeUpdate::default() };
    let said = match said {
        Ok(said) => said,
        Err(why) => return NodeUpdate { note: format!("it does not answer: {why}"), ..view },
    };
    let work = said.work.map(|work| work.text).unwrap_or_default();
    let Some(releases) = said.releases else {
        let note = NoUpdates::BY_HAND.to_owned();
        return NodeUpdate { running: said.program, work, note, ..view };
    };
    let installed = releases.installed.into_iter();
    NodeUpdate {
        appliance: true,
        running: releases.running,
        on_trial: releases.on_trial,
        written: releases.written,
        installed: installed.map(|(version, state)| InstalledRelease { version, state }).collect(),
        last: releases.last.as_ref().map(Outcome::in_words).unwrap_or_default(),
        work,
        ..view
    }
}

impl UpdateControl for Control {
    fn status(&self) -> ClusterResult<UpdateStatus> {
        let updates = self.0.clone();
        Box::pin(async move { Ok(updates.view().await) })
    }

    fn put_part(&self, offset: u64, size: u64, part: Bytes) -> ClusterResult<OfferedUpdate> {
        let updates = self.0.clone();
        Box::pin(async move {
            updates.needs_appliance()?;
            if size > MAX_SIZE {
                return Err(ClusterError::Refused("this is too large to be an update".to_owned()));
            }
            updates.receive(offset, size, part).await
        })
    }

    fn fetch(&self, url: String) -> ClusterResult<()> {
        let updates = self.0.clone();
        Box::pin(async move {
            updates.needs_appliance()?;
            updates.occupy()?;
            tokio::spawn(async move {
                if let Err(error) = updates.fetch_all(&url).await {
                    let problem = error.to_string();
                    let failed = OfferedUpdate { problem, ..OfferedUpdate::default() };
                    let tell = |offer: &mut super::Offer, _| {
                        offer.forget();
                        offer.shown = Some(failed);
                        Ok(())
                    };
                    // This fails only while the node is shutting down.
                    let _ = updates.change_offer(tell).await;
                }
                updates.state.lock().receiving = false;
            });
            Ok(())
        })
    }

    fn begin(&self, _: Actor, nodes: Vec<u64>) -> ClusterResult<UpdateRound> {
        let updates = self.0.clone();
        Box::pin(async move {
            updates.needs_appliance()?;
            updates.begin_round(nodes).await
        })
    }

    fn stop(&self) -> ClusterResult<()> {
        let updates = self.0.clone();
        Box::pin(async move { updates.stop_round().await })
    }

    fn revert(&self) -> ClusterResult<String> {
        let updates = self.0.clone();
        Box::pin(async move {
            updates.needs_appliance()?;
            let asked = updates.host.version(door::Question::Revert, None, |_| {}).await;
            asked.map_err(|error| ClusterError::Refused(format!("{error:#}")))
        })
    }
}

impl Updates {
    fn needs_appliance(&self) -> Result<(), ClusterError> {
        match self.host.is_appliance() {
            true => Ok(()),
            false => Err(ClusterError::Refused(NoUpdates::BY_HAND.to_owned())),
        }
    }
}
