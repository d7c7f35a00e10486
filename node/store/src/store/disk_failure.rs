//! Stops the replica when its body log has failed.
//!
//! The Raft log and the database may still work, so Raft would not notice the failure. A leader
//! would keep its role and refuse every message that is too large to travel in a command.

use std::sync::Arc;

use super::Store;

/// Starts the task that waits for the failure. It exits when the body log is closed.
pub(super) fn start(store: &Store) {
    let (weak, failure) = (Arc::downgrade(&store.inner), store.inner.bodies.wait_for_failure());
    let stop = async move {
        if let Some(error) = failure.await
            && let Some(inner) = weak.upgrade()
        {
            inner.group.fail(error.to_string()).await;
        }
    };
    store.inner.env.spawner.spawn("store-disk-failure", Box::pin(stop));
}
