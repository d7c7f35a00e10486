//! The two states of a mapped account: what its source reports, and what an administrator has set.
//!
//! [`Account::state`] is derived from both. Commands and account rows carry a source's state as a
//! fixed disable reason, which only [`SourceState::decode`] and [`SourceState::encode`] interpret.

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

impl SourceState {
    const REASONS: [(Self, &str); 5] = [
        (Self::Disabled, AccountState::DISABLED_IN_SOURCE),
        (Self::Removed, AccountState::REMOVED_FROM_SOURCE),
        (Self::NotSelected, AccountState::NOT_SELECTED),
        (Self::Unknown, "the state in the directory has not been read yet"),
        (Self::Disconnected, AccountState::SOURCE_REMOVED),
    ];

    /// Returns the source's state that a stored state stands for, or `None` for any other reason.
    pub fn decode(state: &AccountState) -> Option<Self> {
        match state {
            AccountState::Enabled => Some(Self::Enabled),
            AccountState::SharedMailbox => Some(Self::Shared),
            AccountState::LinkedMailbox => Some(Self::Linked),
            AccountState::PublicFolders => None,
            AccountState::Disabled(cause) => {
                Self::REASONS.iter().find(|(_, reason)| reason == cause).map(|(state, _)| *state)
            }
        }
    }

    /// Returns the form in which a [`crate::SyncBatch`] carries this state.
    pub fn encode(self) -> AccountState {
        match (self, Self::REASONS.iter().find(|(state, _)| *state == self)) {
            (_, Some((_, reason))) => AccountState::Disabled((*reason).to_owned()),
            (Self::Shared, None) => AccountState::SharedMailbox,
            (Self::Linked, None) => AccountState::LinkedMailbox,
            (_, None) => AccountState::Enabled,
        }
    }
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
        match (SourceState::decode(state), state) {
            (None, AccountState::Disabled(cause)) if conflicts.contains(cause) => {}
            (None | Some(SourceState::Unknown), _) => {
                states.source = SourceState::Unknown;
                states.set(state);
            }
            (Some(source), _) => states.report(source),
        }
        states
    }

    /// Records what the source reports.
    pub(crate) fn report(&mut self, source: SourceState) {
        if source != SourceState::Unknown {
            self.source = source;
        }
        // Nothing vouches for the account any more, so it takes an administrator to enable it.
        if source == SourceState::Disconnected && self.local == LocalState::Enabled {
            self.local = LocalState::Disabled(AccountState::SOURCE_REMOVED.to_owned());
        }
    }

    /// Applies the state of [`crate::Change::SetState`], which cannot enable the source's side.
    pub(crate) fn set(&mut self, state: &AccountState) {
        match (state.view().stored_reason(), SourceState::decode(state)) {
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
}
