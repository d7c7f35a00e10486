//! DNS block lists (DNSBLs, RFC 5782) of IP addresses and domains that send spam.
//!
//! A list is used only while it passes an hourly health check, which queries one entry that must be
//! listed and one that must not. Some defunct lists report every address as listed, and many lists
//! refuse a query with a return code that resembles a hit.

use std::{
    collections::HashMap,
    net::{IpAddr, Ipv4Addr},
    time::Duration,
};

use futures_util::future::join_all;
use hickory_resolver::{
    TokioResolver,
    proto::rr::{Name, RData, RecordType},
};
use parking_lot::Mutex;
use posthouse_directory::{Directory, key, parse_hosts};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};
use utoipa::ToSchema;

/// How long a successful health check remains valid.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// A failed check is repeated sooner, because a short outage of the resolver also fails it.
const HEALTH_RETRY_INTERVAL: Duration = Duration::from_secs(300);
/// Maximum number of link hosts that are looked up.
const MAX_HOSTS: usize = 20;

/// The kind of entry that a DNSBL contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum DnsblKind {
    /// Client IP addresses.
    Addresses,
    /// Domains that links point to.
    Domains,
}

/// An entry that a list contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    pub kind: DnsblKind,
    pub zone: String,
    /// The client's address, or the first of the link domains with the strongest listing.
    pub entry: String,
    /// Whether the list reports a domain that also occurs in legitimate mail.
    pub is_weak: bool,
}

/// Returns the name of a list without the access key, which is a label in front of a name such as
/// `zen.spamhaus.org`.
pub fn public_name(zone: &str) -> &str {
    let has_key = zone.matches('.').count() >= 3;
    zone.split_once('.').filter(|_| has_key).map_or(zone, |(_, name)| name)
}

impl DnsblKind {
    pub const ALL: [Self; 2] = [Self::Addresses, Self::Domains];

    /// Returns the configured lists of this kind, including the disabled ones.
    pub fn zones(self, directory: &Directory) -> Vec<String> {
        parse_hosts(&directory.text(self.setting())).unwrap_or_default()
    }

    /// Returns the setting that names the lists of this kind.
    pub const fn setting(self) -> &'static str {
        match self {
            Self::Addresses => key::FILTER_DNSBLS,
            Self::Domains => key::FILTER_URIBLS,
        }
    }

    /// Returns the test entry that every list must contain, and the one that no list may contain.
    const fn test_entries(self) -> (&'static str, &'static str) {
        match self {
            Self::Addresses => ("2.0.0.127", "1.0.0.127"),
            Self::Domains => ("test", "invalid"),
        }
    }
}

/// The result of a DNSBL lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DnsblResponse {
    Listed,
    /// See [`Listing::is_weak`].
    WeaklyListed,
    NotListed,
    /// An error code, an unexpected address, or no response.
    Inconclusive,
}

impl DnsblResponse {
    fn into_listing(self, kind: DnsblKind, zone: &str, entry: &str) -> Option<Listing> {
        let is_weak = match self {
            Self::Listed => false,
            Self::WeaklyListed => true,
            Self::NotListed | Self::Inconclusive => return None,
        };
        Some(Listing { kind, zone: zone.to_owned(), entry: entry.to_owned(), is_weak })
    }
}

/// The reason why a list is currently ignored, or `None` if it is healthy.
type DnsblProblem = Option<String>;

/// Queries DNSBLs and caches the health of each.
#[derive(Default)]
pub struct DnsblClient(Mutex<HashMap<String, (Instant, DnsblProblem)>>);

impl DnsblClient {
    /// Returns the listings of the client's address.
    pub async fn check_address(
        &self,
        dns: &TokioResolver,
        zones: &[String],
        client: IpAddr,
        deadline: Instant,
    ) -> Vec<Listing> {
        let name = reverse_address(client);
        let queries =
            zones.iter().map(|zone| self.query(dns, DnsblKind::Addresses, zone, &name, deadline));
        let answers = join_all(queries).await;
        let entry = client.to_string();
        zones
            .iter()
            .zip(answers)
            .filter_map(|(zone, answer)| answer.into_listing(DnsblKind::Addresses, zone, &entry))
            .collect()
    }

