//! The addresses at which other hosts can reach this machine.

use std::net::{IpAddr, SocketAddr};

/// Returns the machine's addresses, IPv4 first, excluding loopback, link-local and floating ones.
pub fn addresses() -> Vec<IpAddr> {
    let mut all = posthouse_floating_address::own_addresses();
    all.sort();
    all.dedup();
    all
}

/// Returns the HTTPS URL for an address and port.
pub fn url(address: IpAddr, port: u16) -> String {
    format!("https://{}/", SocketAddr::new(address, port))
}
