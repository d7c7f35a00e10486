//! The scheduling-relevant content of a meeting, so that two versions can be compared semantically
//! rather than as text.

use ical::tree::cst::IcalItem;

use crate::{
    calendar::Calendar,
    calendar_user,
    content_line::{Component, Property},
    date_time::TimeReader,
    recurrence::RecurrenceSet,
    time_zone::TimeZones,
    timing::Timing,
};

/// The properties, other than time and location, whose changes are sent to attendees.
const SIGNIFICANT_PROPERTIES: [&str; 6] =
    ["SUMMARY", "DESCRIPTION", "URL", "CONFERENCE", "ATTACH", "STATUS"];

/// The master component or an override.
pub(super) struct MeetingItem<'c> {
    pub(super) part: Component<'c>,
    /// The position of the component in the object.
    pub(super) index: usize,
    /// The recurrence ID as a UTC instant, or `None` for the master component.
    pub(super) recurrence_id: Option<i64>,
    pub(super) timing: Timing,
    pub(super) location: String,
    texts: Vec<String>,
    pub(super) sequence: i64,
    pub(super) is_cancelled: bool,
}

impl MeetingItem<'_> {
    /// Returns whether the two components take place at different times.
    pub(super) fn is_rescheduled(&self, other: &Self) -> bool {
        self.timing.differs_from(&other.timing)
    }

    /// Returns whether attendees would see no difference. Excluded instances are not compared here.
    pub(super) fn is_equivalent(&self, other: &Self) -> bool {
        !self.is_rescheduled(other) && self.location == other.location && self.texts == other.texts
    }

    /// Returns whether attendees would see no difference between this override and the instance
    /// that it replaces.
    pub(super) fn matches_master(&self, master: &Self) -> bool {
        self.recurrence_id
            .is_some_and(|recurrence_id| !self.timing.is_rescheduled(recurrence_id, &master.timing))
            && self.location == master.location
            && self.texts == master.texts
    }

    /// Returns the ATTENDEE property that has one of `addresses`.
    pub(super) fn attendee(&self, addresses: &[String]) -> Option<Property<'_>> {
        calendar_user::find_attendee(self.part, addresses)
    }
}

pub(super) struct Meeting<'c> {
    pub(super) calendar: &'c Calendar<'c>,
    pub(super) organizer: Option<String>,
    pub(super) items: Vec<MeetingItem<'c>>,
    /// The start of the first instance and the end of the last.
    pub(super) bounds: Option<(i64, i64)>,
}

impl<'c> Meeting<'c> {
    pub(super) fn new(calendar: &'c Calendar<'_>, zones: &'c TimeZones) -> Self {
        Self::resolve(calendar, None, zones)
    }

    /// Reads a meeting from `calendar`. `other` is another version of the same object. If
    /// `calendar` has no master component, its RECURRENCE-IDs are resolved against the master
    /// component of `other`, because only a master component shows whether a value such as midnight
    /// in the organizer's time zone denotes a day or an instant.
    pub(super) fn resolve(
        calendar: &'c Calendar<'_>,
        other: Option<&Calendar<'_>>,
        zones: &'c TimeZones,
    ) -> Self {
        let series = RecurrenceSet::new(calendar, zones);
        let has_master = calendar.items().any(|item| item.property("RECURRENCE-ID").is_none());
        let other = other.filter(|_| !has_master).map(|other| RecurrenceSet::new(other, zones));
        let reader = TimeReader::new(calendar, zones);
        let parts = calendar.tree.items.iter().enumerate().filter_map(|(index, item)| match item {
            IcalItem::Component(part) => Some((index, Component(part))),
            _ => None,
        });
        let parts = parts.filter(|(_, part)| ["VEVENT", "VTODO"].iter().any(|name| part.is(name)));
        let items = parts.map(|(index, part)| MeetingItem {
            part,
            index,
            recurrence_id: match &other {
                Some(other) => other.recurrence_id_of(part, &reader),
                None => series.recurrence_id_of(part, &reader),
            },
            timing: RecurrenceSet::timing(part, &reader),
            location: part.text("LOCATION").unwrap_or_default().trim().to_owned(),
            texts: texts(part),
            sequence: part.integer("SEQUENCE"),
            is_cancelled: part.has_value("STATUS", "CANCELLED"),
        });
        let items: Vec<MeetingItem<'c>> = items.collect();
        let organizer = items.iter().find_map(|item| calendar_user::organizer(item.part));
        Self { calendar, organizer, bounds: series.bounds(), items }
    }

    /// Returns the master component, which is the only component of a non-recurring event.
    pub(super) fn master(&self) -> Option<&MeetingItem<'c>> {
        self.items.iter().find(|item| item.recurrence_id.is_none())
    }

    /// Returns the override with the recurrence ID `id`.
    pub(super) fn find_override(&self, id: i64) -> Option<&MeetingItem<'c>> {
        self.items.iter().find(|item| item.recurrence_id == Some(id))
    }

    /// Returns the component that governs the instance with the recurrence ID `id`: its override,
    /// or else the master component.
    pub(super) fn counterpart(&self, id: Option<i64>) -> Option<&MeetingItem<'c>> {
        id.and_then(|id| self.find_override(id)).or_else(|| self.master())
    }

    /// Returns whether another version differs only in the participation status of attendees.
    pub(super) fn is_equivalent(&self, other: &Self) -> bool {
        let has_same =
            |item: &MeetingItem<'_>, other: &Self| match other.counterpart(item.recurrence_id) {
                Some(known) if known.recurrence_id == item.recurrence_id => {
                    known.is_equivalent(item) && known.timing.excluded == item.timing.excluded
                }
                // The override exists in only one version. It is no real change if it matches the
                // master component, because it then only records a reply.
                Some(series) => item.matches_master(series),
                None => false,
            };
        self.items.iter().all(|item| has_same(item, other))
            && other.items.iter().all(|item| has_same(item, self))
            && super::attendees(self.calendar) == super::attendees(other.calendar)
    }

    /// Returns whether all instances are in the past, in which case no messages are sent.
    pub(super) fn has_ended(&self, now: i64) -> bool {
        self.bounds.is_some_and(|(_, last)| last < now)
    }
}

fn texts(part: Component<'_>) -> Vec<String> {
    let lines =
        part.properties().filter(|line| SIGNIFICANT_PROPERTIES.iter().any(|name| line.is(name)));
    let texts =
        lines.map(|line| format!("{}:{}", line.name().to_ascii_uppercase(), line.text().trim()));
    // Ignore empty values and `STATUS:CONFIRMED`, which is the default, so that they compare equal
    // to a missing property.
    let mut texts: Vec<_> =
        texts.filter(|text| text != "STATUS:CONFIRMED" && !text.ends_with(':')).collect();
    texts.sort();
    texts
}
