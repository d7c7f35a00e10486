//! The result and error types of database operations.

use posthouse_cluster::MachineError;

use crate::{Refusal, Response};

/// An error that ends a database operation.
#[derive(Debug)]
pub(crate) enum Stop {
    /// The request is refused, and nothing was changed.
    Refused(Refusal),
    /// The operation failed on this node.
    Failed(MachineError),
}

pub(crate) type Outcome = Result<Response, Stop>;

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<rusqlite::Error> for Stop {
    fn from(error: rusqlite::Error) -> Self {
        Self::Failed(error.into())
    }
}

impl From<rusqlite::types::FromSqlError> for Stop {
    fn from(error: rusqlite::types::FromSqlError) -> Self {
        rusqlite::Error::from(error).into()
    }
}

impl From<MachineError> for Stop {
    fn from(error: MachineError) -> Self {
        Self::Failed(error)
    }
}

impl From<postcard::Error> for Stop {
    fn from(error: postcard::Error) -> Self {
        Self::Failed(MachineError::Corrupt(error.to_string()))
    }
}

/// Converts a refusal into a response, leaving only real failures as errors.
pub(crate) fn settle(outcome: Outcome) -> Result<Response, MachineError> {
    match outcome {
        Ok(response) => Ok(response),
        Err(Stop::Refused(refusal)) => Ok(Response::Refused(refusal)),
        Err(Stop::Failed(error)) => Err(error),
    }
}
