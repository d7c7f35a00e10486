//! DNS lists (RFC 5782) of addresses and domains that send spam.
//!
//! A list counts only while it works: every hour it is asked for what it must have and what it must not have. Some that were given up list
//! everybody, and many answer "ask me otherwise" with a code that looks like a hit.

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

/// How long it counts that a list works, or does not.
const TESTED: Duration = Duration::from_secs(3600);
/// Most hosts of links that are asked for.
const MAX_HOSTS: usize = 20;

/// What a list is of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Of {
    /// Addresses of clients.
    Addresses,
    /// Domains that links lead to.
    Domains,
}

impl Of {
    /// What every list has, and what none has.
    const fn tests(self) -> (&'static str, &'static str) {
        match self {
            Self::Addresses => ("2.0.0.127", "1.0.0.127"),
            Self::Domains => ("test", "invalid"),
        }
    }
}

/// What an answer says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Listed,
    NotListed,
    /// Codes of errors, other addresses, or silence.
    Nothing,
}

/// Why a list is not believed at the moment; `None`: it works.
type Health = Option<String>;

/// What is known of the lists.
#[derive(Default)]
pub struct Lists(Mutex<HashMap<String, (Instant, Health)>>);

impl Lists {
    /// Which of the lists have an address.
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

    /// Which hosts of links are on one of the lists.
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
            // too late to tell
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

    /// Lists that do not work, and why.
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

/// Only codes that lists use for hits count.
fn read(codes: impl Iterator<Item = Ipv4Addr>) -> Answer {
    let is_hit = |code: Ipv4Addr| {
        let [a, b, _, d] = code.octets();
        a == 127 && b == 0 && d != 255 && code != Ipv4Addr::LOCALHOST
    };
    if codes.into_iter().any(is_hit) { Answer::Listed } else { Answer::Nothing }
}

/// An address as lists want it.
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
