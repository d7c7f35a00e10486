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
use tokio::time::{Instant, timeout_at};

/// How long the result of a health check remains valid.
const TESTED: Duration = Duration::from_secs(3600);
/// Maximum number of link hosts that are looked up.
const MAX_HOSTS: usize = 20;

/// The kind of entry that a DNSBL contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Of {
    /// Client IP addresses.
    Addresses,
    /// Domains that links point to.
    Domains,
}

impl Of {
    /// Returns the test entry that every list must contain, and the one that no list may contain.
    const fn tests(self) -> (&'static str, &'static str) {
        match self {
            Self::Addresses => ("2.0.0.127", "1.0.0.127"),
            Self::Domains => ("test", "invalid"),
        }
    }
}

/// The result of a DNSBL lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Listed,
    NotListed,
    /// An error code, an unexpected address, or no response.
    Nothing,
}

/// The reason why a list is currently ignored, or `None` if it is healthy.
type Health = Option<String>;

/// Queries DNSBLs and caches the health of each.
#[derive(Default)]
pub struct Lists(Mutex<HashMap<String, (Instant, Health)>>);

impl Lists {
    /// Returns the zones that list the client's address.
    pub async fn address(
        &self,
        dns: &TokioResolver,
        zones: &[String],
        client: IpAddr,
        until: Instant,
    ) -> Vec<String> {
        let name = reversed(client);
        let asked = zones.iter().map(|zone| self.ask(dns, Of::Addresses, zone, &name, until));
        let answers = join_all(asked).await;
        let listed = zones.iter().zip(answers).filter(|(_, listed)| *listed);
        listed.map(|(zone, _)| zone.clone()).collect()
    }

    /// Returns the link hosts that at least one of the zones lists.
    pub async fn hosts(
        &self,
        dns: &TokioResolver,
        zones: &[String],
        hosts: &[String],
        until: Instant,
    ) -> Vec<String> {
        let pairs: Vec<_> = zones
            .iter()
            .flat_map(|zone| hosts.iter().take(MAX_HOSTS).map(move |host| (zone, host)))
            .collect();
        let asked = pairs.iter().map(|(zone, host)| self.ask(dns, Of::Domains, zone, host, until));
        let answers = join_all(asked).await;
        let listed = pairs.into_iter().zip(answers).filter(|(_, listed)| *listed);
        let mut found: Vec<String> = listed.map(|((_, host), _)| host.clone()).collect();
        found.dedup();
        found
    }

    async fn ask(
        &self,
        dns: &TokioResolver,
        of: Of,
        zone: &str,
        name: &str,
        until: Instant,
    ) -> bool {
        let known = self.0.lock().get(zone).cloned();
        let works = match known {
            Some((at, health)) if at.elapsed() < TESTED => health.is_none(),
            _ => self.test(dns, of, zone, until).await,
        };
        works && lookup(dns, name, zone, until).await == Answer::Listed
    }

    async fn test(&self, dns: &TokioResolver, of: Of, zone: &str, until: Instant) -> bool {
        let (has, has_not) = of.tests();
        let health = match lookup(dns, has_not, zone, until).await {
            Answer::Listed => {
                Some("it lists what no list has: it was given up, or lists everybody")
            }
            Answer::Nothing => {
                Some("it does not answer this server: it may want a key, or no public resolver")
            }
            Answer::NotListed => match (of, lookup(dns, has, zone, until).await) {
                (Of::Addresses, Answer::NotListed | Answer::Nothing) => {
                    Some("it does not have what every list has")
                }
                _ => None,
            },
        };
        if Instant::now() >= until {
            // The deadline has passed, so the result is inconclusive and is not cached.
            return false;
        }
        if let Some(why) = health {
            tracing::warn!(target: "warning", list = zone, why, "a DNS list is not used");
        }
        let health = health.map(str::to_owned);
        let works = health.is_none();
        self.0.lock().insert(zone.to_owned(), (Instant::now(), health));
        works
    }

    /// Returns the zones that failed their health check, each with the reason.
    pub fn problems(&self) -> Vec<(String, String)> {
        let known = self.0.lock();
        known.iter().filter_map(|(zone, (_, why))| Some((zone.clone(), why.clone()?))).collect()
    }
}

async fn lookup(dns: &TokioResolver, name: &str, zone: &str, until: Instant) -> Answer {
    let Ok(name) = Name::from_ascii(format!("{name}.{zone}.")) else { return Answer::Nothing };
    match timeout_at(until, dns.lookup(name, RecordType::A)).await {
        Ok(Ok(found)) => {
            let codes = found.answers().iter().filter_map(|record| match &record.data {
                RData::A(address) => Some(address.0),
                _ => None,
            });
            read(codes)
        }
        Ok(Err(error)) if error.is_no_records_found() => Answer::NotListed,
        _ => Answer::Nothing,
    }
}

/// Interprets the return codes of a lookup. Only the codes that lists use for listings count as
/// hits.
fn read(codes: impl Iterator<Item = Ipv4Addr>) -> Answer {
    let is_hit = |code: Ipv4Addr| {
        let [a, b, _, d] = code.octets();
        a == 127 && b == 0 && d != 255 && code != Ipv4Addr::LOCALHOST
    };
    if codes.into_iter().any(is_hit) { Answer::Listed } else { Answer::Nothing }
}

/// Returns the address in the reversed form that DNSBL queries use.
pub fn reversed(address: IpAddr) -> String {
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
    fn only_codes_of_hits_count() {
        for (code, hit) in [
            ([127, 0, 0, 2], true),
            ([127, 0, 0, 11], true),
            ([127, 0, 1, 2], true),
            ([127, 0, 0, 1], false),
            ([127, 0, 1, 255], false),
            ([127, 255, 255, 254], false),
            ([192, 0, 2, 1], false),
        ] {
            let answer = read([Ipv4Addr::from(code)].into_iter());
            assert_eq!(answer == Answer::Listed, hit, "{code:?}");
        }
    }

    #[test]
    fn addresses_are_asked_for_backwards() {
        assert_eq!(reversed([192, 0, 2, 1].into()), "1.2.0.192");
        assert_eq!(reversed("::ffff:192.0.2.1".parse().unwrap()), "1.2.0.192");
        let six = reversed("2001:db8::1".parse().unwrap());
        assert!(six.starts_with("1.0.0.0.") && six.ends_with(".8.b.d.0.1.0.0.2"), "{six}");
    }
}
