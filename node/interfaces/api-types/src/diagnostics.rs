//! The API types for debug logging and for the status of the services.

use std::collections::BTreeMap;

use posthouse_directory::ServiceOverride;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A group of components whose debug lines can be logged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DebugTopic {
    /// The SMTP server, the queue and the spam filter.
    Smtp,
    /// HTTP, LDAP and POP3 connections.
    Clients,
    /// Authentication and the Active Directory join.
    Authentication,
    /// Directory connections.
    Directories,
    /// Connections between nodes, and cluster management.
    Cluster,
}

/// The debug topics to enable on all nodes.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct DebugLoggingInput {
    /// The topics. All other topics are disabled.
    pub topics: Vec<DebugTopic>,
    /// The number of minutes after which debug logging ends, from 1 to 1,440. It also ends when a
    /// node restarts.
    pub minutes: u32,
}

/// The debug topics that are enabled on one node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeDebugLogging {
    /// The host name of the node.
    pub node: String,
    /// The enabled topics.
    pub topics: Vec<DebugTopic>,
    /// The number of seconds until the topics are disabled.
    pub seconds_left: u64,
}

/// The debug topics that are enabled on all nodes.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct DebugLogging {
    /// The nodes that responded.
    pub nodes: Vec<NodeDebugLogging>,
    /// The host names of nodes that did not respond or whose version has no debug topics.
    pub silent: Vec<String>,
}

/// How a service uses TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ServiceTls {
    /// The service does not use TLS.
    None,
    /// The client starts TLS with a command.
    Starttls,
    /// TLS starts with the connection.
    Implicit,
    /// TLS starts with the connection, and both sides present a certificate.
    Mutual,
}

/// A configured address that the node could not bind. The node keeps retrying.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct UnboundAddress {
    /// The IP address and port.
    pub address: String,
    /// The reason why binding failed.
    pub reason: String,
    /// The suggested remedy.
    pub remedy: String,
}

/// A service of the node. It is turned off if it has neither bound nor unbound addresses.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ServiceStatus {
    /// The name of the service in `node.toml`, such as `imaps`.
    pub name: String,
    /// How the service uses TLS.
    pub tls: ServiceTls,
    /// The IP addresses and ports on which the service is listening.
    pub addresses: Vec<String>,
    /// The configured addresses on which the service is not listening.
    pub unbound: Vec<UnboundAddress>,
    /// Whether the node's `node.toml` lists the service. The port and the addresses of the
    /// cluster-wide setting then do not apply to the node.
    #[serde(default)]
    pub configured_locally: bool,
    /// The cluster-wide setting that the node has last acted on.
    #[serde(default)]
    pub applied: ServiceSetting,
}

/// The setting of a service for all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceSetting {
    /// Whether the service listens. NNTP also requires the setting `nntp.enabled`.
    pub enabled: bool,
    /// The port; null for the default.
    #[serde(default)]
    pub port: Option<u16>,
    /// The IP addresses to listen on; empty for the default. Each node uses those that are assigned
    /// to it.
    #[serde(default)]
    pub addresses: Vec<String>,
}

impl Default for ServiceSetting {
    fn default() -> Self {
        Self { enabled: true, port: None, addresses: Vec::new() }
    }
}

impl From<&ServiceOverride> for ServiceSetting {
    fn from(stored: &ServiceOverride) -> Self {
        let addresses = stored.addresses.iter().map(ToString::to_string).collect();
        Self { enabled: !stored.disabled, port: stored.port, addresses }
    }
}

/// The services of another node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeServices {
    /// The host name of the node.
    pub host: String,
    /// The services.
    pub items: Vec<ServiceStatus>,
}

/// The services of the responding node and of the other nodes.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ServiceList {
    /// The host name of the node.
    pub host: String,
    /// The services.
    pub items: Vec<ServiceStatus>,
    /// The settings of the services that can be changed for all nodes, by name.
    #[serde(default)]
    pub settings: BTreeMap<String, ServiceSetting>,
    /// The other nodes that responded.
    #[serde(default)]
    pub others: Vec<NodeServices>,
    /// The nodes that did not respond.
    #[serde(default)]
    pub silent: Vec<String>,
}

impl ServiceList {
    /// Returns the services of all nodes that responded, each with the host name of its node.
    pub fn of_all_nodes(&self) -> impl Iterator<Item = (&str, &ServiceStatus)> {
        let others = self.others.iter().map(|node| (&node.host, &node.items));
        let nodes = std::iter::once((&self.host, &self.items)).chain(others);
        nodes.flat_map(|(host, items)| items.iter().map(move |item| (host.as_str(), item)))
    }
}
