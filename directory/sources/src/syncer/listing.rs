//! Lists the keys of all accounts and compares them with the known accounts. An entry does not
//! change when it starts to match the filter, when its parent is renamed or when it reappears, so
//! only the listing detects these cases.

use std::{
    collections::{HashMap, HashSet},
    hash::{DefaultHasher, Hash, Hasher},
};

use posthouse_directory::{OriginView, PersonEntry, SourceId};

use super::Inner;
use crate::{
    SourceError, dn,
    plan::is_gone,
    reader::{Keys, Listed, Reader},
};

/// The result of a key listing.
#[derive(Default)]
pub(super) struct Listing {
    /// The keys of all existing entries.
    pub(super) present: Keys,
    /// The entries that must be read although they have not changed.
    pub(super) unread: Vec<Listed>,
}

/// The entries that were fetched because of a listing but did not become accounts. They are not
/// fetched again until the next full sync.
#[derive(Default)]
pub(super) struct Passed(HashSet<u64>);

impl Passed {
    fn mark(one: &Listed) -> u64 {
        let mut hasher = DefaultHasher::new();
        (&one.key, &one.dn).hash(&mut hasher);
        hasher.finish()
    }

    pub(super) fn forget(&mut self) {
        self.0.clear();
    }
}

struct Known<'a> {
    dn: &'a str,
    gone: bool,
}

fn known_by_key(accounts: &[PersonEntry]) -> HashMap<&[u8], Known<'_>> {
    accounts.iter().filter_map(known).collect()
}

fn known(account: &PersonEntry) -> Option<(&[u8], Known<'_>)> {
    let view = account.view();
    match view.origin {
        OriginView::Mapped { key, dn, .. } => Some((key, Known { dn, gone: is_gone(&view) })),
        OriginView::Local => None,
    }
}

pub(super) fn keys(accounts: &[PersonEntry]) -> Keys {
    known_by_key(accounts).into_keys().map(<[u8]>::to_vec).collect()
}

/// Lists all accounts. If `selective` is set, accounts are selected individually, and only the DNs
/// of those already mapped are compared.
pub(super) async fn list(
    reader: &mut Reader,
    accounts: &[PersonEntry],
    passed: &Passed,
    choosing: bool,
) -> Result<Listing, SourceError> {
    let known = known_by_key(accounts);
    let mut listing = Listing::default();
    // If two entries share a key, the one at the known DN takes precedence.
    let mut in_place: HashSet<&[u8]> = HashSet::new();
    let mut visit = |one: Listed| {
        let is_news = match known.get_key_value(one.key.as_slice()) {
            Some((key, Known { dn, gone: false })) if is_same(dn, &one.dn) => {
                in_place.insert(*key);
                false
            }
            Some((_, Known { gone: false, .. })) => true,
            Some(_) | None => !choosing,
        };
        listing.present.insert(one.key.clone());
        if is_news && !passed.0.contains(&Passed::mark(&one)) {
            listing.unread.push(one);
        }
    };
    reader.list(&mut visit).await?;
    listing.unread.retain(|one| !in_place.contains(one.key.as_slice()));
    Ok(listing)
}

/// Returns whether two DNs are equal after normalisation.
fn is_same(a: &str, b: &str) -> bool {
    a == b || dn::normal(a).is_some_and(|a| dn::normal(b).is_some_and(|b| a == b))
}

impl Inner {
    /// Records the entries that were fetched because of a listing but did not become accounts.
    pub(super) fn pass(&self, source: SourceId, read: &[Listed], passed: &mut Passed) {
        if read.is_empty() {
            return;
        }
        let accounts = self.directory.accounts_of(source);
        let known = known_by_key(&accounts);
        let is_settled = |one: &&Listed| {
            known
                .get(one.key.as_slice())
                .is_some_and(|known| !known.gone && is_same(known.dn, &one.dn))
        };
        passed.0.extend(read.iter().filter(|one| !is_settled(one)).map(Passed::mark));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_the_same_however_it_is_written() {
        for (a, b, same) in [
            ("uid=a,ou=b,dc=x", "uid=a,ou=b,dc=x", true),
            ("uid=a,ou=b,dc=x", "UID=a, OU=b, DC=x", true),
            ("uid=a,ou=b,dc=x", "uid=a,ou=c,dc=x", false),
            ("", "uid=a", false),
        ] {
            assert_eq!(is_same(a, b), same, "{a} {b}");
        }
    }
}
