//! The readiness check of a node, which is based on the status of its Raft groups.

use std::sync::Arc;

use posthouse_cluster::{GroupId, GroupStatus};
use posthouse_provisioning::NodeState;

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

/// Returns the readiness check. It fails if a group has no leader or cannot acknowledge writes
/// because of its disk.
pub(super) fn ready(groups: GroupStatusFn) -> Arc<dyn Fn() -> Result<(), String> + Send + Sync> {
    Arc::new(move || {
        for group in groups() {
            if let Some(reason) = group.failed {
                return Err(format!("{} cannot accept writes: {reason}", group.name));
            }
            if group.leader.is_none() {
                return Err(format!("{} has no leader", group.name));
            }
        }
        Ok(())
    })
}
