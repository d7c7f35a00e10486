//! The errors of operations, as the response codes of EWS.

use std::borrow::Cow;

use posthouse_calendar::CalendarError;
use posthouse_directory::ChangeError;
use posthouse_ews_types::ParseError;
use posthouse_exchange::{appointment::AppointmentError, merge::MergeError};
use posthouse_groupware::js::MAX_ATTACHMENT_BYTES;
use posthouse_items::{CalendarDenial, ItemError};
use posthouse_mailbox::MailboxError;
use posthouse_store::{CallError, Refusal, StoreError, SubmissionError};

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// The reason why an operation, or one part of a batch, has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Error {
    /// A value of the schema's `ResponseCodeType`.
    pub(crate) code: &'static str,
    /// The explanation for the user.
    pub(crate) text: Cow<'static, str>,
}

impl Error {
    pub(crate) const DENIED: Self =
        Self::of("ErrorAccessDenied", "You do not have permission to do this.");
    pub(crate) const NO_SUCH_FOLDER: Self =
        Self::of("ErrorFolderNotFound", "The folder does not exist.");
    pub(crate) const NO_SUCH_ITEM: Self = Self::of("ErrorItemNotFound", "The item does not exist.");
    pub(crate) const MALFORMED_ID: Self =
        Self::of("ErrorInvalidIdMalformed", "The id is not valid.");
    pub(crate) const CONFLICT: Self =
        Self::of("ErrorIrresolvableConflict", "The item has changed in the meantime.");
    pub(crate) const INVALID_SYNC_STATE: Self = Self::of(
        "ErrorInvalidSyncStateData",
        "The sync state is not valid. Synchronise the folder again from the start.",
    );
    pub(crate) const BUSY: Self =
        Self::of("ErrorServerBusy", "The server cannot do this now. Try again later.");

    pub(crate) const fn of(code: &'static str, text: &'static str) -> Self {
        Self { code, text: Cow::Borrowed(text) }
    }

    pub(crate) fn new(code: &'static str, text: impl Into<Cow<'static, str>>) -> Self {
        Self { code, text: text.into() }
    }

    pub(crate) fn invalid_request(text: impl Into<Cow<'static, str>>) -> Self {
        Self::new("ErrorInvalidRequest", text)
    }

    /// Returns whether the same request may succeed later.
    pub(crate) fn is_temporary(&self) -> bool {
        self.code == Self::BUSY.code
    }
}

impl From<ParseError> for Error {
    fn from(ParseError { code, text }: ParseError) -> Self {
        Self { code, text }
    }
}

/// Converts errors by way of [`ItemError`]. A blanket implementation would exclude [`ParseError`].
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
from_item_error!(MergeError, Refusal, StoreError, SubmissionError);

impl From<ItemError> for Error {
    fn from(error: ItemError) -> Self {
        match error {
            ItemError::Unavailable(reason) => {
                tracing::warn!(target: "warning", reason, "cannot execute an EWS request");
                Self::BUSY
            }
            ItemError::Malformed => Self::invalid_request("The request has an invalid value."),
            ItemError::Conversion(reason) => {
                Self::new("ErrorCorruptData", format!("The item cannot be processed: {reason}."))
            }
            ItemError::NoSuchFolder => Self::NO_SUCH_FOLDER,
            ItemError::FolderExists => {
                Self::of("ErrorFolderExists", "A folder with this name already exists.")
            }
            ItemError::InvalidParent => {
                Self::of("ErrorMoveCopyFailed", "The folder cannot be placed there.")
            }
            ItemError::NoSuchItem | ItemError::NoSuchOccurrence => Self::NO_SUCH_ITEM,
            ItemError::Conflict => Self::CONFLICT,
            ItemError::OverQuota => Self::of("ErrorQuotaExceeded", "The mailbox is over quota."),
            ItemError::Denied => Self::DENIED,
            ItemError::Calendar(denial) => calendar_error(denial),
            ItemError::PositionExpired => Self::INVALID_SYNC_STATE,
            ItemError::NoRecipients => {
                Self::of("ErrorInvalidRecipients", "The message has no recipients.")
            }
            ItemError::TooManyMeetingMessages => Self::of(
                "ErrorSubmissionQuotaExceeded",
                "Too many messages about this meeting have been sent today.",
            ),
            ItemError::Submission(error) => submission_error(error),
        }
    }
}

fn calendar_error(denial: CalendarDenial) -> Error {
    let denied = Error::DENIED.code;
    match denial {
        CalendarDenial::Scheduling(_) | CalendarDenial::OrganizerNotOwner => Error::of(
            "ErrorCalendarIsNotOrganizer",
            "Only the organizer of the meeting can make this change.",
        ),
        CalendarDenial::Private => Error::of(denied, "The item is private."),
        CalendarDenial::NotDelegate => {
            Error::of(denied, "Only a delegate can send meeting messages for this calendar.")
        }
        CalendarDenial::SendDenied(why) | CalendarDenial::BookingConflict(why) => {
            Error::new(denied, why)
        }
        CalendarDenial::ReadOnlyRecurrence => Error::of(
            "ErrorCalendarInvalidRecurrence",
            "This series has a pattern that Exchange cannot express. Change it in the webmail.",
        ),
        CalendarDenial::TooLarge => Error::new(
            "ErrorAttachmentSizeLimitExceeded",
            format!(
                "The item is too large. Its attachments can total {} MB, including the copies in \
                 changed occurrences of a series.",
                MAX_ATTACHMENT_BYTES >> 20
            ),
        ),
        CalendarDenial::NotInvited => {
            Error::of("ErrorInvalidOperation", "You are not an attendee of this meeting.")
        }
    }
}

fn submission_error(error: SubmissionError) -> Error {
    use SubmissionError::*;
    match error {
        Sender(text) | From(text) => Error::new("ErrorSendAsDenied", text),
        Recipients(all) => {
            let reasons: Vec<_> = all.iter().map(|(to, why)| format!("{to}: {why}")).collect();
            Error::new("ErrorInvalidRecipients", reasons.join("; "))
        }
        TooManyRecipients(max) => {
            Error::new("ErrorInvalidRecipients", format!("At most {max} recipients are allowed."))
        }
        TooLarge(max) => Error::new(
            "ErrorMessageSizeExceeded",
            format!("The message exceeds the limit of {max} bytes."),
        ),
        Malformed(text) | Parameter(text) => Error::new("ErrorMimeContentInvalid", text),
        Limit(text) => Error::new("ErrorSubmissionQuotaExceeded", text),
        Forbidden(text) => Error::new(Error::DENIED.code, text),
        Unavailable(_) => Error::BUSY,
    }
}
