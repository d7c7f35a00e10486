//! Implements the update operations of the admin API.

use std::{io::Read, sync::Arc};

use bytes::Bytes;
use futures_util::future::join_all;
use posthouse_api_types::{
    InstalledRelease, MANUAL_UPDATE_NOTE, NodeDisks, NodeUpdate, OfferedUpdate, RollingUpdate,
    RollingUpdateState, UpdateCheck, UpdateStatus,
};
use posthouse_datadir::{
    fetch,
    update_protocol::{self, UpdateOutcome},
    web_client::AddressPolicy,
};
use posthouse_directory::{Actor, NodeInfo};
use posthouse_releases::{Release, sha256_of};
use tokio::sync::mpsc;

use super::{
    UpdateManager,
    peers::{NodeUpdateState, UpdateRequest},
    rollout::{Rollout, RolloutStep},
    run_blocking,
    staging::{CHUNK_BYTES, MAX_UPDATE_BYTES},
};
use crate::interface::{ClusterError, ClusterResult, UpdateControl};

/// The number of bytes at the start of an update that are needed to verify its signature.
const SIGNED_HEADER_BYTES: u64 = 80 << 10;

/// The implementation of `UpdateControl` for the admin API.
struct UpdateApi(Arc<UpdateManager>);

impl UpdateManager {
    /// Returns the handle for the admin API.
    pub fn control(self: &Arc<Self>) -> Arc<dyn UpdateControl> {
        Arc::new(UpdateApi(self.clone()))
    }

    pub(super) async fn node_states(&self) -> Vec<(NodeInfo, Result<NodeUpdateState, String>)> {
        let nodes = self.cluster.parts.directory.nodes().into_iter().filter(NodeInfo::is_member);
        let ask = |node: NodeInfo| async {
            let node_state = self.call_node(node.id, &UpdateRequest::State).await;
            (node, node_state)
        };
        join_all(nodes.map(ask)).await
    }

    async fn view(&self) -> UpdateStatus {
        let node_states = self.node_states().await;
        let rounds = node_states
            .iter()
            .filter_map(|(_, node_states)| node_states.as_ref().ok()?.round.clone());
        let own = self.cluster.parts.node;
        // A running rollout takes precedence over a finished one, and this node's over another
        // node's.
        let round = rounds
            .max_by_key(|round| (round.state == RollingUpdateState::Running, round.leader == own));
        let check = self.last_check();
        UpdateStatus {
            this_node: own,
            offered: self.state.lock().staged.status.clone(),
            nodes: node_states
                .into_iter()
                .map(|(node, node_states)| node_view(&node, node_states))
                .collect(),
            round,
            check,
        }
    }

    async fn receive(
        &self,
        offset: u64,
        size: u64,
        part: Bytes,
    ) -> Result<OfferedUpdate, ClusterError> {
        self.begin_receiving()?;
        let received = self.receive_chunk(offset, size, part).await;
        self.state.lock().receiving = false;
        received
    }

    /// Claims exclusive access to the staged update, because the chunks of two uploads would
    /// otherwise be mixed.
    fn begin_receiving(&self) -> Result<(), ClusterError> {
        let mut state = self.state.lock();
        if state.receiving {
            return Err(ClusterError::Refused("another update is being uploaded".to_owned()));
        }
        if state.rollout.as_ref().is_some_and(|round| round.current_node().is_some()) {
            let text = "a rolling update is using the current update file: stop it first";
            return Err(ClusterError::Refused(text.to_owned()));
        }
        state.receiving = true;
        Ok(())
    }

    async fn receive_chunk(
        &self,
        offset: u64,
        size: u64,
        part: Bytes,
    ) -> Result<OfferedUpdate, ClusterError> {
        if offset == 0 {
            self.modify_staged(move |staged, free| staged.begin(Some(size), free)).await?;
        }
        let current = self.state.lock().staged.status.clone().unwrap_or_default();
        if current.received != offset || current.size != Some(size) || !current.version.is_empty() {
            let text = format!(
                "{} bytes have been received: resume at that offset, or restart the upload",
                current.received
            );
            return Err(ClusterError::Refused(text));
        }
        self.modify_staged(move |staged, free| staged.append(&part, free)).await?;
        self.verify_if_complete().await
    }

