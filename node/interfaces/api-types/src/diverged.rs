//! The API types for replicas that have changes which the cluster has lost.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The kept copy of a replica that had changes which the cluster has lost.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DivergedReplica {
    /// The ID of the copy.
    pub id: String,
    /// The node that keeps the copy.
    pub node: u64,
    /// The store; null for the configuration database.
    pub store: Option<u64>,
    /// When the copy was set aside.
    pub detected: u64,
    /// The state of the copy.
    pub state: DivergedState,
    /// The number of items that the last restore added, without archive records.
    pub restored: u64,
    /// The first problems of the last restore.
    pub problems: Vec<String>,
}

/// The state of a diverged replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DivergedState {
    /// Nothing has been restored.
    Kept,
    /// A restore is running.
    Restoring,
    /// Some items could not be restored.
    Incomplete,
    /// All missing items were restored.
    Restored,
}
