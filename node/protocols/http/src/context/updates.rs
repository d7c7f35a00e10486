//! The interface to appliance updates. The node implements it, and the API, the web UI and the
//! command line use it.

use axum::body::Bytes;
use posthouse_directory::Actor;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ClusterError, ClusterResult};

/// The update status of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpdateStatus {
    /// The ID of the responding node.
    pub this_node: u64,
    /// The update that is staged on this node for distribution to all nodes.
    pub offered: Option<OfferedUpdate>,
    /// All nodes.
    pub nodes: Vec<NodeUpdate>,
    /// The last rolling update, whichever node coordinated it.
    pub round: Option<UpdateRound>,
}

/// An update that was uploaded or fetched.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OfferedUpdate {
    /// The version; empty until the update is complete and its signature has been verified.
    pub version: String,
    /// The number of bytes received.
    pub received: u64,
    /// The total size; null if the web server did not report it.
    pub size: Option<u64>,
    /// The reason why the update is unusable; empty if it is usable.
    pub problem: String,
}

/// Releases of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeUpdate {
    /// The node ID.
    pub node: u64,
    /// The node's host name.
    pub host: String,
    /// Whether the node is an appliance, which updates itself.
    pub appliance: bool,
    /// The running release or server version; empty if the node is not responding.
    pub running: String,
    /// Whether the running release is still on trial.
    pub on_trial: bool,
    /// The release that will be tried at the next start; empty if there is none.
    pub written: String,
    /// The other installed releases, with their states.
    pub installed: Vec<InstalledRelease>,
    /// The result of the node's last update; empty if there was none.
    pub last: String,
    /// The node's current update activity, or the reason why it failed; empty if the node is idle.
    pub work: String,
    /// How to update the node if it is not an appliance, or why it reports nothing.
    pub note: String,
}

/// A release on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InstalledRelease {
    /// The version of the release.
    pub version: String,
    /// A description of the release's state.
    pub state: String,
}

/// A rolling update. Nodes are updated one at a time, and the first failure stops it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpdateRound {
    /// The version.
    pub version: String,
    /// The coordinating node, which is updated last.
    pub leader: u64,
    /// The nodes that run the new release and have confirmed it.
    pub done: Vec<u64>,
    /// The remaining nodes. The first one is being updated.
    pub waiting: Vec<u64>,
    /// The state of the rolling update.
    pub state: RoundState,
    /// The current activity, or the reason why the rolling update was stopped.
    pub note: String,
}

/// The state of a rolling update.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RoundState {
    /// The rolling update is in progress.
    #[default]
    Running,
    /// All nodes have confirmed the release.
    Done,
    /// The rolling update was stopped. The remaining nodes still run their previous release.
    Stopped,
}

/// Inspects and controls appliance updates.
pub trait UpdateControl: Send + Sync {
    /// Returns the full status. It queries the other nodes and waits at most ten seconds for each.
    fn status(&self) -> ClusterResult<UpdateStatus>;

    /// Stores a chunk of an update whose total size is `size` bytes. Chunks must arrive in order,
    /// and offset 0 restarts the upload.
    fn put_chunk(&self, offset: u64, size: u64, chunk: Bytes) -> ClusterResult<OfferedUpdate>;

    /// Starts downloading an update from a web server.
    fn fetch(&self, url: String) -> ClusterResult<()>;

    /// Starts a rolling update of `nodes` with the staged release. An empty list means all
    /// appliances.
    fn begin(&self, actor: Actor, nodes: Vec<u64>) -> ClusterResult<UpdateRound>;

    /// Stops the rolling update that this node coordinates. A node that is being updated finishes.
    fn stop(&self) -> ClusterResult<()>;

    /// Makes this machine start its other release now, and returns that release's version.
    fn revert(&self) -> ClusterResult<String>;
}

/// An [`UpdateControl`] for a single node that is not an appliance, for tests.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoUpdates;

impl NoUpdates {
    /// The instructions for updating a node that is not an appliance.
    pub const MANUAL_UPDATE_NOTE: &str = "this node runs on a system of its own: install the new program there as the old one was, and restart the service `posthouse`";
}

fn refused<T: Send + 'static>() -> ClusterResult<T> {
    Box::pin(std::future::ready(Err(ClusterError::Refused(
        NoUpdates::MANUAL_UPDATE_NOTE.to_owned(),
    ))))
}

impl UpdateControl for NoUpdates {
    fn status(&self) -> ClusterResult<UpdateStatus> {
        Box::pin(std::future::ready(Ok(UpdateStatus::default())))
    }

    fn put_chunk(&self, _: u64, _: u64, _: Bytes) -> ClusterResult<OfferedUpdate> {
        refused()
    }

    fn fetch(&self, _: String) -> ClusterResult<()> {
        refused()
    }

    fn begin(&self, _: Actor, _: Vec<u64>) -> ClusterResult<UpdateRound> {
        refused()
    }

    fn stop(&self) -> ClusterResult<()> {
        refused()
    }

    fn revert(&self) -> ClusterResult<String> {
        refused()
    }
}
