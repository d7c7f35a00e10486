//! Why something was not done.

use posthouse_directory::ChangeError;
use posthouse_store::{BinError, Refusal, Response, StoreError};

/// Why something was not done.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A store does not answer.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// It has refused.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The directory has refused.
    #[error(transparent)]
    Directory(#[from] ChangeError),
    /// A hold lies on the mailbox of this name.
    #[error("a hold lies on the mail of {0}")]
    Held(String),
    /// The mailbox of this name is on its way to somebody.
    #[error("the mailbox of {0} is being given to another user")]
    BeingGiven(String),
    /// A field, and what is wrong with it.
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
    /// Of an answer that is not the one that was hoped for.
    pub(crate) fn of(answer: Response) -> Self {
        match answer {
            Response::Refused(refusal) => refusal.into(),
            _ => StoreError::Damaged("the store gave a wrong answer".into()).into(),
        }
    }
}
