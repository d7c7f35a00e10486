//! Reconciles this node's peers, trusted CAs and store replicas with the directory.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use posthouse_cluster::{GroupId, NodeId};
use posthouse_directory::{DirectoryUpdate, StoreInfo, key};
use posthouse_jobs::{fail_run, finish_run};
use tokio::sync::broadcast::error::RecvError;

use super::{Cluster, run_blocking};
use crate::{
    corruption, orphaned_store::preserve_orphaned_store, replica_removal, start::open_store,
};

/// The interval between reconciliations when the directory reports no change.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Reconciles this node with the directory until the future is dropped.
pub(super) async fn run(cluster: Arc<Cluster>) {
    let mut updates = cluster.parts.directory.updates();
    let clock = cluster.parts.env.clock.clone();
    let mut loaded = false;
    loop {
        if !loaded {
            let this = cluster.clone();
            loaded = run_blocking(move || this.load_local_state()).await.is_ok();
        }
        let this = cluster.clone();
        let synced = run_blocking(move || {
            this.update_peers();
            this.sync_ca()
        });
        if let Err(error) = synced.await {
            tracing::error!(target: "error", "cannot update the cluster certificates: {error:#}");
            fail_run(error);
        }
        cluster.sync_replicas().await;
        cluster.set_nearby_nodes();
        finish_run();
        let rate = cluster.parts.directory.integer(key::CLUSTER_RESEED_RATE);
        cluster.node.set_copy_rate(if rate == 0 { u64::MAX } else { rate });
        let tick = clock.sleep(POLL_INTERVAL);
        tokio::pin!(tick);
        loop {
            tokio::select! {
                () = &mut tick => break,
                update = updates.recv() => match update {
                    Ok(DirectoryUpdate::Configuration) | Err(RecvError::Lagged(_)) => break,
                    Ok(_) => {}
                    Err(RecvError::Closed) => return,
                },
            }
        }
    }
}

impl Cluster {
    /// Makes the groups of which this node is the only voter wait for the replicas in its site.
    fn set_nearby_nodes(&self) {
        let (nodes, own) = (self.parts.directory.nodes(), self.parts.node);
        let site = nodes.iter().find(|node| node.id == own).map(|node| &node.site);
        let nearby = nodes.iter().filter(|node| node.id != own && Some(&node.site) == site);
        let nearby = nearby.filter(|node| node.is_member()).map(|node| NodeId(node.id)).collect();
        self.parts.directory.group().set_nearby_nodes(&nearby);
        self.parts.stores.local().iter().for_each(|store| store.group().set_nearby_nodes(&nearby));
    }

    /// Opens the replicas that are assigned to this node, and removes those whose group has dropped
    /// this node. Until then an unassigned replica keeps running, even after a restart, because its
    /// vote may be needed for its own removal.
    async fn sync_replicas(self: &Arc<Self>) {
        self.finish_pending_removals().await;
        self.remove_unassigned_replicas().await;
        self.close_invalid_replicas().await;
        let logged = self.node.stored_groups();
        for info in self.parts.directory.stores() {
            let id = GroupId(info.id.0);
            let wanted = info.replicas.contains(&self.parts.node) || logged.contains(&id);
            if wanted && self.parts.stores.store(id).is_none() && !self.reseeding.contains(id) {
                self.open_replica(&info).await;
            }
        }
    }

    async fn remove_unassigned_replicas(&self) {
        let open = self.parts.stores.local().into_iter().map(|store| store.id());
        let here: BTreeSet<_> = open.chain(self.node.stored_groups()).collect();
        let removable = || {
            let stores = self.parts.directory.stores();
            let wanted = |id: u64| {
                stores.iter().any(|s| s.id.0 == id && s.replicas.contains(&self.parts.node))
            };
            let stores = &stores;
            let gone = here.iter().copied().filter(|id| {
                *id != GroupId::DOMAIN && !wanted(id.0) && self.is_removed_from_group(*id, stores)
            });
            gone.collect::<Vec<_>>()
        };
        if removable().is_empty() {
            return;
        }
        // After a restart, the local copy of the directory may lag and lack a store. Wait until the
        // copy is current, so that no replica is removed by mistake.
        if self.parts.directory.group().read_barrier().await.is_err() {
            return;
        }
        for id in removable() {
            self.remove_replica(id).await;
        }
    }

