//! DNS block lists (DNSBLs, RFC 5782) of IP addresses and domains that send spam.
//!
//! A list is used only while it passes an hourly health check, which queries one entry that must be
//! listed and one that must not. Some defunct lists report every address as listed, and many lists
//! refuse a query with a return code that resembles a hit.

mod return_codes;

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
use posthouse_directory::{Directory, key, name, parse_hosts};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout_at};
use utoipa::ToSchema;

use crate::{spam_score::ScoringConfig, spamhaus};
use return_codes::{Answer, Operator};

/// How long a successful health check remains valid.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// A failed check is repeated sooner, because a short outage of the resolver also fails it.
const HEALTH_RETRY_INTERVAL: Duration = Duration::from_secs(300);

/// The kind of entry that a DNSBL contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum DnsblKind {
    /// Client IP addresses.
    Addresses,
    /// Domains of senders and of links.
    Domains,
}

/// An entry that a list contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listing {
    pub kind: DnsblKind,
    pub zone: String,
    /// The client's address, or the first of the domains with the strongest listing.
    pub entry: String,
    /// Whether the list reports a domain that also occurs in legitimate mail.
    pub is_weak: bool,
}

/// Returns the name of a list without the access key, which is a label in front of a name such as
/// `zen.spamhaus.org`.
pub fn public_name(zone: &str) -> &str {
    if spamhaus::is_dqs_zone(zone) {
        return spamhaus::without_key(zone);
    }
    let has_key = zone.matches('.').count() >= 3;
    zone.split_once('.').filter(|_| has_key).map_or(zone, |(_, name)| name)
}

/// Returns the registrable domain of a host in the form that domain lists use. An IP address has
/// none, and domain lists answer it with an error.
pub fn listable_domain(host: &str) -> Option<String> {
    let host = host.trim().trim_end_matches('.').to_lowercase();
    name::domain(psl::domain_str(&host)?).filter(|domain| {
        domain.rsplit('.').next().is_some_and(|top| top.starts_with(char::is_alphabetic))
    })
}

/// Returns whether a domain list may be asked about senders. SURBL is meant for links only.
pub fn covers_senders(zone: &str) -> bool {
    Operator::of(zone) != Operator::Surbl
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
}

/// The queries to one list for one message.
#[derive(Clone, Copy)]
struct ListQuery<'a> {
    dns: &'a TokioResolver,
    kind: DnsblKind,
    zone: &'a str,
    deadline: Instant,
}

impl ListQuery<'_> {
    async fn lookup(self, entry: &str) -> Answer {
        self.lookup_with_codes(entry).await.0
    }

    async fn lookup_with_codes(self, entry: &str) -> (Answer, Vec<Ipv4Addr>) {
        let Ok(name) = Name::from_ascii(format!("{entry}.{}.", self.zone)) else {
            return (Answer::Unavailable, Vec::new());
        };
        match timeout_at(self.deadline, self.dns.lookup(name, RecordType::A)).await {
            Ok(Ok(found)) => {
                let codes = found.answers().iter().filter_map(|record| match &record.data {
                    RData::A(address) => Some(address.0),
                    _ => None,
                });
                let codes: Vec<Ipv4Addr> = codes.collect();
                (return_codes::classify(self.kind, self.zone, codes.iter().copied()), codes)
            }
            Ok(Err(error)) if error.is_no_records_found() => (Answer::NotListed, Vec::new()),
            _ => (Answer::Unavailable, Vec::new()),
        }
    }

    /// Looks up the test entry that no list may contain.
    async fn lookup_unlisted(self) -> (Answer, Vec<Ipv4Addr>) {
        let entry = match self.kind {
            DnsblKind::Addresses => "1.0.0.127",
            DnsblKind::Domains => "invalid",
        };
        self.lookup_with_codes(entry).await
    }

    /// Many domain lists have no test entry, so only the Spamhaus DBL must show one. Through some
    /// public resolvers, it lists nothing and reports no error.
    async fn lists_test_entry(self) -> bool {
        let is_dbl = Operator::of(self.zone) == Operator::Spamhaus
            && self.zone.split('.').any(|label| label == "dbl");
        match self.kind {
            DnsblKind::Addresses => self.lookup("2.0.0.127").await.is_listed(),
            DnsblKind::Domains if is_dbl => {
                self.lookup("test").await.is_listed()
                    || self.lookup("dbltest.com").await.is_listed()
            }
            DnsblKind::Domains => true,
        }
    }

    async fn problem(self) -> Option<&'static str> {
        let (answer, codes) = self.lookup_unlisted().await;
        match answer {
            Answer::Listed | Answer::ListedByPolicy | Answer::WeaklyListed => Some(
                "it lists the test entry that must never be listed, so it may have been shut down",
            ),
            Answer::Invalid => Some(return_codes::explain_invalid(self.zone, &codes)),
            Answer::Unavailable => Some(
                "it does not answer queries from this server; it may require an access key or \
                 block public resolvers",
            ),
            Answer::NotListed => (!self.lists_test_entry().await)
                .then_some("it does not list the standard test entry"),
        }
    }

    fn listing(self, entry: String, answer: Answer) -> Listing {
        let is_weak = answer == Answer::WeaklyListed;
        Listing { kind: self.kind, zone: self.zone.to_owned(), entry, is_weak }
    }
}

/// The reason why a list is currently ignored, or `None` if it is healthy.
type DnsblProblem = Option<String>;

/// Queries DNSBLs and caches the health of each.
#[derive(Default)]
pub struct DnsblClient(Mutex<HashMap<String, (Instant, DnsblProblem)>>);

