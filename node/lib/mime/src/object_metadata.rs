//! Indexed metadata of events, tasks and contacts.

use serde::{Deserialize, Serialize};

/// The type of a calendar or address book object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ObjectKind {
    /// An event (VEVENT).
    Event,
    /// A task (VTODO).
    Task,
    /// A note (VJOURNAL).
    Note,
    /// A vCard of a person, an organisation or a resource.
    Contact,
    /// A vCard that lists other vCards.
    Group,
}

/// Metadata that is extracted when an object is stored, so that a store can find the object without
/// parsing it. All replicas therefore have the same values, whatever time zone data they have.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObjectMetadata {
    /// The iCalendar or vCard UID.
    pub ident: String,
    pub kind: ObjectKind,
    /// The start of the first occurrence, in seconds since the Unix epoch, minus one day, because
    /// all-day events begin at a different instant for each viewer. It is [`i64::MIN`] for an
    /// object without a date.
    pub first: i64,
    /// The end of the last occurrence, plus one day. It is [`i64::MAX`] for an unbounded recurrence
    /// and for an object without a date.
    pub last: i64,
    /// A bit set of the associated constants.
    pub flags: u32,
}

impl ObjectMetadata {
    /// The object has several occurrences.
    pub const RECURRING: u32 = 1;
    /// The object does not block time in free/busy queries.
    pub const TRANSPARENT: u32 = 2;
    /// CLASS is PRIVATE or CONFIDENTIAL. A card that an earlier release has stored lacks this flag.
    pub const PRIVATE: u32 = 4;
    /// The object has attendees.
    pub const MEETING: u32 = 8;
    /// The object has an alarm.
    pub const ALARM: u32 = 16;
    /// The object is a completed or cancelled task, or a cancelled event.
    pub const CLOSED: u32 = 32;
}
