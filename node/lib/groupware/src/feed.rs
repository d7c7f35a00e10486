//! Reads an Internet calendar, which is an iCalendar file that is downloaded repeatedly.

use std::collections::BTreeMap;

use crate::{
    calendar::{Calendar, InvalidObjectError},
    content_line::{Component, EditProperties},
    date_time::{format_utc, parse_date_time},
    duplicates::canonical_content,
    file::{group_by, trimmed_text},
    ics_file,
    itip::object::components_mut,
    metadata::extract_metadata,
    sharing::remove_alarms,
    time_zone::TimeZones,
};

/// The properties that would make an event a meeting or busy time, or that identify a version.
const DROPPED_PROPERTIES: [&str; 7] = [
    "ORGANIZER",
    "ATTENDEE",
    "TRANSP",
    "X-MICROSOFT-CDO-BUSYSTATUS",
    "X-MICROSOFT-CDO-INTENDEDSTATUS",
    "SEQUENCE",
    "UID",
];

/// The content of an Internet calendar.
#[derive(Debug, Default)]
pub struct Feed {
    /// The events, each of which is a valid object with its own UID.
    pub events: Vec<Vec<u8>>,
    /// The number of tasks, notes and events that cannot be shown.
    pub skipped: usize,
}

/// An event that has no UID yet.
struct FeedEvent {
    calendar: Calendar<'static>,
    title_and_start: String,
}

impl FeedEvent {
    /// Returns `None` unless the object is an event that a calendar can show.
    fn parse(text: &[u8], zones: &TimeZones, now: i64) -> Option<Self> {
        let original = Calendar::parse(text).ok()?;
        extract_metadata(&original, zones).ok()?;
        let first = original.items().next().filter(|item| item.is("VEVENT"))?;
        let start = trimmed_text(first, "DTSTART");
        parse_date_time(&start)?;
        let title_and_start = format!("{}\n{start}", trimmed_text(first, "SUMMARY"));
        let mut calendar = original.editable();
        for part in components_mut(&mut calendar.tree).filter(|part| Component(part).is_item()) {
            remove_alarms(part);
            DROPPED_PROPERTIES.iter().for_each(|name| part.remove_property(name));
            part.set_property("TRANSP", "TRANSPARENT");
            part.replace_property("DTSTAMP", &[], &format_utc(now));
        }
        Some(Self { calendar: calendar.into_owned(), title_and_start })
    }

    fn with_uid(mut self, uid: &str) -> Vec<u8> {
        let parts = components_mut(&mut self.calendar.tree);
        for part in parts.filter(|part| Component(part).is_item()) {
            part.set_property("UID", uid);
        }
        self.calendar.to_bytes()
    }
}

fn derived_uid(content: &[u8]) -> String {
    blake3::hash(content).to_hex().chars().take(32).collect()
}

/// Splits a feed into events without alarms and participants, which leave the time free.
///
/// The UIDs of feeds are often missing, repeated or new in each download, and one of them could be
/// that of the user's own meeting. Each event therefore gets a UID that is derived from its title
/// and start, or from all its content if another event has the same title and start.
pub fn read(text: &[u8], zones: &TimeZones, now: i64) -> Result<Feed, InvalidObjectError> {
    let objects = ics_file::read(text, zones, derived_uid)?.0.objects;
    let readable: Vec<_> =
        objects.iter().filter_map(|object| FeedEvent::parse(object, zones, now)).collect();
    let skipped = objects.len() - readable.len();
    let mut events = BTreeMap::new();
    for group in group_by(readable, |event| event.title_and_start.clone()) {
        let is_unique = group.len() == 1;
        for event in group {
            let uid = match is_unique {
                true => derived_uid(event.title_and_start.as_bytes()),
                false => derived_uid(&canonical_content(event.calendar.root())),
            };
            let text = event.with_uid(&uid);
            events.insert(uid, text);
        }
    }
    Ok(Feed { events: events.into_values().collect(), skipped })
}
