//! Why something is not done. Each protocol says it in its own words.

use posthouse_directory::ChangeError;
use posthouse_groupware::{Invalid, itip};
use posthouse_store::{Refusal, StoreError};

/// Why something is not done.
#[derive(Debug)]
pub enum Fault {
    /// The store says no.
    Refused(Refusal),
    /// The text is nothing that a folder can keep.
    Invalid(Invalid),
    /// The change of a meeting is not allowed.
    Meeting(itip::Refused),
    /// The folder keeps objects of other kinds.
    OtherKind,
    /// The object of this name is private, and somebody else's.
    Private(String),
    /// The viewer does not write in the owner's name.
    NoDeputy,
    /// The viewer may not write to these people, for this reason.
    MayNotWrite(String),
    /// The viewer calls a meeting in the calendar of somebody else.
    OtherOrganizer,
    /// The room cannot be had, for this reason.
    Taken(String),
    /// A larger answer, or more of something, than anybody needs.
    TooMuch,
    /// It may work in a moment; the reason is for the log.
    Later(String),
}

impl Fault {
    /// What people are told of [`Self::OtherOrganizer`].
    pub const ONLY_OWNER: &str = "In this calendar only its owner can invite people. \
                                  Use your own calendar, or name the owner as the organiser.";

    /// Of a change that was tried [`crate::TRIES`] times.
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
