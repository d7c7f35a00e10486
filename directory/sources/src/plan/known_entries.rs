//! Recognises the entries that the cluster knows from another connection, or has been unlinked from.

pub(super) mod removed_leavers;

use std::collections::HashMap;

use posthouse_directory::{
    AccountEntry, AccountId, AccountOriginView, Directory, Feature, SourceId, dn::Rdn,
};

use super::EntryRef;
use crate::options::is_uuid;

/// The entries that have an account although this source does not map them.
#[derive(Clone, Debug, Default)]
pub struct KnownEntries {
    /// The accounts of removed sources.
    pub disconnected: Vec<AccountEntry>,
    /// The account and DN of each former entry of this source, by key.
    pub unlinked: HashMap<Vec<u8>, (AccountId, String)>,
    /// The same for the former entries of removed sources.
    pub unlinked_earlier: HashMap<Vec<u8>, (AccountId, String)>,
    pub(crate) removed_leavers: removed_leavers::RemovedLeavers,
}

impl KnownEntries {
    pub(crate) fn load(directory: &Directory, source: SourceId) -> Self {
        let mut known = Self::default();
        if !directory.supports(Feature::AccountLinks) {
            return known;
        }
        known.disconnected = directory.disconnected_accounts();
        known.removed_leavers = removed_leavers::RemovedLeavers::load(directory, source);
        let sources = directory.sources();
        for (account, entry) in directory.former_entries() {
            if entry.source == source {
                known.unlinked.insert(entry.key, (account, entry.dn));
            } else if sources.iter().all(|other| other.id != entry.source) {
                known.unlinked_earlier.insert(entry.key, (account, entry.dn));
            }
        }
        known
    }

    /// Returns the disconnected accounts of those `entries` that have no account in `mapped`.
    pub(super) fn reconnected<'a>(
        &'a self,
        entries: &[EntryRef<'a>],
        mapped: &HashMap<&[u8], &AccountEntry>,
    ) -> Vec<(&'a [u8], &'a AccountEntry)> {
        let mut by_key: HashMap<&[u8], (&str, &AccountEntry)> = HashMap::new();
        for account in &self.disconnected {
            let view = account.view();
            let AccountOriginView::Mapped { key, dn, .. } = view.origin else { continue };
            // An earlier release may have left a twin, which is younger than the mailbox in use.
            let first = by_key.entry(key).or_insert((dn, account));
            if view.created < first.1.view().created {
                *first = (dn, account);
            }
        }
        let account_of = |EntryRef { header, .. }: &EntryRef<'a>| {
            let (dn, account) = by_key.get(header.key)?;
            let is_match =
                !mapped.contains_key(header.key) && is_same_entry(header.key, dn, header.dn);
            is_match.then_some((header.key, *account))
        };
        entries.iter().filter_map(account_of).collect()
    }

    /// Returns the key and the last known DN of each former entry.
    pub(super) fn unlinked_dns(&self) -> impl Iterator<Item = (&[u8], &str)> {
        let all = self.unlinked_earlier.iter().chain(&self.unlinked);
        all.map(|(key, (_, dn))| (key.as_slice(), dn.as_str()))
    }

    /// Returns the account that was unlinked from the entry with this key.
    pub(super) fn unlinked_account(&self, key: &[u8]) -> Option<AccountId> {
        self.unlinked.get(key).or(self.unlinked_earlier.get(key)).map(|(account, _)| *account)
    }

    /// Returns the account of each former entry, by key.
    pub(super) fn unlinked_accounts<'a>(
        &'a self,
        entries: &[EntryRef<'a>],
    ) -> HashMap<&'a [u8], AccountId> {
        let own = self.unlinked.iter().map(|(key, (account, _))| (key.as_slice(), *account));
        let mut all: HashMap<_, _> = own.collect();
        let dns: HashMap<&[u8], &str> = match self.unlinked_earlier.is_empty() {
            true => HashMap::new(),
            false => entries.iter().map(|entry| (entry.header.key, entry.header.dn)).collect(),
        };
        for (key, (account, former)) in &self.unlinked_earlier {
            // An entry that was not read can only be named as the member of a group.
            if is_same_entry(key, former, dns.get(key.as_slice()).copied().unwrap_or(former)) {
                all.entry(key).or_insert(*account);
            }
        }
        all
    }
}

/// Returns whether a key denotes the same entry under both DNs. A key that is a name can be reused,
/// and the administrator of another directory can choose any key.
pub fn is_same_entry(key: &[u8], former_dn: &str, dn: &str) -> bool {
    is_uuid(key) && root(former_dn).is_some_and(|former| root(dn) == Some(former))
}

/// Returns the trailing domain components of a DN, or its last RDN if it has none.
fn root(dn: &str) -> Option<Vec<Rdn>> {
    let mut rdns = posthouse_directory::dn::parse(&dn.to_lowercase())?;
    let components = rdns.iter().rev().take_while(|rdn| rdn.attribute == "dc").count();
    Some(rdns.split_off(rdns.len().checked_sub(components.max(1))?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_uuid_in_the_same_directory_identifies_an_entry() {
        let uuid = [7; 16];
        for (key, former, present, is_same) in [
            (&uuid[..], "CN=A,OU=Staff,DC=ad,DC=test", "cn=B,ou=Left,dc=AD,dc=test", true),
            (&uuid, "uid=a,ou=people,o=Acme", "uid=a,o=acme", true),
            (&uuid, "CN=A,DC=ad,DC=test", "CN=A,DC=other,DC=test", false),
            (&uuid, "CN=A,DC=ad,DC=test", "CN=A,DC=child,DC=ad,DC=test", false),
            (&uuid, "", "", false),
            (b"anna", "uid=anna,dc=test", "uid=anna,dc=test", false),
        ] {
            assert_eq!(is_same_entry(key, former, present), is_same, "{former} {present}");
        }
    }
}
