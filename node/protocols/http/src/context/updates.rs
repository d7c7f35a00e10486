//! Updates of appliances: handed in by the node, used by API, pages and command line.

use axum::body::Bytes;
use posthouse_directory::Actor;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ClusterError, ClusterResult};

/// What is known about updates in the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpdateStatus {
    /// The node that answers.
    pub this_node: u64,
    /// The update that lies on this node, ready to be given to all.
    pub offered: Option<OfferedUpdate>,
    /// All nodes.
    pub nodes: Vec<NodeUpdate>,
    /// The last round through the nodes, from whichever node it is led.
    pub round: Option<UpdateRound>,
}

/// An update that was uploaded or fetched.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OfferedUpdate {
    /// Its version; empty until all of it is here and its signature was found good.
    pub version: String,
    /// Bytes that are here.
    pub received: u64,
    /// Its size; missing where the server does not say.
    pub size: Option<u64>,
    /// Why it cannot be used; empty: it can.
    pub problem: String,
}

/// Releases of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeUpdate {
    /// Its number.
    pub node: u64,
    /// Its host name.
    pub host: String,
    /// Whether it is an appliance, which updates itself.
    pub appliance: bool,
    /// The release or program that runs; empty if it does not answer.
    pub running: String,
    /// Whether that one is on trial.
    pub on_trial: bool,
    /// One that is tried at the next start; empty: none.
    pub written: String,
    /// The others, with their states in words.
    pub installed: Vec<InstalledRelease>,
    /// How its last update came out, in words; empty: there was none.
    pub last: String,
    /// What it does at the moment, or why that did not work; empty: nothing.
    pub work: String,
    /// How it is updated if it is no appliance, or why it says nothing.
    pub note: String,
}

/// A release on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InstalledRelease {
    /// Its version.
    pub version: String,
    /// What became of it, in words.
    pub state: String,
}

/// One node after the other is updated; the first failure stops it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpdateRound {
    /// The version.
    pub version: String,
    /// The node that leads it, and is updated last.
    pub leader: u64,
    /// Nodes that run it and have kept it.
    pub done: Vec<u64>,
    /// Nodes that are still to come; the first is being updated.
    pub waiting: Vec<u64>,
    /// How far it is.
    pub state: RoundState,
    /// What happens at the moment, or why it was stopped.
    pub note: String,
}

/// How far a round is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RoundState {
    /// It goes on.
    #[default]
    Running,
    /// All nodes have kept the release.
    Done,
    /// It was stopped; the nodes that are left run what they ran.
    Stopped,
}

/// Updates as administrators see and steer them.
pub trait UpdateControl: Send + Sync {
    /// The whole state. Asks the other nodes and waits at most ten seconds for each.
    fn status(&self) -> ClusterResult<UpdateStatus>;

    /// Takes a part of an update of `size` bytes in all. Parts come in their order; one at 0 begins anew.
    fn put_part(&self, offset: u64, size: u64, part: Bytes) -> ClusterResult<OfferedUpdate>;

    /// Begins to fetch an update from a web server.
    fn fetch(&self, url: String) -> ClusterResult<()>;

    /// Begins to update nodes with what is offered, one after the other. Empty: all appliances.
    fn begin(&self, actor: Actor, nodes: Vec<u64>) -> ClusterResult<UpdateRound>;

    /// Stops the round that this node leads. A node that is being updated ends that.
    fn stop(&self) -> ClusterResult<()>;

    /// Lets this machine start its other release, now. Returns its version.
    fn revert(&self) -> ClusterResult<String>;
}

/// A node that is no appliance, alone, for tests.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoUpdates;

impl NoUpdates {
    /// How a node is updated that is no appliance.
    pub const BY_HAND: &str = "this node runs on a system of its own: install the new program there as the old one was, and restart the service `posthouse`";
}

fn refused<T: Send + 'static>() -> ClusterResult<T> {
    Box::pin(std::future::ready(Err(ClusterError::Refused(NoUpdates::BY_HAND.to_owned()))))
}

impl UpdateControl for NoUpdates {
    fn status(&self) -> ClusterResult<UpdateStatus> {
        Box::pin(std::future::ready(Ok(UpdateStatus::default())))
    }

    fn put_part(&self, _: u64, _: u64, _: Bytes) -> ClusterResult<OfferedUpdate> {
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
