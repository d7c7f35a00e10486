//! Reads the history of local addresses, for the data that the directory cannot update itself.

use posthouse_cluster::Timestamp;

use crate::{
    AccountId, Directory, DocumentSpace, HostedAddress, former_address::is_placeholder, machine,
    name,
};

impl Directory {
    /// Returns whether [`Self::updated_address`] can change any address.
    pub fn has_former_addresses(&self) -> bool {
        self.read(|index| index.has_former_addresses())
    }

    /// Returns the current address of the account that `address` named at the time `stored`, or
    /// `None` if `address` needs no change. If that account is gone and another one has `address`,
    /// the result is a placeholder that belongs to no account.
    pub fn updated_address(&self, address: &str, stored: Timestamp) -> Option<String> {
        let now = self.inner.environment.clock.now();
        self.read(|index| index.updated_address(address, stored, now))
    }

    /// Applies [`Self::updated_address`] to the references in a document of a store. Returns `None`
    /// if the document needs no change.
    pub fn updated_document(
        &self,
        space: DocumentSpace,
        text: &str,
        stored: Timestamp,
    ) -> Option<String> {
        if !self.has_former_addresses() {
            return None;
        }
        machine::updated_document(space, text, |address| self.updated_address(address, stored))
    }

    /// Returns whether an address is known to stand for an account that has been removed.
    pub fn names_removed_account(&self, address: &str) -> bool {
        let last_owner = self.past_and_present_owners(address).pop();
        is_placeholder(address) || last_owner.is_some_and(|id| self.account(id).is_none())
    }

    /// If a stored recipient stands for a deleted account and no alias has taken its place, returns
    /// the address that the account had. That address may belong to another account by now.
    pub fn deleted_recipient(&self, address: &str) -> Option<HostedAddress> {
        self.read(|index| index.deleted_recipient(address))
    }

    /// Returns whether two addresses differ at most in spelling and in the name, past or present,
    /// by which they refer to one domain.
    pub fn is_or_was_same_address(&self, one: &str, other: &str) -> bool {
        let (Some((local, host)), Some((other_local, other_host))) =
            (one.rsplit_once('@'), other.rsplit_once('@'))
        else {
            return false;
        };
        let domains = |host: &str| {
            let host = name::canonical(host);
            self.read(|index| index.past_and_present_domains(&host))
        };
        let share_domain = || domains(host).iter().any(|id| domains(other_host).contains(id));
        name::is_same(local, other_local) && (name::is_same(host, other_host) || share_domain())
    }

    /// Returns the accounts that have or had exactly this address, including removed ones.
    pub fn past_and_present_owners(&self, address: &str) -> Vec<AccountId> {
        self.read(|index| index.past_and_present_owners(address))
    }
}
