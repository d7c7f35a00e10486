//! The errors of commands, and the status codes that all commands share.

use axum::http::StatusCode;
use posthouse_calendar::CalendarError;
use posthouse_directory::ChangeError;
use posthouse_exchange::appointment::AppointmentError;
use posthouse_items::ItemError;
use posthouse_mailbox::MailboxError;
use posthouse_store::CallError;

use crate::{
    commands::{folder_edit, send_mail::submission},
    sync,
};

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

    pub(crate) fn conversion(reason: impl ToString) -> Self {
        Self::Conversion(reason.to_string())
    }
}

impl From<ItemError> for Error {
    fn from(error: ItemError) -> Self {
        match error {
            ItemError::Unavailable(reason) => Self::Unavailable(reason),
            ItemError::Malformed => Self::Malformed,
            ItemError::Conversion(reason) => Self::Conversion(reason),
            ItemError::NoSuchFolder => Self::NoSuchFolder,
            ItemError::FolderExists => Self::FolderExists,
            ItemError::InvalidParent => folder_edit::PARENT_NOT_FOUND,
            ItemError::NoSuchItem => Self::NoSuchItem,
            // `NoSuchItem` would make the client discard the whole series.
            ItemError::NoSuchOccurrence => Self::conversion(AppointmentError::NoSuchOccurrence),
            ItemError::Conflict => Self::Conflict,
            ItemError::OverQuota => Self::OverQuota,
            ItemError::Denied | ItemError::Calendar(_) => Self::Denied,
            ItemError::PositionExpired => Self::Status(sync::INVALID_KEY),
            ItemError::NoRecipients => Self::Status(submission::NO_RECIPIENT),
            ItemError::TooManyMeetingMessages => Self::Status(submission::SUBMISSION_FAILED),
            ItemError::Submission(error) => submission::to_error(error),
        }
    }
}

macro_rules! from_item_error {
    ($($source:ty),*) => {$(
        impl From<$source> for Error {
            fn from(error: $source) -> Self {
                ItemError::from(error).into()
            }
        }
    )*};
}

from_item_error!(AppointmentError, CalendarError, CallError, ChangeError, MailboxError);
