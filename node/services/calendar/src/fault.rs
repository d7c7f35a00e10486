//! The errors of the calendar service, which each protocol maps to its own responses.

use posthouse_directory::ChangeError;
use posthouse_groupware::{Invalid, itip};
use posthouse_store::{Refusal, StoreError};

#[derive(Debug)]
pub enum Fault {
    /// The store refused the request.
    Refused(Refusal),
    /// The data is not a valid calendar object or card.
    Invalid(Invalid),
    /// The change to a meeting is not allowed.
    Meeting(itip::Refused),
    /// The folder does not accept this kind of object.
    OtherKind,
    /// The named object is a private object of another user.
    Private(String),
    /// The viewer may not send on behalf of the owner.
    NoDeputy,
    /// The viewer may not send to these recipients, for the given reason.
    MayNotWrite(String),
    /// The viewer tried to organise a meeting in another user's calendar.
    OtherOrganizer,
    /// The resource cannot be booked, for the given reason.
    Taken(String),
    /// The request or its response exceeds a limit.
    TooMuch,
    /// A retry may succeed. The reason is intended for the log.
    Later(String),
}

impl Fault {
    /// The message that users see for [`Self::OrganizerNotOwner`].
    pub const ONLY_OWNER: &str = "In this calendar only its owner can invite people. \
                                  Use your own calendar, or name the owner as the organiser.";

    /// Returns the error for a write that still conflicts after [`crate::MAX_ATTEMPTS`] attempts.
    pub fn contended() -> Self {
        Self::Later("others change the same object all the time".to_owned())
    }
}

impl From<Refusal> for Fault {
    fn from(why: Refusal) -> Self {
        Self::Refused(why)
    }
}

impl From<Invalid> for Fault {
    fn from(why: Invalid) -> Self {
        Self::Invalid(why)
    }
}

impl From<itip::Refused> for Fault {
    fn from(why: itip::Refused) -> Self {
        Self::Meeting(why)
    }
}

impl From<StoreError> for Fault {
    fn from(why: StoreError) -> Self {
        Self::Later(why.to_string())
    }
}

impl From<ChangeError> for Fault {
    fn from(why: ChangeError) -> Self {
        Self::Later(why.to_string())
    }
}
