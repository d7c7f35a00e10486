//! The interface between nodes. It is injected like the clock and the disk, so that a cluster can
//! be simulated.
//!
//! All communication consists of requests with one response each. Large objects, such as snapshots
//! and bodies, are fetched or sent in chunks of at most [`MAX_MESSAGE_SIZE`] bytes. In production,
//! the sender id that a [`RequestHandler`] receives is authenticated by the sender's certificate.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;

use crate::{NodeId, env::BoxFuture};

/// The maximum size of a request or response in bytes.
pub const MAX_MESSAGE_SIZE: usize = 16 << 20;

/// Another node, as recorded in the directory.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Peer {
    pub node: NodeId,
    /// The node's addresses (`host:port`), in the order in which they are tried.
    pub addresses: Vec<String>,
    /// The SHA-256 of the node's public key.
    pub key: [u8; 32],
    /// Whether the node was removed from the cluster, and is therefore refused permanently.
    pub removed: bool,
}

/// A class of traffic. Each class has its own connections, so that a large body never delays a
/// heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TrafficClass {
    /// Votes, heartbeats and log entries.
    Raft,
    /// Proposals, store requests, change events and node status.
    Request,
    /// Snapshots and bodies.
    Bulk,
}

/// Identifies the handler of a request on the receiving node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Service(pub u8);

impl Service {
    /// Raft: append, vote, pre-vote and leadership transfer.
    pub const RAFT: Self = Self(0);
    /// Proposals and reads for a group that the other node leads.
    pub const GROUP: Self = Self(1);
    /// Snapshot chunks.
    pub const SNAPSHOT: Self = Self(2);
    /// Has no handler. The refusal of a request shows that the peer's process is running.
    pub(crate) const PROBE: Self = Self(15);
    /// The agreement to skip a log entry that cannot be applied.
    pub const SKIP: Self = Self(8);
    /// Store requests (`posthouse-store`).
    pub const STORE: Self = Self(16);
    /// Change events of a store.
    pub const STORE_EVENTS: Self = Self(17);
    /// Chunks of bodies, which are replicated outside the Raft log.
    pub const BODIES: Self = Self(18);
    /// Node status for administrators.
    pub const NODE: Self = Self(32);

    /// Appliance updates and their chunks.
    pub const UPDATES: Self = Self(33);
    /// Queries for what a node remembers about mobile devices.
    pub const DEVICES: Self = Self(34);

    /// Returns the traffic class that the service uses.
    pub fn class(self) -> TrafficClass {
        match self {
            Self::RAFT => TrafficClass::Raft,
            Self::SNAPSHOT | Self::BODIES | Self::UPDATES => TrafficClass::Bulk,
            _ => TrafficClass::Request,
        }
    }
}

/// The reason why a request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkError {
    /// The peer has definitely not received the request, which can safely be retried there or on
    /// another node.
    #[error("{0} cannot be reached: {1}")]
    Unreachable(NodeId, String),
    /// The request timed out or the connection broke. The request may have taken effect.
    #[error("no response from {0}: {1}")]
    Lost(NodeId, String),
    /// The peer refused the request for this reason.
    #[error("{0} rejected the request: {1}")]
    Refused(NodeId, String),
}

/// Handles requests from other nodes. The caller receives an error string as
/// [`LinkError::Refused`].
pub trait RequestHandler: Send + Sync + 'static {
    /// Handles one request from node `from`.
    fn handle(&self, from: NodeId, request: Bytes) -> BoxFuture<Result<Bytes, String>>;
}

/// The current state of the link to a peer.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct PeerState {
    pub node: NodeId,
    /// Whether the peer responds.
    pub reachable: bool,
    /// The round-trip time: the lower quartile of recent measurements.
    pub round_trip: Option<Duration>,
    /// The monotonic time at which the peer's reachability last changed.
    pub since: Duration,
    /// The peer's wall-clock time minus the local one, in milliseconds.
    pub clock_difference: Option<i64>,
    /// The reason why the peer is unreachable, for administrators.
    pub problem: Option<String>,
}

/// A change in a peer's state that the network reports without being queried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerEvent {
    /// The peer has become reachable.
    Up,
    /// The peer's host refuses connections that it accepted before, so its process has crashed or
    /// was stopped.
    Died,
    /// The peer has sent nothing for the idle timeout.
    Silent,
}

/// A callback for peer events. It must not block.
pub type PeerWatcher = Arc<dyn Fn(NodeId, PeerEvent) + Send + Sync>;

/// The transport to other nodes.
pub trait Network: Send + Sync + 'static {
    /// Sends a request to node `to`, and waits at most `timeout` for the response.
    fn request(
        &self,
        to: NodeId,
        service: Service,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<Result<Bytes, LinkError>>;

    /// Registers the handler for `service`, replacing any earlier one.
    fn serve(&self, service: Service, handler: Arc<dyn RequestHandler>);

    /// Returns the state of all known peers, excluding this node.
    fn peers(&self) -> Vec<PeerState>;

    /// Returns the round-trip time to a reachable peer. It follows a change sooner than
    /// [`PeerState::round_trip`], and is therefore less stable.
    fn recent_round_trip(&self, node: NodeId) -> Option<Duration> {
        self.peers().into_iter().find(|peer| peer.node == node && peer.reachable)?.round_trip
    }

    /// Registers a callback for peer events. A network that detects none never calls it.
    fn watch(&self, watcher: PeerWatcher) {
        let _ = watcher;
    }
}

/// A network without other nodes.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoNetwork;

impl Network for NoNetwork {
    fn request(
        &self,
        to: NodeId,
        _: Service,
        _: Bytes,
        _: Duration,
    ) -> BoxFuture<Result<Bytes, LinkError>> {
        Box::pin(async move { Err(LinkError::Unreachable(to, "there is no link".into())) })
    }

    fn serve(&self, _: Service, _: Arc<dyn RequestHandler>) {}

    fn peers(&self) -> Vec<PeerState> {
        Vec::new()
    }
}
