//! JSON representations of stored objects: JSCalendar (RFC 8984 and its revision) and JSContact
//! (RFC 9553).
//!
//! The stored formats are iCalendar and vCard, and there is no full conversion back from JSON. An
//! update compares the requested record with the one derived from the stored data, and rewrites
//! only the lines of the properties that differ. All other lines are preserved byte for byte.

mod alert_triggers;
mod alerts;
mod attachments;
mod card;
mod card_properties;
mod component;
mod convert;
mod entry;
mod overrides;
mod participants;
mod rule;
mod search;
mod series;
mod show_as;
mod times;

pub use alert_triggers::AlertTrigger;
pub use attachments::{
    LINK_IS_DISPLAYED, MAX_ATTACHMENT_BYTES, attachment_content, embed_attachment,
    split_attachment_id,
};
pub use card::{card_to_json, new_card, update_card};
pub use entry::{CalendarEntry, EntryInstance, InstanceUpdate, new_entry};
pub use search::{CardField, CardSearchText, SearchTerms};
pub use series::{SeriesEdit, settle_rule};
pub(crate) use times::equivalent_zone;
pub use times::{apply_utc_times, format_local_time, parse_local_time};

/// A property of a record has a value that cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{property} {reason}")]
pub struct PropertyError {
    /// The name of the property.
    pub property: String,
    /// The rest of a sentence that begins with the property name.
    pub reason: &'static str,
}

/// The reason of a [`PropertyError`] for an object that would exceed [`crate::MAX_SIZE`].
const TOO_LARGE: &str = "makes the item too large";

impl PropertyError {
    pub fn is_too_large(&self) -> bool {
        self.reason == TOO_LARGE
    }
}

/// A result whose error does not yet name the property. See [`PropertyError`].
type ValueResult<T = ()> = Result<T, &'static str>;

fn in_property<T>(property: &str, result: ValueResult<T>) -> Result<T, PropertyError> {
    result.map_err(|reason| PropertyError { property: property.to_owned(), reason })
}

/// Parses arbitrary bytes as an object, and writes its record both as a new object and as an update
/// of itself.
pub(crate) fn fuzz(bytes: &[u8], zones: &crate::TimeZones) {
    if let Ok(calendar) = crate::Calendar::parse(bytes)
        && let Some(entry) = CalendarEntry::new(&calendar, zones)
    {
        let record = entry.to_json();
        let _ = record["links"]
            .as_object()
            .and_then(|all| attachment_content(&calendar, all.keys().next_back()?));
        let _ = (entry.update(&record, 0), new_entry(entry.kind(), "1", &record, zones, 0));
    }
    if let Ok(found) = crate::Card::parse(bytes) {
        let _ = (new_card("1", &card_to_json(&found), 0), CardSearchText::from_card(&found));
    }
}
