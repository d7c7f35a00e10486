//! Which addresses are inside, and which on the Internet.

use std::net::IpAddr;

/// Loopback, private and link-local addresses: the company's own devices.
pub fn is_own(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(v4) => v4.is_loopback() || v4.is_private() || v4.is_link_local(),
        IpAddr::V6(v6) => v6.is_loopback() || v6.is_unique_local() || v6.is_unicast_link_local(),
    }
}

/// Whether an address can belong to somebody on the Internet: what strangers name is never looked for inside.
pub fn is_public(address: IpAddr) -> bool {
    let address = address.to_canonical();
    let special = match address {
        IpAddr::V4(v4) => {
            let [a, b, ..] = v4.octets();
            // nobody, shared by providers, tests and what is not given out
            a == 0
                || a == 100 && (64..128).contains(&b)
                || a == 198 && (18..20).contains(&b)
                || a >= 224
        }
        // mapped, translated and tunnelled forms of IPv4 addresses, and what is not given out
        IpAddr::V6(v6) => {
            let [a, b, ..] = v6.segments();
            a & 0xe000 != 0x2000 || a == 0x2002 || a == 0x2001 && b == 0
        }
    };
    !special && !is_own(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_strangers_name_is_looked_for_outside_only() {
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
