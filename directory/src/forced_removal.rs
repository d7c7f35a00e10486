//! The record of the last node that was removed by force, and may be in other hands.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::{Directory, Document, DocumentSpace};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForcedRemoval {
    /// The number of removed nodes, including this one. It orders the removal among the keys that
    /// record the same number, without relying on a clock.
    pub removed_nodes: usize,
}

impl ForcedRemoval {
    /// The key of the only document.
    pub const KEY: Uuid = Uuid::nil();
}

impl Document for ForcedRemoval {
    const SPACE: DocumentSpace = DocumentSpace::ForcedRemoval;
    type Key = Uuid;
}

impl Directory {
    /// Returns whether a node has been removed by force since the number of removed nodes was
    /// `removed_nodes`. If the record is unreadable, every removal counts as forced.
    pub fn has_forced_removal_since(&self, removed_nodes: usize) -> bool {
        match self.get::<ForcedRemoval>(ForcedRemoval::KEY) {
            Ok(last) => last.is_some_and(|last| removed_nodes < last.removed_nodes),
            Err(_) => removed_nodes < self.removed_nodes().len(),
        }
    }
}
