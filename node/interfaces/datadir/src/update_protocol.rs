//! The protocol with which the node requests updates and disk operations from the appliance.
//!
//! The node is unprivileged. It connects to a socket, and systemd starts a privileged process for
//! each request.
//!
//! A request is one line of JSON, followed by the update for [`UpdateRequest::Check`] and
//! [`UpdateRequest::Install`]. Responses are lines of JSON: any number of
//! [`UpdateResponse::Progress`] lines, and then one final response.

use posthouse_api_types::DiskStatus;
use serde::{Deserialize, Serialize};

/// The socket on which systemd listens for the node (`posthouse-update.socket`).
pub const SOCKET: &str = "/run/posthouse/update.sock";
/// A request from the node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpdateRequest {
    /// Returns the installed releases and the result of the last update.
    Releases,
    /// Verifies the signed manifest that follows and returns its version.
    Check,
    /// Writes the update that follows to the inactive slot.
    Install,
    /// Reboots the machine.
    Restart,
    /// Rolls back to the other release and reboots.
    Revert,
    /// Returns the disks of the machine.
    Disks,
    /// Starts to move the node's data to the blank disk of this name, and returns the disks.
    MoveData(String),
}

/// A response from the appliance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum UpdateResponse {
    /// A progress message. Further responses follow.
    #[serde(rename = "told")]
    Progress(String),
    /// The response to [`UpdateRequest::Releases`].
    Releases(ReleaseStatus),
    /// The version that was verified, was written, or is about to boot.
    Version(String),
    /// The request failed for the given reason.
    Failed(String),
    /// The response to [`UpdateRequest::Disks`] and [`UpdateRequest::MoveData`].
    Disks(DiskStatus),
}

/// The releases on a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleaseStatus {
    /// The running release.
    pub running: String,
    /// Whether the running release is on trial.
    pub on_trial: bool,
    /// The release that will be tested at the next boot, or empty if there is none.
    pub written: String,
    /// All installed releases, each with a description of its state.
    pub installed: Vec<(String, String)>,
    /// The result of the last update.
    pub last: Option<UpdateOutcome>,
}

/// The result of an update.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpdateOutcome {
    /// The version of the update.
    pub version: String,
    /// Whether the update was confirmed.
    pub kept: bool,
    /// The reason for the rollback.
    pub reason: String,
}

impl UpdateOutcome {
    /// Describes the result in one sentence.
    pub fn describe(&self) -> String {
        match self.kept {
            true => format!("Last update {} succeeded", self.version),
            false => format!("Last update {} was rolled back: {}", self.version, self.reason),
        }
    }
}
