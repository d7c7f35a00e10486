//! Collects the referrals that searches return. Referrals are never followed: to synchronise those
//! accounts, the administrator adds the other server as a source.

use std::collections::BTreeSet;

use crate::error::short;

/// The Active Directory partitions that contain no accounts (MS-ADTS §6.1.1.1). Every search from
/// the domain root returns referrals to them.
const HOLD_NOBODY: [&str; 3] = ["cn=configuration,", "dc=domaindnszones,", "dc=forestdnszones,"];
const MAX_TOLD: usize = 20;

/// The search result references (RFC 4511 §4.5.3) seen so far, as warning messages.
#[derive(Debug, Default)]
pub(crate) struct Elsewhere(BTreeSet<String>);

impl Elsewhere {
    /// Records one reference. All of its URLs name the same subtree, so only the first is used.
    pub(crate) fn met(&mut self, addresses: &[String]) {
        let told = addresses.first().and_then(|address| sentence(address));
        if let Some(told) = told.filter(|_| self.0.len() < MAX_TOLD) {
            self.0.insert(told);
        }
    }

    pub(crate) fn told(&self) -> Vec<String> {
        self.0.iter().cloned().collect()
    }
}

fn sentence(address: &str) -> Option<String> {
    let place = Place::of(address);
    let lower = place.dn.to_lowercase();
    if HOLD_NOBODY.iter().any(|part| lower.starts_with(part)) {
        return None;
    }
    if place.host.is_empty() && place.dn.is_empty() {
        return None;
    }
    Some(match domain_of(&place.dn) {
        Some(domain) => {
            format!("{domain} is a domain of its own: add it as a source to have its people")
        }
        None if place.dn.is_empty() => {
            format!(
                "a part of the directory is at {}: add that as a source to have its people",
                place.host
            )
        }
        None => {
            format!("{} is at {}: add that as a source to have its people", place.dn, place.host)
        }
    })
}

/// The host and DN of an LDAP URL (RFC 4516 §2).
struct Place {
    host: String,
    dn: String,
}

impl Place {
    fn of(address: &str) -> Self {
        let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let dn = path.split('?').next().unwrap_or_default();
        Self { host: short(host), dn: short(&decoded(dn)) }
    }
}

fn decoded(text: &str) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((&first, after)) = rest.split_first() {
        let digits = after.first_chunk::<2>().and_then(|two| std::str::from_utf8(two).ok());
        let byte = digits.filter(|_| first == b'%').and_then(|d| u8::from_str_radix(d, 16).ok());
        bytes.push(byte.unwrap_or(first));
        rest = after.get(if byte.is_some() { 2 } else { 0 }..).unwrap_or_default();
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Converts `DC=ad,DC=example,DC=test` to `ad.example.test`. Returns `None` if the DN does not name
/// a domain.
pub(crate) fn domain_of(dn: &str) -> Option<String> {
    let labels: Option<Vec<&str>> = dn
        .split(',')
        .map(|part| part.trim().split_once('=').filter(|(k, _)| k.eq_ignore_ascii_case("dc")))
        .map(|part| part.map(|(_, label)| label))
        .collect();
    labels.map(|labels| labels.join(".").to_lowercase()).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_domains_are_named_and_what_holds_nobody_is_not() {
        let mut met = Elsewhere::default();
        for address in [
            "ldap://ad.example.test/CN=Configuration,DC=ad,DC=example,DC=test",
            "ldap://DomainDnsZones.ad.example.test/DC=DomainDnsZones,DC=ad,DC=example,DC=test",
            "ldap://ForestDnsZones.ad.example.test/DC=ForestDnsZones,DC=ad,DC=example,DC=test",
            "ldap://child.ad.example.test/DC=child,DC=ad,DC=example,DC=test",
            "ldap://child.ad.example.test/DC=child,DC=ad,DC=example,DC=test??base",
            "ldap://od2.example.test:389/ou=K%C3%B6ln%2Cdc=example,dc=test??sub",
            "ldaps://od3.example.test",
            "",
        ] {
            met.met(&[address.to_owned(), "ldap://another".to_owned()]);
        }
        let want = [
            "a part of the directory is at od3.example.test: add that as a source to have its people",
            "child.ad.example.test is a domain of its own: add it as a source to have its people",
            "ou=Köln,dc=example,dc=test is at od2.example.test:389: add that as a source to have its people",
        ];
        assert_eq!(met.told(), want);
    }

    #[test]
    fn the_domain_is_that_of_the_base() {
        assert_eq!(domain_of("DC=AD,DC=example,DC=test").as_deref(), Some("ad.example.test"));
        assert_eq!(domain_of("O=x"), None);
        assert_eq!(domain_of(""), None);
    }
}
