//! Translates addresses in the former names of renamed domains.

use std::collections::BTreeMap;

use crate::{Directory, DomainId, FormerDomainName, claim::DomainLookup, name};

/// The present name of a domain for each name that it had before a rename.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DomainRenames(pub(crate) BTreeMap<String, String>);

impl DomainRenames {
    /// Omits the names that another domain has been given since.
    pub(crate) fn from_records(
        records: Vec<(String, FormerDomainName)>,
        domains: &dyn DomainLookup,
        name_of: impl Fn(DomainId) -> Option<String>,
    ) -> Self {
        let renamed =
            records.into_iter().filter(|(name, record)| match domains.domain_by_name(name) {
                Some(domain) => record.allows_login && domain == record.domain,
                None => record.was_own_name,
            });
        let renames = renamed.filter_map(|(name, record)| Some((name, name_of(record.domain)?)));
        Self(renames.filter(|(former, present)| former != present).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the address under the present name of its domain, or `None` if it needs no change.
    pub fn renamed(&self, address: &str) -> Option<String> {
        if self.is_empty() {
            return None;
        }
        let (local, host) = address.rsplit_once('@')?;
        Some(format!("{local}@{}", self.0.get(&name::domain(host)?)?))
    }

    /// Renames all addresses, and drops the repetitions that result.
    pub fn apply(&self, addresses: &mut Vec<String>) {
        if self.is_empty() {
            return;
        }
        for address in std::mem::take(addresses) {
            let address = self.renamed(&address).unwrap_or(address);
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
    }
}

impl Directory {
    /// Returns the renames that the addresses of directory entries follow.
    pub fn domain_renames(&self) -> DomainRenames {
        if !self.supports(crate::Feature::AddressOwners) {
            return DomainRenames::default();
        }
        let (records, domains) = (self.get_all(), self.domains());
        let name_of = |id| Some(domains.iter().find(|domain| domain.id == id)?.name.clone());
        self.read(|index| DomainRenames::from_records(records, index, name_of))
    }
}
