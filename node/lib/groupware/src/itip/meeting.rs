//! The scheduling-relevant content of a meeting, so that two versions can be compared semantically
//! rather than as text.

use std::collections::BTreeMap;

use ical::tree::cst::{IcalCst, IcalItem};

use super::object::{DateTimeFormat, create_override};
use crate::{
    attachment::FILES_OMITTED,
    calendar::{Calendar, MAX_SIZE},
    calendar_user,
    content_line::{Component, EditProperties, Property},
    date_time::TimeReader,
    recurrence::RecurrenceSet,
    sharing::is_private,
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
            && (self.texts == master.texts || self.lacks_only_files_of(master))
    }

    fn lacks_only_files_of(&self, master: &Self) -> bool {
        let is_expected = |text: &&String| {
            !text.starts_with("ATTACH:") || self.texts.binary_search(*text).is_ok()
        };
        self.part.property(FILES_OMITTED).is_some()
            && master.texts.iter().filter(is_expected).eq(&self.texts)
    }

    /// Returns the ATTENDEE property that has one of `addresses`.
    pub(super) fn attendee(&self, addresses: &[String]) -> Option<Property<'_>> {
        calendar_user::find_attendee(self.part, addresses)
    }

    /// Returns the PARTSTAT of the attendee who has one of `addresses`.
    pub(super) fn partstat(&self, addresses: &[String]) -> Option<String> {
        self.attendee(addresses).map(calendar_user::partstat)
    }

    /// Returns the ATTENDEE properties by address.
    pub(super) fn attendees(&self) -> BTreeMap<String, Property<'_>> {
        let lines = self.part.properties_named("ATTENDEE");
        lines.filter_map(|line| Some((calendar_user::email_address(line)?, line))).collect()
    }

    /// Returns whether the component has an EXDATE for the recurrence ID `id`.
    pub(super) fn excludes(&self, id: i64) -> bool {
        self.timing.excluded.binary_search(&id).is_ok()
    }

    /// Returns whether the component also applies to all later instances.
    pub(super) fn is_range(&self) -> bool {
        let line = self.part.property("RECURRENCE-ID");
        line.is_some_and(|line| line.has_parameter("RANGE", "THISANDFUTURE"))
    }
}

pub(super) struct Meeting<'c> {
    pub(super) calendar: &'c Calendar<'c>,
    pub(super) organizer: Option<String>,
    pub(super) items: Vec<MeetingItem<'c>>,
    /// The start of the first instance and the end of the last.
    pub(super) bounds: Option<(i64, i64)>,
    series: RecurrenceSet<'c>,
    /// The indexes of the items that have `RANGE=THISANDFUTURE`.
    ranges: Vec<usize>,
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
        let ranges = items.iter().enumerate().filter(|(_, item)| item.is_range());
        let ranges = ranges.map(|(index, _)| index).collect();
        Self { calendar, organizer, bounds: series.bounds(), items, series, ranges }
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

    /// Returns the component from which the instance `id` takes its properties. Unlike
    /// [`Self::counterpart`], this can be an earlier override with `RANGE=THISANDFUTURE`.
    pub(super) fn governing(&self, id: Option<i64>) -> Option<&MeetingItem<'c>> {
        let ranges = self.ranges.iter().filter_map(|index| self.items.get(*index));
        let range = ranges.filter(|item| item.recurrence_id < id);
        let range = range.max_by_key(|item| item.recurrence_id);
        id.and_then(|id| self.find_override(id)).or(range).or_else(|| self.master())
    }

    /// Returns the attendees of `item`. An override without attendees inherits those of the master
    /// component.
    pub(super) fn attendees_of<'s>(
        &'s self,
        item: &'s MeetingItem<'c>,
    ) -> BTreeMap<String, Property<'s>> {
        self.master()
            .filter(|_| item.part.property("ATTENDEE").is_none())
            .unwrap_or(item)
            .attendees()
    }

    /// Returns how many copies of the master component fit into an object.
    pub(super) fn capacity(&self) -> usize {
        self.master().map_or(0, |master| MAX_SIZE / master.part.0.to_bytes().len().max(1))
    }

    /// Returns whether the master component has an EXDATE for the recurrence ID `id`.
    pub(super) fn excludes(&self, id: i64) -> bool {
        self.master().is_some_and(|master| master.excludes(id))
    }

    /// Returns whether the master component generates the instance `id` and does not exclude it.
    pub(super) fn generates(&self, id: i64) -> bool {
        !self.excludes(id) && self.series.generates_utc(id)
    }

    /// Returns the start of the instance `id`, which has no override of its own.
    pub(super) fn start_of(&self, id: i64) -> i64 {
        let shifted = (!self.ranges.is_empty()).then(|| self.series.instance(id)).flatten();
        shifted.map_or(id, |instance| instance.start)
    }

    /// Returns whether `item`, a component of another version, takes place at a time at which it
    /// does not in this version.
    pub(super) fn is_moved(&self, item: &MeetingItem<'_>) -> bool {
        self.governing(item.recurrence_id).is_some_and(|before| match item.recurrence_id {
            Some(id) if before.recurrence_id != Some(id) => {
                item.timing.is_rescheduled(self.start_of(id), &before.timing)
            }
            _ => !item.timing.is_subset_of(&before.timing),
        })
    }

    /// Returns whether the replies in this version are void for `item`, a component of a later
    /// version, because it is moved or reinstated (RFC 6638 §3.2.8).
    pub(super) fn needs_new_reply(&self, item: &MeetingItem<'_>) -> bool {
        let Some(before) = self.governing(item.recurrence_id) else { return false };
        let is_absent = |id: i64| match before.recurrence_id == Some(id) {
            true => self.excludes(id),
            false => !self.generates(id),
        };
        let was_absent = before.is_cancelled || item.recurrence_id.is_some_and(is_absent);
        self.is_moved(item) || (was_absent && !item.is_cancelled)
    }

    /// Returns a component that describes only the instance `id`, as it is now.
    pub(super) fn instance_component(&self, id: i64, zones: &TimeZones) -> Option<IcalCst<'c>> {
        let source = self.governing(Some(id))?;
        if source.recurrence_id == Some(id) {
            return Some(source.part.to_editable());
        }
        let mut part = create_override(self.calendar, source.part.0, self.start_of(id), zones)?;
        if source.is_range() {
            let reader = TimeReader::new(self.calendar, zones);
            let form = DateTimeFormat::new(self.master()?.part, &reader)?;
            part.remove_property("RECURRENCE-ID");
            part.push_line(form.line("RECURRENCE-ID", form.local(id, zones)));
        }
        Some(part)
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
            && is_private(self.calendar) == is_private(other.calendar)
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
