//! Floating IP addresses, which move between the nodes of a site.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The floating addresses of a site and their current holder.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FloatingAddressView {
    /// The name of the site.
    pub site: String,
    /// The addresses, which always move together.
    #[schema(value_type = Vec<String>)]
    pub addresses: Vec<IpAddr>,
    /// False if the configuration was restored from a backup and has not been saved since. No node
    /// assigns an inactive address.
    pub active: bool,
    /// The ID of the node that has the addresses; null if no responding node has them.
    pub holder: Option<u64>,
    /// The nodes of the site.
    pub nodes: Vec<FloatingAddressNode>,
    /// The most recent failover test that a responding node remembers.
    pub last_test: Option<FailoverTest>,
}

impl FloatingAddressView {
    /// Returns the addresses as a comma-separated list.
    pub fn address_list(&self) -> String {
        self.addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    }
}

/// A node's ability to hold the floating addresses of its site.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FloatingAddressNode {
    /// The node's ID.
    pub id: u64,
    /// The node's host name.
    pub host: String,
    /// Whether the node responded.
    pub reachable: bool,
    /// Whether the node is ready to hold the addresses.
    pub eligible: bool,
    /// The reason why the node is not eligible; null if it is eligible.
    pub reason: Option<String>,
}

/// The floating addresses to configure for a site.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FloatingAddressInput {
    /// IPv4 and IPv6 addresses without a prefix length.
    pub addresses: Vec<String>,
    /// The new value of the setting `clients.host_name`; null leaves it unchanged.
    #[serde(default)]
    pub host_name: Option<String>,
}

/// A test that moves the floating addresses to another node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FailoverTest {
    /// When the test started, in milliseconds since the Unix epoch.
    pub started: u64,
    /// The ID of the node that held the addresses before the test.
    pub old_holder: u64,
    /// The ID of the node that took the addresses over; null until one has.
    pub new_holder: Option<u64>,
    /// The duration of the handover in milliseconds; null while the test is running.
    pub duration_ms: Option<u64>,
    /// The reason why the test failed; null if it passed or is still running.
    pub error: Option<String>,
}