    /// Modifies the staged update outside the async worker threads.
    async fn modify_staged(
        &self,
        change: impl FnOnce(&mut super::StagedUpdate, u64) -> anyhow::Result<()> + Send + 'static,
    ) -> Result<(), ClusterError> {
        let own = self.weak_self.upgrade().ok_or_else(stopping)?;
        let done = run_blocking(move || {
            let parts = &own.cluster.parts;
            let free = parts.env.disk.free_space(&own.cluster.layout.data).unwrap_or(0);
            // The staged update is taken out of the mutex during the I/O, so that other tasks can
            // read the state.
            let folder = own.folder.clone();
            let empty = super::StagedUpdate::empty(&folder);
            let mut staged = std::mem::replace(&mut own.state.lock().staged, empty);
            let done = change(&mut staged, free);
            own.state.lock().staged = staged;
            done
        });
        done.await.map_err(|error| ClusterError::Refused(format!("{error:#}")))
    }

    /// Verifies the signature and records the version, once the whole update has been received.
    async fn verify_if_complete(&self) -> Result<OfferedUpdate, ClusterError> {
        let shown = self.state.lock().staged.status.clone().unwrap_or_default();
        if shown.size != Some(shown.received) {
            return Ok(shown);
        }
        let checked = self.verified_version().await;
        let problem = checked.as_ref().err().map(|error| format!("{error:#}"));
        self.modify_staged(move |staged, _| {
            match checked {
                Ok(version) => {
                    if let Some(shown) = &mut staged.status {
                        shown.version = version;
                    }
                }
                Err(_) => staged.discard(),
            }
            Ok(())
        })
        .await?;
        match problem {
            Some(problem) => Err(ClusterError::Refused(problem)),
            None => Ok(self.state.lock().staged.status.clone().unwrap_or_default()),
        }
    }

    /// Returns the version of the staged update if its signature is valid.
    async fn verified_version(&self) -> anyhow::Result<String> {
        let path = self.state.lock().staged.file();
        let head = run_blocking(move || {
            let mut head = Vec::new();
            std::fs::File::open(path)?.take(SIGNED_HEADER_BYTES).read_to_end(&mut head)?;
            Ok(head)
        });
        let (sender, receiver) = mpsc::channel(1);
        sender.send(head.await?.into()).await?;
        drop(sender);
        self.host
            .request_version(update_protocol::UpdateRequest::Check, Some(receiver), |_| {})
            .await
    }

    /// Claims the staged update for a download, which [`Self::end_download`] must end.
    pub(super) fn begin_download(&self) -> Result<(), ClusterError> {
        self.begin_receiving()?;
        // A client that polls the status must not see the result of the previous download.
        self.state.lock().staged.status = Some(OfferedUpdate::default());
        Ok(())
    }

    /// Releases the staged update. After a failure, it is replaced with the reason.
    pub(super) async fn end_download(&self, result: &Result<(), ClusterError>) {
        // An administrator may have started a rollout as soon as the file was complete.
        if let Err(error) = result
            && self.running_rollout().is_none()
        {
            let failed = OfferedUpdate { problem: error.to_string(), ..OfferedUpdate::default() };
            let record_failure = |staged: &mut super::StagedUpdate, _| {
                staged.discard();
                staged.status = Some(failed);
                Ok(())
            };
            // This fails only while the node is shutting down.
            let _ = self.modify_staged(record_failure).await;
        }
        self.state.lock().receiving = false;
    }

    /// Checks that the staged update is the file that the index lists. The installer would detect
    /// damage too, but only after it has overwritten the release that is kept for a rollback.
    async fn compare_with_index(&self, release: &Release) -> anyhow::Result<()> {
        let path = self.state.lock().staged.file();
        let (_, sha256) = run_blocking(move || Ok(sha256_of(std::fs::File::open(path)?)?)).await?;
        anyhow::ensure!(sha256 == release.sha256, "the update does not match the release index");
        Ok(())
    }

