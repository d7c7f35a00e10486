//! Access rules: which users may use a service from which networks. This module defines and
//! evaluates the [`AccessRule`] documents.

use std::{net::IpAddr, sync::Arc};

use ipnet::IpNet;
use posthouse_directory::{
    AccountId, Document, DocumentSpace, network_group_names, parse_networks,
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::disabled_services::check_mailbox;
use crate::{AuthError, DisabledServices, Service, directory_access::DirectoryAccess};

/// A rule that restricts services to certain networks, for one group or for all users.
///
/// Among the rules for a service, those for the user's groups take precedence: if any exists, the
/// rules for all users are ignored. The client address must be in a network of one of the effective
/// rules. If no rule applies, every address is allowed. The rules of a disabled group grant
/// nothing, but their restrictions stay in force.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AccessRule {
    /// The display name.
    pub name: String,
    /// The services, by [`Service::keyword`]. An empty list means all services.
    pub services: Vec<String>,
    /// The group whose members, including nested ones, the rule applies to. `None` means all users.
    pub group: Option<Uuid>,
    /// The networks from which the services may be used: addresses with an optional prefix length,
    /// and network groups such as `@office`. An empty list allows no address.
    pub networks: Vec<String>,
    /// Whether the rule is temporarily disabled.
    pub disabled: bool,
}

impl Document for AccessRule {
    const SPACE: DocumentSpace = DocumentSpace::AccessRule;
    type Key = Uuid;
}

/// The maximum number of networks in one rule.
const MAX_NETWORKS: usize = 256;

impl AccessRule {
    /// Validates the rule. Returns the name of the invalid field and a message, or `None` if the
    /// rule is valid.
    pub fn problem(&self) -> Option<(&'static str, String)> {
        if self.name.trim().is_empty() || self.name.len() > 200 {
            return Some(("name", "the rule name must be 1 to 200 bytes long".to_owned()));
        }
        if let Some(word) = self.services.iter().find(|word| Service::from_keyword(word).is_none())
        {
            return Some(("services", format!("there is no service {word:?}")));
        }
        if self.networks.len() > MAX_NETWORKS {
            return Some(("networks", format!("a rule can have at most {MAX_NETWORKS} networks")));
        }
        let is_named = |text: &str| {
            text.starts_with('@') && network_group_names(text).is_ok_and(|n| n.len() == 1)
        };
        let bad =
            self.networks.iter().find(|text| !is_named(text) && Network::parse(text).is_none());
        bad.map(|text| {
            (
                "networks",
                format!("{text:?} is not a valid network; use a form such as 192.0.2.0/24"),
            )
        })
    }

    fn applies_to(&self, service: Service) -> bool {
        self.lists_service(service) || (!self.disabled && self.services.is_empty())
    }

    fn lists_service(&self, service: Service) -> bool {
        !self.disabled && self.services.iter().any(|word| word == service.keyword())
    }
}

/// An address range such as `192.0.2.0/24`, or a single address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network(IpNet);

impl Network {
    /// Parses exactly one network in the syntax of [`posthouse_directory::networks`].
    pub fn parse(text: &str) -> Option<Self> {
        match parse_networks(text).ok()?.as_slice() {
            [network] => Some(Self(*network)),
            _ => None,
        }
    }

    /// Returns whether the network contains `address`. An IPv4-mapped IPv6 address is treated as
    /// IPv4.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
    }
}

/// The source documents of the access rules: the rules themselves and the named network groups.
type RuleDocuments = [Vec<(Vec<u8>, Arc<str>)>; 2];

/// Returns the current source documents of the access rules.
pub(crate) fn documents(directory: &dyn DirectoryAccess) -> RuleDocuments {
    [DocumentSpace::AccessRule, DocumentSpace::Networks]
        .map(|space| directory.documents(space, &[]))
}

/// The parsed access rules with their resolved networks.
#[derive(Default)]
pub(crate) struct AccessRules {
    /// The source documents, which are compared by pointer to detect changes. Holding them prevents
    /// their addresses from being reused.
    documents: RuleDocuments,
    rules: Vec<(AccessRule, Vec<Network>)>,
}

