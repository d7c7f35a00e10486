//! Ethernet frames for ARP (RFC 826, RFC 5227) and IPv6 neighbour discovery (RFC 4861).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub(crate) type Mac = [u8; 6];

const ETHERTYPE_ARP: [u8; 2] = [0x08, 0x06];
const ETHERTYPE_IPV6: [u8; 2] = [0x86, 0xdd];
/// The hardware type, protocol type and address lengths of ARP for IPv4 over Ethernet.
const ARP_HEADER: [u8; 6] = [0, 1, 0x08, 0x00, 6, 4];
const ARP_REQUEST: [u8; 2] = [0, 1];
const ICMPV6: u8 = 58;
/// Receivers discard neighbour discovery messages that have any other hop limit.
const HOP_LIMIT: u8 = 255;
const NEIGHBOUR_SOLICITATION: u8 = 135;
const NEIGHBOUR_ADVERTISEMENT: u8 = 136;
const OVERRIDE_FLAG: u8 = 0x20;
/// The type and length of the option that carries the target's link-layer address.
const TARGET_MAC_OPTION: [u8; 2] = [2, 1];
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
const SOLICITED_NODE_PREFIX: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00, 0);

/// Returns a gratuitous ARP request or an unsolicited neighbour advertisement.
pub(crate) fn announcement(mac: Mac, address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => arp_request(mac, address, address),
        IpAddr::V6(address) => {
            let header = [NEIGHBOUR_ADVERTISEMENT, 0, 0, 0, OVERRIDE_FLAG, 0, 0, 0];
            let message = [&header[..], &address.octets(), &TARGET_MAC_OPTION, &mac].concat();
            icmpv6_multicast(mac, address, ALL_NODES, message)
        }
    }
}

/// Returns an ARP probe or a neighbour solicitation. Its source address is unspecified, so it
/// changes no neighbour cache.
pub(crate) fn probe(mac: Mac, address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => arp_request(mac, Ipv4Addr::UNSPECIFIED, address),
        IpAddr::V6(address) => {
            let header = [NEIGHBOUR_SOLICITATION, 0, 0, 0, 0, 0, 0, 0];
            let group = SOLICITED_NODE_PREFIX | Ipv6Addr::from_bits(address.to_bits() & 0xff_ffff);
            icmpv6_multicast(
                mac,
                Ipv6Addr::UNSPECIFIED,
                group,
                [&header[..], &address.octets()].concat(),
            )
        }
    }
}

/// Returns the sender of `frame` if the frame states that the sender uses `address`.
pub(crate) fn claimant(frame: &[u8], address: IpAddr) -> Option<Mac> {
    let has = |offset: usize, bytes: &[u8]| frame.get(offset..offset + bytes.len()) == Some(bytes);
    let is_claim = match address {
        IpAddr::V4(address) => {
            has(12, &ETHERTYPE_ARP) && has(14, &ARP_HEADER) && has(28, &address.octets())
        }
        IpAddr::V6(address) => {
            has(12, &ETHERTYPE_IPV6)
                && has(20, &[ICMPV6, HOP_LIMIT])
                && has(54, &[NEIGHBOUR_ADVERTISEMENT])
                && has(62, &address.octets())
        }
    };
    frame.get(6..12).filter(|_| is_claim)?.try_into().ok()
}

fn arp_request(mac: Mac, sender: Ipv4Addr, target: Ipv4Addr) -> Vec<u8> {
    let ethernet = [&[0xff; 6][..], &mac, &ETHERTYPE_ARP].concat();
    let (sender, target) = (sender.octets(), target.octets());
    [&ethernet[..], &ARP_HEADER, &ARP_REQUEST, &mac, &sender, &[0; 6], &target].concat()
}

fn icmpv6_multicast(mac: Mac, source: Ipv6Addr, group: Ipv6Addr, mut message: Vec<u8>) -> Vec<u8> {
    let (source, group) = (source.octets(), group.octets());
    let length = (message.len() as u16).to_be_bytes();
    let sum = checksum(&[&source[..], &group, &length, &[0, ICMPV6], &message].concat());
    message[2..4].copy_from_slice(&sum.to_be_bytes());
    let ethernet = [&[0x33, 0x33][..], &group[12..], &mac, &ETHERTYPE_IPV6].concat();
    let version = [0x60, 0, 0, 0];
    [&ethernet[..], &version, &length, &[ICMPV6, HOP_LIMIT], &source, &group, &message].concat()
}

/// Computes the Internet checksum (RFC 1071) of an even number of bytes.
fn checksum(bytes: &[u8]) -> u16 {
    let add = |sum: u16, word: &[u8; 2]| {
        let (sum, carry) = sum.overflowing_add(u16::from_be_bytes(*word));
        sum + u16::from(carry)
    };
    !bytes.as_chunks().0.iter().fold(0, add)
}

/// The entry points of the fuzz target.
#[doc(hidden)]
pub mod fuzz {
    use super::*;

    const MAC: Mac = [2, 0, 0, 0, 0, 1];
    const ADDRESSES: [IpAddr; 2] = [
        IpAddr::V4(Ipv4Addr::new(192, 0, 2, 100)),
        IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 0x100)),
    ];

    /// Returns valid frames.
    pub fn seeds() -> Vec<Vec<u8>> {
        ADDRESSES.iter().flat_map(|ip| [announcement(MAC, *ip), probe(MAC, *ip)]).collect()
    }

    /// Checks that a frame claims only an address that it contains.
    pub fn frame(frame: &[u8]) {
        for address in ADDRESSES.into_iter().filter(|ip| claimant(frame, *ip).is_some()) {
            let octets = match address {
                IpAddr::V4(address) => address.octets().to_vec(),
                IpAddr::V6(address) => address.octets().to_vec(),
            };
            assert!(frame.windows(octets.len()).any(|window| window == octets));
        }
    }

    #[cfg(test)]
    mod tests {
        use rand::{RngExt, SeedableRng};

        use super::*;

        #[test]
        fn announcement_claims_its_address_and_probe_does_not() {
            for address in ADDRESSES {
                assert_eq!(claimant(&announcement(MAC, address), address), Some(MAC));
                assert_eq!(claimant(&probe(MAC, address), address), None);
            }
        }

        #[test]
        fn mutated_frames_claim_only_addresses_that_they_contain() {
            let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(1);
            for mut bytes in seeds().into_iter().cycle().take(10_000) {
                let position = random.random_range(0..bytes.len());
                bytes[position] = random.random();
                frame(&bytes);
                frame(&bytes[..position]);
            }
        }
    }
}
