//! The requests that nodes exchange for rolling updates and for managing disks.

use std::{sync::Weak, time::Duration};

use bytes::Bytes;
use posthouse_alerts::announce_restart;
use posthouse_api_types::{RollingUpdate, RollingUpdateState};
use posthouse_cluster::{
    NodeId,
    env::BoxFuture,
    network::{LinkError, Network, RequestHandler, Service},
};
use posthouse_datadir::update_protocol::{self, ReleaseStatus};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{UpdateManager, staging::StagedUpdate};

/// The timeout of a state request. The receiver starts a process to answer it, possibly on a slow
/// machine.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of attempts to fetch a chunk when the connection fails.
const MAX_CHUNK_ATTEMPTS: u32 = 10;
const CHUNK_RETRY_DELAY: Duration = Duration::from_secs(3);

/// An update request to another node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum UpdateRequest {
    /// Returns the node's releases and update state.
    State,
    /// Returns a chunk of the update that is staged on the node.
    Read {
        /// The byte offset of the chunk.
        offset: u64,
    },
    /// Fetches the update from the requesting node and installs it.
    Write {
        /// The size of the update in bytes.
        size: u64,
    },
    /// Reboots into the installed update for a trial, which ends in a rollback if it fails.
    Start {
        /// The version of the update.
        version: String,
    },
    /// Returns the node's disks.
    Disks,
    /// Starts to move the node's data to a blank disk.
    MoveData {
        /// The device name of the disk.
        disk: String,
    },
}

/// The update state that a node reports about itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeUpdateState {
    /// The node's releases, or `None` if the node is not an appliance.
    pub(super) releases: Option<ReleaseStatus>,
    /// The version of the server binary.
    pub(super) program: String,
    /// The installation that is in progress or has failed.
    pub(super) work: Option<InstallProgress>,
    /// The rollout that the node coordinates or last coordinated.
    pub(super) round: Option<RollingUpdate>,
}

impl NodeUpdateState {
    /// Returns whether the node coordinates a rollout that is in progress.
    pub(super) fn is_coordinating(&self) -> bool {
        self.round.as_ref().is_some_and(|round| round.state == RollingUpdateState::Running)
    }
}

/// The progress of installing an update.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct InstallProgress {
    /// The progress message, or the reason for the failure.
    pub(super) text: String,
    pub(super) failed: bool,
}

impl UpdateManager {
    /// Sends a request to another node.
    async fn send_request(
        &self,
        node: u64,
        request: &UpdateRequest,
        timeout: Duration,
    ) -> Result<Bytes, LinkError> {
        let to = NodeId(node);
        let bytes = serde_json::to_vec(request)
            .map_err(|error| LinkError::Unreachable(to, error.to_string()))?;
        self.cluster.links.request(to, Service::UPDATES, bytes.into(), timeout).await
    }

    /// Sends a request to any node, including this one, and decodes the response.
    pub(super) async fn call_node<T: DeserializeOwned>(
        &self,
        node: u64,
        request: &UpdateRequest,
    ) -> Result<T, String> {
        let own = self.cluster.parts.node;
        let response = match node == own {
            true => self.handle_request(NodeId(own), request.clone()).await?,
            false => self
                .send_request(node, request, REQUEST_TIMEOUT)
                .await
                .map_err(|error| error.to_string())?,
        };
        serde_json::from_slice(&response).map_err(|error| error.to_string())
    }

    /// Fetches a chunk of the update that is staged on another node.
    pub(super) async fn fetch_chunk(&self, node: u64, offset: u64) -> Result<Bytes, String> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            match self.send_request(node, &UpdateRequest::Read { offset }, CHUNK_TIMEOUT).await {
                Ok(chunk) => return Ok(chunk),
                Err(error @ LinkError::Refused(..)) => return Err(error.to_string()),
                Err(error) if attempts >= MAX_CHUNK_ATTEMPTS => return Err(error.to_string()),
                Err(_) => self.cluster.parts.env.clock.sleep(CHUNK_RETRY_DELAY).await,
            }
        }
    }

    async fn handle_request(&self, from: NodeId, request: UpdateRequest) -> Result<Bytes, String> {
        let json = |value: Result<Vec<u8>, serde_json::Error>| {
            value.map(Bytes::from).map_err(|error| error.to_string())
        };
        match request {
            UpdateRequest::State => json(serde_json::to_vec(&self.local_state().await)),
            UpdateRequest::Read { offset } => {
                let path = self.state.lock().staged.file();
                let chunk =
                    super::run_blocking(move || StagedUpdate::read_chunk(&path, offset)).await;
                chunk.map(Bytes::from).map_err(|error| format!("{error:#}"))
            }
            UpdateRequest::Write { size } => {
                self.start_install(from.0, size)?;
                json(serde_json::to_vec(&()))
            }
            UpdateRequest::Start { version } => {
                let releases = self.host.releases().await.map_err(|error| format!("{error:#}"))?;
                if releases.written != version {
                    return Err(format!("{version} is not installed on this node"));
                }
                tracing::info!(target: "operation", %from, version,
                    "restarting this machine to boot an update");
                announce_restart(self.cluster.directory(), self.cluster.parts.node).await;
                let result = self
                    .host
                    .request_version(update_protocol::UpdateRequest::Restart, None, |_| {})
                    .await;
                result.map_err(|error| format!("{error:#}"))?;
                json(serde_json::to_vec(&()))
            }
            UpdateRequest::Disks => {
                let disks = self.request_disks(update_protocol::UpdateRequest::Disks).await?;
                json(serde_json::to_vec(&disks))
            }
            UpdateRequest::MoveData { disk } => {
                self.request_disks(update_protocol::UpdateRequest::MoveData(disk)).await?;
                announce_restart(self.cluster.directory(), self.cluster.parts.node).await;
                json(serde_json::to_vec(&()))
            }
        }
    }
}

/// Handles update requests from other nodes.
pub(super) struct UpdateRequestHandler(pub(super) Weak<UpdateManager>);

impl RequestHandler for UpdateRequestHandler {
    fn handle(&self, from: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>> {
        let updates = self.0.upgrade();
        Box::pin(async move {
            let updates = updates.ok_or("the node is stopping")?;
            let request = serde_json::from_slice(&request)
                .map_err(|_| "this version of Posthouse does not support the request".to_owned())?;
            updates.handle_request(from, request).await
        })
    }
}
