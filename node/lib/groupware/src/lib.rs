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
//! | Queries | [`candidate_range`] for the store, then [`matches()`]; [`card_matches`] |
//! | Free/busy and resource booking | [`free_busy`], [`booking`] |
//! | Scheduling | [`itip`] processes changes and incoming messages; [`imip`] builds the email |
//! | JSCalendar and JSContact | [`js`] |
//! | Shared calendars | [`sharing`] |
//! | Import, export and revision comparison | [`ics_file`], [`latest_revision()`] |
#![forbid(unsafe_code)]

pub mod booking;
pub mod busy;
mod calendar;
mod cards;
mod expand;
mod facts;
pub mod files;
pub mod filter;
#[doc(hidden)]
pub mod fuzz;
pub mod itip;
pub mod js;
mod lines;
mod matching;
pub mod message;
mod people;
mod revised;
mod rules;
mod series;
pub mod sharing;
mod text;
mod timing;
mod versions;
mod when;
mod words;
mod zones;

pub use calendar::{Calendar, Invalid, MAX_ATTENDEES, MAX_COMPONENTS, MAX_DATES, MAX_SIZE};
pub use cards::{Card, cards};
pub use expand::{MAX_ANSWERED, Selection, Wanted, dates, written_as};
pub use facts::{facts, kind};
pub use lines::{Component, Property};
pub use matching::{card_matches, matches, widest};
pub use people::address;
pub use revised::{Revision, revised};
pub use series::Date;
pub use versions::Version;
pub use zones::{Zone, Zones};

/// The PRODID of the objects that this server generates.
pub(crate) const PRODUCT: &str = "-//Posthouse//Calendar//EN";
