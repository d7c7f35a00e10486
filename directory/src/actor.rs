//! The originator of a change.

use serde::{Deserialize, Serialize};

use crate::AccountId;

/// The originator of a change, as recorded in the audit log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Actor {
    /// An authenticated account.
    Account(AccountId),
    /// The node itself, with a reason such as `set-up`, `sync of source X` or `lock-out`.
    System(String),
    /// An API token, by its name.
    ApiToken { owner: AccountId, name: String },
}

impl Actor {
    /// Returns the account that is responsible for the change.
    pub fn account(&self) -> Option<AccountId> {
        match self {
            Self::Account(id) | Self::ApiToken { owner: id, .. } => Some(*id),
            Self::System(_) => None,
        }
    }

    /// Returns the actor as logs show it. `name_of` returns the name of an account.
    pub fn describe(&self, name_of: impl FnOnce(AccountId) -> String) -> String {
        match self {
            Self::Account(id) => name_of(*id),
            Self::System(reason) => reason.clone(),
            Self::ApiToken { owner, name } => format!("{} (API token {name})", name_of(*owner)),
        }
    }
}
