//! JSON representations of stored objects: JSCalendar (RFC 8984 and its revision) and JSContact
//! (RFC 9553).
//!
//! The stored formats are iCalendar and vCard, and there is no full conversion back from JSON. An
//! update compares the requested record with the one derived from the stored data, and rewrites
//! only the lines of the properties that differ. All other lines are preserved byte for byte.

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

/// A property of a record has a value that cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{property} {why}")]
pub struct Unfit {
    /// The name of the property.
    pub property: String,
    /// The rest of a sentence that begins with the property name.
    pub why: &'static str,
}

/// A result whose error does not yet name the property. See [`PropertyError`].
type Fit<T = ()> = Result<T, &'static str>;

fn about<T>(property: &str, fit: Fit<T>) -> Result<T, Unfit> {
    fit.map_err(|why| Unfit { property: property.to_owned(), why })
}

/// Parses arbitrary bytes as an object, and writes its record both as a new object and as an update
/// of itself.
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
