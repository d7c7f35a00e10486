//! The cluster-wide changes to the listeners of a service, and the ports that clients are told.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::{Directory, Document, DocumentSpace};

/// How a service deviates on all nodes from the default of their port profiles. The key is the name
/// of the service, such as `pop3s`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceOverride {
    pub disabled: bool,
    /// The port that replaces the default.
    pub port: Option<u16>,
    /// The addresses that replace the default. Each node listens on those that are assigned to it.
    pub addresses: Vec<IpAddr>,
}

impl Document for ServiceOverride {
    const SPACE: DocumentSpace = DocumentSpace::ServiceOverride;
    type Key = String;
}

/// The port of a service as clients are told it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientPort {
    pub number: u16,
    pub is_enabled: bool,
}

/// The services that automatic client configuration names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientPorts {
    pub imaps: ClientPort,
    pub pop3s: ClientPort,
    pub submissions: ClientPort,
    pub submission: ClientPort,
    pub ldaps: ClientPort,
}

impl ClientPorts {
    fn with_overrides(lookup: impl Fn(&str) -> ServiceOverride) -> Self {
        let port = |service: &str, standard: u16| {
            let ServiceOverride { disabled, port, .. } = lookup(service);
            ClientPort { number: port.unwrap_or(standard), is_enabled: !disabled }
        };
        Self {
            imaps: port("imaps", 993),
            pop3s: port("pop3s", 995),
            submissions: port("submissions", 465),
            submission: port("submission", 587),
            ldaps: port("ldaps", 636),
        }
    }
}

impl Default for ClientPorts {
    /// Returns the well-known ports.
    fn default() -> Self {
        Self::with_overrides(|_| ServiceOverride::default())
    }
}

impl Directory {
    /// Returns the override of a service. An unreadable one disables the service.
    pub fn service_override(&self, service: &str) -> ServiceOverride {
        match self.get::<ServiceOverride>(service.to_owned()) {
            Ok(stored) => stored.unwrap_or_default(),
            Err(_) => ServiceOverride { disabled: true, ..ServiceOverride::default() },
        }
    }

    /// Returns the ports for clients. They ignore `node.toml`, because clients may reach any node.
    pub fn client_ports(&self) -> ClientPorts {
        ClientPorts::with_overrides(|service| self.service_override(service))
    }
}
