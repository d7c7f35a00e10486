//! Objects as JSON: JSCalendar (RFC 8984 and its revision) and JSContact (RFC 9553).
//!
//! What is stored is iCalendar and vCard, so there is no conversion back. A change compares the wanted record with the one that the text
//! gives, and rewrites the lines of those properties that differ. Everything else stays to the byte.

mod alerts;
mod card;
mod entry;
mod fields;
mod item;
mod overrides;
mod parts;
mod people;
mod rule;
mod times;
mod words;

pub use card::{card, changed_card, new_card};
pub use entry::{Dated, Entry, new_entry};
pub use times::{from_utc, local_time, written_time};
pub use words::{Field, Sought, Words};

/// A property of a record cannot be stored as it is.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{property} {why}")]
pub struct Unfit {
    /// Which.
    pub property: String,
    /// The rest of a sentence that begins with its name.
    pub why: &'static str,
}

/// The same, before it is known which property it is about.
type Fit<T = ()> = Result<T, &'static str>;

fn about<T>(property: &str, fit: Fit<T>) -> Result<T, Unfit> {
    fit.map_err(|why| Unfit { property: property.to_owned(), why })
}

/// Reads any bytes as an object, and stores its record as a new one and over itself.
pub(crate) fn fuzz(bytes: &[u8], zones: &crate::Zones) {
    if let Ok(calendar) = crate::Calendar::parse(bytes)
        && let Some(entry) = Entry::new(&calendar, zones)
    {
        let record = entry.record();
        let _ = (entry.changed(&record, 0), new_entry(entry.kind(), "1", &record, zones, 0));
    }
    if let Ok(found) = crate::Card::parse(bytes) {
        let _ = (new_card("1", &card(&found), 0), Words::of(&found));
    }
}
