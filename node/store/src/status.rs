//! The state and the totals that a replica of a store reports.

use serde::{Deserialize, Serialize};

/// The state of one node's replica of a store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaState {
    /// All bodies that the database references are on disk, so the replica may vote.
    pub complete: bool,
    /// The index of the last applied log entry.
    pub applied: u64,
    pub missing_bodies: u64,
    pub missing_bytes: u64,
    /// The number of bodies fetched from other replicas since start-up.
    pub fetched_bodies: u64,
    pub fetched_bytes: u64,
}

/// The totals of a store, which are used to place replicas and mailboxes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoreTotals {
    pub mailboxes: u64,
    /// The total size of all items.
    pub bytes: u64,
    /// The number of spooled messages and held submissions.
    pub spooled: u64,
}
