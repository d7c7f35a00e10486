//! The readiness check of a node, which is based on the status of its Raft groups.

use std::sync::Arc;

use posthouse_cluster::{GroupId, GroupStatus};
use posthouse_jobs::NodeState;

pub(super) type GroupStatusFn = Arc<dyn Fn() -> Vec<GroupStatus> + Send + Sync>;

/// Returns a function that reports the status of all groups on this node.
pub(super) fn groups(parts: &NodeState) -> GroupStatusFn {
    let (directory, stores) = (parts.directory.clone(), parts.stores.clone());
    Arc::new(move || {
        let local = stores.local();
        let stores = local.iter().map(|store| store.group().status());
        std::iter::once(directory.status()).chain(stores).collect()
    })
}

/// Wraps `groups` so that it omits the directory's group while a full disk has stopped that group.
/// Unlike a mail store, the directory can still be read in that state. The HTTP service reports the
/// full disk separately, so that `/readyz?exclude=disk` can ignore it.
pub(super) fn except_directory_on_full_disk(groups: GroupStatusFn) -> GroupStatusFn {
    let omitted = |group: &GroupStatus| group.id == GroupId::DOMAIN && group.stopped_by_full_disk;
    Arc::new(move || groups().into_iter().filter(|group| !omitted(group)).collect())
}

/// Returns the readiness check. It fails if a replica has stopped, if the configuration is stale or
/// if no store is usable. A site that is cut off stays ready as long as its own store works.
pub(super) fn ready(
    parts: &NodeState,
    groups: GroupStatusFn,
) -> Arc<dyn Fn() -> Result<(), String> + Send + Sync> {
    let parts = parts.clone();
    Arc::new(move || {
        for group in groups() {
            if let Some(reason) = group.failed {
                return Err(format!("{} cannot accept writes: {reason}", group.name));
            }
        }
        if parts.directory.is_stale() {
            return Err("the configuration of this node is out of date".into());
        }
        if !parts.stores.all().into_iter().any(|store| is_usable(&parts, store)) {
            return Err("this node cannot reach a quorum of any mail store".into());
        }
        Ok(())
    })
}

fn is_usable(parts: &NodeState, store: GroupId) -> bool {
    match parts.stores.store(store).map(|local| local.group().status()) {
        Some(status) => status.quorum || status.changing_leader,
        // A store counts as unreachable until a call succeeds, and a node that is not ready may get
        // no client that makes one.
        None => parts.stores.is_reachable(store) || parts.directory.has_quorum(),
    }
}
