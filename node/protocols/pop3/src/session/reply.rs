//! The errors of commands. All errors are mapped to responses here.

use std::borrow::Cow;

use posthouse_mailbox::MailboxError;
use posthouse_store::{CallError, Refusal, StoreError};

use super::ClosedError;
use crate::codec::{ResponseCode, ResponseWriter};

/// The reason why a command failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandError {
    /// The command is refused, and the session continues.
    Refused(Option<ResponseCode>, Cow<'static, str>),
    /// The connection is closed, so no response can be sent.
    Closed,
}

impl CommandError {
    /// Returns an error without a response code.
    pub(crate) const fn new(text: &'static str) -> Self {
        Self::Refused(None, Cow::Borrowed(text))
    }

    /// Writes the error response.
    pub fn write_response(&self, out: &mut ResponseWriter) -> Result<(), ClosedError> {
        match self {
            Self::Refused(code, text) => out.err(*code, text),
            Self::Closed => return Err(ClosedError),
        }
        Ok(())
    }
}

impl From<ClosedError> for CommandError {
    fn from(_: ClosedError) -> Self {
        Self::Closed
    }
}

impl From<Refusal> for CommandError {
    fn from(refusal: Refusal) -> Self {
        let code = match &refusal {
            Refusal::NotFound => return Self::new("the message no longer exists"),
            Refusal::Limit(_)
            | Refusal::NoSuchFolder
            | Refusal::NoSuchMailbox(_)
            | Refusal::Moving(_)
            | Refusal::Moved { .. }
            | Refusal::OutOfSequence(_)
            | Refusal::MoveFinished
            | Refusal::PreconditionFailed
            | Refusal::UidConflict(_)
            | Refusal::DocumentsFull(_)
            | Refusal::StateTooOld => ResponseCode::SysTemp,
            Refusal::FolderExists
            | Refusal::FolderInUse
            | Refusal::BadName
            | Refusal::OverQuota(_) => ResponseCode::SysPerm,
        };
        Self::Refused(Some(code), refusal.to_string().into())
    }
}

impl From<StoreError> for CommandError {
    fn from(error: StoreError) -> Self {
        tracing::error!(target: "error", %error, "store request failed");
        match error {
            StoreError::Unavailable(text) | StoreError::Unreachable(text) => Self::Refused(
                Some(ResponseCode::SysTemp),
                format!("{text}; try again later").into(),
            ),
            StoreError::Storage(_) => Self::temporary("storage error"),
            StoreError::Damaged(_) => {
                Self::Refused(Some(ResponseCode::SysPerm), "stored data is damaged".into())
            }
        }
    }
}

impl From<MailboxError> for CommandError {
    fn from(error: MailboxError) -> Self {
        match error {
            MailboxError::Refused(refusal) => refusal.into(),
            MailboxError::Failed(error) => error.into(),
            other => Self::Refused(Some(ResponseCode::SysPerm), other.to_string().into()),
        }
    }
}

impl From<CallError> for CommandError {
    fn from(error: CallError) -> Self {
        MailboxError::from(error).into()
    }
}
