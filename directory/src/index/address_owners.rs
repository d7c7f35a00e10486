//! Finds the owners of addresses, as `machine::claims` does in the database.

use std::collections::{BTreeSet, HashMap};

use super::Index;
use crate::{
    Account, AccountId, AccountKindView, AddressOwner, AddressTenure, Addressing, DomainId,
    HostedAddress, ListFunction,
    claim::{ParsedAddress, claimed_addresses, parse_address},
};

impl Index {
    pub(crate) fn hosted_address(&self, address: &str, home: DomainId) -> Option<HostedAddress> {
        match parse_address(address, home, self)? {
            ParsedAddress::Local(domain, local) => Some(HostedAddress { domain, local }),
            ParsedAddress::External(_) => None,
        }
    }

    pub(crate) fn full_address(&self, address: &HostedAddress) -> String {
        let host = self.domain(address.domain).map_or("", |domain| domain.name.as_str());
        format!("{}@{host}", address.local)
    }

    pub(crate) fn addressing(&self, account: AccountId) -> Option<&Addressing> {
        self.addressing.get(&account)
    }

    pub(crate) fn assigned_domains(&self) -> HashMap<AccountId, DomainId> {
        let all = self.addressing.iter().filter_map(|(id, one)| Some((*id, one.domain()?)));
        all.filter(|(_, domain)| self.domains.contains_key(domain)).collect()
    }

    pub(crate) fn extra_addresses_of(&self, account: AccountId) -> &[String] {
        self.extra_addresses.get(&account).map_or(&[], Vec::as_slice)
    }

    pub(super) fn is_name_withheld(&self, user: AccountId) -> bool {
        self.addressing(user).is_some_and(|addressing| addressing.is_name_withheld)
    }

    fn owner_ids(&self, HostedAddress { domain, local }: &HostedAddress) -> Vec<AccountId> {
        let aliases = self.aliases.get((*domain, local.as_str())).iter().copied();
        let patterns = self.entries_by_wildcard(*domain, local);
        let mut ids: Vec<_> =
            aliases.chain(patterns).chain(self.recipients(*domain, local)).collect();
        if let Some((list, _)) = ListFunction::split(local) {
            ids.extend(self.recipients(*domain, list).filter(|id| self.is_mailing_list(*id)));
        }
        ids
    }

    /// Returns the aliases whose pattern is exactly `name`.
    fn entries_by_wildcard(&self, domain: DomainId, name: &str) -> Vec<AccountId> {
        if !crate::name::is_wildcard(name) {
            return Vec::new();
        }
        let named = self.entries_by_name(domain, name).into_iter();
        let aliases = named.filter(|one| matches!(one.view().kind, AccountKindView::Alias(_)));
        aliases.map(|alias| alias.id()).collect()
    }

    /// See [`crate::Directory::address_owners`].
    pub(crate) fn address_owners(&self, address: &HostedAddress) -> Vec<AddressOwner> {
        let owner = |id: AccountId| {
            let account = self.entry(id)?.account()?;
            let tenure = AddressTenure::of(&account, address, self.extra_addresses_of(id), self);
            Some(AddressOwner { address: address.clone(), account: id, tenure })
        };
        self.owner_ids(address).into_iter().filter_map(owner).collect()
    }

    /// See [`crate::Directory::rival_owners`].
    pub(crate) fn rival_owners(&self, account: &Account) -> Vec<AddressOwner> {
        let claimed =
            |account: &Account| claimed_addresses(account, self.is_mailing_list(account.id), self);
        let before = self.entry(account.id).and_then(|entry| entry.account());
        let known = before.as_ref().map(claimed).unwrap_or_default();
        let gained = claimed(account).into_iter().filter(|address| !known.contains(address));
        let owners = gained.flat_map(|address| self.address_owners(&address));
        owners.filter(|owner| owner.account != account.id).collect()
    }

    /// See [`crate::Directory::shared_addresses`]. Two users never share an address, and a contact
    /// only stands for the owner.
    pub(crate) fn shared_addresses(&self) -> Vec<Vec<AddressOwner>> {
        let mut addresses = BTreeSet::new();
        for account in self.sorted_entries().map(|entry| entry.view()) {
            match account.kind {
                AccountKindView::Alias(_) => {
                    addresses
                        .insert(HostedAddress::from((account.domain, account.name.to_owned())));
                }
                AccountKindView::Group(_) => {
                    let own = account.addresses();
                    addresses
                        .extend(own.filter_map(|one| self.hosted_address(one, account.domain)));
                }
                _ => {}
            }
        }
        let is_contact = |id: AccountId| {
            self.view(id).is_some_and(|one| matches!(one.kind, AccountKindView::Contact(_)))
        };
        let is_shared = |address: &&HostedAddress| {
            self.owner_ids(address).into_iter().filter(|id| !is_contact(*id)).count() > 1
        };
        addresses.iter().filter(is_shared).map(|address| self.address_owners(address)).collect()
    }
}
