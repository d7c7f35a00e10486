//! The scheduling-relevant content of a meeting, so that two versions can be compared semantically
//! rather than as text.

use ical::tree::cst::IcalItem;

use crate::{
    calendar::Calendar,
    lines::{Component, Property},
    people,
    series::Series,
    timing::Timing,
    when::Reader,
    zones::Zones,
};

/// The properties, other than time and location, whose changes are sent to attendees.
const TEXTS: [&str; 6] = ["SUMMARY", "DESCRIPTION", "URL", "CONFERENCE", "ATTACH", "STATUS"];

/// The master component or an override.
pub(super) struct Item<'c> {
    pub(super) part: Component<'c>,
    /// The position of the component in the object.
    pub(super) at: usize,
    /// The recurrence ID as a UTC instant, or `None` for the master component.
    pub(super) id: Option<i64>,
    pub(super) timing: Timing,
    pub(super) place: String,
    texts: Vec<String>,
    pub(super) sequence: i64,
    pub(super) is_cancelled: bool,
}

impl Item<'_> {
    /// Returns whether the two components take place at different times.
    pub(super) fn moves(&self, other: &Self) -> bool {
        self.timing.is_other(&other.timing)
    }

    /// Returns whether attendees would see no difference. Excluded instances are not compared here.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        !self.moves(other) && self.place == other.place && self.texts == other.texts
    }

    /// Returns whether attendees would see no difference between this override and the instance
    /// that it replaces.
    pub(super) fn is_regular(&self, series: &Self) -> bool {
        self.id.is_some_and(|id| !self.timing.is_moved(id, &series.timing))
            && self.place == series.place
            && self.texts == series.texts
    }

    /// Returns the ATTENDEE property that has one of `addresses`.
    pub(super) fn guest(&self, addresses: &[String]) -> Option<Property<'_>> {
        people::guest(self.part, addresses)
    }
}

pub(super) struct Meeting<'c> {
    pub(super) calendar: &'c Calendar<'c>,
    pub(super) organizer: Option<String>,
    pub(super) items: Vec<Item<'c>>,
    /// The start of the first instance and the end of the last.
    pub(super) bounds: Option<(i64, i64)>,
}

impl<'c> Meeting<'c> {
    pub(super) fn new(calendar: &'c Calendar<'_>, zones: &'c Zones) -> Self {
        Self::resolved(calendar, None, zones)
    }

    /// Reads `calendar`. If it has no master component, its RECURRENCE-IDs are resolved against that of `other`, another version of the same
    /// object: only the master component shows whether a value such as midnight in the organizer's time zone denotes a day or an instant.
    pub(super) fn resolved(
        calendar: &'c Calendar<'_>,
        other: Option<&Calendar<'_>>,
        zones: &'c Zones,
    ) -> Self {
        let series = Series::new(calendar, zones);
        let has_master = calendar.items().any(|item| item.first("RECURRENCE-ID").is_none());
        let other = other.filter(|_| !has_master).map(|other| Series::new(other, zones));
        let reader = Reader::new(calendar, zones);
        let parts = calendar.tree.items.iter().enumerate().filter_map(|(at, item)| match item {
            IcalItem::Component(part) => Some((at, Component(part))),
            _ => None,
        });
        let parts = parts.filter(|(_, part)| ["VEVENT", "VTODO"].iter().any(|name| part.is(name)));
        let items = parts.map(|(at, part)| Item {
            part,
            at,
            id: match &other {
                Some(other) => other.named(part, &reader),
                None => series.named(part, &reader),
            },
            timing: Series::timing(part, &reader),
            place: part.text("LOCATION").unwrap_or_default().trim().to_owned(),
            texts: texts(part),
            sequence: part.number("SEQUENCE"),
            is_cancelled: part.says("STATUS", "CANCELLED"),
        });
        let items: Vec<Item<'c>> = items.collect();
        let organizer = items.iter().find_map(|item| people::organizer(item.part));
        Self { calendar, organizer, bounds: series.bounds(), items }
    }

    /// Returns the master component, which is the only component of a non-recurring event.
    pub(super) fn series(&self) -> Option<&Item<'c>> {
        self.items.iter().find(|item| item.id.is_none())
    }

    /// Returns the override with the recurrence ID `id`.
    pub(super) fn exception(&self, id: i64) -> Option<&Item<'c>> {
        self.items.iter().find(|item| item.id == Some(id))
    }

    /// Returns the component that corresponds to one of another version: the override of the same
    /// instance, or else the master component.
    pub(super) fn counterpart(&self, id: Option<i64>) -> Option<&Item<'c>> {
        id.and_then(|id| self.exception(id)).or_else(|| self.series())
    }

    /// Returns whether another version differs only in the participation status of attendees.
    pub(super) fn is_like(&self, other: &Self) -> bool {
        let has_same = |item: &Item<'_>, other: &Self| match other.counterpart(item.id) {
            Some(known) if known.id == item.id => {
                known.is_like(item) && known.timing.excluded == item.timing.excluded
            }
            // This override exists only to record a reply.
            Some(series) => item.is_regular(series),
            None => false,
        };
        self.items.iter().all(|item| has_same(item, other))
            && other.items.iter().all(|item| has_same(item, self))
            && super::guests(self.calendar) == super::guests(other.calendar)
    }

    /// Returns whether all instances are in the past, in which case no messages are sent.
    pub(super) fn is_over(&self, now: i64) -> bool {
        self.bounds.is_some_and(|(_, last)| last < now)
    }
}

fn texts(part: Component<'_>) -> Vec<String> {
    let lines = part.properties().filter(|line| TEXTS.iter().any(|name| line.is(name)));
    let texts =
        lines.map(|line| format!("{}:{}", line.name().to_ascii_uppercase(), line.text().trim()));
    // CONFIRMED is the default status.
    let mut texts: Vec<_> =
        texts.filter(|text| text != "STATUS:CONFIRMED" && !text.ends_with(':')).collect();
    texts.sort();
    texts
}
