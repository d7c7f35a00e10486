//! Distinguishes internal IP addresses from public ones.

use std::net::IpAddr;

/// Returns whether the address is a loopback, private or link-local address. That is no reason for
/// trust, because guests, infected computers and NAT gateways have such addresses too.
pub fn is_internal(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => v4.is_loopback() || v4.is_private() || v4.is_link_local(),
        IpAddr::V6(v6) => v6.is_loopback() || v6.is_unique_local() || v6.is_unicast_link_local(),
    }
}

/// Returns whether the address is routable on the Internet. Hosts that untrusted parties name are
/// only ever contacted at such addresses.
pub fn is_public(address: IpAddr) -> bool {
    let address = address.to_canonical();
    let special = match address {
        IpAddr::V4(v4) => {
            let [a, b, ..] = v4.octets();
            // These are the unspecified, carrier-grade NAT, benchmarking, multicast and reserved
            // ranges.
            a == 0
                || a == 100 && (64..128).contains(&b)
                || a == 198 && (18..20).contains(&b)
                || a >= 224
        }
        // This covers mapped, translated and tunnelled IPv4 addresses, and unallocated ranges.
        IpAddr::V6(v6) => {
            let [a, b, ..] = v6.segments();
            a & 0xe000 != 0x2000 || a == 0x2002 || a == 0x2001 && b == 0
        }
    };
    !special && !is_internal(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_globally_routable_addresses_are_public() {
        for (address, public) in [
            ("93.184.215.14", true),
            ("2a00:1450::1", true),
            ("127.0.0.1", false),
            ("169.254.169.254", false),
            ("100.64.0.1", false),
            ("0.0.0.0", false),
            ("255.255.255.255", false),
            ("::1", false),
            ("::ffff:127.0.0.1", false),
            ("::ffff:93.184.215.14", true),
            ("64:ff9b::7f00:1", false),
            ("2002:7f00:1::", false),
            ("fe80::1", false),
            ("fd00::1", false),
        ] {
            assert_eq!(is_public(address.parse().unwrap()), public, "{address}");
        }
    }
}
