//! The takeover, which ends the standby of a restored cluster.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a takeover will do, or has done.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Takeover {
    /// Whether the cluster is on standby.
    pub standby: bool,
    /// When the restored backup started, in milliseconds since the Unix epoch.
    pub backup: Option<u64>,
    /// The nodes of the original cluster that still accept connections.
    pub running_nodes: Vec<String>,
    /// The steps, in order.
    pub steps: Vec<TakeoverStep>,
}

/// One step of a takeover.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct TakeoverStep {
    /// What is to be done.
    pub task: String,
    /// Who does it, and whether it is done.
    pub state: TakeoverStepState,
    /// Why the step has failed, with the remedy.
    pub error: Option<String>,
}

/// The state of a step of a takeover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TakeoverStepState {
    /// The takeover will do it.
    Planned,
    Done,
    Failed,
    /// The administrator has to do it.
    Manual,
}

/// The options of a takeover.
#[derive(Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TakeoverInput {
    /// Whether to take over although a node of the original cluster accepts connections.
    #[serde(default)]
    pub force: bool,
}
