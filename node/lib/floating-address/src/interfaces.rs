//! Reads and changes the addresses of this machine's interfaces with the `ip` command.

use std::net::IpAddr;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ipnet::IpNet;
use nix::sys::socket::SockaddrStorage;
use serde::Deserialize;

/// The longest lifetime of a floating address.
pub(crate) const MAX_LIFETIME: Duration = Duration::from_secs(5);

/// The interfaces, as `ip -json address` lists them.
#[derive(Debug, Deserialize)]
pub(crate) struct Interfaces(Vec<Interface>);

#[derive(Debug, Deserialize)]
struct Interface {
    ifname: String,
    flags: Vec<String>,
    #[serde(default)]
    link_type: String,
    #[serde(default)]
    addr_info: Vec<Address>,
}

#[derive(Debug, Deserialize)]
struct Address {
    local: IpAddr,
    prefixlen: u8,
    valid_life_time: u64,
    preferred_life_time: u64,
}

impl Address {
    /// Recognises the properties that [`add`] gives an address. Other processes, and a service that
    /// has restarted, therefore need no shared state to identify floating addresses.
    fn is_floating(&self) -> bool {
        self.prefixlen == IpNet::from(self.local).prefix_len()
            && self.preferred_life_time == 0
            && self.valid_life_time <= MAX_LIFETIME.as_secs()
    }
}

impl Interfaces {
    pub(crate) fn read() -> Result<Self> {
        serde_json::from_slice(&ip(&["-json", "address", "show"])?)
            .context("cannot parse the output of `ip address`")
    }

    fn addresses(&self) -> impl Iterator<Item = (&Interface, &Address)> {
        self.0.iter().flat_map(|link| link.addr_info.iter().map(move |entry| (link, entry)))
    }

    fn is_permanent(&self, address: IpAddr) -> bool {
        self.addresses().any(|(_, entry)| entry.local == address && !entry.is_floating())
    }

    /// Returns the interface that has `address` as a floating address.
    pub(crate) fn holding(&self, address: IpAddr) -> Option<&str> {
        self.addresses()
            .find(|(_, entry)| entry.local == address && entry.is_floating())
            .map(|(link, _)| link.ifname.as_str())
    }

    /// Returns the interface to which `address` can be added, or the reason why there is none.
    pub(crate) fn select(&self, address: IpAddr) -> Result<&str> {
        ensure!(
            is_routable_unicast(address),
            "{address} is not a routable unicast address. Choose an unused address in the subnet \
             of the nodes"
        );
        ensure!(
            !self.is_permanent(address),
            "{address} is a permanent address of this node. Choose an unused address"
        );
        let has_carrier = |link: &Interface| link.flags.iter().any(|flag| flag == "LOWER_UP");
        let (link, subnet) = self
            .addresses()
            .filter(|(link, entry)| link.link_type == "ether" && !entry.is_floating())
            .filter_map(|(link, entry)| {
                Some((link, IpNet::new(entry.local, entry.prefixlen).ok()?))
            })
            .filter(|(_, subnet)| subnet.contains(&address))
            .max_by_key(|(link, subnet)| (subnet.prefix_len(), has_carrier(link)))
            .with_context(|| {
                format!(
                    "{address} is not in the subnet of an Ethernet interface of this node. Choose \
                     an unused address in a subnet that all nodes of the site share"
                )
            })?;
        let is_broadcast = address.is_ipv4() && address == subnet.broadcast();
        ensure!(
            address != subnet.network() && !is_broadcast,
            "{address} is the network or broadcast address of {}. Choose a host address",
            subnet.trunc()
        );
        let name = &link.ifname;
        ensure!(has_carrier(link), "the interface {name} has no link. Check its connection");
        Ok(name)
    }
}

fn is_routable_unicast(address: IpAddr) -> bool {
    let is_link_local = match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    };
    !(is_link_local || address.is_loopback() || address.is_multicast() || address.is_unspecified())
}

/// Fails if a route of this machine uses `address` as its gateway.
pub(crate) fn ensure_not_gateway(address: IpAddr) -> Result<()> {
    let family = if address.is_ipv4() { "-4" } else { "-6" };
    let routes = ip(&[family, "route", "show", "table", "all"])?;
    let routes = String::from_utf8_lossy(&routes);
    let words: Vec<&str> = routes.split_whitespace().collect();
    let is_gateway =
        words.windows(2).any(|pair| pair[0] == "via" && pair[1].parse() == Ok(address));
    ensure!(!is_gateway, "{address} is a gateway of this node. Choose an unused address");
    Ok(())
}

/// Adds or renews a floating address. The kernel counts lifetimes in whole seconds, so `lifetime` is
/// rounded up.
///
/// The host prefix (IPv4) and the preferred lifetime of zero (IPv6) keep the kernel from choosing
/// the address as the source of outgoing connections. Duplicate address detection is disabled
/// because it would fail while the previous holder still has the address.
pub(crate) fn add(address: IpAddr, interface: &str, lifetime: Duration) -> Result<()> {
    let prefix = IpNet::from(address).to_string();
    let seconds = lifetime.as_nanos().div_ceil(1_000_000_000).to_string();
    let mut arguments = vec!["address", "replace", &prefix, "dev", interface];
    arguments.extend(["valid_lft", &seconds, "preferred_lft", "0"]);
    if address.is_ipv6() {
        arguments.extend(["nodad", "noprefixroute"]);
    }
    ip(&arguments).map(drop)
}

