//! Refuses a second process with the identity of a running node, such as a cloned virtual machine.
//!
//! The process at a node's registered address is the original. Another process is a duplicate only
//! if the original answers a probe after that process has connected, so a restart or a change of
//! address is never mistaken for one. A duplicate stays refused until it is restarted. Otherwise
//! it would take over, with outdated data, whenever the original restarts.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::{Links, LinksInner, frame::Instance};
use crate::{
    NodeId,
    network::{LinkError, Service},
};

/// The reason with which a duplicate is refused. Peers compare it, so it must never change.
pub(super) const DUPLICATE_CODE: &str = "another instance of this node is running";
/// The reason for closing a connection that its sender may open again.
pub(super) const OTHER_INSTANCE: &str = "a different process is connected as this node";
/// How long a duplicate is reported after its last connection attempt.
const REPORT_PERIOD: Duration = Duration::from_secs(10);

/// A running process that was refused because it has the identity of another running node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DuplicateInstance {
    pub node: NodeId,
    /// The address from which the process connects.
    pub address: IpAddr,
}

/// The identity of this process, and the duplicates of other nodes.
pub(super) struct Instances {
    id: u64,
    is_duplicate: watch::Sender<bool>,
    /// The monotonic time at which each duplicate last connected.
    seen: Mutex<BTreeMap<DuplicateInstance, Duration>>,
}

impl Instances {
    pub(super) fn new(id: u64) -> Self {
        Self { id, is_duplicate: watch::Sender::new(false), seen: Mutex::default() }
    }

    pub(super) fn own(&self) -> Instance {
        Instance { id: self.id, is_duplicate: *self.is_duplicate.borrow() }
    }
}

impl Links {
    /// Returns whether a peer has refused this process as a duplicate. It then has no links.
    pub fn is_duplicate(&self) -> bool {
        self.inner.instances.own().is_duplicate
    }

    /// Completes when [`Self::is_duplicate`] becomes true.
    pub async fn refused_as_duplicate(&self) {
        let _ = self.inner.instances.is_duplicate.subscribe().wait_for(|is| *is).await;
    }

    /// Returns the duplicates of other nodes that are still running.
    pub fn duplicates(&self) -> Vec<DuplicateInstance> {
        let now = self.inner.env.clock.monotonic();
        let mut seen = self.inner.instances.seen.lock();
        seen.retain(|_, at| now.saturating_sub(*at) < REPORT_PERIOD);
        seen.keys().copied().collect()
    }
}

impl LinksInner {
    /// Decides whether a process may connect as `node`. The error is the reason to send to it.
    pub(super) async fn admit_instance(
        &self,
        node: NodeId,
        instance: Instance,
        address: IpAddr,
    ) -> Result<(), &'static str> {
        if self.instances.own().is_duplicate {
            return Err("the process at this address is a refused copy of the node");
        }
        if !instance.is_duplicate {
            let Some(rival) = self.registry.rival_of(node, instance.id) else { return Ok(()) };
            let has_answered = self.probe(node).await;
            return match self.registry.rival_of(node, instance.id) {
                None => Ok(()),
                Some(current) if current != rival || !has_answered => Err(OTHER_INSTANCE),
                // The hello may be the last act of a process that has since been restarted. A real
                // duplicate is reported when it confirms the refusal.
                Some(_) => Err(DUPLICATE_CODE),
            };
        }
        let duplicate = DuplicateInstance { node, address: address.to_canonical() };
        if self.instances.seen.lock().insert(duplicate, self.env.clock.monotonic()).is_none() {
            tracing::error!(target: "security", %node, %address,
                "refused a second instance of a node");
        }
        Err(DUPLICATE_CODE)
    }

    /// Returns whether the process at the address of `node` answers.
    async fn probe(&self, node: NodeId) -> bool {
        let Some(peer) = self.peers.read().get(&node).cloned() else { return false };
        let channel = peer.channel(Service::PROBE.class());
        let timeout = self.timing.idle_timeout;
        let response = channel.request(&self.env, Service::PROBE, Bytes::new(), timeout).await;
        matches!(response, Err(LinkError::Refused(..)))
    }

    /// Closes all links after a peer has refused this process as a duplicate.
    pub(super) fn note_duplicate(&self) {
        self.instances.is_duplicate.send_replace(true);
        self.registry.abort_all(DUPLICATE_CODE);
    }
}
