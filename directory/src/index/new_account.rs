//! Checks whether a new account could be created in the current state.

use super::Index;
use crate::{
    Account, AccountKind, ChangeRefusedError, claim::local_addresses, machine::check_account,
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
        let mut addresses = Vec::new();
        for (domain, local) in local_addresses(&account, self) {
            let host = self.domain(domain).map_or("", |domain| domain.name.as_str());
            let address = format!("{local}@{host}");
            for id in &self.recipients(domain, &local).collect::<Vec<_>>() {
                // An address that belongs to a group is not a conflict, because groups can share an
                // address with other accounts.
                let owner = self.entries.get(id).and_then(|entry| entry.account());
                if let Some(owner) = owner.filter(|one| !matches!(one.kind, AccountKind::Group(_)))
                {
                    let host = self.domain(owner.domain).map_or("", |domain| domain.name.as_str());
                    let owner = format!("{}@{host}", owner.name);
                    return Err(ChangeRefusedError::AddressTaken { address, owner });
                }
            }
            addresses.push(address);
        }
        Ok(addresses)
    }
}
