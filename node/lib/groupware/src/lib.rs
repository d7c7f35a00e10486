//! Calendar and contact semantics: iCalendar and vCard parsing, recurrence, time zones, free/busy
//! and scheduling.
//!
//! This crate performs no I/O, reads no clock and implements no network protocol. It is the only
//! user of the library that parses iCalendar and vCard.
//!
//! | Topic | Items |
//! | --- | --- |
//! | Parsed objects, and the metadata that the store indexes | [`Calendar`], [`extract_metadata()`], [`Card`] |
//! | Time zones | [`TimeZones`]: one per process, with [`TimeZones::with_default`] for each calendar |
//! | Recurrence expansion and partial retrieval | [`instances`], [`render_calendar_data`] |
//! | Queries | [`candidate_range`] for the store, then [`matches()`]; [`CardMatcher`] |
//! | Free/busy, working hours and resource booking | [`free_busy`], [`working_hours`], [`booking`] |
//! | Scheduling | [`itip`] processes changes and incoming messages; [`imip`] builds the email |
//! | JSCalendar and JSContact | [`js`] |
//! | Files that are attached to events | [`attachment`] |
//! | Events for the dates of contacts | [`birthdays`] |
//! | Concurrent edits | [`three_way`] |
//! | Internet calendars | [`feed`] |
//! | Shared and published calendars | [`sharing`] |
//! | Import, export and revision comparison | [`ics_file`], [`split_cards`], [`latest_revision()`] |
#![forbid(unsafe_code)]

pub mod attachment;
pub mod birthdays;
pub mod booking;
mod calendar;
mod calendar_part;
mod calendar_user;
mod clean;
mod collation;
mod content_line;
mod date_time;
mod describe;
mod duplicates;
mod expand;
pub mod feed;
mod file;
pub mod filter;
pub mod free_busy;
#[doc(hidden)]
pub mod fuzz;
pub mod global_object_id;
pub mod ics_file;
pub mod imip;
pub mod itip;
pub mod js;
mod legacy_encoding;
mod matching;
mod metadata;
mod permitted;
mod recurrence;
mod revision;
mod rrule;
pub mod sharing;
pub mod three_way;
mod time_zone;
mod timing;
mod vcard;
mod vcard_date;
mod vcard_file;
mod vcard_version;
pub mod working_hours;

pub use calendar::{
    Calendar, InvalidObjectError, MAX_ATTENDEES, MAX_COMPONENTS, MAX_INSTANCES, MAX_SIZE,
};
pub use calendar_part::calendar_text;
pub use calendar_user::email_address;
pub use content_line::{
    Component, Property, escape_text, fold_lines, join_split_characters, split_unescaped,
    unescape_text,
};
pub use duplicates::canonical_content;
pub use expand::{
    CalendarDataOptions, ComponentSelection, MAX_EXPANDED_INSTANCES, instances,
    render_calendar_data,
};
pub use file::{FileWarning, SplitFile};
pub use matching::{CardMatcher, candidate_range, matches};
pub use metadata::{extract_metadata, object_kind};
pub use recurrence::Instance;
pub use revision::{Revision, latest_revision};
pub use time_zone::{TimeZone, TimeZones, Transition};
pub use vcard::{Card, is_private_card, parse_cards};
pub use vcard_file::split_cards;
pub use vcard_version::{VCardVersion, upgrade_vcard_21};

/// The PRODID of the objects that this server generates.
pub const PRODID: &str = "-//Posthouse//Calendar//EN";
