//! The result and error types of database operations.

use posthouse_cluster::{MachineError, binary};

use crate::{Refusal, Response};

/// An error that ends a database operation.
#[derive(Debug)]
pub(crate) enum OperationError {
    /// The request is refused, and nothing was changed.
    Refused(Refusal),
    /// The operation failed on this node.
    Failed(MachineError),
}

pub(crate) type OperationResult = Result<Response, OperationError>;

impl From<Refusal> for OperationError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<rusqlite::Error> for OperationError {
    fn from(error: rusqlite::Error) -> Self {
        Self::Failed(error.into())
    }
}

impl From<rusqlite::types::FromSqlError> for OperationError {
    fn from(error: rusqlite::types::FromSqlError) -> Self {
        rusqlite::Error::from(error).into()
    }
}

impl From<MachineError> for OperationError {
    fn from(error: MachineError) -> Self {
        Self::Failed(error)
    }
}

impl From<binary::EncodeError> for OperationError {
    fn from(error: binary::EncodeError) -> Self {
        Self::Failed(MachineError::Corrupt(error.to_string()))
    }
}

impl From<binary::DecodeError> for OperationError {
    fn from(error: binary::DecodeError) -> Self {
        Self::Failed(MachineError::Corrupt(error.to_string()))
    }
}

/// Converts a refusal into a response, leaving only real failures as errors.
pub(crate) fn into_response(result: OperationResult) -> Result<Response, MachineError> {
    match result {
        Ok(response) => Ok(response),
        Err(OperationError::Refused(refusal)) => Ok(Response::Refused(refusal)),
        Err(OperationError::Failed(error)) => Err(error),
    }
}
