//! Errors of retention operations.

use posthouse_directory::ChangeError;
use posthouse_store::{BinError, Refusal, Response, StoreError};

/// The reason why a retention operation failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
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
    #[error("a hold lies on the mail of {0}")]
    Held(String),
    /// The named mailbox is being transferred to another user.
    #[error("the mailbox of {0} is being given to another user")]
    BeingGiven(String),
    /// The name of an invalid field, and the reason.
    #[error("{1}")]
    Invalid(&'static str, String),
}

impl From<BinError> for Error {
    fn from(error: BinError) -> Self {
        match error {
            BinError::Refused(refusal) => refusal.into(),
            BinError::Store(error) => error.into(),
            BinError::TooEarly => StoreError::Unavailable(error.to_string()).into(),
        }
    }
}

impl Error {
    /// Converts an unexpected store response into an error.
    pub(crate) fn of(answer: Response) -> Self {
        match answer {
            Response::Refused(refusal) => refusal.into(),
            _ => StoreError::Damaged("the store gave a wrong answer".into()).into(),
        }
    }
}
