//! What is known of an event, a task or a contact without reading it.

use serde::{Deserialize, Serialize};

/// What an object is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ObjectKind {
    /// VEVENT: something that takes place.
    Event,
    /// VTODO: something to be done.
    Task,
    /// VJOURNAL: a note.
    Note,
    /// A card of a person, a company or a thing.
    Contact,
    /// A card that names other cards.
    Group,
}

/// What is found out about an object when it is stored, so that stores find it without parsing it: every replica has the same,
/// whatever it knows of time zones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    /// UID of iCalendar or vCard.
    pub ident: String,
    /// What it is.
    pub kind: ObjectKind,
    /// Beginning of the first date, seconds since the Unix epoch, a day early: all-day events begin at another moment for each viewer.
    /// [`i64::MIN`] for what has no date.
    pub first: i64,
    /// End of the last date, a day late. [`i64::MAX`] for an endless series, and for what has no date.
    pub last: i64,
    /// Sum of the constants below.
    pub flags: u32,
}

impl Facts {
    /// It has several dates.
    pub const RECURRING: u32 = 1;
    /// Whoever has it is free all the same.
    pub const TRANSPARENT: u32 = 2;
    /// CLASS is PRIVATE or CONFIDENTIAL.
    pub const PRIVATE: u32 = 4;
    /// Somebody is invited.
    pub const MEETING: u32 = 8;
    /// It has an alarm.
    pub const ALARM: u32 = 16;
    /// A task that is done or given up, an event that was called off.
    pub const OVER: u32 = 32;

    /// Whether it may take place within these seconds; the end does not belong to them.
    pub fn may_overlap(&self, from: i64, to: i64) -> bool {
        self.first < to && self.last >= from
    }
}