    /// Downloads an update from a web server. `listed` is its entry in the index, if it has one.
    pub(super) async fn download(
        &self,
        url: &str,
        listed: Option<&Release>,
    ) -> Result<(), ClusterError> {
        let (mut reader, transfer) = fetch::open(url, AddressPolicy::RemoteOnly)
            .await
            .map_err(|error| ClusterError::Refused(format!("{error:#}")))?;
        let size = listed.map(|release| release.size);
        self.modify_staged(move |staged, free| staged.begin(size, free)).await?;
        loop {
            let read = run_blocking(move || {
                let mut chunk = Vec::new();
                reader.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
                Ok((reader, chunk))
            });
            let chunk;
            (reader, chunk) = read.await.map_err(|e| ClusterError::Refused(format!("{e:#}")))?;
            if chunk.is_empty() {
                break;
            }
            self.modify_staged(move |staged, free| staged.append(&chunk, free)).await?;
        }
        let ended = transfer.await.map_err(anyhow::Error::from).flatten();
        ended.map_err(|error| ClusterError::Refused(format!("{error:#}")))?;
        if let Some(release) = listed {
            let compared = self.compare_with_index(release).await;
            compared.map_err(|error| ClusterError::Refused(format!("{error:#}")))?;
        }
        if let Some(shown) = &mut self.state.lock().staged.status {
            shown.size = Some(shown.received);
        }
        self.verify_if_complete().await.map(drop)
    }

    pub(super) async fn start_rollout(
        &self,
        nodes: Vec<u64>,
    ) -> Result<RollingUpdate, ClusterError> {
        let refuse = |text: &str| Err(ClusterError::Refused(text.to_owned()));
        let offered = self.state.lock().staged.status.clone().unwrap_or_default();
        if offered.version.is_empty() {
            return refuse("there is no update on this node: upload one first");
        }
        let states = self.node_states().await;
        if states
            .iter()
            .any(|(_, states)| states.as_ref().is_ok_and(NodeUpdateState::is_coordinating))
        {
            return refuse("a rolling update is already in progress");
        }
        let own = self.cluster.parts.node;
        let mut waiting = Vec::new();
        for (node, states) in &states {
            let wanted = nodes.is_empty() || nodes.contains(&node.id);
            match states {
                _ if !wanted => {}
                Err(why) => return refuse(&format!("node {} is not responding: {why}", node.id)),
                Ok(states) if states.releases.is_some() => waiting.push(node.id),
                Ok(_) if nodes.is_empty() => {}
                Ok(_) => {
                    return refuse(&format!("node {}: {}", node.id, MANUAL_UPDATE_NOTE));
                }
            }
        }
        if let Some(unknown) =
            nodes.iter().find(|id| !states.iter().any(|(node, _)| node.id == **id))
        {
            return Err(ClusterError::NotFound(format!("node {unknown}")));
        }
        if waiting.is_empty() {
            return refuse(MANUAL_UPDATE_NOTE);
        }
        // This node is updated last, because the other nodes fetch the update from it.
        waiting.sort_by_key(|node| (*node == own, *node));
        let shown = RollingUpdate {
            version: offered.version,
            leader: own,
            waiting,
            ..RollingUpdate::default()
        };
        let round =
            Rollout { shown: shown.clone(), size: offered.received, step: RolloutStep::Begun };
        self.save_rollout(round.clone())
            .await
            .map_err(|e| ClusterError::Unavailable(format!("{e:#}")))?;
        self.state.lock().rollout = Some(round);
        Ok(shown)
    }

    async fn stop_rollout(&self) -> Result<(), ClusterError> {
        let Some(current) = self.running_rollout() else {
            return Err(ClusterError::Refused(
                "this node is not coordinating a rolling update".to_owned(),
            ));
        };
        let stopped = {
            let mut state = self.state.lock();
            let round = state.rollout.as_mut().ok_or_else(stopping)?;
            round.shown.state = RollingUpdateState::Stopped;
            round.shown.note = format!("stopped by an administrator. {}", current.note);
            round.clone()
        };
        self.save_rollout(stopped)
            .await
            .map_err(|error| ClusterError::Unavailable(format!("{error:#}")))
    }
}

