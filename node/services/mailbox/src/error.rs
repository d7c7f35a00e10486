//! The errors of the mailbox service, which each protocol maps to its own responses.

use posthouse_directory::ChangeError;
use posthouse_store::{CallError, Refusal, StoreError};

pub(crate) type Result<T> = std::result::Result<T, MailboxError>;

#[derive(Debug, thiserror::Error)]
pub enum MailboxError {
    /// The store refused the request. A folder that is hidden from the user is reported as
    /// [`Refusal::NoSuchFolder`].
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The store could not execute the request.
    #[error(transparent)]
    Failed(#[from] StoreError),
    /// The directory did not accept a change of shares or subscriptions.
    #[error(transparent)]
    Directory(#[from] ChangeError),
    #[error("permission denied: ask the folder's owner or manager for access")]
    Denied,
    /// The operation would remove a folder that clients depend on.
    #[error("the folder cannot be renamed, moved or deleted")]
    Protected,
    #[error("a folder cannot be moved into itself or its subfolders")]
    InvalidParent,
    #[error("the folder is shared with too many users: share it with a group")]
    TooManyShares,
}

impl From<CallError> for MailboxError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(refusal) => Self::Refused(refusal),
            CallError::Failed(error) => Self::Failed(error),
        }
    }
}

pub(crate) fn require(is_allowed: bool) -> Result<()> {
    if is_allowed { Ok(()) } else { Err(MailboxError::Denied) }
}
