//! Reseeds replicas whose local database was lost, by copying it from other nodes.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::{GroupId, NodeId};
use posthouse_directory::StoreInfo;

use super::Cluster;
use crate::{corruption, start::open_store};

/// The delay after no other node could provide a copy.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// The stores that are being reseeded, each with the reason.
#[derive(Default)]
pub(super) struct ReseedingStores(Mutex<BTreeMap<GroupId, String>>);

impl ReseedingStores {
    pub(super) fn contains(&self, store: GroupId) -> bool {
        self.0.lock().contains_key(&store)
    }
}

impl Cluster {
    /// Fetches the database of a store from another node in the background, and then opens the
    /// replica.
    pub(super) fn start_reseed(self: &Arc<Self>, store: GroupId, reason: String) {
        self.reseeding.0.lock().insert(store, reason);
        let (this, stop) = (self.clone(), self.stop.clone());
        tokio::spawn(async move {
            tokio::select! { () = stop.cancelled() => {}, () = this.reseed(store) => {} }
            this.reseeding.0.lock().remove(&store);
        });
    }

    async fn reseed(&self, store: GroupId) {
        loop {
            let stores = self.parts.directory.stores();
            let info = stores.into_iter().find(|info| info.id.0 == store.0);
            // The replica may no longer be assigned to this node, but its vote may be needed as
            // long as the Raft log has the group.
            let wanted = |info: &StoreInfo| {
                info.replicas.contains(&self.parts.node)
                    || self.node.stored_groups().contains(&store)
            };
            let Some(info) = info.filter(wanted) else { return };
            let others = corruption::other_replicas(&info, self.parts.node);
            match open_store(&self.node, &self.layout, &info, &others).await {
                Ok(opened) => {
                    tracing::info!(target: "operation", store = store.0,
                        "the database of the replica was restored");
                    return self.parts.stores.add(opened);
                }
                Err(error) => {
                    tracing::warn!(target: "warning", store = store.0, "a lost database cannot be replaced yet: {error:#}");
                }
            }
            self.parts.env.clock.sleep(RETRY_DELAY).await;
        }
    }

    /// Returns whether this node can reset its replica without endangering the store, which
    /// requires a quorum of other running voters. If the local replica has stopped applying
    /// entries, one other replica is enough, because the local Raft log continues from that
    /// replica's state.
    pub(super) fn can_spare_replica(&self, store: GroupId) -> bool {
        let Some(local) = self.parts.stores.store(store) else { return false };
        let members = local.group().members();
        let is_running = |node: &&NodeId| {
            let status = self.peer_status(node.0);
            let groups = status.into_iter().flat_map(|status| status.groups);
            groups.into_iter().any(|group| group.id == store && group.failed.is_none())
        };
        let voters = members.voters.iter().filter(is_running).count();
        let learners = members.learners.iter().filter(is_running).count();
        match local.group().damage() {
            Some(_) => voters + learners > 0,
            None => voters > members.voters.len() / 2,
        }
    }

    /// Describes the problems of the databases on this node.
    pub(super) fn database_problems(&self) -> Vec<String> {
        let filling = self.reseeding.0.lock().clone().into_iter().map(|(store, why)| {
            format!(
                "the database of store {} was lost ({why}) and is being restored from other nodes",
                store.0
            )
        });
        let local = self.parts.stores.local().into_iter().filter_map(|store| {
            let (id, damage) = (store.id(), store.damage()?);
            Some(match self.can_spare_replica(id) {
                true => format!("the database of store {} is damaged: {damage}", id.0),
                false => format!("{} ({damage})", corruption::too_few_replicas_message(id.0)),
            })
        });
        filling.chain(local).collect()
    }
}
