//! Interprets addresses that were stored outside the directory before they changed their owner.

use std::iter::once;

use posthouse_cluster::Timestamp;

use super::Index;
use crate::{
    AccountId, AddressHistory, DocumentSpace, DomainId, FormerDomainName, FormerOwner,
    HostedAddress, LostAddresses,
    claim::{DomainLookup, mail_key, parse_mail_key},
    former_address::{placeholder, placeholder_account},
    key, name,
};

impl Index {
    /// See [`crate::Directory::has_former_addresses`].
    pub(crate) fn has_former_addresses(&self) -> bool {
        [DocumentSpace::AddressHistory, DocumentSpace::FormerDomainName]
            .iter()
            .any(|space| self.documents.get(space).is_some_and(|all| !all.is_empty()))
    }

    fn former_owners(&self, domain: DomainId, local: &str) -> Vec<FormerOwner> {
        let history = self.get::<AddressHistory>(mail_key(domain, local));
        history.ok().flatten().unwrap_or_default().owners
    }

    fn former_domain_name(&self, host: &str) -> Option<FormerDomainName> {
        self.get::<FormerDomainName>(host.to_owned()).ok().flatten()
    }

    /// Finds a user by an address in the former name of a renamed domain.
    pub(super) fn user_by_former_domain(&self, login: &str) -> Option<AccountId> {
        let (local, host) = name::split(login)?;
        let domain = self.domain_by_name(&host)?;
        self.former_domain_name(&host).filter(|name| name.allows_login && name.domain == domain)?;
        self.user_by_address(domain, &local).map(|user| user.id)
    }

    /// See [`crate::Directory::past_and_present_owners`].
    pub(crate) fn past_and_present_owners(&self, address: &str) -> Vec<AccountId> {
        let mut owners = Vec::new();
        let Some((local, host)) = name::split(address) else { return owners };
        for domain in self.past_and_present_domains(&host) {
            owners.extend(self.former_owners(domain, &local).iter().map(|owner| owner.account));
            owners.extend(self.recipients(domain, &local));
        }
        owners
    }

    /// Returns the domain that has a name, and the one that had it before.
    pub(crate) fn past_and_present_domains(&self, host: &str) -> Vec<DomainId> {
        let former = self.former_domain_name(host).map(|name| name.domain);
        self.domain_by_name(host).into_iter().chain(former).collect()
    }

    /// See [`crate::Directory::deleted_recipient`].
    pub(crate) fn deleted_recipient(&self, address: &str) -> Option<HostedAddress> {
        let (local, host) = name::split(address)?;
        let domain = self.domain_by_name(&host)?;
        if let Some(account) = placeholder_account(&local) {
            let local = self.reused_local_part(account, domain).unwrap_or(local);
            return Some(HostedAddress { domain, local });
        }
        let last = self.former_owners(domain, &local).pop()?;
        let address = HostedAddress { domain, local };
        (self.view(last.account).is_none() && self.address_owners(&address).is_empty())
            .then_some(address)
    }

    /// Returns an address in `domain` that has passed from the account to another one.
    fn reused_local_part(&self, account: AccountId, domain: DomainId) -> Option<String> {
        let lost = self.get::<LostAddresses>(account).ok()??;
        let is_reused = |one: &FormerOwner| one.account == account && one.reused.is_some();
        lost.keys.iter().filter_map(|key| parse_mail_key(key)).find_map(|(home, local)| {
            (home == domain && self.former_owners(home, local).iter().any(is_reused))
                .then(|| local.to_owned())
        })
    }

    /// See [`crate::Directory::updated_address`].
    pub(crate) fn updated_address(
        &self,
        address: &str,
        stored: Timestamp,
        now: Timestamp,
    ) -> Option<String> {
        let (local, host) = name::split(address)?;
        let lost_by = self
            .former_domain_name(&host)
            .filter(|name| name.released.is_some_and(|at| is_between(at, stored, now)))
            .map(|name| name.domain);
        let domain = lost_by.or_else(|| self.domain_by_name(&host))?;
        self.address_of_former_owner(domain, &local, stored, now)
            .or_else(|| self.first_local_address(placeholder_account(&local)?))
            .or_else(|| self.qualify(lost_by?, &local))
            .filter(|updated| !updated.eq_ignore_ascii_case(address))
    }

    fn address_of_former_owner(
        &self,
        domain: DomainId,
        local: &str,
        stored: Timestamp,
        now: Timestamp,
    ) -> Option<String> {
        let owner = self.former_owner_at(domain, local, stored, now)?;
        // An alias or a catch-all may have taken over the address before it was stored.
        let has_recipient = |address: String| !self.resolve(&address, now).targets.is_empty();
        if owner.reused.is_none()
            && !is_between(owner.released, stored, now)
            && self.qualify(domain, local).is_some_and(has_recipient)
        {
            return None;
        }
        self.first_local_address(owner.account).or_else(|| {
            owner.reused.and_then(|_| self.qualify(domain, &placeholder(owner.account)))
        })
    }

    /// Returns the last account that had the address by the time `stored`, if it has lost it.
    fn former_owner_at(
        &self,
        domain: DomainId,
        local: &str,
        stored: Timestamp,
        now: Timestamp,
    ) -> Option<FormerOwner> {
        let separator = self.configuration.text(key::SUBADDRESS_SEPARATOR);
        for base in once(local).chain(name::subaddress_bases(local, &separator)) {
            let mut owners = self.former_owners(domain, base).into_iter();
            let owner = owners.find(|one| one.reused.is_none_or(|at| is_between(at, stored, now)));
            if owner.is_some() || self.is_known(domain, base) {
                return owner;
            }
        }
        None
    }

    fn first_local_address(&self, account: AccountId) -> Option<String> {
        let account = self.view(account)?;
        let found = account.addresses().find(|address| self.effective_address(address).is_some());
        found.map(str::to_owned)
    }

    fn qualify(&self, domain: DomainId, local: &str) -> Option<String> {
        Some(format!("{local}@{}", self.domain(domain)?.name))
    }
}

/// Returns whether a change happened after an address was stored. A time in the future comes from a
/// wrong clock, and must not divert the new owner's mail to the former one.
fn is_between(change: Timestamp, stored: Timestamp, now: Timestamp) -> bool {
    stored < change && change <= now
}
