//! Binds the listeners of the services and publishes their addresses.

use std::{collections::BTreeMap, net::SocketAddr};

use anyhow::{Result, bail};
use posthouse_control::listen::{self, UnboundPort, UnboundPorts};
use posthouse_datadir::{DataDirectory, NodeConfig, Port, write_file};
use posthouse_net::BindDiagnosis;
use tokio::net::TcpListener;

/// The listeners of the services.
pub(super) type Listeners = Vec<(Port, TcpListener)>;

/// Binds those ports of the admin console that are currently free, so that one busy port does not
/// block the other services.
pub(super) async fn bind_fixed(config: &NodeConfig, unbound: &UnboundPorts) -> Result<Listeners> {
    let mut listeners = Vec::new();
    for (port, address) in config.addresses().into_iter().filter(|(port, _)| is_fixed(*port)) {
        if let Some(listener) = unbound.try_bind(port, address).await? {
            listeners.push((port, listener));
        }
    }
    Ok(listeners)
}

/// Returns whether [`bind_fixed`] binds the port. The cluster links bind their own.
pub(super) fn is_fixed(port: Port) -> bool {
    !port.is_switchable() && port != Port::Nodes
}

/// Fails if all ports are busy, which suggests that another server is running.
pub(super) fn ensure_any_bound(bound: &[(Port, SocketAddr)], unbound: &UnboundPorts) -> Result<()> {
    match unbound.problems().first() {
        Some(UnboundPort { service, address, reason, remedy, .. }) if bound.is_empty() => {
            bail!("no port is free: {service} cannot listen on {address}: {reason}; {remedy}")
        }
        _ => Ok(()),
    }
}

pub(super) async fn bind_all(addresses: Vec<(Port, SocketAddr)>) -> Result<Listeners> {
    let mut listeners = Vec::new();
    for (port, address) in addresses {
        let listener = listen::bind(address).await.map_err(|error| {
            let BindDiagnosis { reason, remedy, .. } = BindDiagnosis::from_error(address, &error);
            anyhow::anyhow!("{} cannot listen on {address}: {reason}; {remedy}", port.name())
        })?;
        listeners.push((port, listener));
    }
    Ok(listeners)
}

pub(super) fn local_addresses(listeners: &Listeners) -> Result<Vec<(Port, SocketAddr)>> {
    listeners.iter().map(|(port, listener)| Ok((*port, listener.local_addr()?))).collect()
}

/// Writes the addresses of the services and the cluster links to a file, for the CLI and for
/// administrators.
pub(super) fn write_address_file(
    layout: &DataDirectory,
    bound: &[(Port, SocketAddr)],
) -> Result<()> {
    let mut addresses = BTreeMap::new();
    for (port, mut address) in bound.iter().copied() {
        if address.ip().is_unspecified() {
            address.set_ip(std::net::Ipv4Addr::LOCALHOST.into());
        }
        addresses.entry(port).or_insert(address);
    }
    write_file(&layout.addresses(), serde_json::to_string_pretty(&addresses)?.as_bytes(), false)
}

/// Writes the address file, and the complete list of listeners for the appliance's firewall.
pub(super) fn publish(layout: &DataDirectory, bound: &[(Port, SocketAddr)]) -> Result<()> {
    write_file(&layout.listeners(), &serde_json::to_vec(bound)?, false)?;
    write_address_file(layout, bound)
}

/// Removes the files of [`publish`].
pub(super) fn withdraw(layout: &DataDirectory) {
    for path in [layout.addresses(), layout.listeners(), layout.waiting()] {
        let _ = std::fs::remove_file(path);
    }
}