    /// Closes the replicas that have diverged from their group, and the corrupt replicas that their
    /// store can do without (see `can_spare_replica`). They are later reopened without their old
    /// state.
    async fn close_invalid_replicas(&self) {
        for store in self.parts.stores.local() {
            let (id, folder) = (store.id(), self.layout.store(store.id().0));
            let marked = if store.group().has_diverged() {
                replica_removal::mark_for_reset(&self.node, folder).await
            } else if store.damage().is_some() && self.can_spare_replica(id) {
                replica_removal::mark_corrupt(&self.node, folder).await
            } else {
                continue;
            };
            match marked {
                Ok(()) => drop(self.parts.stores.remove(id)),
                Err(error) => {
                    tracing::error!(target: "error", store = id.0,
                        "cannot rebuild a replica: {error:#}");
                }
            }
        }
    }

    async fn open_replica(self: &Arc<Self>, info: &StoreInfo) {
        let error = match open_store(&self.node, &self.layout, info, &[]).await {
            Ok(store) => {
                tracing::info!(target: "operation", store = info.id.0,
                    "this node now has a replica of the store");
                return self.parts.stores.add(store);
            }
            Err(error) => error,
        };
        match corruption::quarantine_store(&self.node, &self.layout, info, error).await {
            Ok(why) => self.start_reseed(GroupId(info.id.0), why),
            Err(error) => {
                tracing::error!(target: "error", store = info.id.0, "a replica cannot be opened: {error:#}");
                fail_run(error);
            }
        }
    }

    async fn finish_pending_removals(&self) {
        let layout = self.layout.clone();
        let left = run_blocking(move || Ok(layout.removed_stores()?)).await.unwrap_or_default();
        for store in left {
            if let Err(error) =
                replica_removal::finish_removal(&self.node, &self.layout, store).await
            {
                tracing::error!(target: "error", store,
                    "cannot delete the remaining files of a replica: {error:#}");
            }
        }
    }

    /// Returns whether the group of a store has dropped this node: either its leader reports so, or
    /// the directory no longer lists the store.
    fn is_removed_from_group(&self, store: GroupId, stores: &[StoreInfo]) -> bool {
        let Some(info) = stores.iter().find(|info| info.id.0 == store.0) else {
            // An empty store list means that the directory has not been replicated to this node
            // yet.
            return !stores.is_empty();
        };
        info.replicas.iter().any(|node| {
            let status = self.peer_status(*node);
            let group = status.and_then(|s| s.groups.into_iter().find(|group| group.id == store));
            group.is_some_and(|group| {
                let listed = group.members.iter().any(|member| member.node.0 == self.parts.node);
                !group.members.is_empty() && group.quorum && !listed
            })
        })
    }

    /// Preserves the files of a store that the directory does not list.
    async fn preserve_orphaned_store(&self, store: GroupId) {
        let folder = self.layout.orphaned_store(store.0);
        match preserve_orphaned_store(&self.node, &self.layout, store.0).await {
            Ok(()) => {
                tracing::warn!(target: "warning", store = store.0, folder = %folder.display(),
                    "the store is not in the configuration database: its files were moved aside");
            }
            Err(error) => {
                tracing::error!(target: "error", store = store.0,
                    "cannot move aside a store that is not in the configuration database: \
                     {error:#}");
            }
        }
    }

    /// Removes this node's replica of a store and frees its disk space. A store that is unknown to
    /// the directory and not empty is preserved instead.
    async fn remove_replica(&self, store: GroupId) {
        let listed = self.parts.directory.stores().iter().any(|info| info.id.0 == store.0);
        let removed = self.parts.stores.remove(store);
        let empty = match &removed {
            Some(store) => store.totals().await.is_ok_and(|has| has.mailboxes + has.spooled == 0),
            None => false,
        };
        drop(removed);
        if !listed && !empty {
            return self.preserve_orphaned_store(store).await;
        }
        match replica_removal::remove_replica(&self.node, &self.layout, store.0).await {
            Ok(()) => {
                tracing::info!(target: "operation", store = store.0,
                    "this node no longer has a replica of the store");
            }
            Err(error) => {
                tracing::error!(target: "error", store = store.0,
                    "cannot remove a replica: {error:#}");
                fail_run(error);
            }
        }
    }
}
