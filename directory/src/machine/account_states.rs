//! Keeps the source's state and the local state of mapped accounts apart.

use super::context::{CommandContext, CommandResult};
use crate::{Account, AccountState, AccountStates, Feature, LocalState, claim::is_mapped};

impl CommandContext<'_> {
    /// Returns the states of a stored account, or `None` if it has only [`Account::state`].
    pub(super) fn states_of(&self, account: &Account) -> CommandResult<Option<AccountStates>> {
        if !is_mapped(account) || !self.supports(Feature::AccountStates)? {
            return Ok(None);
        }
        Ok(Some(match self.load_document(account.id)? {
            Some(states) => states,
            None => AccountStates::decode(&account.state, &self.known_problems(account.id)?),
        }))
    }

    /// Stores the states of an account, and returns the state that results from them.
    pub(super) fn save_states(
        &mut self,
        account: &Account,
        states: &AccountStates,
    ) -> CommandResult<AccountState> {
        let document = Some(states).filter(|states| **states != AccountStates::default());
        if self.load_document::<AccountStates>(account.id)?.as_ref() != document {
            self.save_document(account.id, document)?;
        }
        Ok(states.combined())
    }

    /// Returns the state of an account after a local change has asked for `wanted`.
    pub(super) fn switch_state(
        &mut self,
        before: &Account,
        wanted: AccountState,
    ) -> CommandResult<AccountState> {
        let Some(mut states) = self.states_of(before)? else { return Ok(wanted) };
        let previous = states.local.clone();
        states.set(&wanted);
        let state = self.save_states(before, &states)?;
        // The account's own audit entry is missing if the source keeps it disabled.
        if state == before.state && states.local != previous {
            self.audit(match &states.local {
                LocalState::Enabled => format!("enabled {} locally", before.name),
                LocalState::Disabled(why) => format!("disabled {} locally ({why})", before.name),
            });
        }
        Ok(state)
    }
}
