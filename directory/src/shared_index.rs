//! The state that the state machine shares with the rest of the server: the index and update
//! notifications.

use parking_lot::RwLock;
use tokio::sync::broadcast;

use crate::{DirectoryUpdate, index::Index};

/// The number of updates by which a slow receiver can lag before it is told that it missed some.
const UPDATE_CHANNEL_CAPACITY: usize = 4_096;

/// The index and the update channel. The state machine writes them, and [`crate::Directory`] reads
/// them.
pub(crate) struct SharedIndex {
    pub(crate) index: RwLock<Index>,
    pub(crate) updates: broadcast::Sender<DirectoryUpdate>,
}

impl SharedIndex {
    pub(crate) fn new() -> Self {
        Self { index: RwLock::default(), updates: broadcast::channel(UPDATE_CHANNEL_CAPACITY).0 }
    }

    /// Sends an update to the subscribers, if there are any.
    pub(crate) fn notify(&self, update: DirectoryUpdate) {
        let _ = self.updates.send(update);
    }
}
