//! Binds the listeners of the services and publishes their addresses.

use std::{collections::BTreeMap, net::SocketAddr};

use anyhow::{Result, bail};
use posthouse_control::listen::{self, UnboundPort, UnboundPorts};
use posthouse_datadir::{DataDirectory, NodeConfig, Port, write_file};
use posthouse_net::BindDiagnosis;
use tokio::net::TcpListener;

/// The listeners of the services.
pub(super) type Listeners = Vec<(Port, TcpListener)>;

/// Binds the service ports that are currently free, so that one busy port does not block the other
/// services.
pub(super) async fn bind(config: &NodeConfig, unbound: &UnboundPorts) -> Result<Listeners> {
    let mut listeners = Vec::new();
    // The cluster links have already bound their port.
    let addresses = config.addresses().into_iter().filter(|(port, _)| *port != Port::Nodes);
    for (port, address) in addresses {
        if let Some(listener) = unbound.try_bind(port, address).await? {
            listeners.push((port, listener));
        }
    }
    match unbound.problems().first() {
        Some(UnboundPort { service, address, reason, remedy }) if listeners.is_empty() => {
            bail!("no port is free: {service} cannot listen on {address}: {reason}; {remedy}")
        }
        _ => Ok(listeners),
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