    /// Returns one listing for each zone that lists any of the link hosts.
    pub async fn check_hosts(
        &self,
        dns: &TokioResolver,
        zones: &[String],
        hosts: &[String],
        deadline: Instant,
    ) -> Vec<Listing> {
        let pairs: Vec<_> = zones
            .iter()
            .flat_map(|zone| hosts.iter().take(MAX_HOSTS).map(move |host| (zone, host)))
            .collect();
        let queries = pairs
            .iter()
            .map(|(zone, host)| self.query(dns, DnsblKind::Domains, zone, host, deadline));
        let answers = join_all(queries).await;
        let listings: Vec<_> = pairs
            .into_iter()
            .zip(answers)
            .filter_map(|((zone, host), answer)| {
                answer.into_listing(DnsblKind::Domains, zone, host)
            })
            .collect();
        strongest_per_zone(&listings)
    }

    async fn query(
        &self,
        dns: &TokioResolver,
        kind: DnsblKind,
        zone: &str,
        name: &str,
        deadline: Instant,
    ) -> DnsblResponse {
        let cached = self.0.lock().get(zone).cloned();
        let is_healthy = match cached {
            Some((at, None)) if at.elapsed() < HEALTH_CHECK_INTERVAL => true,
            Some((at, Some(_))) if at.elapsed() < HEALTH_RETRY_INTERVAL => false,
            _ => self.check_health(dns, kind, zone, deadline).await,
        };
        if is_healthy {
            lookup(dns, name, zone, deadline).await
        } else {
            DnsblResponse::Inconclusive
        }
    }

    async fn check_health(
        &self,
        dns: &TokioResolver,
        kind: DnsblKind,
        zone: &str,
        deadline: Instant,
    ) -> bool {
        let (must_be_listed, must_not_be_listed) = kind.test_entries();
        let problem = match lookup(dns, must_not_be_listed, zone, deadline).await {
            DnsblResponse::Listed | DnsblResponse::WeaklyListed => Some(
                "it lists the test entry that must never be listed, so it may have been shut \
                     down",
            ),
            DnsblResponse::Inconclusive => Some(
                "it does not answer queries from this server; it may require an access key \
                     or block public resolvers",
            ),
            DnsblResponse::NotListed => {
                match (kind, lookup(dns, must_be_listed, zone, deadline).await) {
                    (
                        DnsblKind::Addresses,
                        DnsblResponse::NotListed | DnsblResponse::Inconclusive,
                    ) => Some("it does not list the standard test entry"),
                    _ => None,
                }
            }
        };
        if Instant::now() >= deadline {
            // The deadline has passed, so the result is inconclusive and is not cached.
            return false;
        }
        if let Some(why) = problem {
            tracing::warn!(target: "warning", list = public_name(zone), why, "DNSBL failed its health check and is not in use");
        }
        let problem = problem.map(str::to_owned);
        let is_healthy = problem.is_none();
        self.0.lock().insert(zone.to_owned(), (Instant::now(), problem));
        is_healthy
    }

    /// Returns the public names of the lists that failed their health check, each with the reason.
    pub fn problems(&self) -> Vec<(String, String)> {
        let cached = self.0.lock();
        cached
            .iter()
            .filter_map(|(zone, (_, reason))| Some((public_name(zone).to_owned(), reason.clone()?)))
            .collect()
    }
}

async fn lookup(dns: &TokioResolver, name: &str, zone: &str, deadline: Instant) -> DnsblResponse {
    let Ok(name) = Name::from_ascii(format!("{name}.{zone}.")) else {
        return DnsblResponse::Inconclusive;
    };
    match timeout_at(deadline, dns.lookup(name, RecordType::A)).await {
        Ok(Ok(found)) => {
            let codes = found.answers().iter().filter_map(|record| match &record.data {
                RData::A(address) => Some(address.0),
                _ => None,
            });
            classify_codes(zone, codes)
        }
        Ok(Err(error)) if error.is_no_records_found() => DnsblResponse::NotListed,
        _ => DnsblResponse::Inconclusive,
    }
}

/// Interprets the return codes of a lookup. Only the codes that lists use for listings count as
/// hits.
fn classify_codes(zone: &str, codes: impl Iterator<Item = Ipv4Addr>) -> DnsblResponse {
    let is_hit = |code: Ipv4Addr| {
        let [a, b, _, d] = code.octets();
        a == 127 && b == 0 && d != 255 && code != Ipv4Addr::LOCALHOST
    };
    let hits: Vec<_> = codes.filter(|code| is_hit(*code)).collect();
    if hits.is_empty() {
        DnsblResponse::Inconclusive
    } else if hits.iter().all(|code| is_weak_code(zone, *code)) {
        DnsblResponse::WeaklyListed
    } else {
        DnsblResponse::Listed
    }
}

