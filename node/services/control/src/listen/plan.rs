//! Decides where a service listens, from `node.toml` and the cluster-wide override.

use std::net::SocketAddr;

use posthouse_datadir::{NodeConfig, Port};
use posthouse_directory::{Directory, ServiceOverride, key};

/// Where a service should listen on this node. The default is nowhere.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListenPlan {
    pub(super) addresses: Vec<SocketAddr>,
    /// Whether the override has changed the addresses.
    pub(super) is_overridden: bool,
    /// The same addresses with the default port, for a service that would otherwise not listen at
    /// all.
    pub(super) fallback: Vec<SocketAddr>,
    /// The ports of the admin console and the cluster links, which an override must not take even
    /// while they are unbound.
    pub(super) reserved: Vec<u16>,
}

impl ListenPlan {
    /// Returns the current plan, and the override on which it is based.
    pub fn load(port: Port, config: &NodeConfig, directory: &Directory) -> (Self, ServiceOverride) {
        let stored = directory.service_override(port.name());
        if port.is_nntp() && !directory.flag(key::NNTP_ENABLED) {
            return (Self::default(), stored);
        }
        (Self::new(port, config, &stored), stored)
    }

    pub(super) fn new(port: Port, config: &NodeConfig, stored: &ServiceOverride) -> Self {
        if stored.disabled {
            return Self::default();
        }
        let local = config.addresses_of(port);
        let changes_nothing = stored.port.is_none() && stored.addresses.is_empty();
        if changes_nothing || config.listen.contains_key(&port) {
            return Self { addresses: local, ..Self::default() };
        }
        let fallback = match local.first() {
            Some(default) if !stored.addresses.is_empty() => {
                stored.addresses.iter().map(|ip| SocketAddr::new(*ip, default.port())).collect()
            }
            _ => local,
        };
        let moved = |at: &SocketAddr| SocketAddr::new(at.ip(), stored.port.unwrap_or(at.port()));
        let fixed = config.addresses().into_iter().filter(|(port, _)| !port.is_switchable());
        Self {
            addresses: fallback.iter().map(moved).collect(),
            is_overridden: true,
            fallback,
            reserved: fixed.map(|(_, at)| at.port()).filter(|number| *number != 0).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn node_toml_takes_precedence_unless_the_service_is_disabled() {
        let mut config = NodeConfig::default();
        config.listen.insert(Port::Imap, vec!["192.0.2.1:1143".parse().unwrap()]);
        config.listen.insert(Port::Ldap, Vec::new());
        let addresses = json!(["192.0.2.7", "2001:db8::7"]);
        for (port, stored, expected) in [
            (Port::Pop3, json!({}), "[[::]:110]"),
            (Port::Pop3, json!({ "disabled": true, "port": 1110 }), "[]"),
            (Port::Pop3, json!({ "port": 1110 }), "[[::]:1110]"),
            (Port::Pop3, json!({ "addresses": addresses }), "[192.0.2.7:110, [2001:db8::7]:110]"),
            (Port::Imap, json!({ "port": 2143, "addresses": addresses }), "[192.0.2.1:1143]"),
            (Port::Imap, json!({ "disabled": true }), "[]"),
            (Port::Ldap, json!({ "port": 1389 }), "[]"),
        ] {
            let plan =
                ListenPlan::new(port, &config, &serde_json::from_value(stored.clone()).unwrap());
            assert_eq!(format!("{:?}", plan.addresses), expected, "{port:?} {stored}");
        }
    }
}
