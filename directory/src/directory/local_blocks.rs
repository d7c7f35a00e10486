//! Accounts that count as disabled on this node although the replicated directory does not say so
//! yet. The lookups of single accounts apply the blocks, so that no caller can forget them.

use crate::{Account, AccountId, AccountState, Directory, DirectoryUpdate};

impl Directory {
    /// Makes an account count as disabled for `reason`, or ends that for `None`. The caller is
    /// responsible for durability. Subscribers are notified as if the account had changed.
    pub fn set_local_block(&self, account: AccountId, reason: Option<String>) {
        match reason {
            Some(reason) => self.inner.local_blocks.write().insert(account, reason),
            None => self.inner.local_blocks.write().remove(&account),
        };
        self.inner.live.notify(DirectoryUpdate::Account(account));
    }

    /// Returns the state of an account from a listing, which does not apply the blocks.
    pub fn effective_state(&self, account: &Account) -> AccountState {
        match self.inner.local_blocks.read().get(&account.id) {
            Some(reason) if account.state.is_in_use() => AccountState::Disabled(reason.clone()),
            _ => account.state.clone(),
        }
    }

    /// Works like [`Directory::account`], but ignores the blocks.
    pub fn replicated_account(&self, id: AccountId) -> Option<Account> {
        self.entry(id)?.account()
    }

    pub(super) fn with_local_block(&self, account: Account) -> Account {
        Account { state: self.effective_state(&account), ..account }
    }
}
