//! Checks whether this node can serve the clients of a floating address.

use std::net::{IpAddr, SocketAddr};

use posthouse_cluster::GroupId;
use posthouse_datadir::Port;

use crate::cluster::Cluster;

impl Cluster {
    /// Returns the reason why a service would not accept connections to one of `addresses`.
    pub(super) fn listener_problem(&self, addresses: &[IpAddr]) -> Option<String> {
        if let Some(port) = self.floating.unbound.first_essential() {
            return Some(port.to_string());
        }
        let listeners = self.config.addresses();
        let is_served = |address: &&IpAddr| {
            let mut clients =
                listeners.iter().filter(|(port, _)| !matches!(port, Port::Nodes | Port::Admin));
            clients.any(|(_, listener)| accepts(*listener, **address))
        };
        let address = addresses.iter().find(|address| !is_served(address))?;
        Some(format!("no service listens on {address}; use a wildcard address in node.toml"))
    }

    /// Returns the reason why this node cannot use a store of its site.
    pub(super) fn store_problem(&self, site: &str) -> Option<String> {
        if self.parts.directory.is_stale() {
            return Some("the configuration of this node is out of date".into());
        }
        let members = self.site_members(site);
        let mut stores = self.parts.directory.stores();
        stores.retain(|store| {
            !store.replicas.is_empty() && members.iter().any(|node| node.id == store.home)
        });
        let is_usable = |id| match self.node.group(id) {
            Some(replica) => replica.status().quorum,
            None => self.parts.stores.is_reachable(id),
        };
        let store = stores.iter().find(|store| !is_usable(GroupId(store.id.0)))?;
        Some(format!("store {} is unavailable on this node", store.id.0))
    }
}

/// Returns whether a listener accepts connections to `address`. The IPv6 wildcard is dual-stack.
fn accepts(listener: SocketAddr, address: IpAddr) -> bool {
    listener.ip().is_unspecified() && (listener.is_ipv6() || address.is_ipv4())
}
