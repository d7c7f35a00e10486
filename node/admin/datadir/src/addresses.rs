//! The addresses at which other hosts can reach this machine.

use std::net::{IpAddr, SocketAddr};

/// Returns the machine's addresses, IPv4 first, excluding loopback and link-local ones.
pub fn addresses() -> Vec<IpAddr> {
    let Ok(interfaces) = nix::ifaddrs::getifaddrs() else { return Vec::new() };
    let address = |interface: nix::ifaddrs::InterfaceAddress| {
        let address = interface.address?;
        let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
        let found = v4.or(address.as_sockaddr_in6().map(|v6| IpAddr::V6(v6.ip())))?;
        let is_local_only = match found {
            IpAddr::V4(ip) => ip.is_loopback() || ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_loopback() || ip.is_unicast_link_local(),
        };
        (!is_local_only).then_some(found)
    };
    let mut all: Vec<_> = interfaces.filter_map(address).collect();
    all.sort();
    all.dedup();
    all
}

/// Returns the HTTPS URL for an address and port.
pub fn url(address: IpAddr, port: u16) -> String {
    format!("https://{}/", SocketAddr::new(address, port))
}
