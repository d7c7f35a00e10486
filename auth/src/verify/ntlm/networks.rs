//! Matches client addresses against the networks for which NTLM is enabled.

use std::net::IpAddr;

use posthouse_directory::parse_networks;

/// Returns whether an address is in one of the networks that a setting lists.
pub(crate) fn contains(setting: &str, address: IpAddr) -> bool {
    // An IPv4 address may arrive as an IPv4-mapped IPv6 address.
    let address = address.to_canonical();
    parse_networks(setting).is_ok_and(|list| list.iter().any(|network| network.contains(&address)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_in_listed_networks_match() {
        let list = "10.0.0.0/8, 192.0.2.7,2001:db8::/32";
        for (address, inside) in [
            ("10.77.0.20", true),
            ("::ffff:10.1.2.3", true),
            ("192.0.2.7", true),
            ("192.0.2.8", false),
            ("2001:db8:1::9", true),
            ("2001:db9::1", false),
            ("11.0.0.1", false),
        ] {
            assert_eq!(contains(list, address.parse().unwrap()), inside, "{address}");
        }
        for empty_or_invalid in ["", " ", "nonsense", "10.0.0.0/99"] {
            assert!(
                !contains(empty_or_invalid, "10.0.0.1".parse().unwrap()),
                "{empty_or_invalid:?}"
            );
        }
        assert!(contains("0.0.0.0/0", "203.0.113.1".parse().unwrap()));
    }
}
