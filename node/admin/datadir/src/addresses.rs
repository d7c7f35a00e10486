//! Under which addresses others find this machine.

use std::net::{IpAddr, SocketAddr};

/// Addresses of the machine that others could reach, those of version 4 first.
pub fn addresses() -> Vec<IpAddr> {
    let Ok(interfaces) = nix::ifaddrs::getifaddrs() else { return Vec::new() };
    let address = |interface: nix::ifaddrs::InterfaceAddress| {
        let address = interface.address?;
        let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
        let found = v4.or(address.as_sockaddr_in6().map(|v6| IpAddr::V6(v6.ip())))?;
        let own = match found {
            IpAddr::V4(ip) => ip.is_loopback() || ip.is_link_local(),
            IpAddr::V6(ip) => ip.is_loopback() || ip.is_unicast_link_local(),
        };
        (!own).then_some(found)
    };
    let mut all: Vec<_> = interfaces.filter_map(address).collect();
    all.sort();
    all.dedup();
    all
}

/// Where browsers find a port of this machine.
pub fn url(address: IpAddr, port: u16) -> String {
    format!("https://{}/", SocketAddr::new(address, port))
}
