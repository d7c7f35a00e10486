//! Subaddressing (RFC 5233), also called plus addressing: `anna+shop` reaches `anna` unless it is
//! itself a known address.

use super::Index;
use crate::{DomainId, claim::DomainLookup, name};

impl Index {
    /// Returns the domain and the effective local part of a local address, after subaddress
    /// handling.
    pub(super) fn effective_address(&self, address: &str) -> Option<(DomainId, String)> {
        let (local, host) = name::split(address)?;
        let domain = self.domain_by_name(&host)?;
        Some((domain, self.strip_detail(domain, &local).to_owned()))
    }

    /// Returns `local` if it is a known address, and otherwise its longest known base without the
    /// subaddress detail.
    fn strip_detail<'a>(&self, domain: DomainId, local: &'a str) -> &'a str {
        match self.is_known(domain, local) {
            true => local,
            false => self.known_base(domain, local).unwrap_or(local),
        }
    }

    /// Returns the longest prefix before a subaddress separator that is a known name or address.
    /// Wildcard aliases do not count.
    pub(super) fn known_base<'a>(&self, domain: DomainId, local: &'a str) -> Option<&'a str> {
        let separator = self.configuration.text(crate::key::SUBADDRESS_SEPARATOR);
        name::subaddress_bases(local, &separator).find(|base| self.is_known(domain, base))
    }

    /// Returns the addresses of which `address` is a subaddress.
    pub(crate) fn subaddress_bases(&self, address: &str) -> Vec<String> {
        let Some((local, host)) = name::split(address) else { return Vec::new() };
        let separator = self.configuration.text(crate::key::SUBADDRESS_SEPARATOR);
        name::subaddress_bases(&local, &separator).map(|base| format!("{base}@{host}")).collect()
    }

    pub(super) fn is_known(&self, domain: DomainId, local: &str) -> bool {
        let aliases = self.aliases.get((domain, local));
        self.recipients(domain, local).next().is_some()
            || aliases.iter().any(|id| self.enabled_alias(*id).is_some())
    }

    /// Returns whether `local` is a subaddress of a role address.
    pub(super) fn is_role_subaddress(&self, local: &str) -> bool {
        let separator = self.configuration.text(crate::key::SUBADDRESS_SEPARATOR);
        name::subaddress_bases(local, &separator).any(name::is_role)
    }
}
