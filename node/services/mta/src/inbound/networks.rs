//! Decides how far a client that has not authenticated is trusted. A private address earns no trust,
//! because guests, infected computers and NAT gateways have one too.

use std::net::IpAddr;

use posthouse_directory::{key, parse_domain_addresses, parse_networks};
use posthouse_mime::Header;

use super::{
    Mta,
    filter::received::{self, Hop},
};
use crate::transaction::Peer;

pub(super) use posthouse_filter::addresses::is_internal;

/// Maximum number of trusted hops that are skipped in the Received fields.
const MAX_TRUSTED_HOPS: usize = 10;

/// What an IP address says about an SMTP client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientKind {
    /// A program on the node or a host in the relay networks. Its own mail is internal.
    Device,
    /// A trusted inbound gateway, which passes on the mail of others.
    Gateway,
    /// Any other client.
    External,
}

fn is_listed(address: IpAddr, setting: &str) -> bool {
    parse_networks(setting).is_ok_and(|all| all.iter().any(|net| net.contains(&address)))
}

impl Mta {
    pub(super) fn client_kind(&self, address: IpAddr) -> ClientKind {
        if self.may_relay(address) {
            ClientKind::Device
        } else if self.is_trusted_relay(address) {
            ClientKind::Gateway
        } else if address.to_canonical().is_loopback() {
            ClientKind::Device
        } else {
            ClientKind::External
        }
    }

    /// Returns whether a message is a device's own, and not external mail that it passes on.
    pub(super) fn is_device(&self, peer: &Peer, message: &[u8]) -> bool {
        self.client_kind(peer.address) == ClientKind::Device
            && self.original_client(peer, message).is_none()
    }

    /// Returns the IP address and HELO name of the external client that has sent a message. For
    /// mail from a gateway, they are taken from the Received fields.
    pub(super) fn original_client(&self, peer: &Peer, message: &[u8]) -> Option<(IpAddr, String)> {
        let is_external = |address| self.client_kind(address) == ClientKind::External;
        if !self.is_trusted_relay(peer.address) {
            return is_external(peer.address).then(|| (peer.address, peer.helo.clone()));
        }
        let header = Header::parse(message);
        // A service on the Internet records private addresses only for the hops in its own network.
        let mut is_in_service = !is_internal(peer.address);
        for field in header.all("Received").take(MAX_TRUSTED_HOPS) {
            let text = header.text(&field);
            let (address, helo) = received::parse_client(&text)?;
            if !is_external(address) {
                is_in_service |= !is_internal(address);
            } else if !is_internal(address) {
                return Some((address, helo));
            } else if !is_in_service {
                // The other server of a split domain vouches for the users who have signed in there.
                return (!Hop::new(&text).is_authenticated()).then_some((address, helo));
            }
        }
        None
    }

    /// Returns whether the client is a relay in the configured trusted networks.
    pub(super) fn is_trusted_relay(&self, address: IpAddr) -> bool {
        is_listed(address, &self.directory.text(key::SMTP_TRUSTED_NETWORKS))
    }

    /// Returns whether the client may relay to external recipients without authenticating.
    pub(super) fn may_relay(&self, address: IpAddr) -> bool {
        is_listed(address, &self.directory.text(key::SMTP_SENDING_NETWORKS))
    }

    /// Returns whether the client is exempt from the greeting delay and the client checks.
    pub(super) fn is_exempt_client(&self, address: IpAddr) -> bool {
        self.client_kind(address) != ClientKind::External
            || is_listed(address, &self.directory.text(key::SMTP_EXEMPT_NETWORKS))
    }

    /// Returns whether the Received field omits the client's name and IP address.
    pub(super) fn is_hidden_client(&self, address: IpAddr) -> bool {
        self.directory.flag(key::SMTP_HIDE_RELAY_CLIENTS) && self.may_relay(address)
    }

    /// Returns the domain that qualifies the addresses of a client on a private network: the domain
    /// mapped to the local IP address, or else the primary domain. The client gains nothing by it
    /// that it could not write itself.
    pub fn default_domain(&self, peer: &Peer) -> Option<String> {
        if !is_internal(peer.address) {
            return None;
        }
        let named =
            parse_domain_addresses(&self.directory.text(key::DOMAIN_ADDRESSES)).unwrap_or_default();
        let by_address = named.into_iter().find(|(address, _)| Some(*address) == peer.local);
        let primary = || self.directory.domains().first().map(|domain| domain.name.clone());
        by_address.map(|(_, domain)| domain).or_else(primary)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_and_listed_addresses_are_recognised() {
        let setting = "192.0.2.7, 2001:db8::/32";
        for (address, own, listed) in [
            ("192.0.2.7", false, true),
            ("192.0.2.8", false, false),
            ("2001:db8::25", false, true),
            ("10.0.0.1", true, false),
            ("fd00::1", true, false),
        ] {
            let address = address.parse().unwrap();
            assert_eq!(
                (is_internal(address), is_listed(address, setting)),
                (own, listed),
                "{address}"
            );
            assert!(!is_listed(address, ""), "{address}");
        }
    }
}
