//! The encoding of an [`AccountState`] in rows, commands and backups.
//!
//! The stored form is either "enabled" or "disabled" with a reason. A mailbox without a login and
//! the state that a source reports are stored as fixed sentences, and a sync conflict as its text.
//! Only this module knows these sentences and compares reasons.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{AccountState, AccountStateView, SourceState};

const SHARED: &str = "a shared mailbox: nobody signs on as it";
const LINKED: &str = "its owner signs on with an account of another domain";
const PUBLIC: &str = "the public folders of its domain: nobody signs on as it";
const DISABLED: &str = "disabled in the directory";
const REMOVED: &str = "no longer in the directory";
const NOT_SELECTED: &str = "not chosen from the directory";
const UNKNOWN: &str = "the state in the directory has not been read yet";
const DISCONNECTED: &str = "the source was removed";

#[derive(Serialize, Deserialize)]
#[serde(rename = "AccountState")]
enum StoredState<Reason> {
    Enabled,
    Disabled(Reason),
}

impl SourceState {
    /// Returns why an account in this state cannot log in. It is empty for [`Self::Enabled`].
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Enabled => "",
            Self::Disabled => DISABLED,
            Self::Removed => REMOVED,
            Self::NotSelected => NOT_SELECTED,
            Self::Shared => SHARED,
            Self::Linked => LINKED,
            Self::Unknown => UNKNOWN,
            Self::Disconnected => DISCONNECTED,
        }
    }

    /// Returns the form in which a [`crate::SyncBatch`] carries this state.
    pub fn encode(self) -> AccountState {
        match self {
            Self::Enabled => AccountState::Enabled,
            _ => AccountStateView::from_stored_reason(self.reason()).into(),
        }
    }

    /// Returns the state that a reason in [`crate::SyncBatch::disables`] stands for.
    pub fn from_reason(reason: &str) -> Option<Self> {
        AccountStateView::from_stored_reason(reason).source_state()
    }
}

impl<'a> AccountStateView<'a> {
    /// Returns the source's state that a mapped account's state stands for, or `None` if an
    /// administrator or a sync conflict has disabled the account.
    pub fn source_state(self) -> Option<SourceState> {
        match self {
            Self::Enabled => Some(SourceState::Enabled),
            Self::SharedMailbox => Some(SourceState::Shared),
            Self::LinkedMailbox => Some(SourceState::Linked),
            Self::Disabled(DISABLED) => Some(SourceState::Disabled),
            Self::Disabled(REMOVED) => Some(SourceState::Removed),
            Self::Disabled(NOT_SELECTED) => Some(SourceState::NotSelected),
            Self::Disabled(UNKNOWN) => Some(SourceState::Unknown),
            Self::Disabled(DISCONNECTED) => Some(SourceState::Disconnected),
            Self::Disabled(_) | Self::PublicFolders => None,
        }
    }

    /// Returns whether a mapped account was removed from its source or is no longer selected.
    pub fn has_left_source(self) -> bool {
        matches!(self.source_state(), Some(SourceState::Removed | SourceState::NotSelected))
    }

    /// Returns whether one of the account's sync `conflicts` has disabled it.
    pub(crate) fn is_disabled_by_conflict(self, conflicts: &[String]) -> bool {
        matches!(self, Self::Disabled(reason) if conflicts.iter().any(|one| one == reason))
    }

    /// Returns the state that a stored reason stands for.
    pub(crate) fn from_stored_reason(reason: &'a str) -> Self {
        match reason {
            SHARED => Self::SharedMailbox,
            LINKED => Self::LinkedMailbox,
            PUBLIC => Self::PublicFolders,
            reason => Self::Disabled(reason),
        }
    }

