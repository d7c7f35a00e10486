//! The errors of the calendar service, which each protocol maps to its own responses.

use posthouse_directory::{ChangeError, ShareAccess};
use posthouse_groupware::{InvalidObjectError, itip};
use posthouse_store::{CallError, RecoverableItemsError, Refusal, StoreError};

#[derive(Debug, thiserror::Error)]
pub enum CalendarError {
    /// The store refused the request.
    #[error("{0}")]
    Refused(Refusal),
    /// The data is not a valid calendar object or card.
    #[error("{0}")]
    Invalid(InvalidObjectError),
    /// The change to a meeting is not allowed.
    #[error("{0}")]
    Scheduling(itip::SchedulingError),
    /// The folder does not accept this kind of object.
    #[error("the folder cannot store this type of item")]
    UnsupportedKind,
    /// The operation needs this access to the folder, or only the owner may perform it.
    #[error("the owner of the folder has not given permission for this")]
    AccessDenied(ShareAccess),
    /// The named object is a private object of another user.
    #[error("only the owner can change a private item")]
    Private(String),
    /// The viewer may not send on behalf of the owner.
    #[error("the user may not send on behalf of the owner")]
    NotDelegate,
    /// The viewer may not send to these recipients, for the given reason.
    #[error("{0}")]
    SendDenied(String),
    /// The viewer tried to organise a meeting in another user's calendar.
    #[error("the organiser is not the owner of the calendar")]
    OrganizerNotOwner,
    /// The resource cannot be booked, for the given reason.
    #[error("{0}")]
    BookingConflict(String),
    /// The request or its response exceeds a limit.
    #[error("the request exceeds a limit")]
    LimitExceeded,
    /// The store could not execute the request. A retry may succeed.
    #[error(transparent)]
    Failed(#[from] StoreError),
    /// The directory did not accept a change of shares or subscriptions. A retry may succeed.
    #[error(transparent)]
    Directory(#[from] ChangeError),
    /// A retry may succeed. The reason is intended for the log.
    #[error("{0}")]
    Transient(String),
}

impl CalendarError {
    /// The message that users see for [`Self::OrganizerNotOwner`].
    pub const ORGANIZER_NOT_OWNER_TEXT: &str = "Only the owner of this calendar can send invitations from it. Use your own calendar, \
         or set the owner as the organiser.";

    /// Returns the error for a write that still conflicts after several attempts.
    pub fn contended() -> Self {
        Self::Transient(
            "the update repeatedly conflicted with other changes to the item".to_owned(),
        )
    }
}

impl From<Refusal> for CalendarError {
    fn from(error: Refusal) -> Self {
        Self::Refused(error)
    }
}

impl From<InvalidObjectError> for CalendarError {
    fn from(error: InvalidObjectError) -> Self {
        Self::Invalid(error)
    }
}

impl From<itip::SchedulingError> for CalendarError {
    fn from(error: itip::SchedulingError) -> Self {
        Self::Scheduling(error)
    }
}

impl From<CallError> for CalendarError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(refusal) => refusal.into(),
            CallError::Failed(error) => error.into(),
        }
    }
}

impl From<RecoverableItemsError> for CalendarError {
    fn from(error: RecoverableItemsError) -> Self {
        match error {
            RecoverableItemsError::Refused(refusal) => refusal.into(),
            RecoverableItemsError::Store(error) => error.into(),
        }
    }
}
