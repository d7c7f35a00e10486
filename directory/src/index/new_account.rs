//! Checks whether a new account could be created in the current state.

use super::Index;
use crate::{
    Account, ChangeRefusedError,
    claim::{local_addresses, owner_label},
    machine::check_account,
};

impl Index {
    /// Returns the addresses that the account would have, or the reason why
    /// [`crate::Change::PutAccount`] would refuse it. It supports users and contacts that have no
    /// login names other than their addresses.
    pub(crate) fn validate_new_account(
        &self,
        account: &Account,
    ) -> Result<Vec<String>, ChangeRefusedError> {
        let mut account = account.clone();
        check_account(&mut account, self)?;
        if let Some(rival) = self.rival_owners(&account).first()
            && let Some(owner) = self.entry(rival.account).and_then(|entry| entry.account())
        {
            let name = self.full_address(&(owner.domain, owner.name.clone()).into());
            return Err(ChangeRefusedError::AddressTaken {
                address: self.full_address(&rival.address),
                owner: owner_label(&owner, &account, name),
            });
        }
        let addresses = local_addresses(&account, self).into_iter();
        Ok(addresses.map(|address| self.full_address(&address.into())).collect())
    }
}
