//! The errors of the calendar service, which each protocol maps to its own responses.

use posthouse_directory::ChangeError;
use posthouse_groupware::{InvalidObjectError, itip};
use posthouse_store::{Refusal, StoreError};

#[derive(Debug)]
pub enum CalendarError {
    /// The store refused the request.
    Refused(Refusal),
    /// The data is not a valid calendar object or card.
    Invalid(InvalidObjectError),
    /// The change to a meeting is not allowed.
    Scheduling(itip::SchedulingError),
    /// The folder does not accept this kind of object.
    UnsupportedKind,
    /// The named object is a private object of another user.
    Private(String),
    /// The viewer may not send on behalf of the owner.
    NotDelegate,
    /// The viewer may not send to these recipients, for the given reason.
    SendDenied(String),
    /// The viewer tried to organise a meeting in another user's calendar.
    OrganizerNotOwner,
    /// The resource cannot be booked, for the given reason.
    BookingConflict(String),
    /// The request or its response exceeds a limit.
    LimitExceeded,
    /// A retry may succeed. The reason is intended for the log.
    Transient(String),
}

impl CalendarError {
    /// The message that users see for [`Self::OrganizerNotOwner`].
    pub const ORGANIZER_NOT_OWNER_TEXT: &str = "Only the owner of this calendar can send invitations from it. Use your own calendar, \
         or set the owner as the organiser.";

    /// Returns the error for a write that still conflicts after [`crate::MAX_ATTEMPTS`] attempts.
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

impl From<StoreError> for CalendarError {
    fn from(error: StoreError) -> Self {
        Self::Transient(error.to_string())
    }
}

impl From<ChangeError> for CalendarError {
    fn from(error: ChangeError) -> Self {
        Self::Transient(error.to_string())
    }
}
