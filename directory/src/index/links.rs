//! Finds the accounts that have lost their directory entry, or were merged.

use super::Index;
use crate::{AccountEntry, AccountId, MergedAccount};

impl Index {
    pub(crate) fn disconnected_accounts(&self) -> Vec<AccountEntry> {
        let sources = &self.configuration.sources;
        let removed = self.by_source.keys().filter(|id| sources.iter().all(|one| one.id != **id));
        removed.flat_map(|source| self.accounts_of(*source)).collect()
    }

    pub(crate) fn accounts_with_placeholder_name(&self) -> Vec<AccountEntry> {
        self.sorted_entries().filter(|entry| entry.name_and_id().0.contains('~')).cloned().collect()
    }

    pub(crate) fn successor_of(&self, account: AccountId) -> AccountId {
        // A retained mailbox can be restored to a user under the former id.
        let merged = self.get::<MergedAccount>(account).ok().flatten();
        merged.filter(|_| self.entry(account).is_none()).map_or(account, |merged| merged.into)
    }
}
