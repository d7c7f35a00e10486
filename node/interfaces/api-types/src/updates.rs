//! The API types for appliance updates.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The instructions for updating a node that is not an appliance.
pub const MANUAL_UPDATE_NOTE: &str = "this node is not an appliance: install the new release in \
    the same way as the current one, and restart the `posthouse` service";

/// The name of the background job that checks for releases.
pub const UPDATE_CHECK_JOB: &str = "update-check";
/// The name of the background job that installs releases in the maintenance window.
pub const UPDATE_WINDOW_JOB: &str = "update-window";

/// The update status of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpdateStatus {
    /// The ID of the responding node.
    pub this_node: u64,
    /// The update that is staged on this node for distribution to all nodes.
    pub offered: Option<OfferedUpdate>,
    /// All nodes.
    pub nodes: Vec<NodeUpdate>,
    /// The last rolling update, whichever node coordinated it.
    pub round: Option<RollingUpdate>,
    /// The result of this node's last check for a release.
    #[serde(default)]
    pub check: UpdateCheck,
}

/// What a node knows about newer releases.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpdateCheck {
    /// The time of the last check, in milliseconds since the Unix epoch; null if there was none
    /// since the node started, or if checks are off.
    pub checked: Option<u64>,
    /// The reason why the last check failed; empty if it succeeded.
    pub problem: String,
    /// The release to install next, according to the last accepted index.
    pub available: Option<AvailableRelease>,
    /// The reason why that release was not installed in the maintenance window; empty if there is
    /// none.
    pub window_problem: String,
    /// The age of the appliance or container image in days; null for other installations.
    pub image_age_days: Option<u64>,
}

/// A release that is newer than the running one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AvailableRelease {
    /// The version of the release.
    pub version: String,
    /// Whether any release after the running one fixes a vulnerability.
    pub security: bool,
    /// The URL of the release notes.
    pub notes_url: Option<String>,
}

/// Where the nodes check for releases, and when appliances install them.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UpdateSettings {
    /// The URL of the signed release index; empty turns checks off.
    pub index_url: String,
    /// The times at which updates start automatically, such as `Sun 02:00-04:00`, in the nodes'
    /// time zone; null or empty for none.
    pub window: Option<String>,
}

/// The release to install.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InstallReleaseInput {
    /// The version that the last check offered. The request fails if the index now offers another.
    pub version: String,
}

/// An update that was uploaded or fetched.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OfferedUpdate {
    /// The version; empty until the update is complete and its signature has been verified.
    pub version: String,
    /// The number of bytes received.
    pub received: u64,
    /// The total size; null if the web server did not report it.
    pub size: Option<u64>,
    /// The reason why the update is unusable; empty if it is usable.
    pub problem: String,
}

/// The installed releases and the update status of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeUpdate {
    /// The node ID.
    pub node: u64,
    /// The node's host name.
    pub host: String,
    /// Whether the node is an appliance, which updates itself.
    pub appliance: bool,
    /// The running release or server version; empty if the node is not responding.
    pub running: String,
    /// Whether the running release is still on trial. The node returns to the previous release
    /// unless the new one passes its health checks.
    pub on_trial: bool,
    /// The release that will be tried at the next start; empty if there is none.
    pub written: String,
    /// The other installed releases, with their states.
    pub installed: Vec<InstalledRelease>,
    /// The result of the node's last update; empty if there was none.
    pub last: String,
    /// The node's current update activity, or the reason why it failed; empty if the node is idle.
    pub work: String,
    /// Instructions for updating the node if it is not an appliance, or the reason why the node
    /// reports no status.
    pub note: String,
}

/// A release on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct InstalledRelease {
    /// The version of the release.
    pub version: String,
    /// A description of the release's state.
    pub state: String,
}

/// A rolling update. Nodes are updated one at a time, and the first failure stops it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RollingUpdate {
    /// The version.
    pub version: String,
    /// The coordinating node, which is updated last.
    pub leader: u64,
    /// The nodes that run the new release and have confirmed it.
    pub done: Vec<u64>,
    /// The remaining nodes. The first one is being updated.
    pub waiting: Vec<u64>,
    /// The state of the rolling update.
    pub state: RollingUpdateState,
    /// The current activity, or the reason why the rolling update was stopped.
    pub note: String,
}

/// The state of a rolling update.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RollingUpdateState {
    /// The rolling update is in progress.
    #[default]
    Running,
    /// All nodes have confirmed the release.
    Done,
    /// The rolling update was stopped. The remaining nodes still run their previous release.
    Stopped,
}

/// The location of an update.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UpdateDownloadInput {
    /// The URL of the update. Updates are signed, so `http` is sufficient.
    pub url: String,
}

/// The nodes to update.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RollingUpdateInput {
    /// The node IDs; empty for all appliances.
    #[serde(default)]
    pub nodes: Vec<u64>,
}
