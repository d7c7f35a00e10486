//! Reads who has an address.

use std::collections::HashMap;

use super::Directory;
use crate::{Account, AccountId, AddressOwner, Addressing, DomainId, HostedAddress};

impl Directory {
    /// Parses a full address, or a local part in `home`. Returns `None` if it is not hosted here.
    pub fn hosted_address(&self, address: &str, home: DomainId) -> Option<HostedAddress> {
        self.read(|index| index.hosted_address(address, home))
    }

    /// Returns the address under the present name of its domain.
    pub fn full_address(&self, address: &HostedAddress) -> String {
        self.read(|index| index.full_address(address))
    }

    /// Returns the accounts that have exactly this address, aliases first. There are several only
    /// if an earlier release stored them.
    pub fn address_owners(&self, address: &HostedAddress) -> Vec<AddressOwner> {
        self.read(|index| index.address_owners(address))
    }

    /// Returns the other owners of the addresses that storing `account` would add to it. The state
    /// machine refuses the account unless each of them releases its address.
    pub fn rival_owners(&self, account: &Account) -> Vec<AddressOwner> {
        self.read(|index| index.rival_owners(account))
    }

    /// Returns the owners of each address that has several.
    pub fn shared_addresses(&self) -> Vec<Vec<AddressOwner>> {
        self.read(|index| index.shared_addresses())
    }

    /// Returns the decisions about the addresses of a mapped account.
    pub fn addressing(&self, account: AccountId) -> Addressing {
        self.read(|index| index.addressing(account).cloned()).unwrap_or_default()
    }

    /// Returns [`Addressing::domain`] of the accounts that have one.
    pub fn assigned_domains(&self) -> HashMap<AccountId, DomainId> {
        self.read(|index| index.assigned_domains())
    }

    /// Returns the addresses that the entry of a mapped account lists, the primary one first.
    pub fn entry_addresses(&self, account: &Account) -> Vec<String> {
        self.read(|index| {
            let extra = index.extra_addresses_of(account.id);
            account.addresses.iter().filter(|one| !extra.contains(one)).cloned().collect()
        })
    }
}
