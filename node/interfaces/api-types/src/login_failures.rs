//! Failed logins with their diagnoses.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A failed sign-in, as reported between nodes and to administrators.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FailureView {
    /// The host name of the node on which the sign-in failed.
    pub node: String,
    /// The time of the failure, in milliseconds since the Unix epoch.
    pub at: u64,
    /// The service.
    pub service: String,
    /// The client's IP address.
    pub address: String,
    /// The authentication mechanism.
    pub mechanism: String,
    /// Name or principal that was tried.
    pub name: String,
    /// The reason for the failure.
    pub reason: String,
    /// The cause codes as listed in the guide, such as `wrong-password`.
    pub codes: Vec<String>,
    /// The diagnostic findings, one sentence each.
    pub findings: Vec<String>,
    /// The suggested remedies, one sentence each.
    pub remedies: Vec<String>,
}

/// The failed sign-ins of all nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct FailureList {
    /// The failures, newest first.
    pub items: Vec<FailureView>,
    /// The host names of nodes that did not respond.
    pub silent: Vec<String>,
}
