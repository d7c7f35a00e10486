//! Finds the evidence for matches between accounts.

use super::Index;
use crate::{AccountId, HostedAddress};

impl Index {
    /// See [`crate::Directory::sid_predecessors`].
    pub(crate) fn sid_predecessors(&self) -> Vec<(AccountId, AccountId)> {
        let mut pairs = Vec::new();
        for (id, attributes) in &self.source_attributes {
            for sid in &attributes.sid_history {
                pairs.extend(self.accounts_by_sid(sid).iter().map(|former| (*id, *former)));
            }
        }
        pairs
    }

    /// See [`crate::Directory::wanted_addresses`].
    pub(crate) fn wanted_addresses(&self, id: AccountId) -> Vec<HostedAddress> {
        let wanted = self.configuration.wanted_addresses.get(&id);
        let Some((account, wanted)) = self.view(id).zip(wanted) else { return Vec::new() };
        wanted.iter().filter_map(|address| self.hosted_address(address, account.domain)).collect()
    }
}