fn stopping() -> ClusterError {
    ClusterError::Unavailable("the node is stopping".to_owned())
}

fn node_view(node: &NodeInfo, said: Result<NodeUpdateState, String>) -> NodeUpdate {
    let view = NodeUpdate { node: node.id, host: node.host.clone(), ..NodeUpdate::default() };
    let said = match said {
        Ok(said) => said,
        Err(why) => return NodeUpdate { note: format!("not responding: {why}"), ..view },
    };
    let work = said.work.map(|work| work.text).unwrap_or_default();
    let Some(releases) = said.releases else {
        let note = MANUAL_UPDATE_NOTE.to_owned();
        return NodeUpdate { running: said.program, work, note, ..view };
    };
    let installed = releases.installed.into_iter();
    NodeUpdate {
        appliance: true,
        running: releases.running,
        on_trial: releases.on_trial,
        written: releases.written,
        installed: installed.map(|(version, state)| InstalledRelease { version, state }).collect(),
        last: releases.last.as_ref().map(UpdateOutcome::describe).unwrap_or_default(),
        work,
        ..view
    }
}

impl UpdateControl for UpdateApi {
    fn status(&self) -> ClusterResult<UpdateStatus> {
        let updates = self.0.clone();
        Box::pin(async move { Ok(updates.view().await) })
    }

    fn last_check(&self) -> UpdateCheck {
        self.0.last_check()
    }

    fn check(&self) -> ClusterResult<UpdateCheck> {
        let updates = self.0.clone();
        Box::pin(async move { updates.check_now().await })
    }

    fn install(&self, version: String) -> ClusterResult<()> {
        let updates = self.0.clone();
        Box::pin(async move {
            updates.require_appliance()?;
            updates.install_release(&version).await
        })
    }

    fn put_chunk(&self, offset: u64, size: u64, part: Bytes) -> ClusterResult<OfferedUpdate> {
        let updates = self.0.clone();
        Box::pin(async move {
            updates.require_appliance()?;
            if size > MAX_UPDATE_BYTES {
                return Err(ClusterError::Refused(
                    "the file is too large to be an update".to_owned(),
                ));
            }
            updates.receive(offset, size, part).await
        })
    }

    fn fetch(&self, url: String) -> ClusterResult<()> {
        let updates = self.0.clone();
        Box::pin(async move {
            updates.require_appliance()?;
            updates.begin_download()?;
            tokio::spawn(async move {
                let result = updates.download(&url, None).await;
                updates.end_download(&result).await;
            });
            Ok(())
        })
    }

    fn begin(&self, _: Actor, nodes: Vec<u64>) -> ClusterResult<RollingUpdate> {
        let updates = self.0.clone();
        Box::pin(async move {
            updates.require_appliance()?;
            updates.start_rollout(nodes).await
        })
    }

    fn stop(&self) -> ClusterResult<()> {
        let updates = self.0.clone();
        Box::pin(async move { updates.stop_rollout().await })
    }

    fn revert(&self) -> ClusterResult<String> {
        let updates = self.0.clone();
        Box::pin(async move {
            updates.require_appliance()?;
            let result = updates
                .host
                .request_version(update_protocol::UpdateRequest::Revert, None, |_| {})
                .await;
            result.map_err(|error| ClusterError::Refused(format!("{error:#}")))
        })
    }

    fn disks(&self) -> ClusterResult<Vec<NodeDisks>> {
        let updates = self.0.clone();
        Box::pin(async move { Ok(updates.disks().await) })
    }

    fn move_data(&self, node: u64, disk: String) -> ClusterResult<()> {
        let (updates, request) = (self.0.clone(), UpdateRequest::MoveData { disk });
        Box::pin(
            async move { updates.call_node(node, &request).await.map_err(ClusterError::Refused) },
        )
    }
}

impl UpdateManager {
    fn require_appliance(&self) -> Result<(), ClusterError> {
        match self.host.is_appliance() {
            true => Ok(()),
            false => Err(ClusterError::Refused(MANUAL_UPDATE_NOTE.to_owned())),
        }
    }
}
