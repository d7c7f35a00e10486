//! Reports the consequences of reverted and cloned machines: diverged replicas, pending renewals
//! of synchronisation states, and second instances of nodes.

use std::collections::BTreeSet;

use posthouse_alerts::{Finding, kind};
use posthouse_api_types::{DivergedReplica, DivergedState};
use posthouse_cluster::{GroupId, link::DuplicateInstance};
use posthouse_directory::NodeInfo;
use serde::{Deserialize, Serialize};

use super::Cluster;
use crate::{diverged_replica::DivergedCopy, sync_renewal};

/// What one or several nodes have observed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct SnapshotHealth {
    diverged: Vec<DivergedReplica>,
    pending_renewals: BTreeSet<GroupId>,
    duplicates: BTreeSet<DuplicateInstance>,
}

impl Cluster {
    /// Returns this node's observations. The jobs report a directory that cannot be read.
    pub(super) fn local_snapshot_health(&self) -> SnapshotHealth {
        let copies = DivergedCopy::list(&self.layout).unwrap_or_default();
        let renewals = sync_renewal::pending(&self.layout).unwrap_or_default();
        SnapshotHealth {
            diverged: copies.iter().map(DivergedCopy::view).collect(),
            pending_renewals: renewals
                .iter()
                .filter(|renewal| !renewal.is_applied)
                .map(|renewal| renewal.store)
                .collect(),
            duplicates: self.links.duplicates().into_iter().collect(),
        }
    }

    fn snapshot_health(&self) -> SnapshotHealth {
        let mut all = self.local_snapshot_health();
        // An old status counts too, so that the alert does not end when the node is down.
        for cached in self.peer_statuses.lock().values() {
            all.diverged.extend_from_slice(&cached.status.snapshot_health.diverged);
            all.pending_renewals.extend(&cached.status.snapshot_health.pending_renewals);
        }
        for status in
            self.parts.directory.nodes().iter().filter_map(|node| self.peer_status(node.id))
        {
            all.duplicates.extend(status.snapshot_health.duplicates);
        }
        all
    }

    pub(super) fn diverged_replicas(&self) -> Vec<DivergedReplica> {
        self.snapshot_health().diverged
    }

    pub(super) fn snapshot_findings(&self) -> Vec<Finding> {
        let health = self.snapshot_health();
        let nodes = self.parts.directory.nodes();
        let mut all: Vec<_> = health.diverged.iter().map(diverged_finding).collect();
        all.extend(health.pending_renewals.into_iter().map(renewal_finding));
        all.extend(nodes.iter().filter_map(|node| duplicate_finding(node, &health.duplicates)));
        all
    }
}

pub(super) fn describe_loss(replica: &DivergedReplica) -> String {
    let DivergedReplica { id, node, store, .. } = replica;
    let group = store.map_or("the configuration database".into(), |store| format!("store {store}"));
    format!(
        "{group} may have lost acknowledged changes, which node {node} keeps in the diverged replica {id}"
    )
}

fn diverged_finding(replica: &DivergedReplica) -> Finding {
    let id = &replica.id;
    if replica.state == DivergedState::Restored {
        let message = format!("the diverged replica {id} was restored and still uses disk space");
        let remedy = "Discard it under System › Cluster › Snapshots.";
        return Finding::new(kind::REPLICA_DIVERGED, id, message, remedy).critical_if(false);
    }
    let remedy = match replica.store {
        Some(_) => "Restore the missing items under System › Cluster › Snapshots.",
        None => {
            "Disabled users and old passwords may work again. Review the lost changes under \
             System › Cluster › Snapshots, repeat them, and discard the diverged replica."
        }
    };
    Finding::new(kind::REPLICA_DIVERGED, id, describe_loss(replica), remedy)
}

fn renewal_finding(GroupId(store): GroupId) -> Finding {
    let message = format!("the synchronisation states of store {store} have not been renewed yet");
    let remedy = "Check that the store has a quorum.";
    Finding::new(kind::RENEWAL_PENDING, &store.to_string(), message, remedy)
}

fn duplicate_finding(node: &NodeInfo, duplicates: &BTreeSet<DuplicateInstance>) -> Option<Finding> {
    let own = duplicates.iter().filter(|duplicate| duplicate.node.0 == node.id);
    let addresses: Vec<_> = own.map(|duplicate| duplicate.address.to_string()).collect();
    if addresses.is_empty() {
        return None;
    }
    let message = format!(
        "a second instance of node {} at {} was refused; the original is at {}",
        node.id,
        addresses.join(", "),
        node.links.join(", ")
    );
    let remedy = "Shut down the second instance. Start copies of a node only without a network.";
    Some(Finding::new(kind::NODE_DUPLICATE, &node.host, message, remedy))
}
