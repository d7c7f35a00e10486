//! The errors of operations on folders and items.

use posthouse_calendar::CalendarError;
use posthouse_directory::ChangeError;
use posthouse_exchange::{appointment::AppointmentError, merge::MergeError};
use posthouse_groupware::{InvalidObjectError, itip::SchedulingError};
use posthouse_mailbox::MailboxError;
use posthouse_store::{CallError, Refusal, StoreError, SubmissionError};

pub type Result<T, E = ItemError> = std::result::Result<T, E>;

/// The reason why an operation has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ItemError {
    /// The same request may succeed later. The reason is for the log.
    Unavailable(String),
    /// The request has an invalid value.
    Malformed,
    /// An item cannot be converted or stored. The reason is for the log and contains no user's text.
    Conversion(String),
    NoSuchFolder,
    FolderExists,
    /// The new parent of a folder is the folder itself, is below it, or is in another mailbox.
    InvalidParent,
    NoSuchItem,
    /// The series exists, but has no such occurrence.
    NoSuchOccurrence,
    /// The item has changed in the meantime.
    Conflict,
    OverQuota,
    /// The user lacks a right, or the folder is protected.
    Denied,
    /// A rule for events and meetings forbids the change.
    Calendar(CalendarDenial),
    /// The client must synchronise the folder again from the start.
    PositionExpired,
    NoRecipients,
    /// The client has reached the daily limit of messages about one event.
    TooManyMeetingMessages,
    /// The message was refused. A temporary failure is [`Self::Unavailable`] instead.
    Submission(SubmissionError),
}

/// The denials of [`CalendarError`] and [`AppointmentError`], which describe them. The texts are for
/// the user and not for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CalendarDenial {
    Scheduling(SchedulingError),
    Private,
    NotDelegate,
    SendDenied(String),
    OrganizerNotOwner,
    BookingConflict(String),
    ReadOnlyRecurrence,
    NotInvited,
    /// The item with its attachments exceeds the size limit.
    TooLarge,
}

impl ItemError {
    pub fn conversion(reason: impl ToString) -> Self {
        Self::Conversion(reason.to_string())
    }
}

impl From<Refusal> for ItemError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::NoSuchFolder => Self::NoSuchFolder,
            Refusal::FolderExists => Self::FolderExists,
            Refusal::FolderInUse => Self::Denied,
            Refusal::NotFound => Self::NoSuchItem,
            Refusal::OverQuota(_) | Refusal::DocumentsFull(_) => Self::OverQuota,
            Refusal::PreconditionFailed | Refusal::UidConflict(_) => Self::Conflict,
            Refusal::BadName => Self::Malformed,
            Refusal::Limit(_) if !refusal.is_unfinished() => Self::conversion(refusal),
            _ => Self::Unavailable(refusal.to_string()),
        }
    }
}

impl From<StoreError> for ItemError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Damaged(_) => Self::conversion(error),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}

impl From<ChangeError> for ItemError {
    fn from(error: ChangeError) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<MailboxError> for ItemError {
    fn from(error: MailboxError) -> Self {
        match error {
            MailboxError::Refused(refusal) => refusal.into(),
            MailboxError::Failed(error) => error.into(),
            MailboxError::Directory(error) => error.into(),
            MailboxError::Denied | MailboxError::Protected => Self::Denied,
            MailboxError::InvalidParent => Self::InvalidParent,
            MailboxError::TooManyShares => Self::conversion(error),
        }
    }
}

impl From<CalendarError> for ItemError {
    fn from(error: CalendarError) -> Self {
        match error {
            CalendarError::Refused(refusal) => refusal.into(),
            CalendarError::Failed(error) => Self::Unavailable(error.to_string()),
            CalendarError::Directory(error) => error.into(),
            CalendarError::Transient(reason) => Self::Unavailable(reason),
            CalendarError::Invalid(InvalidObjectError::TooLarge) => {
                Self::Calendar(CalendarDenial::TooLarge)
            }
            CalendarError::Invalid(_) => Self::conversion("the item is not valid"),
            CalendarError::UnsupportedKind => Self::conversion("the folder is for another class"),
            CalendarError::LimitExceeded => Self::conversion("the item exceeds a limit"),
            CalendarError::Scheduling(error) => Self::Calendar(CalendarDenial::Scheduling(error)),
            CalendarError::AccessDenied(_) => Self::Denied,
            CalendarError::Private(_) => Self::Calendar(CalendarDenial::Private),
            CalendarError::NotDelegate => Self::Calendar(CalendarDenial::NotDelegate),
            CalendarError::SendDenied(why) => Self::Calendar(CalendarDenial::SendDenied(why)),
            CalendarError::OrganizerNotOwner => Self::Calendar(CalendarDenial::OrganizerNotOwner),
            CalendarError::BookingConflict(why) => {
                Self::Calendar(CalendarDenial::BookingConflict(why))
            }
        }
    }
}

impl From<AppointmentError> for ItemError {
    fn from(error: AppointmentError) -> Self {
        match error {
            AppointmentError::ReadOnlyRecurrence => {
                Self::Calendar(CalendarDenial::ReadOnlyRecurrence)
            }
            AppointmentError::NotInvited => Self::Calendar(CalendarDenial::NotInvited),
            AppointmentError::TooLarge => Self::Calendar(CalendarDenial::TooLarge),
            AppointmentError::NoSuchOccurrence => Self::NoSuchOccurrence,
            _ => Self::conversion(error),
        }
    }
}

impl From<MergeError> for ItemError {
    fn from(error: MergeError) -> Self {
        Self::conversion(error)
    }
}

impl From<CallError> for ItemError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(refusal) => refusal.into(),
            CallError::Failed(error) => error.into(),
        }
    }
}

impl From<SubmissionError> for ItemError {
    fn from(error: SubmissionError) -> Self {
        match error {
            SubmissionError::Unavailable(reason) => Self::Unavailable(reason),
            error => Self::Submission(error),
        }
    }
}