    /// Returns why the account cannot log in, as text for people, or `None` if it is enabled.
    pub fn reason(self) -> Option<&'a str> {
        match self {
            Self::Enabled => None,
            Self::Disabled(reason) => Some(reason),
            Self::SharedMailbox => Some(SHARED),
            Self::LinkedMailbox => Some(LINKED),
            Self::PublicFolders => Some(PUBLIC),
        }
    }

    /// Returns the reason to store. Free text that would be read back as a kind of mailbox is put
    /// in quotation marks.
    pub(crate) fn stored_reason(self) -> Option<Cow<'a, str>> {
        let reason = self.reason()?;
        Some(match Self::from_stored_reason(reason) == self {
            true => reason.into(),
            false => format!("\"{reason}\"").into(),
        })
    }
}

impl Serialize for AccountState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let reason = self.view().stored_reason();
        reason.map_or(StoredState::Enabled, StoredState::Disabled).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for AccountState {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match StoredState::<String>::deserialize(deserializer)? {
            StoredState::Enabled => Self::Enabled,
            StoredState::Disabled(reason) => AccountStateView::from_stored_reason(&reason).into(),
        })
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for AccountStateView<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match StoredState::<&'de str>::deserialize(deserializer)? {
            StoredState::Enabled => Self::Enabled,
            StoredState::Disabled(reason) => Self::from_stored_reason(reason),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::AccountStates;

    fn disabled(reason: &str) -> AccountState {
        AccountState::Disabled(reason.to_owned())
    }

    /// Rewording the first text would turn every existing shared mailbox into a disabled user.
    #[test]
    fn stored_bytes_never_change() {
        for (state, reason) in [
            (AccountState::SharedMailbox, "a shared mailbox: nobody signs on as it"),
            (AccountState::LinkedMailbox, "its owner signs on with an account of another domain"),
            (
                AccountState::PublicFolders,
                "the public folders of its domain: nobody signs on as it",
            ),
            (SourceState::Disabled.encode(), "disabled in the directory"),
            (SourceState::Removed.encode(), "no longer in the directory"),
            (SourceState::NotSelected.encode(), "not chosen from the directory"),
            (SourceState::Unknown.encode(), "the state in the directory has not been read yet"),
            (SourceState::Disconnected.encode(), "the source was removed"),
            (disabled("left"), "left"),
        ] {
            let bytes = [&[1, reason.len() as u8][..], reason.as_bytes()].concat();
            assert_eq!(postcard::to_vec(&state).unwrap(), bytes);
            assert_eq!(postcard::from_bytes::<AccountState>(&bytes).unwrap(), state);
            assert_eq!(postcard::from_bytes::<AccountStateView<'_>>(&bytes).unwrap(), state.view());
            let json = serde_json::json!({ "Disabled": reason });
            assert_eq!(serde_json::to_value(&state).unwrap(), json);
            assert_eq!(serde_json::from_value::<AccountState>(json).unwrap(), state);
        }
        assert_eq!(postcard::to_vec(&AccountState::Enabled).unwrap(), [0]);
        assert_eq!(postcard::from_bytes::<AccountState>(&[0]).unwrap(), AccountState::Enabled);
    }

    #[test]
    fn every_source_state_is_read_back() {
        for state in [
            SourceState::Enabled,
            SourceState::Disabled,
            SourceState::Removed,
            SourceState::NotSelected,
            SourceState::Shared,
            SourceState::Linked,
            SourceState::Unknown,
            SourceState::Disconnected,
        ] {
            assert_eq!(state.encode().source_state(), Some(state));
        }
        assert_eq!(disabled("left").source_state(), None);
    }

    #[test]
    fn free_text_never_becomes_a_kind_of_mailbox() {
        let store = |state: &AccountState| -> AccountState {
            postcard::from_bytes(&postcard::to_vec(state).unwrap()).unwrap()
        };
        for text in [SHARED, LINKED, PUBLIC] {
            let quoted = disabled(&format!("\"{text}\""));
            assert_eq!(store(&disabled(text)), quoted);
            assert_eq!(store(&quoted), quoted);
            let mut mapped = AccountStates::default();
            mapped.set(&disabled(text));
            assert_eq!((mapped.source, mapped.combined()), (SourceState::Enabled, quoted));
        }
    }
}
