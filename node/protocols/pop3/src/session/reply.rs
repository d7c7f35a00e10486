//! The errors of commands. All errors are mapped to responses here.

use std::borrow::Cow;

use posthouse_store::{Refusal, StoreError};

use super::out::Closed;
use crate::codec::{Code, Writer};

/// The reason why a command failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fail {
    /// The command is refused, and the session continues.
    Refused(Option<Code>, Cow<'static, str>),
    /// The connection is closed, so no response can be sent.
    Closed,
}

impl Fail {
    /// Returns an error without a response code.
    pub(crate) const fn new(text: &'static str) -> Self {
        Self::Refused(None, Cow::Borrowed(text))
    }

    /// Logs and returns the error for a store response that does not match the request.
    pub(crate) fn unexpected() -> Self {
        tracing::error!(target: "error", "the store gave an answer that does not fit the question");
        Self::Refused(Some(Code::SysPerm), "internal error".into())
    }

    /// Writes the error response.
    pub fn answer(&self, out: &mut Writer) -> Result<(), Closed> {
        match self {
            Self::Refused(code, text) => out.err(*code, text),
            Self::Closed => return Err(Closed),
        }
        Ok(())
    }
}

impl From<Closed> for Fail {
    fn from(_: Closed) -> Self {
        Self::Closed
    }
}

impl From<Refusal> for Fail {
    fn from(refusal: Refusal) -> Self {
        let code = match &refusal {
            Refusal::NotFound => return Self::new("the message is gone"),
            Refusal::Limit(_)
            | Refusal::NoSuchFolder
            | Refusal::NoSuchMailbox(_)
            | Refusal::Moving(_)
            | Refusal::Moved { .. }
            | Refusal::OutOfStep(_)
            | Refusal::MoveOver
            | Refusal::Changed
            | Refusal::SameIdent(_)
            | Refusal::Forgotten => Code::SysTemp,
            Refusal::FolderExists
            | Refusal::FolderInUse
            | Refusal::BadName
            | Refusal::OverQuota(_) => Code::SysPerm,
        };
        Self::Refused(Some(code), refusal.to_string().into())
    }
}

impl From<StoreError> for Fail {
    fn from(error: StoreError) -> Self {
        tracing::error!(target: "error", %error, "the store did not answer");
        match error {
            StoreError::Unavailable(text) | StoreError::OutOfReach(text) => {
                Self::Refused(Some(Code::SysTemp), format!("{text}; try again later").into())
            }
            StoreError::Storage(_) => Self::later("storage failed"),
            StoreError::Damaged(_) => {
                Self::Refused(Some(Code::SysPerm), "stored data is damaged".into())
            }
        }
    }
}
