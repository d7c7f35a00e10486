//! Appointments and meetings, and their mapping to iCalendar events.
//!
//! Times are seconds since the Unix epoch. The times of an all-day appointment are dates instead,
//! each given as its midnight in UTC, so that they mean the same day in every zone.

mod approximation;
mod attachments;
mod details;
mod event;
mod export;
mod meeting_state;
mod occurrences;
mod patch;
mod place;
mod unmapped;

pub use attachments::{AttachmentPatch, EventAttachment};
pub use event::Event;
pub use meeting_state::{MeetingState, with_sent_invitations};
pub use occurrences::Occurrence;
pub use patch::{AppointmentPatch, DetailsPatch, ExceptionPatch};
pub use place::{Place, PlacePart};
use posthouse_groupware::{Calendar, InvalidObjectError, TimeZones, js::PropertyError};
pub use unmapped::{with_cancellation_reason, with_day_zone, with_html};

use crate::{message::Importance, recurrence::Recurrence, time_zone::TimeZoneRule};

/// The highest number of exceptions that clients accept in one series.
pub const MAX_EXCEPTIONS: usize = 1_000;

/// The reason why an appointment cannot be read or changed. It contains no user's text.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppointmentError {
    #[error("the object is not a valid event")]
    InvalidObject,
    #[error("the appointment has no start, or ends before it starts")]
    InvalidTimes,
    #[error("the series has no such occurrence")]
    NoSuchOccurrence,
    #[error("the appointment has too many exceptions for its size")]
    TooManyExceptions,
    #[error("the recurrence of this series cannot be changed with this client")]
    ReadOnlyRecurrence,
    #[error("the user cannot respond to this meeting")]
    NotInvited,
    #[error("the appointment with its attachments is too large")]
    TooLarge,
    #[error(transparent)]
    Property(PropertyError),
}

impl From<InvalidObjectError> for AppointmentError {
    fn from(error: InvalidObjectError) -> Self {
        if error == InvalidObjectError::TooLarge { Self::TooLarge } else { Self::InvalidObject }
    }
}

impl From<PropertyError> for AppointmentError {
    fn from(error: PropertyError) -> Self {
        if error.is_too_large() { Self::TooLarge } else { Self::Property(error) }
    }
}

/// The calendar in which an appointment is read or written.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    /// The time zones, with that of the calendar as the default.
    pub zones: &'a TimeZones,
    pub now: i64,
    /// The addresses of the calendar's owner in lower case. The primary one comes first.
    pub owner_addresses: &'a [String],
    pub owner_name: &'a str,
}

impl Context<'_> {
    /// Returns whether an address belongs to the owner of the calendar.
    pub fn is_owner(&self, address: &str) -> bool {
        self.owner_addresses.iter().any(|own| own.eq_ignore_ascii_case(address))
    }

    fn owner(&self) -> Person {
        let address = self.owner_addresses.first().cloned().unwrap_or_default();
        Person { name: self.owner_name.to_owned(), address }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Times {
    pub start: i64,
    /// The exclusive end.
    pub end: i64,
    pub is_all_day: bool,
}

impl Times {
    /// Returns the times of the same length that begin at `start`.
    pub fn moved_to(self, start: i64) -> Self {
        Self { start, end: start + (self.end - self.start), ..self }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BusyStatus {
    Free,
    Tentative,
    #[default]
    Busy,
    OutOfOffice,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Sensitivity {
    #[default]
    Normal,
    Private,
    Confidential,
}

/// An attendee's response to an invitation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Response {
    #[default]
    NotResponded,
    Tentative,
    Accepted,
    Declined,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttendeeKind {
    Required,
    Optional,
    Resource,
}

/// The part that the calendar's owner has in an appointment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// The appointment is not a meeting.
    #[default]
    Personal,
    Organizer,
    Attendee,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Person {
    /// The display name, which may be empty.
    pub name: String,
    pub address: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attendee {
    pub person: Person,
    /// `None` in a patch leaves the kind as it is.
    pub kind: Option<AttendeeKind>,
    pub response: Response,
}

/// The properties in which an occurrence can differ from its series.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    pub times: Times,
    pub subject: String,
    pub location: String,
    pub place: Place,
    /// The description as plain text.
    pub body: String,
    pub attachments: Vec<EventAttachment>,
    pub categories: Vec<String>,
    pub sensitivity: Sensitivity,
    /// Refines [`Sensitivity::Private`].
    pub is_personal: bool,
    pub busy_status: BusyStatus,
    /// Refines [`BusyStatus::Free`].
    pub is_working_elsewhere: bool,
    /// The minutes between the reminder and the start.
    pub reminder: Option<u32>,
    /// The minutes from the start to a reminder that follows it, as on the morning of an all-day
    /// appointment.
    pub late_reminder: Option<u32>,
    pub importance: Importance,
    /// The attendees other than the organizer.
    pub attendees: Vec<Attendee>,
    /// The response of the calendar's owner.
    pub response: Response,
    pub is_cancelled: bool,
}

/// An occurrence that is deleted or modified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exception {
    /// The start according to the recurrence. It is a date if the series is all-day.
    pub original_start: i64,
    /// `None` if the occurrence is deleted.
    pub details: Option<Details>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Appointment {
    pub uid: String,
    /// The time of the last change, if the event states it.
    pub updated: Option<i64>,
    pub role: Role,
    /// The organizer of a meeting, and otherwise the calendar's owner.
    pub organizer: Person,
    pub is_response_requested: bool,
    pub online_meeting_url: Option<String>,
    /// The zone in which a series recurs. An all-day appointment has that of the calendar.
    pub time_zone: TimeZoneRule,
    pub details: Details,
    pub recurrence: Option<Recurrence>,
    /// Whether Exchange cannot express the stored recurrence. `recurrence` and `exceptions` are then
    /// chosen so that together they yield the stored occurrences of some years.
    pub is_approximated: bool,
    /// The exceptions, sorted by their original start.
    pub exceptions: Vec<Exception>,
}

impl Appointment {
    /// Reads an iCalendar object.
    pub fn read(content: &[u8], context: Context<'_>) -> Result<Self, AppointmentError> {
        let calendar = Calendar::parse(content)?;
        let event = Event::new(&calendar, context)?;
        event.has_start().then(|| event.appointment()).ok_or(AppointmentError::InvalidTimes)
    }

    /// Returns the details of the occurrence that originally starts at `original_start`.
    pub fn occurrence(&self, original_start: i64) -> Details {
        let exception = self.exceptions.iter().find(|one| one.original_start == original_start);
        exception.and_then(|one| one.details.clone()).unwrap_or_else(|| Details {
            times: self.details.times.moved_to(original_start),
            ..self.details.clone()
        })
    }
}
