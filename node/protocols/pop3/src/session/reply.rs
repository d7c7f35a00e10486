//! How a command fails: the one conversion of what can go wrong to what the client is told.

use std::borrow::Cow;

use posthouse_store::{Refusal, StoreError};

use super::out::Closed;
use crate::codec::{Code, Writer};

/// Why a command was not done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fail {
    /// Refused; the session goes on.
    Refused(Option<Code>, Cow<'static, str>),
    /// There is nobody left to tell.
    Closed,
}

impl Fail {
    /// Refused for a reason that has no code.
    pub(crate) const fn new(text: &'static str) -> Self {
        Self::Refused(None, Cow::Borrowed(text))
    }

    /// An answer of the store that does not fit the question.
    pub(crate) fn unexpected() -> Self {
        tracing::error!(target: "error", "the store gave an answer that does not fit the question");
        Self::Refused(Some(Code::SysPerm), "internal error".into())
    }

    /// Tells the client.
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
