//! The encoding of an [`AccountState`] in rows, commands and backups.
//!
//! The stored form is either "enabled" or "disabled" with a reason, and a mailbox without a login is
//! stored as disabled with a fixed sentence. Only this module knows these sentences.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{AccountState, AccountStateView};

const SHARED: &str = "a shared mailbox: nobody signs on as it";
const LINKED: &str = "its owner signs on with an account of another domain";
const PUBLIC: &str = "the public folders of its domain: nobody signs on as it";

#[derive(Serialize, Deserialize)]
#[serde(rename = "AccountState")]
enum StoredState<Reason> {
    Enabled,
    Disabled(Reason),
}

impl<'a> AccountStateView<'a> {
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
    use crate::{AccountStates, SourceState};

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
            (SourceState::Disconnected.encode(), "the source was removed"),
            (disabled("left"), "left"),
        ] {
            let bytes = [&[1, reason.len() as u8][..], reason.as_bytes()].concat();
            assert_eq!(postcard::to_allocvec(&state).unwrap(), bytes);
            assert_eq!(postcard::from_bytes::<AccountState>(&bytes).unwrap(), state);
            assert_eq!(postcard::from_bytes::<AccountStateView<'_>>(&bytes).unwrap(), state.view());
            let json = serde_json::json!({ "Disabled": reason });
            assert_eq!(serde_json::to_value(&state).unwrap(), json);
            assert_eq!(serde_json::from_value::<AccountState>(json).unwrap(), state);
        }
        assert_eq!(postcard::to_allocvec(&AccountState::Enabled).unwrap(), [0]);
        assert_eq!(postcard::from_bytes::<AccountState>(&[0]).unwrap(), AccountState::Enabled);
    }

    #[test]
    fn free_text_never_becomes_a_kind_of_mailbox() {
        let store = |state: &AccountState| -> AccountState {
            postcard::from_bytes(&postcard::to_allocvec(state).unwrap()).unwrap()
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
