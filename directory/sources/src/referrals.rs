//! Collects the referrals that searches return. Referrals are never followed: to synchronise those
//! accounts, the administrator adds the other server as a source.

use std::collections::BTreeSet;

use posthouse_net::percent;

use crate::error::sanitize_message;

/// The Active Directory partitions that contain no accounts (MS-ADTS §6.1.1.1). Every search from
/// the domain root returns referrals to them.
const SYSTEM_PARTITIONS: [&str; 3] =
    ["cn=configuration,", "dc=domaindnszones,", "dc=forestdnszones,"];
const MAX_REPORTED: usize = 20;

/// The search result references (RFC 4511 §4.5.3) seen so far, as warning messages.
#[derive(Debug, Default)]
pub(crate) struct Referrals(BTreeSet<String>);

impl Referrals {
    /// Records one reference. All of its URLs name the same subtree, so only the first is used.
    pub(crate) fn record(&mut self, urls: &[String]) {
        let warning = urls.first().and_then(|url| describe(url));
        if let Some(warning) = warning.filter(|_| self.0.len() < MAX_REPORTED) {
            self.0.insert(warning);
        }
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.0.iter().cloned().collect()
    }
}

fn describe(url: &str) -> Option<String> {
    let target = LdapUrl::parse(url);
    let lower = target.dn.to_lowercase();
    if SYSTEM_PARTITIONS.iter().any(|part| lower.starts_with(part)) {
        return None;
    }
    if target.host.is_empty() && target.dn.is_empty() {
        return None;
    }
    Some(match dn_to_domain(&target.dn) {
        Some(domain) => {
            format!(
                "{domain} is a separate directory domain: add a directory connection for it to \
                 map its users"
            )
        }
        None if target.dn.is_empty() => {
            format!(
                "part of the directory is on {}: add a directory connection for it to map its \
                 users",
                target.host
            )
        }
        None => {
            format!(
                "{} is on {}: add a directory connection for it to map its users",
                target.dn, target.host
            )
        }
    })
}

/// The host and DN of an LDAP URL (RFC 4516 §2).
struct LdapUrl {
    host: String,
    dn: String,
}

impl LdapUrl {
    fn parse(url: &str) -> Self {
        let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let dn = path.split('?').next().unwrap_or_default();
        Self { host: sanitize_message(host), dn: sanitize_message(&percent::decode(dn)) }
    }
}

/// Converts `DC=ad,DC=example,DC=test` to `ad.example.test`. Returns `None` if the DN does not name
/// a domain.
pub(crate) fn dn_to_domain(dn: &str) -> Option<String> {
    let rdns = posthouse_directory::dn::parse(dn)?.into_iter();
    let labels: Option<Vec<String>> =
        rdns.map(|rdn| (rdn.attribute == "dc").then_some(rdn.value)).collect();
    labels.map(|labels| labels.join(".").to_lowercase()).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn referrals_are_reported_except_for_system_partitions() {
        let mut referrals = Referrals::default();
        for url in [
            "ldap://ad.example.test/CN=Configuration,DC=ad,DC=example,DC=test",
            "ldap://DomainDnsZones.ad.example.test/DC=DomainDnsZones,DC=ad,DC=example,DC=test",
            "ldap://ForestDnsZones.ad.example.test/DC=ForestDnsZones,DC=ad,DC=example,DC=test",
            "ldap://child.ad.example.test/DC=child,DC=ad,DC=example,DC=test",
            "ldap://child.ad.example.test/DC=child,DC=ad,DC=example,DC=test??base",
            "ldap://od2.example.test:389/ou=K%C3%B6ln%2Cdc=example,dc=test??sub",
            "ldaps://od3.example.test",
            "",
        ] {
            referrals.record(&[url.to_owned(), "ldap://another".to_owned()]);
        }
        let want = [
            "child.ad.example.test is a separate directory domain: add a directory connection \
             for it to map its users",
            "ou=Köln,dc=example,dc=test is on od2.example.test:389: add a directory connection \
             for it to map its users",
            "part of the directory is on od3.example.test: add a directory connection for it to \
             map its users",
        ];
        assert_eq!(referrals.warnings(), want);
    }

    #[test]
    fn domain_is_derived_from_dc_components() {
        assert_eq!(dn_to_domain("DC=AD,DC=example,DC=test").as_deref(), Some("ad.example.test"));
        assert_eq!(dn_to_domain(r"DC = a\2Db; DC=test").as_deref(), Some("a-b.test"));
        assert_eq!(dn_to_domain("O=x"), None);
        assert_eq!(dn_to_domain(""), None);
    }
}
