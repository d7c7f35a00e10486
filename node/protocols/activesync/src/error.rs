//! The errors of commands, and the status codes that all commands share.

use axum::http::StatusCode;
use posthouse_calendar::CalendarError;
use posthouse_directory::ChangeError;
use posthouse_mailbox::MailboxError;
use posthouse_store::{Refusal, StoreError};

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// Common status codes (MS-ASCMD §2.2.2).
pub(crate) mod status {
    pub(crate) const SUCCESS: u16 = 1;
    pub(crate) const INVALID_CONTENT: u16 = 101;
    pub(crate) const INVALID_WBXML: u16 = 102;
    pub(crate) const INVALID_XML: u16 = 103;
    pub(crate) const SERVER_ERROR_RETRY_LATER: u16 = 111;
    pub(crate) const MAILBOX_QUOTA_EXCEEDED: u16 = 113;
    pub(crate) const ACCESS_DENIED: u16 = 130;
    pub(crate) const COMMAND_NOT_SUPPORTED: u16 = 137;
    pub(crate) const ITEM_NOT_FOUND: u16 = 150;
}

/// The reason why a command, or one operation in it, has failed. A command translates the variants
/// for which it has codes of its own. The endpoint answers all others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Error {
    /// The response has only this status below its root.
    Status(u16),
    /// The response has this HTTP status and no body.
    Http(StatusCode),
    /// The same request may succeed later. The response is HTTP 503, and the reason is for the log.
    /// A command must never turn this into the status of an item, because the client would not
    /// repeat the operation.
    Unavailable(String),
    /// The request lacks a required element or has an invalid value.
    Malformed,
    /// An item cannot be converted or stored. The reason is for the log and contains no user's text.
    Conversion(String),
    NoSuchFolder,
    FolderExists,
    NoSuchItem,
    /// The item has changed in the meantime.
    Conflict,
    OverQuota,
    /// The user lacks a right.
    Denied,
}

impl Error {
    pub(crate) const BAD_REQUEST: Self = Self::Http(StatusCode::BAD_REQUEST);

    pub(crate) fn unexpected_response() -> Self {
        Self::Unavailable("unexpected response from the store".into())
    }

    pub(crate) fn conversion(reason: impl ToString) -> Self {
        Self::Conversion(reason.to_string())
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NoSuchFolder => Self::NoSuchFolder,
            Refusal::FolderExists => Self::FolderExists,
            Refusal::FolderInUse => Self::Denied,
            Refusal::NotFound => Self::NoSuchItem,
            Refusal::OverQuota(_) => Self::OverQuota,
            Refusal::PreconditionFailed | Refusal::UidConflict(_) => Self::Conflict,
            Refusal::BadName => Self::Malformed,
            Refusal::Limit(_) if !refusal.is_unfinished() => Self::conversion(refusal),
            _ => Self::Unavailable(refusal.to_string()),
        }
    }
}

impl From<StoreError> for Error {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Damaged(_) => Self::conversion(error),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}

impl From<ChangeError> for Error {
    fn from(error: ChangeError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<MailboxError> for Error {
    fn from(error: MailboxError) -> Self {
        match error {
            MailboxError::Refused(refusal) => refusal.into(),
            MailboxError::Failed(error) => error.into(),
            MailboxError::UnexpectedResponse => Self::unexpected_response(),
        }
    }
}

impl From<CalendarError> for Error {
    fn from(error: CalendarError) -> Self {
        match error {
            CalendarError::Refused(refusal) => refusal.into(),
            CalendarError::Transient(reason) => Self::Unavailable(reason),
            CalendarError::Invalid(_) => Self::conversion("the item is not valid"),
            CalendarError::UnsupportedKind => Self::conversion("the folder is for another class"),
            CalendarError::LimitExceeded => Self::conversion("the item exceeds a limit"),
            CalendarError::Scheduling(_)
            | CalendarError::Private(_)
            | CalendarError::NotDelegate
            | CalendarError::SendDenied(_)
            | CalendarError::OrganizerNotOwner
            | CalendarError::BookingConflict(_) => Self::Denied,
        }
    }
}
