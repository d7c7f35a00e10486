//! Reads the X.500 addresses by which Exchange refers to its own recipients, such as
//! `/o=Example/ou=First Group/cn=Recipients/cn=anna`. They are never synchronised, because only the
//! import of old mail needs them.

use std::{cmp::Ordering, collections::HashMap};

use posthouse_directory::{Directory, SourceSpec};

use crate::{
    SourceError, ad::LdapEntry, attributes, options::EffectiveOptions, preview::with_timeout,
    reader::SourceReader,
};

/// Selects the entries that have an X.500 address, including disabled and unmapped ones.
pub(crate) const FILTER: &str = "(|(legacyExchangeDN=*)(proxyAddresses=X500:*))";
pub(crate) const ATTRIBUTES: [&str; 2] = ["legacyExchangeDN", "proxyAddresses"];
/// The maximum size of all addresses in a table, in bytes.
const MAX_SIZE: usize = 64 << 20;

/// How an entry has an X.500 address. A later variant takes precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Claim {
    /// An `X500:` proxy address, which remains from an earlier mailbox or organisation.
    Former,
    Current,
}

/// The primary email address for each X.500 address.
#[derive(Debug, Default)]
pub struct X500Addresses {
    /// The address is `None` if several recipients have the same claim, so that the result does not
    /// depend on the order of the entries.
    by_name: HashMap<String, (Claim, Option<String>)>,
    size: usize,
}

impl X500Addresses {
    /// Adds the entries below the search base of a source. Only Active Directory has any.
    pub async fn read(
        &mut self,
        directory: &Directory,
        spec: &SourceSpec,
        password: &str,
    ) -> Result<(), SourceError> {
        let options = EffectiveOptions::load(directory, spec.id, spec.kind)?;
        let search = async {
            let mut reader = SourceReader::open(spec, &options, password, None).await?;
            reader.list_x500_entries(&mut |entry| self.add(&entry, &options)).await
        };
        with_timeout(spec, search).await?;
        if self.size > MAX_SIZE {
            return Err(SourceError::TooLarge(format!("{} MB of X.500 addresses", MAX_SIZE >> 20)));
        }
        Ok(())
    }

    /// Returns the email address for an X.500 address, ignoring case.
    pub fn get(&self, x500: &str) -> Option<&str> {
        self.by_name.get(&x500.to_lowercase())?.1.as_deref()
    }

    fn add(&mut self, entry: &LdapEntry, options: &EffectiveOptions) {
        let addresses = attributes::addresses(entry, options);
        let Some(address) = addresses.first() else { return };
        let proxies = entry.texts("proxyaddresses").filter_map(|value| value.split_once(':'));
        for (_, name) in proxies.filter(|(kind, _)| kind.eq_ignore_ascii_case("x500")) {
            self.insert(name, Claim::Former, address);
        }
        for name in entry.texts("legacyexchangedn") {
            self.insert(name, Claim::Current, address);
        }
    }

    fn insert(&mut self, name: &str, claim: Claim, address: &str) {
        self.size += name.len() + address.len();
        if self.size > MAX_SIZE {
            return;
        }
        let new = || (claim, Some(address.to_owned()));
        let known = self.by_name.entry(name.trim().to_lowercase()).or_insert_with(new);
        match claim.cmp(&known.0) {
            Ordering::Greater => *known = new(),
            Ordering::Equal if known.1.as_deref() != Some(address) => known.1 = None,
            Ordering::Equal | Ordering::Less => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use posthouse_directory::SourceKind;

    use super::*;
    use crate::SourceOptions;

    fn entry(lines: &str) -> LdapEntry {
        let pairs = lines.lines().filter_map(|line| line.split_once(": "));
        LdapEntry::new("CN=A", pairs.map(|(name, value)| (name.into(), vec![value.into()])))
    }

    #[test]
    fn address_is_that_of_the_one_entry_with_the_best_claim() {
        let current = "legacyExchangeDN: /o=X/cn=A\nmail: current@x.test";
        let former = "proxyAddresses: x500:/o=X/cn=A\nmail: former@x.test";
        let rival = "proxyAddresses: X500:/O=X/CN=A\nmail: rival@x.test";
        let primary = format!("{current}\nproxyAddresses: SMTP:Primary@x.test");
        let options = EffectiveOptions::new(SourceKind::ActiveDirectory, SourceOptions::default());
        for (entries, expected) in [
            (vec![current], Some("current@x.test")),
            (vec![&primary], Some("primary@x.test")),
            (vec![former], Some("former@x.test")),
            (vec![former, former], Some("former@x.test")),
            (vec![former, rival], None),
            (vec![former, rival, current], Some("current@x.test")),
            (vec![current, former], Some("current@x.test")),
            (vec!["legacyExchangeDN: /o=X/cn=A", former], Some("former@x.test")),
            (vec!["proxyAddresses: X400:/o=X/cn=A\nmail: other@x.test"], None),
        ] {
            let mut table = X500Addresses::default();
            entries.iter().for_each(|lines| table.add(&entry(lines), &options));
            assert_eq!(table.get("/O=x/cn=a"), expected, "{entries:?}");
        }
    }
}
