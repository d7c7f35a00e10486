//! Classifies clients by IP address.

use std::net::IpAddr;

use posthouse_directory::{key, parse_domain_addresses, parse_networks};

use super::Mta;
use crate::transaction::Peer;

pub(super) use posthouse_filter::addresses::is_internal;

fn is_listed(address: IpAddr, setting: &str) -> bool {
    parse_networks(setting).is_ok_and(|all| all.iter().any(|net| net.contains(&address)))
}

impl Mta {
    /// Returns whether the client is on a private network or is a trusted relay. Such clients pass
    /// on mail from others, so their unknown recipients are not counted.
    pub(super) fn is_trusted(&self, address: IpAddr) -> bool {
        is_internal(address) || is_listed(address, &self.directory.text(key::SMTP_TRUSTED_NETWORKS))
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
        self.is_trusted(address)
            || self.may_relay(address)
            || is_listed(address, &self.directory.text(key::SMTP_EXEMPT_NETWORKS))
    }

    /// Returns whether the Received field omits the client's name and IP address.
    pub(super) fn is_hidden_client(&self, address: IpAddr) -> bool {
        self.directory.flag(key::SMTP_HIDE_RELAY_CLIENTS) && self.may_relay(address)
    }

    /// Returns the domain that qualifies the addresses of a client on a private network: the domain
    /// mapped to the local IP address, or else the primary domain.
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
