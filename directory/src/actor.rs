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
}
