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

/// An event that has no UID yet. It is kept as text, because a tree is many times larger.
struct FeedEvent {
    text: Vec<u8>,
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
        Some(Self { text: calendar.to_bytes(), title_and_start })
    }

    /// Returns the UID, and the event with it.
    fn with_uid(self, is_unique: bool) -> Option<(String, Vec<u8>)> {
        let mut calendar = Calendar::parse(&self.text).ok()?;
        let uid = match is_unique {
            true => derived_uid(self.title_and_start.as_bytes()),
            false => derived_uid(&canonical_content(calendar.root())),
        };
        for part in components_mut(&mut calendar.tree).filter(|part| Component(part).is_item()) {
            part.set_property("UID", &uid);
        }
        Some((uid, calendar.to_bytes()))
    }
}

/// Counts the events of a feed without parsing it. Changed occurrences belong to their series.
pub fn count_events(text: &[u8]) -> usize {
    let count = |start: &[u8]| {
        let begins =
            |line: &&[u8]| line.get(..start.len()).is_some_and(|it| it.eq_ignore_ascii_case(start));
        text.split(|byte| *byte == b'\n').filter(begins).count()
    };
    count(b"BEGIN:VEVENT").saturating_sub(count(b"RECURRENCE-ID"))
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
    let count = objects.len();
    let readable: Vec<_> =
        objects.into_iter().filter_map(|object| FeedEvent::parse(&object, zones, now)).collect();
    let skipped = count - readable.len();
    let mut events = BTreeMap::new();
    for group in group_by(readable, |event| event.title_and_start.clone()) {
        let is_unique = group.len() == 1;
        events.extend(group.into_iter().filter_map(|event| event.with_uid(is_unique)));
    }
    Ok(Feed { events: events.into_values().collect(), skipped })
}
