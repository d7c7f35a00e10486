//! The two states of a mapped account: what its source reports, and what an administrator has set.
//!
//! [`Account::state`] is derived from both. Commands and account rows carry a source's state as a
//! fixed disable reason, which only `state_encoding` interprets.

use serde::{Deserialize, Serialize};

use crate::{
    Account, AccountId, AccountOrigin, AccountState, AccountStateView, Directory, Document,
    DocumentSpace,
};

/// The state of an entry according to its source. An expiry date is in [`crate::User::expires`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SourceState {
    #[default]
    Enabled,
    Disabled,
    /// The entry was deleted, or has left the search base or the filter.
    Removed,
    /// The entry exists, but is no longer selected.
    NotSelected,
    /// The entry is a shared mailbox.
    Shared,
    /// The entry is a linked mailbox.
    Linked,
    /// The account was disabled locally before the two states were stored separately, and its
    /// entry has not been read since.
    Unknown,
    /// The source has been removed.
    Disconnected,
}

/// The state that an administrator has set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LocalState {
    #[default]
    Enabled,
    /// The account is disabled for this reason.
    Disabled(String),
}

/// The states of a mapped account. Only the state machine writes this document, and only if it
/// differs from the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountStates {
    pub source: SourceState,
    pub local: LocalState,
}

impl Document for AccountStates {
    const SPACE: DocumentSpace = DocumentSpace::AccountStates;
    type Key = AccountId;
}

impl AccountStates {
    /// Returns the states of an account that has no document. `conflicts` are its sync conflicts,
    /// which disable an account on behalf of neither side.
    pub fn decode(state: &AccountState, conflicts: &[String]) -> Self {
        let mut states = Self::default();
        match state.source_state() {
            None if state.view().is_disabled_by_conflict(conflicts) => {}
            None | Some(SourceState::Unknown) => {
                states.source = SourceState::Unknown;
                states.set(state);
            }
            Some(source) => states.report(source),
        }
        states
    }

    /// Records what the source reports.
    pub(crate) fn report(&mut self, source: SourceState) {
        if source == SourceState::Unknown {
            return;
        }
        let disconnected = LocalState::Disabled(SourceState::Disconnected.reason().to_owned());
        if self.source == SourceState::Disconnected && self.local == disconnected {
            self.local = LocalState::Enabled;
        }
        self.source = source;
        // Nothing vouches for the account until an administrator or another source does.
        if source == SourceState::Disconnected && self.local == LocalState::Enabled {
            self.local = disconnected;
        }
    }

    /// Applies the state of [`crate::Change::SetState`], which cannot enable the source's side.
    pub(crate) fn set(&mut self, state: &AccountState) {
        match (state.view().stored_reason(), state.source_state()) {
            (None, _) => self.local = LocalState::Enabled,
            (Some(_), Some(source)) => self.report(source),
            (Some(reason), None) => self.local = LocalState::Disabled(reason.into_owned()),
        }
    }

    /// Returns the resulting state. If both sides disable the account, the source's reason shows,
    /// because it decides who keeps an address and whether the account can be deleted.
    pub fn combined(&self) -> AccountState {
        use SourceState::{Disabled, Disconnected, NotSelected, Removed};
        match (self.source, &self.local) {
            (Disabled | Removed | NotSelected, _) => self.source.encode(),
            (_, LocalState::Disabled(reason)) => {
                AccountStateView::from_stored_reason(reason).into()
            }
            (Disconnected, LocalState::Enabled) => AccountState::Enabled,
            (_, LocalState::Enabled) => self.source.encode(),
        }
    }
}

impl Directory {
    /// Returns the replicated states of an account, or `None` if it is not mapped.
    pub fn account_states(&self, id: AccountId) -> Option<AccountStates> {
        let Account { origin: AccountOrigin::Mapped { .. }, state, .. } =
            self.replicated_account(id)?
        else {
            return None;
        };
        let decode =
            || self.read(|index| AccountStates::decode(&state, index.collision_problems(id)));
        Some(self.get(id).ok().flatten().unwrap_or_else(decode))
    }

    /// Returns whether `state` would pass for a report of the account's source, or for one of its
    /// sync conflicts. An administrator must not store such a state, because a sync would undo it.
    pub fn is_reserved_for_sync(&self, account: &Account, state: &AccountState) -> bool {
        let view = state.view();
        account.origin != AccountOrigin::Local
            && (view.source_state().is_some()
                || self.read(|index| {
                    view.is_disabled_by_conflict(index.collision_problems(account.id))
                }))
    }
}
