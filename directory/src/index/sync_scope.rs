//! Finds the accounts on which the plan for a few changed entries depends, so that an incremental
//! sync need not load all accounts of its source.

use std::collections::BTreeSet;

use super::{Index, search_key};
use crate::{
    AccountEntry, AccountId, AccountOriginView, Directory, DomainRenames, SourceId,
    claim::DomainLookup, name,
};

/// What the entries of an incremental sync mention.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SyncScope {
    /// The keys of the entries themselves.
    pub read_keys: Vec<Vec<u8>>,
    /// The keys of the entries to which they refer, such as members and managers.
    pub referenced_keys: Vec<Vec<u8>>,
    /// The qualified login names that another user may have.
    pub logins: Vec<String>,
    /// The addresses that the entries list.
    pub addresses: Vec<String>,
}

impl Directory {
    /// Returns the accounts of a source that `scope` mentions, those that share an address with an
    /// account that was read, and all that wait for a name or address. They are sorted by id.
    pub fn accounts_in_scope(&self, source: SourceId, scope: &SyncScope) -> Vec<AccountEntry> {
        let renames = self.domain_renames();
        self.read(|index| index.accounts_in_scope(source, scope, &renames))
    }

    /// Works like [`Self::mapped_account`], but returns the stored entry.
    pub fn mapped_entry(&self, source: SourceId, key: &[u8]) -> Option<AccountEntry> {
        self.read(|index| index.mapped(source, key).cloned())
    }

    /// Returns the addresses of a mapped account that do not come from its source.
    pub fn extra_addresses(&self, account: AccountId) -> Vec<String> {
        self.read(|index| index.extra_addresses_of(account).to_vec())
    }
}

impl Index {
    fn accounts_in_scope(
        &self,
        source: SourceId,
        scope: &SyncScope,
        renames: &DomainRenames,
    ) -> Vec<AccountEntry> {
        let mut ids = self.outranked.clone();
        ids.extend(self.configuration.collisions.iter().map(|collision| collision.account));
        let keys = scope.read_keys.iter().chain(&scope.referenced_keys);
        ids.extend(keys.filter_map(|key| self.mapped(source, key)).map(AccountEntry::id));
        ids.extend(scope.logins.iter().flat_map(|login| self.logins.get(login.as_str())));
        let mut addresses: BTreeSet<&str> = scope.addresses.iter().map(String::as_str).collect();
        for entry in scope.read_keys.iter().filter_map(|key| self.mapped(source, key)) {
            addresses.extend(entry.view().addresses());
            if let Some(attributes) = self.source_attributes.get(&entry.id()) {
                addresses.extend(attributes.outranked.iter().map(String::as_str));
            }
        }
        ids.extend(addresses.into_iter().flat_map(|address| self.holders(address, renames)));
        let is_own = |entry: &&AccountEntry| match entry.view().origin {
            AccountOriginView::Mapped { source: own, .. } => own == source,
            AccountOriginView::Local => false,
        };
        ids.into_iter().filter_map(|id| self.entry(id)).filter(is_own).cloned().collect()
    }

    /// Returns the accounts that may have a hosted address under any name of its domain.
    fn holders(&self, address: &str, renames: &DomainRenames) -> Vec<AccountId> {
        let renamed = renames.renamed(address);
        let Some((local, host)) = name::split(renamed.as_deref().unwrap_or(address)) else {
            return Vec::new();
        };
        let Some(domain) = self.domain_by_name(&host) else { return Vec::new() };
        let key = (domain, local.as_str());
        let mut found = [self.by_address.get(key), self.by_implicit_address.get(key)].concat();
        // The addresses of contacts do not follow the rename of a domain.
        for former in renames.0.keys() {
            found.extend(self.by_search_address.get(search_key(&local, former).as_str()));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        AccountKind, SourceAttributes, User,
        testing::{SOURCE, TestDirectory, entry, id, user},
    };

    fn company(bystanders: u8) -> TestDirectory {
        let mut fixture = TestDirectory::new().with_source();
        let mut carl = entry(3, "carl", &[]);
        let login_names = vec!["example\\carl".to_owned()];
        carl.kind = AccountKind::User(User { login_names, ..User::default() });
        let mut entries = vec![
            entry(1, "anna", &["info@example.test"]),
            entry(2, "ben", &[]),
            carl,
            entry(4, "outranked", &[]),
            entry(5, "collided", &["info@example.test"]),
        ];
        entries.extend((10..10 + bystanders).map(|n| entry(n, &format!("user{n}"), &[])));
        fixture.sync(entries, &[]);
        let outranked = vec!["ben@example.test".to_owned()];
        fixture.ok(SourceAttributes { outranked, ..SourceAttributes::default() }.set(id(4)));
        fixture.put(user(6, "local", &[]));
        fixture
    }

    #[test]
    fn scope_has_the_same_accounts_in_a_small_and_a_large_source() {
        let none = SyncScope::default;
        let address = |text: &str| SyncScope { addresses: vec![text.to_owned()], ..none() };
        let cases = [
            (none(), vec![4, 5]),
            (SyncScope { read_keys: vec![vec![1], vec![9]], ..none() }, vec![1, 4, 5]),
            (SyncScope { read_keys: vec![vec![4]], ..none() }, vec![2, 4, 5]),
            (SyncScope { referenced_keys: vec![vec![3], vec![4]], ..none() }, vec![3, 4, 5]),
            (SyncScope { logins: vec!["example\\carl".to_owned()], ..none() }, vec![3, 4, 5]),
            (address("Info@example.org"), vec![1, 4, 5]),
            (address("ben@example.test"), vec![2, 4, 5]),
            (address("local@example.test"), vec![4, 5]),
        ];
        for bystanders in [2, 200] {
            let fixture = company(bystanders);
            let index = fixture.shared.index.read();
            for (scope, expected) in &cases {
                let found = index.accounts_in_scope(SOURCE, scope, &DomainRenames::default());
                let found = Vec::from_iter(found.iter().map(AccountEntry::id));
                assert_eq!(found, Vec::from_iter(expected.iter().copied().map(id)), "{scope:?}");
            }
        }
    }
}
