//! What calendars and contacts mean: facts, recurrence, time zones, free and busy, invitations.
//!
//! No IO, no clock, no protocol. The library that reads iCalendar and vCard is used here only.
//!
//! | what | where |
//! | --- | --- |
//! | an object as a program sends it, and what a store has to know of it | [`Calendar`], [`facts()`], [`Card`] |
//! | what the clocks show where | [`Zones`]: one for the whole program, with [`Zones::at`] for each calendar |
//! | its dates; the object as a program wants it | [`dates`], [`written_as`] |
//! | what programs look for | [`widest`] for the store, then [`matches()`]; [`card_matches`] |
//! | free and busy, rooms | [`busy`], [`booking`] |
//! | invitations | [`itip`]: what follows from a change, and from a message; [`message`] makes the mail |
//! | events, tasks, notes and cards as JSON | [`js`] |
//! | other people's eyes | [`sharing`] |
//! | whole files, and which of two versions is newer | [`files`], [`revised()`] |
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

/// Who wrote an object: PRODID.
pub(crate) const PRODUCT: &str = "-//Posthouse//Calendar//EN";
