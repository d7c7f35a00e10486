//! The state that the state machine shares with the rest of the server: the index and update
//! notifications.

use std::sync::Arc;

use parking_lot::RwLock;
use tokio::sync::broadcast;

use crate::{DirectoryUpdate, document::UnreadableDocuments, index::Index};

/// The number of updates by which a slow receiver can lag before it is told that it missed some.
const UPDATE_CHANNEL_CAPACITY: usize = 4_096;

/// The index and the update channel. The state machine writes them, and [`crate::Directory`] reads
/// them.
pub(crate) struct SharedIndex {
    pub(crate) index: RwLock<Index>,
    pub(crate) updates: broadcast::Sender<DirectoryUpdate>,
    /// The record of unreadable documents, which outlives a rebuild of the index.
    pub(crate) unreadable: Arc<UnreadableDocuments>,
    /// See [`crate::Directory::defer_account_rules`].
    pub(crate) rule_lock: Arc<tokio::sync::Mutex<()>>,
}

impl SharedIndex {
    pub(crate) fn new() -> Self {
        let updates = broadcast::channel(UPDATE_CHANNEL_CAPACITY).0;
        Self {
            index: RwLock::default(),
            updates,
            unreadable: Arc::default(),
            rule_lock: Arc::default(),
        }
    }

    /// Sends an update to the subscribers, if there are any.
    pub(crate) fn notify(&self, update: DirectoryUpdate) {
        let _ = self.updates.send(update);
    }
}
