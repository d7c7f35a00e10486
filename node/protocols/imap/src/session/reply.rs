//! The results of commands. All errors are mapped to responses here.

use std::borrow::Cow;

use posthouse_mailbox::MailboxError;
use posthouse_store::{CallError, Refusal, StoreError};

use super::ClosedError;
use crate::codec::{ResponseCode, ResponseWriter};

/// The tagged response of a successful command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OkResponse {
    pub(crate) code: Option<String>,
    pub(crate) text: String,
}

impl OkResponse {
    pub(crate) fn ok() -> Self {
        Self::text("done")
    }

    pub(crate) fn text(text: &str) -> Self {
        Self { code: None, text: text.to_owned() }
    }

    pub(crate) fn code(code: impl Into<String>) -> Self {
        Self { code: Some(code.into()), text: "done".to_owned() }
    }
}

/// The reason why a command failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CommandError {
    /// The command is refused with NO, and the session continues.
    No(Option<ResponseCode>, String),
    /// The command is invalid and gets BAD, and the session continues.
    Bad(Cow<'static, str>),
    /// The session must end with BYE.
    Bye(&'static str),
    /// The connection is closed, so no response can be sent.
    Closed,
}

impl CommandError {
    pub(crate) const fn bad(text: &'static str) -> Self {
        Self::Bad(Cow::Borrowed(text))
    }

    pub(crate) fn no(code: ResponseCode, text: &str) -> Self {
        Self::No(Some(code), text.to_owned())
    }

    /// Replaces NONEXISTENT with TRYCREATE, for commands whose target folder is missing.
    pub(crate) fn for_destination(error: MailboxError) -> Self {
        match Self::from(error) {
            Self::No(Some(ResponseCode::NonExistent), text) => {
                Self::No(Some(ResponseCode::TryCreate), text)
            }
            other => other,
        }
    }

    /// Logs and returns the error for a store response that does not match the request.
    pub(crate) fn unexpected_response() -> Self {
        tracing::error!(target: "error", "unexpected response from the store");
        Self::no(ResponseCode::ServerBug, "internal error")
    }

    /// Writes the error response. Returns whether the session continues.
    pub(crate) fn write_response(
        &self,
        tag: &str,
        out: &mut ResponseWriter,
    ) -> Result<bool, ClosedError> {
        match self {
            Self::No(code, text) => out.status(tag, "NO", code.map(ResponseCode::as_str), text),
            Self::Bad(text) => out.status(tag, "BAD", None, text),
            Self::Bye(text) => {
                out.untagged(format_args!("BYE {text}"));
                return Ok(false);
            }
            Self::Closed => return Err(ClosedError),
        }
        Ok(true)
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
            Refusal::NoSuchFolder | Refusal::NotFound => ResponseCode::NonExistent,
            Refusal::FolderExists => ResponseCode::AlreadyExists,
            Refusal::FolderInUse | Refusal::BadName => ResponseCode::Cannot,
            Refusal::OverQuota(_) => ResponseCode::OverQuota,
            Refusal::Limit(_) => ResponseCode::Limit,
            Refusal::NoSuchMailbox(_)
            | Refusal::Moving(_)
            | Refusal::Moved { .. }
            | Refusal::OutOfSequence(_)
            | Refusal::MoveFinished
            | Refusal::PreconditionFailed
            | Refusal::UidConflict(_)
            | Refusal::DocumentsFull(_)
            | Refusal::StateTooOld => ResponseCode::Unavailable,
        };
        Self::No(Some(code), refusal.to_string())
    }
}

impl From<StoreError> for CommandError {
    fn from(error: StoreError) -> Self {
        tracing::error!(target: "error", %error, "store request failed");
        match error {
            StoreError::Unavailable(text) | StoreError::Unreachable(text) => {
                Self::No(Some(ResponseCode::Unavailable), format!("{text}; try again later"))
            }
            StoreError::Storage(_) => Self::no(ResponseCode::Unavailable, "storage error"),
            StoreError::Damaged(_) => Self::no(ResponseCode::Corruption, "stored data is damaged"),
        }
    }
}

impl From<MailboxError> for CommandError {
    fn from(error: MailboxError) -> Self {
        let code = match error {
            MailboxError::Refused(refusal) => return refusal.into(),
            MailboxError::Failed(error) => return error.into(),
            MailboxError::Directory(_) => ResponseCode::Unavailable,
            MailboxError::Denied => ResponseCode::NoPerm,
            MailboxError::Protected | MailboxError::InvalidParent => ResponseCode::Cannot,
            MailboxError::TooManyShares => ResponseCode::Limit,
        };
        Self::No(Some(code), error.to_string())
    }
}

impl From<CallError> for CommandError {
    fn from(error: CallError) -> Self {
        MailboxError::from(error).into()
    }
}