impl AccessRules {
    /// Returns whether the rules were parsed from exactly these documents.
    pub(crate) fn is_current(&self, documents: &RuleDocuments) -> bool {
        self.documents.iter().zip(documents).all(|(known, now)| {
            known.len() == now.len()
                && known.iter().zip(now).all(|(one, other)| Arc::ptr_eq(&one.1, &other.1))
        })
    }

    pub(crate) fn load(directory: &dyn DirectoryAccess, documents: RuleDocuments) -> Self {
        let parse_rule = |(key, text): &(Vec<u8>, Arc<str>)| {
            // An unreadable rule is replaced by the default rule, which admits nobody.
            let rule: AccessRule =
                directory.decode(AccessRule::SPACE, key, text).unwrap_or_default();
            let plain = rule.networks.iter().map(|text| directory.expand_network_groups(text));
            let networks = plain.flat_map(|list| parse_networks(&list).unwrap_or_default());
            let networks = networks.map(Network).collect();
            (rule, networks)
        };
        let rules = documents[0].iter().map(parse_rule).collect();
        Self { documents, rules }
    }

    /// Checks whether an account may use a service from an address.
    pub(crate) fn check(
        &self,
        directory: &dyn DirectoryAccess,
        account: AccountId,
        service: Service,
        address: IpAddr,
    ) -> Result<(), AuthError> {
        DisabledServices::of(directory, account).check(service)?;
        check_mailbox(directory, account, service)?;
        let by = |service| self.check_service(directory, account, service, address);
        if !matches!(service, Service::Jmap | Service::ActiveSync | Service::Ews) {
            return by(service);
        }
        let has_own_rule = |groups: fn(&dyn DirectoryAccess, AccountId) -> Vec<AccountId>| {
            let is_in = |group| groups(directory, account).contains(&AccountId(group));
            self.rules
                .iter()
                .any(|(rule, _)| rule.lists_service(service) && rule.group.is_none_or(is_in))
        };
        // `memberships` includes disabled groups, because their rules grant nothing but still
        // restrict.
        if has_own_rule(|directory, account| directory.memberships(account)) {
            by(service)?;
        }
        // Without a rule that names the service, the IMAP and DAV rules apply, so that existing
        // restrictions on mail and calendars also cover JMAP, ActiveSync and EWS.
        if !has_own_rule(|directory, account| directory.groups(account)) {
            by(Service::Imap)?;
            by(Service::Dav)?;
        }
        // The web UI uses JMAP, so a user who is denied the web UI is also denied JMAP.
        if service == Service::Jmap { by(Service::Http) } else { Ok(()) }
    }

    fn check_service(
        &self,
        directory: &dyn DirectoryAccess,
        account: AccountId,
        service: Service,
        address: IpAddr,
    ) -> Result<(), AuthError> {
        let relevant: Vec<_> =
            self.rules.iter().filter(|(rule, _)| rule.applies_to(service)).collect();
        if relevant.is_empty() {
            return Ok(());
        }
        let (groups, all) = (directory.groups(account), directory.memberships(account));
        evaluate(&relevant, &groups, service, address)?;
        if all.len() > groups.len() { evaluate(&relevant, &all, service, address) } else { Ok(()) }
    }
}

/// Evaluates the rules for a service for a user who is a member of `groups`.
fn evaluate(
    relevant: &[&(AccessRule, Vec<Network>)],
    groups: &[AccountId],
    service: Service,
    address: IpAddr,
) -> Result<(), AuthError> {
    let is_member =
        |rule: &AccessRule| rule.group.is_some_and(|group| groups.contains(&AccountId(group)));
    let mut effective: Vec<_> = relevant.iter().filter(|(rule, _)| is_member(rule)).collect();
    if effective.is_empty() {
        effective = relevant.iter().filter(|(rule, _)| rule.group.is_none()).collect();
    }
    let mut networks = effective.iter().flat_map(|(_, networks)| networks);
    if effective.is_empty() || networks.any(|network| network.contains(address)) {
        return Ok(());
    }
    let names: Vec<_> = effective.iter().map(|(rule, _)| format!("{:?}", rule.name)).collect();
    Err(AuthError::NotAllowedHere(format!(
        "{} is not allowed from {address} by the access rules: {}",
        service.title(),
        names.join(", ")
    )))
}