impl DnsblClient {
    /// Returns the listings of an address that connects to other servers itself.
    pub async fn check_address(
        &self,
        dns: &TokioResolver,
        zones: &[String],
        client: IpAddr,
        deadline: Instant,
    ) -> Vec<Listing> {
        self.address_listings(dns, zones, client, deadline, Answer::ListedByPolicy).await
    }

    /// Returns the listings of an address in a Received field. Policy listings are left out, because
    /// the address may be that of a user who has properly sent through a server.
    pub async fn check_earlier_hop(
        &self,
        dns: &TokioResolver,
        zones: &[String],
        client: IpAddr,
        deadline: Instant,
    ) -> Vec<Listing> {
        self.address_listings(dns, zones, client, deadline, Answer::Listed).await
    }

    async fn address_listings(
        &self,
        dns: &TokioResolver,
        zones: &[String],
        client: IpAddr,
        deadline: Instant,
        weakest: Answer,
    ) -> Vec<Listing> {
        let entries = &[reverse_address(client)];
        let mut queries = Vec::new();
        for zone in zones {
            let list = ListQuery { dns, kind: DnsblKind::Addresses, zone, deadline };
            queries.push(async move {
                let (_, answer) = self.strongest(list, entries).await?;
                (answer >= weakest).then(|| list.listing(client.to_string(), answer))
            });
        }
        join_all(queries).await.into_iter().flatten().collect()
    }

    /// Returns the first of the strongest listings of these domains.
    pub async fn check_domains(
        &self,
        dns: &TokioResolver,
        zone: &str,
        domains: &[String],
        deadline: Instant,
    ) -> Option<Listing> {
        let list = ListQuery { dns, kind: DnsblKind::Domains, zone, deadline };
        let (domain, answer) = self.strongest(list, domains).await?;
        Some(list.listing(domain, answer))
    }

    /// Returns the first entry with the strongest listing, so that a weak one hides no other.
    async fn strongest(&self, list: ListQuery<'_>, entries: &[String]) -> Option<(String, Answer)> {
        if entries.is_empty() || !self.is_healthy(list).await {
            return None;
        }
        let lookups: Vec<_> = entries.iter().map(|entry| list.lookup(entry)).collect();
        let answers = join_all(lookups).await;
        if answers.contains(&Answer::Invalid) {
            // The health check decides about the list, because a sender chooses the entries.
            self.check_health(list).await;
        }
        let strongest = answers.iter().copied().filter(|answer| answer.is_listed()).max()?;
        let entry = entries.get(answers.iter().position(|answer| *answer == strongest)?)?;
        // Since the last health check, the list or a resolver may have begun to list everything.
        let (control, _) = list.lookup_unlisted().await;
        if control.is_listed() || control == Answer::Invalid {
            self.check_health(list).await;
            return None;
        }
        Some((entry.clone(), strongest))
    }

    /// Returns whether a list passes its health check, which is run if it is due.
    pub async fn is_working(
        &self,
        dns: &TokioResolver,
        kind: DnsblKind,
        zone: &str,
        deadline: Instant,
    ) -> bool {
        self.is_healthy(ListQuery { dns, kind, zone, deadline }).await
    }

    async fn is_healthy(&self, list: ListQuery<'_>) -> bool {
        let cached = self.0.lock().get(list.zone).cloned();
        match cached {
            Some((at, None)) if at.elapsed() < HEALTH_CHECK_INTERVAL => true,
            Some((at, Some(_))) if at.elapsed() < HEALTH_RETRY_INTERVAL => false,
            _ => self.check_health(list).await,
        }
    }

    async fn check_health(&self, list: ListQuery<'_>) -> bool {
        let problem = list.problem().await;
        if Instant::now() >= list.deadline {
            // The deadline has passed, so the result is inconclusive and is not cached.
            return false;
        }
        if let Some(why) = problem {
            tracing::warn!(target: "warning", list = public_name(list.zone), why, "DNSBL failed its health check and is not in use");
        }
        self.0.lock().insert(list.zone.to_owned(), (Instant::now(), problem.map(str::to_owned)));
        problem.is_none()
    }

    /// Returns the public names of the lists that failed their health check, each with the reason.
    /// A list that was removed or disabled, or has a new key, is no longer checked and is left out.
    pub fn problems(&self, directory: &Directory) -> Vec<(String, String)> {
        let scoring = ScoringConfig::load(directory).unwrap_or_default();
        let enabled = DnsblKind::ALL.map(|kind| scoring.enabled_zones(directory, kind)).concat();
        let cached = self.0.lock();
        cached
            .iter()
            .filter(|(zone, _)| enabled.contains(*zone))
            .filter_map(|(zone, (_, reason))| Some((public_name(zone).to_owned(), reason.clone()?)))
            .collect()
    }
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
    fn hosts_are_reduced_to_registrable_domains() {
        for (host, expected) in [
            ("WWW.Shop.co.uk.", Some("shop.co.uk")),
            ("a_b.b\u{fc}cher.test", Some("xn--bcher-kva.test")),
            ("192.0.2.9", None),
            ("[192.0.2.9]", None),
            ("localhost", None),
        ] {
            assert_eq!(listable_domain(host).as_deref(), expected, "{host}");
        }
    }

    #[test]
    fn addresses_are_reversed_for_queries() {
        assert_eq!(reverse_address([192, 0, 2, 1].into()), "1.2.0.192");
        assert_eq!(reverse_address("::ffff:192.0.2.1".parse().unwrap()), "1.2.0.192");
        let six = reverse_address("2001:db8::1".parse().unwrap());
        assert!(six.starts_with("1.0.0.0.") && six.ends_with(".8.b.d.0.1.0.0.2"), "{six}");
    }
}
