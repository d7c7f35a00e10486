//! The API types for background jobs.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The background jobs of all nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct BackgroundJobList {
    /// The jobs: failed ones first, and then by name and node.
    pub items: Vec<BackgroundJob>,
    /// The host names of the nodes that did not respond.
    pub silent: Vec<String>,
}

/// A background job on one node, with its result since that node started.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct BackgroundJob {
    /// The name. A job of one replication group ends with a slash and the number of that group.
    pub name: String,
    /// The host name of the node.
    pub node: String,
    /// The last result.
    pub state: BackgroundJobState,
    /// The end of the last run, in milliseconds since the Unix epoch.
    pub last_run: Option<u64>,
    /// The error of the last run, if it failed.
    pub error: Option<String>,
    /// The number of restarts after an internal error.
    pub restarts: u32,
}

/// The last result of a background job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum BackgroundJobState {
    /// The job works continuously, or has not completed a run yet.
    Started,
    /// The last run reported no error.
    Completed,
    /// The last run reported an error or panicked.
    Failed,
    /// Another node is responsible for the job.
    Standby,
}
