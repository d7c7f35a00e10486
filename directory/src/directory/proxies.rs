//! The proxies that are trusted to report the addresses of their clients.

use std::net::IpAddr;

use super::Directory;
use crate::{key, parse_networks};

impl Directory {
    /// Returns whether connections from `address` to `service` must begin with a PROXY header.
    /// `service` is the name of a port, such as `imaps`.
    pub fn requires_proxy_header(&self, service: &str, address: IpAddr) -> bool {
        self.network_list_contains(&self.text(key::PROXY_PROTOCOL_NETWORKS), address)
            && proxy_services(&self.text(key::PROXY_PROTOCOL_SERVICES)).any(|name| name == service)
    }

    /// Returns whether the X-Forwarded-For header of requests from `address` is trusted.
    pub fn trusts_forwarded_for(&self, address: IpAddr) -> bool {
        self.network_list_contains(&self.text(key::PROXY_FORWARDED_NETWORKS), address)
    }

    /// Returns whether a list of networks and network groups contains `address`.
    pub fn network_list_contains(&self, list: &str, address: IpAddr) -> bool {
        let networks = parse_networks(&self.expand_network_groups(list)).unwrap_or_default();
        networks.iter().any(|network| network.contains(&address.to_canonical()))
    }
}

/// Returns the names in a value of `proxy.protocol_services`.
pub fn proxy_services(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|name| !name.is_empty())
}
