//! Reads what the `member` attribute does not reveal: the users who have a group as their primary
//! group, and the nature of the members that are not mapped.

use std::collections::{BTreeSet, HashMap};

use ldap3::Scope;
use posthouse_directory::{Sid, UnresolvedReason};

use super::{
    AdReader, LdapEntry,
    dirsync::guid_filter,
    extended_dn_control, format_guid, purpose,
    reader::{MAX_FILTER_TERMS, PAGE_SIZE},
    split_extended_dn,
};
use crate::{
    SourceError, attributes,
    completion::Reference,
    connection::SearchParams,
    mapped::{MailboxType, MappedKind, MemberRef, Purpose},
};

/// The RID of Domain Users, the primary group of nearly every user.
const DOMAIN_USERS: u32 = 513;
const MEMBER_ATTRIBUTES: &[&str] = &[
    "objectGUID",
    "objectSid",
    "objectClass",
    "sAMAccountName",
    "userPrincipalName",
    "userAccountControl",
    "servicePrincipalName",
    "isCriticalSystemObject",
    "adminCount",
    "cn",
    "mail",
    "proxyAddresses",
    "msExchRecipientTypeDetails",
    "msExchRecipientDisplayType",
    "member;range=0-1499",
];

/// A group member that the connection does not map.
#[derive(Clone, Debug)]
pub(crate) enum OtherEntry {
    Group(OtherGroup),
    Member(OtherMember),
    /// An entry that cannot receive mail, such as a computer.
    Irrelevant,
}

/// A built-in group, or one outside the search base.
#[derive(Clone, Debug)]
pub(crate) struct OtherGroup {
    pub(crate) sid: Option<Sid>,
    pub(crate) members: Vec<MemberRef>,
}

#[derive(Clone, Debug)]
pub(crate) struct OtherMember {
    pub(crate) name: String,
    /// Identifies the account that stands for the member, if the cluster has one.
    pub(crate) reference: Reference,
    /// Why the member is missing otherwise, or `None` if nobody would miss it.
    pub(crate) reason: Option<UnresolvedReason>,
}

/// What the entries that a reader has returned say about group membership.
#[derive(Debug, Default)]
pub(super) struct Memberships {
    /// The keys of the users by their primary group, unless that is Domain Users.
    primary: HashMap<Sid, Vec<Vec<u8>>>,
    /// Whether `primary` covers all users.
    pub(super) has_all_users: bool,
    /// The DNs of the members in other domains of the forest, which this server cannot look up.
    foreign_dns: HashMap<Vec<u8>, String>,
}

impl Memberships {
    pub(super) fn record(&mut self, entry: &LdapEntry, naming_context: &str) {
        if let (Some(group), Some(key)) = (unusual_primary_group(entry), entry.guid()) {
            self.primary.entry(group).or_default().push(key.to_vec());
        }
        for (key, dn) in entry.texts("member").map(split_extended_dn) {
            if let Some(key) = key.filter(|_| !is_in_domain(dn, naming_context)) {
                self.foreign_dns.insert(key.to_vec(), dn.to_owned());
            }
        }
    }

    /// Returns filter terms for the primary groups of the users that were read.
    pub(super) fn primary_group_terms(&self) -> Vec<String> {
        self.primary.keys().map(|group| format!("(objectSid={group})")).collect()
    }
}

fn unusual_primary_group(entry: &LdapEntry) -> Option<Sid> {
    let rid = u32::try_from(entry.number("primarygroupid")?).ok();
    let rid = rid.filter(|rid| *rid != DOMAIN_USERS)?;
    Some(sid_of(entry)?.split_rid()?.0.with_rid(rid))
}

fn sid_of(entry: &LdapEntry) -> Option<Sid> {
    entry.bytes("objectsid").and_then(Sid::from_bytes)
}