/// Removes `address` if it is a floating address of this machine.
pub(crate) fn remove(address: IpAddr) -> Result<()> {
    let interfaces = Interfaces::read()?;
    let Some(interface) = interfaces.holding(address) else { return Ok(()) };
    let prefix = IpNet::from(address).to_string();
    match ip(&["address", "delete", &prefix, "dev", interface]) {
        // The command also fails if the address has just expired.
        Err(error) if Interfaces::read()?.holding(address).is_some() => Err(error),
        _ => Ok(()),
    }
}

fn ip(arguments: &[&str]) -> Result<Vec<u8>> {
    let output = Command::new("ip").args(arguments).output();
    let output = output.context("cannot run `ip`, which is part of the package iproute2")?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "`ip {}` failed: {}", arguments.join(" "), error.trim());
    Ok(output.stdout)
}

/// Returns the addresses that identify this machine, in the kernel's order. Loopback, link-local
/// and floating addresses are excluded.
pub fn own_addresses() -> Vec<IpAddr> {
    let to_ip = |address: SockaddrStorage| {
        let v4 = address.as_sockaddr_in().map(|v4| IpAddr::V4(v4.ip()));
        v4.or(address.as_sockaddr_in6().map(|v6| IpAddr::V6(v6.ip())))
    };
    let own = |entry: nix::ifaddrs::InterfaceAddress| {
        let address = to_ip(entry.address?).filter(|address| is_routable_unicast(*address))?;
        // Only an address with a host prefix can be floating, so most machines never run `ip` here.
        let is_floating = entry.netmask.and_then(to_ip) == Some(IpNet::from(address).netmask())
            && Interfaces::read().is_ok_and(|interfaces| !interfaces.is_permanent(address));
        (!is_floating).then_some(address)
    };
    nix::ifaddrs::getifaddrs().into_iter().flatten().filter_map(own).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const FOREVER: u32 = u32::MAX;

    fn interfaces() -> Interfaces {
        let link = |name: &str, kind: &str, flag: &str, addresses: &[(&str, u8, u32, u32)]| {
            let entry = |(local, prefix, valid, preferred): &(&str, u8, u32, u32)| {
                json!({"local": local, "prefixlen": prefix, "valid_life_time": valid,
                    "preferred_life_time": preferred})
            };
            let addresses: Vec<Value> = addresses.iter().map(entry).collect();
            json!({"ifname": name, "link_type": kind, "flags": [flag], "addr_info": addresses})
        };
        let eth0 = [
            ("192.0.2.1", 24, FOREVER, FOREVER),
            ("192.0.2.2", 32, FOREVER, 0),
            ("192.0.2.100", 32, 3, 0),
            ("203.0.113.100", 32, 3, 0),
            ("2001:db8::1", 64, FOREVER, FOREVER),
            ("2001:db8::2", 128, 3600, 1800),
            ("fe80::1", 64, FOREVER, FOREVER),
        ];
        serde_json::from_value(json!([
            link("eth0", "ether", "LOWER_UP", &eth0),
            link("eth1", "ether", "LOWER_UP", &[("192.0.0.1", 16, 600, 600)]),
            link("eth2", "ether", "NO-CARRIER", &[("198.51.100.1", 24, FOREVER, FOREVER)]),
            link("wg0", "none", "LOWER_UP", &[("10.0.0.1", 24, FOREVER, FOREVER)]),
        ]))
        .unwrap()
    }

    #[test]
    fn interface_with_the_longest_matching_prefix_is_selected() {
        for (address, interface) in [
            ("192.0.2.50", "eth0"),
            ("192.0.2.100", "eth0"),
            ("192.0.3.50", "eth1"),
            ("2001:db8::50", "eth0"),
        ] {
            assert_eq!(interfaces().select(address.parse().unwrap()).unwrap(), interface);
        }
    }

    #[test]
    fn unsuitable_addresses_are_refused_with_the_reason() {
        for (address, reason) in [
            ("192.0.2.1", "permanent"),
            ("192.0.2.2", "permanent"),
            ("2001:db8::2", "permanent"),
            ("192.0.2.0", "network or broadcast"),
            ("192.0.2.255", "network or broadcast"),
            ("2001:db8::", "network or broadcast"),
            ("127.0.0.2", "unicast"),
            ("224.0.0.1", "unicast"),
            ("fe80::2", "unicast"),
            ("::", "unicast"),
            ("::ffff:192.0.2.50", "not in the subnet"),
            ("203.0.113.100", "not in the subnet"),
            ("10.0.0.2", "not in the subnet"),
            ("198.51.100.2", "no link"),
        ] {
            let error = interfaces().select(address.parse().unwrap()).unwrap_err().to_string();
            assert!(error.contains(reason), "{address}: {error}");
        }
    }
}
