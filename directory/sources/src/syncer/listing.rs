//! Lists the keys of all accounts and compares them with the known accounts. An entry does not
//! change when it starts to match the filter, when its parent is renamed or when it reappears, so
//! only the listing detects these cases.

use std::{
    collections::{HashMap, HashSet},
    hash::{DefaultHasher, Hash, Hasher},
};

use posthouse_directory::{AccountEntry, AccountOriginView, SourceId};

use super::SyncerInner;
use crate::{
    SourceError, dn,
    entries::{KeySet, ListedEntry},
    plan::is_removed,
    reader::SourceReader,
};

/// The result of a key listing.
#[derive(Default)]
pub(super) struct KeyListing {
    /// The keys of all existing entries.
    pub(super) keys: KeySet,
    /// The entries that must be read although they have not changed.
    pub(super) to_fetch: Vec<ListedEntry>,
}

/// The entries that were fetched because of a listing but did not become accounts. They are not
/// fetched again until the next full sync.
#[derive(Default)]
pub(super) struct IgnoredEntries(HashSet<u64>);

impl IgnoredEntries {
    fn fingerprint(entry: &ListedEntry) -> u64 {
        let mut hasher = DefaultHasher::new();
        (&entry.key, &entry.dn).hash(&mut hasher);
        hasher.finish()
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}

struct KnownAccount<'a> {
    dn: &'a str,
    removed: bool,
}

fn known_by_key(accounts: &[AccountEntry]) -> HashMap<&[u8], KnownAccount<'_>> {
    accounts.iter().filter_map(known_account).collect()
}

fn known_account(account: &AccountEntry) -> Option<(&[u8], KnownAccount<'_>)> {
    let view = account.view();
    match view.origin {
        AccountOriginView::Mapped { key, dn, .. } => {
            Some((key, KnownAccount { dn, removed: is_removed(&view) }))
        }
        AccountOriginView::Local => None,
    }
}

pub(super) fn account_keys(accounts: &[AccountEntry]) -> KeySet {
    known_by_key(accounts).into_keys().map(<[u8]>::to_vec).collect()
}

/// Lists all accounts. If `selective` is set, accounts are selected individually, and only the DNs
/// of those already mapped are compared.
pub(super) async fn list_and_compare(
    reader: &mut SourceReader,
    accounts: &[AccountEntry],
    ignored: &IgnoredEntries,
    selective: bool,
) -> Result<KeyListing, SourceError> {
    let known = known_by_key(accounts);
    let mut listing = KeyListing::default();
    // If two entries share a key, the one at the known DN takes precedence.
    let mut unmoved: HashSet<&[u8]> = HashSet::new();
    let mut visit = |entry: ListedEntry| {
        let differs = match known.get_key_value(entry.key.as_slice()) {
            Some((key, KnownAccount { dn, removed: false })) if is_same_dn(dn, &entry.dn) => {
                unmoved.insert(*key);
                false
            }
            Some((_, KnownAccount { removed: false, .. })) => true,
            Some(_) | None => !selective,
        };
        listing.keys.insert(entry.key.clone());
        if differs && !ignored.0.contains(&IgnoredEntries::fingerprint(&entry)) {
            listing.to_fetch.push(entry);
        }
    };
    reader.list_keys(&mut visit).await?;
    listing.to_fetch.retain(|entry| !unmoved.contains(entry.key.as_slice()));
    Ok(listing)
}

/// Returns whether two DNs are equal after normalisation.
fn is_same_dn(a: &str, b: &str) -> bool {
    a == b || dn::normalize(a).is_some_and(|a| dn::normalize(b).is_some_and(|b| a == b))
}

impl SyncerInner {
    /// Records the entries that were fetched because of a listing but did not become accounts.
    pub(super) fn record_ignored(
        &self,
        source: SourceId,
        read: &[ListedEntry],
        ignored: &mut IgnoredEntries,
    ) {
        let is_mapped = |entry: &&ListedEntry| {
            let account = self.directory.mapped_entry(source, &entry.key);
            let known = account.as_ref().and_then(known_account);
            known.is_some_and(|(_, known)| !known.removed && is_same_dn(known.dn, &entry.dn))
        };
        ignored
            .0
            .extend(read.iter().filter(|entry| !is_mapped(entry)).map(IgnoredEntries::fingerprint));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dns_are_compared_in_normalized_form() {
        for (a, b, same) in [
            ("uid=a,ou=b,dc=x", "uid=a,ou=b,dc=x", true),
            ("uid=a,ou=b,dc=x", "UID=a, OU=b, DC=x", true),
            ("uid=a,ou=b,dc=x", "uid=a,ou=c,dc=x", false),
            ("", "uid=a", false),
        ] {
            assert_eq!(is_same_dn(a, b), same, "{a} {b}");
        }
    }
}