#[cfg(test)]
mod tests {
    use posthouse_directory::{Actor, Change, new_id};

    use super::*;
    use crate::fake::MemoryDirectory;

    #[test]
    fn networks_are_parsed_and_matched() {
        for (text, address, inside) in [
            ("192.0.2.0/24", "192.0.2.255", Some(true)),
            ("192.0.2.77/24", "192.0.2.1", Some(true)),
            ("192.0.2.0/24", "192.0.3.0", Some(false)),
            ("192.0.2.1", "192.0.2.1", Some(true)),
            ("192.0.2.1", "192.0.2.2", Some(false)),
            ("0.0.0.0/0", "255.1.2.3", Some(true)),
            ("0.0.0.0/0", "2001:db8::1", Some(false)),
            ("::/0", "2001:db8::1", Some(true)),
            ("::/0", "192.0.2.1", Some(false)),
            ("2001:db8::/32", "2001:db8:ffff::1", Some(true)),
            ("2001:db8::/32", "2001:db9::1", Some(false)),
            ("192.0.2.0/24", "::ffff:192.0.2.9", Some(true)),
            ("192.0.2.0/33", "192.0.2.0", None),
            ("192.0.2.0/", "192.0.2.0", None),
            ("192.0.2.0/+8", "192.0.2.0", None),
            ("office", "192.0.2.0", None),
            ("192.0.2.0, 10.0.0.0/8", "192.0.2.0", None),
            ("", "192.0.2.0", None),
        ] {
            let network = Network::parse(text);
            let got = network.map(|network| network.contains(address.parse().unwrap()));
            assert_eq!(got, inside, "{text} {address}");
        }
    }

    #[tokio::test]
    async fn disabled_service_is_denied_only_to_its_user() {
        let fake = MemoryDirectory::new();
        let [anna, ben] = [AccountId(new_id()), AccountId(new_id())];
        let address = "192.0.2.1".parse().unwrap();
        let denied = |user| -> Vec<Service> {
            let rules = AccessRules::default();
            let all = Service::ALL.iter().copied();
            all.filter(|service| rules.check(&*fake, user, *service, address).is_err()).collect()
        };
        for &service in Service::ALL {
            let mut disabled = DisabledServices::default();
            disabled.set_enabled(service, false);
            fake.change(Actor::System("test".into()), disabled.put(anna)).await.unwrap();
            assert_eq!((denied(anna), denied(ben)), (vec![service], Vec::new()));
        }
        let key = (DocumentSpace::DisabledServices, anna.0.as_bytes().to_vec());
        fake.documents.lock().insert(key, "{".into());
        assert_eq!(denied(anna), Service::ALL);
    }

