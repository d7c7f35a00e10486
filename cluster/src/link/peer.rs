//! The per-peer state of the links.

use std::sync::{
    Arc,
    atomic::{AtomicU32, Ordering},
};

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::{LinksInner, Peer, channel::Channel, peer_stats::PeerStats};
use crate::{NodeId, network::TrafficClass};

pub(super) const CLASSES: [TrafficClass; 3] =
    [TrafficClass::Raft, TrafficClass::Request, TrafficClass::Bulk];

/// The channels, addresses and measurements of one peer.
pub(super) struct PeerLinks {
    pub(super) node: NodeId,
    addresses: Mutex<Vec<String>>,
    channels: [Arc<Channel>; 3],
    pub(super) stats: Arc<Mutex<PeerStats>>,
    /// The highest feature level that the peer advertises, or zero if it is unknown.
    pub(super) level: AtomicU32,
    /// Interrupts the reconnection backoff. There is one notifier for each traffic class.
    pub(super) redial: [Notify; 3],
    pub(super) stop_signal: watch::Sender<bool>,
}

impl PeerLinks {
    pub(super) fn new(inner: &LinksInner, peer: &Peer) -> Self {
        Self {
            node: peer.node,
            addresses: Mutex::new(peer.addresses.clone()),
            channels: CLASSES.map(|class| Arc::new(Channel::new(peer.node, class))),
            stats: Arc::new(Mutex::new(PeerStats::new(peer.node, inner.env.clock.monotonic()))),
            level: AtomicU32::new(0),
            redial: [const { Notify::const_new() }; 3],
            stop_signal: watch::Sender::new(false),
        }
    }

    pub(super) fn channel(&self, class: TrafficClass) -> &Arc<Channel> {
        let [raft, request, bulk] = &self.channels;
        match class {
            TrafficClass::Raft => raft,
            TrafficClass::Request => request,
            TrafficClass::Bulk => bulk,
        }
    }

    pub(super) fn addresses(&self) -> Vec<String> {
        self.addresses.lock().clone()
    }

    /// Sets the addresses for the next connection attempt. A change skips the backoff.
    pub(super) fn set_addresses(&self, addresses: &[String]) {
        let mut current = self.addresses.lock();
        if *current != addresses {
            *current = addresses.to_vec();
            drop(current);
            self.reconnect_now();
        }
    }

    /// Wakes the dialers that are waiting to retry.
    pub(super) fn reconnect_now(&self) {
        for redial in &self.redial {
            redial.notify_waiters();
        }
    }

    pub(super) fn level(&self) -> Option<u32> {
        Some(self.level.load(Ordering::Relaxed)).filter(|level| *level > 0)
    }

    #[cfg(test)]
    pub(super) fn is_up(&self) -> bool {
        self.channels.iter().all(|channel| channel.is_up())
    }

    /// Closes all outbound connections to the peer.
    pub(super) fn stop(&self) {
        self.stop_signal.send_replace(true);
    }
}
