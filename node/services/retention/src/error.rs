//! Errors of retention operations.

use posthouse_directory::{ChangeError, UnreadableDocument};
use posthouse_store::{CallError, RecoverableItemsError, Refusal, StoreError};

/// The reason why a retention operation failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RetentionError {
    /// A stored document that the operation depends on is unreadable.
    #[error(transparent)]
    Unreadable(#[from] UnreadableDocument),
    /// A store is unavailable.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A store rejected the request.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The directory rejected the change.
    #[error(transparent)]
    Directory(#[from] ChangeError),
    /// The named mailbox is on hold.
    #[error("the mail of {0} is on legal hold")]
    OnHold(String),
    /// The named mailbox is being transferred to another user.
    #[error("the mailbox of {0} is being transferred to another user")]
    TransferInProgress(String),
    /// The name of an invalid field, and the reason.
    #[error("{1}")]
    Invalid(&'static str, String),
}

impl RetentionError {
    /// Returns whether a whole store has not responded.
    pub(crate) const fn is_outage(&self) -> bool {
        matches!(self, Self::Store(StoreError::Unreachable(_) | StoreError::Unavailable(_)))
    }
}

impl From<RecoverableItemsError> for RetentionError {
    fn from(error: RecoverableItemsError) -> Self {
        match error {
            RecoverableItemsError::Refused(refusal) => refusal.into(),
            RecoverableItemsError::Store(error) => error.into(),
        }
    }
}

impl From<CallError> for RetentionError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(refusal) => refusal.into(),
            CallError::Failed(error) => error.into(),
        }
    }
}