/// Returns whether a DN is in this domain itself, and not in one of its child domains.
fn is_in_domain(dn: &str, naming_context: &str) -> bool {
    let start = dn.as_bytes().windows(4).position(|part| part.eq_ignore_ascii_case(b",DC="));
    let domain = start.and_then(|start| dn.get(start + 1..));
    domain.is_some_and(|domain| domain.eq_ignore_ascii_case(naming_context))
}

impl AdReader {
    /// Returns whether new users become members of this group without any change to its entry.
    pub(crate) fn is_default_primary_group(group: &Sid) -> bool {
        group.split_rid().is_some_and(|(_, rid)| rid == DOMAIN_USERS)
    }

    /// Returns the keys of the users in the connection's scope who have one of these groups as
    /// their primary group.
    pub(crate) async fn read_primary_members(
        &mut self,
        groups: &[Sid],
    ) -> Result<HashMap<Sid, Vec<Vec<u8>>>, SourceError> {
        let (base, scope) = (self.base().to_owned(), self.filter().to_owned());
        let (default, unusual): (Vec<&Sid>, Vec<&Sid>) =
            groups.iter().partition(|group| Self::is_default_primary_group(group));
        if !self.memberships.has_all_users {
            let rids: BTreeSet<u32> =
                unusual.iter().filter_map(|group| Some(group.split_rid()?.1)).collect();
            for chunk in Vec::from_iter(rids).chunks(MAX_FILTER_TERMS) {
                let any: String =
                    chunk.iter().map(|rid| format!("(primaryGroupID={rid})")).collect();
                let search = SearchParams {
                    base: &base,
                    scope: Scope::Subtree,
                    filter: &format!("(&(|{any}){scope})"),
                    attributes: &["objectGUID", "objectSid", "primaryGroupID"],
                    controls: &[],
                };
                let record = |user: LdapEntry| self.memberships.record(&user, "");
                self.connection.search(search, PAGE_SIZE, record).await?;
            }
        }
        let known =
            |group: &Sid| Some((group.clone(), self.memberships.primary.get(group)?.clone()));
        let mut members: HashMap<_, _> = unusual.into_iter().filter_map(known).collect();
        if let Some(group) = default.first() {
            let search = SearchParams {
                base: &base,
                scope: Scope::Subtree,
                filter: &format!("(&(primaryGroupID={DOMAIN_USERS}){scope})"),
                attributes: &["objectGUID"],
                controls: &[],
            };
            let users = members.entry(Sid::clone(group)).or_default();
            let record = |user: LdapEntry| users.extend(user.guid().map(Vec::from));
            self.connection.search(search, PAGE_SIZE, record).await?;
        }
        Ok(members)
    }

    /// Describes each of these members, regardless of the search base and the filter.
    pub(crate) async fn read_other_entries(
        &mut self,
        keys: &[Vec<u8>],
    ) -> Result<HashMap<Vec<u8>, OtherEntry>, SourceError> {
        let mut described = HashMap::new();
        let foreign = &self.memberships.foreign_dns;
        let local: Vec<_> = keys.iter().filter(|key| !foreign.contains_key(*key)).collect();
        let context = self.naming_context().to_owned();
        for chunk in local.chunks(MAX_FILTER_TERMS) {
            let search = SearchParams {
                base: &context,
                scope: Scope::Subtree,
                filter: &guid_filter(chunk.iter().map(|key| key.as_slice())),
                attributes: MEMBER_ATTRIBUTES,
                controls: &[extended_dn_control()],
            };
            let mut found = Vec::new();
            self.connection.search(search, PAGE_SIZE, |entry| found.push(entry)).await?;
            for mut entry in found {
                self.read_remaining_members(&mut entry).await?;
                self.memberships.record(&entry, &context);
                if let Some(key) = entry.guid() {
                    described.insert(key.to_vec(), self.describe(&key, &entry));
                }
            }
        }
        for key in keys {
            described.entry(key.clone()).or_insert_with(|| self.describe_absent(key));
        }
        Ok(described)
    }

