//! The registry of the groups that run on a node.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;

use super::Group;
use crate::{GroupId, NodeId};

/// The groups that run on a node.
pub(crate) struct GroupRegistry {
    node: NodeId,
    groups: Mutex<BTreeMap<GroupId, Group>>,
}

impl GroupRegistry {
    pub(crate) fn new(node: NodeId) -> Arc<Self> {
        Arc::new(Self { node, groups: Mutex::default() })
    }

    pub(crate) fn all(&self) -> Vec<Group> {
        self.groups.lock().values().cloned().collect()
    }

    pub(crate) fn get(&self, id: GroupId) -> Option<Group> {
        self.groups.lock().get(&id).cloned()
    }

    pub(crate) fn insert(&self, group: Group) {
        self.groups.lock().insert(group.inner.spec.id, group);
    }

    pub(crate) fn remove(&self, id: GroupId) {
        self.groups.lock().remove(&id);
    }

    pub(crate) fn clear(&self) {
        self.groups.lock().clear();
    }
}

/// A weak reference to the registry, for objects that the node itself owns.
#[derive(Clone)]
pub(crate) struct WeakGroupRegistry(Weak<GroupRegistry>);

impl WeakGroupRegistry {
    pub(crate) fn new(registry: &Arc<GroupRegistry>) -> Self {
        Self(Arc::downgrade(registry))
    }

    /// Returns the running groups, or none if the node has been dropped.
    pub(crate) fn all(&self) -> Vec<Group> {
        self.0.upgrade().map(|registry| registry.all()).unwrap_or_default()
    }

    /// Returns the group with this id, or the reason why it is unavailable.
    pub(crate) fn get(&self, id: GroupId) -> Result<Group, String> {
        let registry = self.0.upgrade().ok_or("the node is stopping")?;
        registry
            .get(id)
            .ok_or_else(|| format!("group {} is not running on {}", id.0, registry.node))
    }
}