    #[tokio::test]
    async fn group_rules_take_precedence_over_global_rules() {
        let fake = MemoryDirectory::new();
        let [traveller, clerk] = [AccountId(new_id()), AccountId(new_id())];
        let group = new_id();
        fake.groups.lock().insert(traveller, vec![AccountId(group)]);
        let rule = |services: &[&str], group, networks: &[&str], disabled| AccessRule {
            name: "r".to_owned(),
            services: services.iter().map(|s| (*s).to_owned()).collect(),
            group,
            networks: networks.iter().map(|s| (*s).to_owned()).collect(),
            disabled,
        };
        let office = rule(&["imap", "pop3"], None, &["10.0.0.0/8"], false);
        let roads = rule(&["imap"], Some(group), &["0.0.0.0/0", "::/0"], false);
        let nobody = rule(&["ldap"], None, &[], false);
        let off = rule(&[], None, &[], true);
        assert_eq!(office.problem(), None);
        assert_eq!(rule(&["gopher"], None, &[], false).problem().map(|p| p.0), Some("services"));
        assert_eq!(rule(&[], None, &["x"], false).problem().map(|p| p.0), Some("networks"));
        for (number, rule) in [office, roads, nobody, off].iter().enumerate() {
            let change = Change::PutDocument {
                space: DocumentSpace::AccessRule,
                key: vec![number as u8; 16],
                value: Some(serde_json::to_string(rule).unwrap()),
            };
            fake.change(Actor::System("test".into()), change).await.unwrap();
        }
        use Service::{ActiveSync, Ews, Http, Imap, Jmap, Ldap, Pop3};
        let now = || AccessRules::load(&*fake, documents(&*fake));
        for (account, service, address, allowed) in [
            (clerk, Imap, "10.1.2.3", true),
            (clerk, Imap, "192.0.2.1", false),
            (clerk, Pop3, "192.0.2.1", false),
            (traveller, Imap, "192.0.2.1", true),
            (traveller, Imap, "2001:db8::1", true),
            (traveller, Pop3, "192.0.2.1", false),
            (clerk, Http, "192.0.2.1", true),
            (clerk, Ldap, "10.1.2.3", false),
            (clerk, Jmap, "10.1.2.3", true),
            (clerk, Jmap, "192.0.2.1", false),
            (traveller, Jmap, "192.0.2.1", true),
            (clerk, ActiveSync, "10.1.2.3", true),
            (clerk, ActiveSync, "192.0.2.1", false),
            (traveller, ActiveSync, "192.0.2.1", true),
            (clerk, Ews, "192.0.2.1", false),
            (traveller, Ews, "192.0.2.1", true),
        ] {
            let got = now().check(&*fake, account, service, address.parse().unwrap());
            assert_eq!(got.is_ok(), allowed, "{service:?} {address}: {got:?}");
        }
        // Named network groups resolve to their current contents.
        let named = rule(&["smtp"], None, &["@office", "10.0.0.1"], false);
        assert_eq!(named.problem(), None);
        assert_eq!(rule(&[], None, &["@a, @b"], false).problem().map(|p| p.0), Some("networks"));
        let office = (DocumentSpace::Networks, b"office".to_vec());
        fake.documents.lock().insert(office.clone(), "192.0.2.0/24, 198.51.100.1".into());
        let key = (DocumentSpace::AccessRule, vec![7; 16]);
        fake.documents.lock().insert(key, serde_json::to_string(&named).unwrap().into());
        let sends = |from: &str| {
            now().check(&*fake, clerk, Service::Submission, from.parse().unwrap()).is_ok()
        };
        let all = ["192.0.2.7", "198.51.100.1", "10.0.0.1", "203.0.113.1"];
        assert_eq!(all.map(sends), [true, true, true, false]);
        let before = now();
        fake.documents.lock().insert(office, "203.0.113.0/24".into());
        assert!(!before.is_current(&documents(&*fake)), "another office is seen at once");
        assert_eq!(all.map(sends), [false, false, true, true]);
        // The rules of a disabled group grant nothing but still restrict.
        let home = AccountId(new_id());
        let locked = rule(&["pop3"], Some(home.0), &[], false);
        let change = Change::PutDocument {
            space: DocumentSpace::AccessRule,
            key: vec![5; 16],
            value: Some(serde_json::to_string(&locked).unwrap()),
        };
        fake.change(Actor::System("test".into()), change).await.unwrap();
        fake.groups.lock().clear();
        fake.disabled_groups.lock().insert(traveller, vec![AccountId(group), home]);
        for (account, service, address, allowed) in [
            (traveller, Imap, "192.0.2.1", false),
            (traveller, Imap, "10.1.2.3", true),
            (traveller, Pop3, "10.1.2.3", false),
            (clerk, Pop3, "10.1.2.3", true),
        ] {
            let got = now().check(&*fake, account, service, address.parse().unwrap());
            assert_eq!(got.is_ok(), allowed, "disabled groups: {service:?} {address}: {got:?}");
        }
        let known = now();
        assert!(known.is_current(&documents(&*fake)));
        // An unparsable rule denies access.
        let broken = (DocumentSpace::AccessRule, vec![9; 16]);
        fake.documents.lock().insert(broken, "{".into());
        assert!(!known.is_current(&documents(&*fake)), "it is seen at once");
        let got = now().check(&*fake, clerk, Http, "10.0.0.1".parse().unwrap());
        assert!(matches!(got, Err(AuthError::NotAllowedHere(_))));
    }
}