    /// Returns the DNS name of each trusted domain by its SID.
    pub(crate) async fn read_trusted_domains(
        &mut self,
    ) -> Result<HashMap<Sid, String>, SourceError> {
        let base = self.naming_context().to_owned();
        let search = SearchParams {
            base: &base,
            scope: Scope::Subtree,
            filter: "(objectCategory=trustedDomain)",
            attributes: &["securityIdentifier", "trustPartner"],
            controls: &[],
        };
        let mut domains = HashMap::new();
        let record = |trust: LdapEntry| {
            let sid = trust.bytes("securityidentifier").and_then(Sid::from_bytes);
            domains.extend(sid.map(|sid| (sid, trust.text("trustpartner").to_owned())));
        };
        self.connection.search(search, PAGE_SIZE, record).await?;
        Ok(domains)
    }

    fn describe(&self, key: &[u8], entry: &LdapEntry) -> OtherEntry {
        let member = |name: String, reference, reason| {
            OtherEntry::Member(OtherMember { name, reference, reason })
        };
        if let Some(sid) = sid_of(entry).filter(|_| entry.has_class("foreignSecurityPrincipal")) {
            let reason = match sid.split_rid() {
                Some(_) => UnresolvedReason::OtherDomain,
                None => UnresolvedReason::SpecialIdentity,
            };
            return member(sid.to_string(), Reference::Sid(sid), Some(reason));
        }
        if entry.has_class("computer") {
            return OtherEntry::Irrelevant;
        }
        let Ok(mapped) = purpose::map_with_purpose(entry, &self.options, &self.bind_name) else {
            let reason = Some(UnresolvedReason::ExchangeRecipient);
            return match attributes::addresses(entry, &self.options).into_iter().next() {
                Some(address) => member(address.clone(), Reference::Address(address), reason),
                None => self.describe_absent(key),
            };
        };
        let is_missed = match mapped.kind {
            MappedKind::Group { members, .. } => {
                return OtherEntry::Group(OtherGroup { sid: sid_of(entry), members });
            }
            MappedKind::User(user) => {
                let has_left = user.disabled && mapped.mail.mailbox == MailboxType::User;
                let is_built_in = entry.text("iscriticalsystemobject").eq_ignore_ascii_case("true");
                !has_left && !is_built_in && mapped.mail.purpose == Purpose::Mail
            }
            MappedKind::Contact(_) | MappedKind::Resource { .. } => true,
        };
        let reason = is_missed.then_some(UnresolvedReason::OutOfScope);
        member(mapped.dn, Reference::Key(key.to_vec()), reason)
    }

    /// Describes a member that this server does not return.
    fn describe_absent(&self, key: &[u8]) -> OtherEntry {
        let (name, reason) = match self.memberships.foreign_dns.get(key) {
            Some(dn) => (dn.clone(), UnresolvedReason::OtherDomain),
            None => (format_guid(key), UnresolvedReason::Unreadable),
        };
        let reference = Reference::Key(key.to_vec());
        OtherEntry::Member(OtherMember { name, reference, reason: Some(reason) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_of_parent_child_and_sibling_domains_are_foreign() {
        let member = |n: u8, dn: &str| {
            format!("<GUID={}>;<SID=S-1-5-21-1>;{dn}", format_guid(&[n; 16])).into_bytes()
        };
        let members = vec![
            member(1, "CN=Own,OU=People,dc=AD,DC=example,DC=test"),
            member(2, "CN=Child,CN=Users,DC=child,DC=ad,DC=example,DC=test"),
            member(3, "CN=Parent,CN=Users,DC=example,DC=test"),
            member(4, "CN=Sibling,CN=Users,DC=other,DC=test"),
        ];
        let mut memberships = Memberships::default();
        let group = LdapEntry::new("CN=g", [("member".to_owned(), members)]);
        memberships.record(&group, "DC=ad,DC=example,DC=test");
        let foreign: BTreeSet<u8> = memberships.foreign_dns.keys().map(|key| key[0]).collect();
        assert_eq!(foreign, [2, 3, 4].into());
    }
}
