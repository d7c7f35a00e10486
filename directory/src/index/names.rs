//! Maps names to accounts without storing the names, which would take a significant share of the
//! memory in a large directory.

use std::{
    collections::HashMap,
    hash::{BuildHasher, Hash, RandomState},
};

use crate::{AccountEntry, AccountId};

/// A sorted set of account ids. The common case of a single id needs no allocation.
pub(crate) enum AccountIds {
    One(AccountId),
    Many(Vec<AccountId>),
}

impl AccountIds {
    fn all(&self) -> &[AccountId] {
        match self {
            Self::One(id) => std::slice::from_ref(id),
            Self::Many(ids) => ids,
        }
    }

    fn add(&mut self, id: AccountId) {
        match self {
            Self::One(known) if *known == id => {}
            Self::One(known) => {
                let mut both = vec![*known, id];
                both.sort_unstable();
                *self = Self::Many(both);
            }
            Self::Many(ids) => {
                if let Err(at) = ids.binary_search(&id) {
                    ids.insert(at, id);
                }
            }
        }
    }

    /// Removes `id`, and returns whether the set is now empty.
    fn remove(&mut self, id: AccountId) -> bool {
        match self {
            Self::One(known) => *known == id,
            Self::Many(ids) => {
                ids.retain(|known| *known != id);
                ids.is_empty()
            }
        }
    }
}

/// A multimap from keys to accounts.
pub(crate) struct AccountMap<K>(HashMap<K, AccountIds>);

impl<K> Default for AccountMap<K> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

impl<K: Hash + Eq> AccountMap<K> {
    pub(crate) fn add(&mut self, key: K, id: AccountId) {
        self.0.entry(key).and_modify(|ids| ids.add(id)).or_insert(AccountIds::One(id));
    }

    pub(crate) fn remove(&mut self, key: &K, id: AccountId) {
        if self.0.get_mut(key).is_some_and(|ids| ids.remove(id)) {
            self.0.remove(key);
        }
    }

    pub(crate) fn get(&self, key: &K) -> &[AccountId] {
        self.0.get(key).map(AccountIds::all).unwrap_or_default()
    }
}

/// A multimap from names to accounts. A name is represented by two 64-bit hashes with secret
/// per-process keys, so two names cannot collide in both, by chance or by design.
#[derive(Default)]
pub(crate) struct HashedNameMap {
    seeds: [RandomState; 2],
    accounts: AccountMap<[u64; 2]>,
}

impl HashedNameMap {
    fn key(&self, name: impl Hash) -> [u64; 2] {
        self.seeds.each_ref().map(|seed| seed.hash_one(&name))
    }

    pub(crate) fn add(&mut self, name: impl Hash, id: AccountId) {
        self.accounts.add(self.key(name), id);
    }

    pub(crate) fn remove(&mut self, name: impl Hash, id: AccountId) {
        self.accounts.remove(&self.key(name), id);
    }

    /// Returns the accounts that have this name.
    pub(crate) fn get(&self, name: impl Hash) -> &[AccountId] {
        self.accounts.get(&self.key(name))
    }
}

/// An entry that is ordered by name.
pub(crate) struct ByName(pub(crate) AccountEntry);

/// The sort key of an entry, which allows range queries without constructing an entry.
pub(crate) trait SortKey {
    fn sort_key(&self) -> (&str, AccountId);
}

impl SortKey for ByName {
    fn sort_key(&self) -> (&str, AccountId) {
        self.0.name_and_id()
    }
}

impl SortKey for (&str, AccountId) {
    fn sort_key(&self) -> (&str, AccountId) {
        *self
    }
}

impl PartialEq for dyn SortKey + '_ {
    fn eq(&self, other: &Self) -> bool {
        self.sort_key() == other.sort_key()
    }
}

impl Eq for dyn SortKey + '_ {}

impl PartialOrd for dyn SortKey + '_ {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for dyn SortKey + '_ {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.sort_key().cmp(&other.sort_key())
    }
}

impl<'a> std::borrow::Borrow<dyn SortKey + 'a> for ByName {
    fn borrow(&self) -> &(dyn SortKey + 'a) {
        self
    }
}

impl PartialEq for ByName {
    fn eq(&self, other: &Self) -> bool {
        self.sort_key() == other.sort_key()
    }
}

impl Eq for ByName {}

impl PartialOrd for ByName {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for ByName {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.sort_key().cmp(&other.sort_key())
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn name_maps_to_accounts_added_and_not_removed() {
        let [anna, ben, carla] = [3, 1, 2].map(|n| AccountId(Uuid::from_u128(n)));
        let mut names = HashedNameMap::default();
        for id in [anna, ben, anna, carla] {
            names.add("info", id);
        }
        names.add("anna", anna);
        assert_eq!(names.get("info"), [ben, carla, anna]);
        names.remove("info", ben);
        names.remove("info", anna);
        names.remove("anna", ben);
        assert_eq!((names.get("info"), names.get("anna")), (&[carla][..], &[anna][..]));
        names.remove("info", carla);
        names.remove("anna", anna);
        assert!(names.get("info").is_empty() && names.accounts.0.is_empty());
    }
}