/// Returns whether a code denotes a domain that also occurs in legitimate mail.
fn is_weak_code(zone: &str, code: Ipv4Addr) -> bool {
    /// SURBL's bits for disposable mail domains, click trackers and cracked sites.
    const SURBL_WEAK: u8 = 4 | 32 | 128;
    /// URIBL's bits for its grey and red lists.
    const URIBL_WEAK: u8 = 4 | 8;
    match code.octets() {
        // The "abused legit" codes of the Spamhaus DBL, which is served under several names.
        [127, 0, 1, 102..=106] => true,
        [127, 0, 0, bits] if zone.ends_with(".surbl.org") => bits & !SURBL_WEAK == 0,
        [127, 0, 0, bits] if zone.ends_with(".uribl.com") => bits & !URIBL_WEAK == 0,
        _ => false,
    }
}

/// Keeps one of each zone's consecutive listings. A weak listing must not hide a stronger one.
fn strongest_per_zone(listings: &[Listing]) -> Vec<Listing> {
    let zones = listings.chunk_by(|a, b| a.zone == b.zone);
    zones.filter_map(|zone| zone.iter().min_by_key(|one| one.is_weak)).cloned().collect()
}

/// Returns the address in the reversed form that DNSBL queries use.
pub fn reverse_address(address: IpAddr) -> String {
    match address.to_canonical() {
        IpAddr::V4(address) => {
            let [a, b, c, d] = address.octets();
            format!("{d}.{c}.{b}.{a}")
        }
        IpAddr::V6(address) => {
            let digits = address.octets().into_iter().rev().flat_map(|byte| [byte & 15, byte >> 4]);
            digits.map(|digit| format!("{digit:x}")).collect::<Vec<_>>().join(".")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listing_return_codes_count_as_hits() {
        for (code, hit) in [
            ([127, 0, 0, 2], true),
            ([127, 0, 0, 11], true),
            ([127, 0, 1, 2], true),
            ([127, 0, 0, 1], false),
            ([127, 0, 1, 255], false),
            ([127, 255, 255, 254], false),
            ([192, 0, 2, 1], false),
        ] {
            let answer = classify_codes("bl.test", [Ipv4Addr::from(code)].into_iter());
            assert_eq!(answer == DnsblResponse::Listed, hit, "{code:?}");
        }
    }

    #[test]
    fn codes_for_abused_legitimate_domains_are_weak() {
        use DnsblResponse::{Listed, WeaklyListed};
        for (zone, codes, expected) in [
            ("dbl.spamhaus.org", "127.0.1.102", WeaklyListed),
            ("key.dbl.dq.spamhaus.net", "127.0.1.103 127.0.1.106", WeaklyListed),
            ("dbl.spamhaus.org", "127.0.1.103 127.0.1.2", Listed),
            ("multi.surbl.org", "127.0.0.4", WeaklyListed),
            ("multi.surbl.org", "127.0.0.160", WeaklyListed),
            ("multi.surbl.org", "127.0.0.136", Listed),
            ("multi.uribl.com", "127.0.0.12", WeaklyListed),
            ("multi.uribl.com", "127.0.0.6", Listed),
            ("zen.spamhaus.org", "127.0.0.4", Listed),
        ] {
            let parsed = codes.split(' ').map(|code| code.parse::<Ipv4Addr>().unwrap());
            assert_eq!(classify_codes(zone, parsed), expected, "{zone}: {codes}");
        }
    }

    #[test]
    fn weak_listing_does_not_hide_a_later_link() {
        let listings = [
            (DnsblResponse::WeaklyListed, "a.test", "redirector.test"),
            (DnsblResponse::Listed, "a.test", "spam.test"),
            (DnsblResponse::WeaklyListed, "b.test", "redirector.test"),
        ]
        .map(|(response, zone, host)| {
            response.into_listing(DnsblKind::Domains, zone, host).unwrap()
        });
        assert_eq!(strongest_per_zone(&listings), &listings[1..]);
    }

    #[test]
    fn addresses_are_reversed_for_queries() {
        assert_eq!(reverse_address([192, 0, 2, 1].into()), "1.2.0.192");
        assert_eq!(reverse_address("::ffff:192.0.2.1".parse().unwrap()), "1.2.0.192");
        let six = reverse_address("2001:db8::1".parse().unwrap());
        assert!(six.starts_with("1.0.0.0.") && six.ends_with(".8.b.d.0.1.0.0.2"), "{six}");
    }
}
