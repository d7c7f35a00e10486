//! Detects proxies and gateways that hide the addresses of Internet senders behind a private
//! address, so that SPF and DNS block lists cannot check them. Unlike these, a device uses very few
//! sender domains.

use std::{
    collections::{HashMap, VecDeque},
    net::IpAddr,
    time::Duration,
};

use parking_lot::Mutex;

use super::{Mta, mail::InboundMail, networks::is_internal};
use crate::mailboxes::is_local;

/// The number of external sender domains within [`WINDOW`] at which an address is reported.
const MIN_DOMAINS: usize = 10;
/// The counting window. It spans a night, so that the report does not come and go.
const WINDOW: Duration = Duration::from_secs(24 * 3600);
/// The maximum number of tracked addresses.
const MAX_ADDRESSES: usize = 256;

/// The latest distinct sender domains of one address, oldest first, each with its monotonic time.
type RecentDomains = VecDeque<(String, Duration)>;

#[derive(Debug, Default)]
pub(super) struct SenderDomains(Mutex<HashMap<IpAddr, RecentDomains>>);

fn count(domains: &RecentDomains, now: Duration) -> usize {
    domains.iter().filter(|(_, seen)| now.saturating_sub(*seen) < WINDOW).count()
}

impl SenderDomains {
    fn record(&self, address: IpAddr, domain: &str, now: Duration) {
        let mut all = self.0.lock();
        if all.len() >= MAX_ADDRESSES && !all.contains_key(&address) {
            let least = all.iter().min_by_key(|(_, domains)| count(domains, now));
            if let Some(least) = least.map(|(address, _)| *address) {
                all.remove(&least);
            }
        }
        let domains = all.entry(address).or_default();
        domains.retain(|(known, _)| !known.eq_ignore_ascii_case(domain));
        if domains.len() >= MIN_DOMAINS {
            domains.pop_front();
        }
        domains.push_back((domain.to_owned(), now));
    }

    fn suspects(&self, now: Duration) -> Vec<IpAddr> {
        let all = self.0.lock();
        let suspects = all.iter().filter(|(_, domains)| count(domains, now) >= MIN_DOMAINS);
        suspects.map(|(address, _)| *address).collect()
    }
}

impl Mta {
    /// Records the sender domain of an accepted message from an unauthenticated client.
    pub(super) fn record_sender_domain(&self, mail: &InboundMail<'_>) {
        let Some(sender) = mail.transaction.sender() else { return };
        let client = self.original_client(mail.peer, &mail.transaction.message);
        let address = client.map_or(mail.peer.address, |(address, _)| address);
        if self.may_hide_senders(address) && !is_local(&self.directory, sender.domain()) {
            self.sender_domains.record(address, sender.domain(), self.env.clock.monotonic());
        }
    }

    /// Returns the private addresses that have recently delivered mail for many external domains to
    /// this node. An address is omitted as soon as it is configured as a proxy or gateway.
    pub fn hidden_proxies(&self) -> Vec<IpAddr> {
        let mut addresses = self.sender_domains.suspects(self.env.clock.monotonic());
        addresses.retain(|address| self.may_hide_senders(*address));
        addresses.sort();
        addresses
    }

    fn may_hide_senders(&self, address: IpAddr) -> bool {
        is_internal(address)
            && !self.is_trusted_relay(address)
            && !self.directory.requires_proxy_header("smtp", address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROXY: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 5));

    fn record_domains(domains: &SenderDomains, count: usize) {
        for number in 0..count {
            domains.record(PROXY, &format!("d{number}.example"), Duration::ZERO);
        }
    }

    #[test]
    fn address_is_reported_for_distinct_domains_within_the_window() {
        let domains = SenderDomains::default();
        record_domains(&domains, MIN_DOMAINS - 1);
        domains.record(PROXY, "D0.example", Duration::ZERO);
        assert!(domains.suspects(Duration::ZERO).is_empty());
        domains.record(PROXY, "last.example", WINDOW / 2);
        assert_eq!(domains.suspects(WINDOW / 2), [PROXY]);
        assert!(domains.suspects(WINDOW).is_empty());
    }

    #[test]
    fn memory_is_bounded_and_devices_do_not_evict_a_proxy() {
        let domains = SenderDomains::default();
        record_domains(&domains, 1000);
        for number in 0..1000_u16 {
            let [high, low] = number.to_be_bytes();
            domains.record([10, 1, high, low].into(), "printer.example", Duration::ZERO);
        }
        assert_eq!(domains.suspects(Duration::ZERO), [PROXY]);
        let all = domains.0.lock();
        assert_eq!((all.len(), all[&PROXY].len()), (MAX_ADDRESSES, MIN_DOMAINS));
    }
}
