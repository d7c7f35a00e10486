//! Converts an event, task or note, and the individual instances of an event, to and from
//! JSCalendar.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use ical::tree::cst::{IcalCst, IcalItem};
use posthouse_mime::ObjectKind;
use serde_json::{Value, json};

use super::{
    PropertyError, TOO_LARGE, component,
    convert::{set_non_empty, set_or_remove},
    in_property, participants, rule,
    series::Moves,
    show_as::{self, SHOW_AS},
    times::{TimeFormat, format_local_time},
};
use crate::{
    calendar::{Calendar, MAX_SIZE},
    content_line::{Component, EditProperties, escape_text},
    date_time::{TimeBase, TimeReader, format_utc},
    expand::MAX_EXPANDED_INSTANCES,
    filter::TimeRange,
    itip::{
        self, Proposal,
        object::{DateTimeFormat, component_at, inherit_participants},
    },
    recurrence::{Instance, RecurrenceSet},
    time_zone::{TimeZone, TimeZones},
    timing::start_and_duration,
};

/// A component and its position in the calendar object.
pub(super) type IndexedComponent<'c> = (usize, Component<'c>);

/// A calendar object that can be read and updated as JSCalendar.
pub struct CalendarEntry<'c> {
    pub(super) calendar: &'c Calendar<'c>,
    pub(super) reader: TimeReader<'c>,
    pub(super) series: RecurrenceSet<'c>,
    /// The master component, or the first override if the user is invited only to individual
    /// instances.
    pub(super) base: IndexedComponent<'c>,
    pub(super) time_format: TimeFormat,
    /// The overrides, keyed by their recurrence ID as a local time in `time_format`.
    pub(super) overrides_by_key: BTreeMap<i64, IndexedComponent<'c>>,
    /// The id with which the blob ids of attachments begin.
    pub(super) object_id: String,
    /// The addresses of the calendar's owner in lower case. Without them, records lack `showAs`.
    pub(super) owner: &'c [String],
}

/// One instance of an entry.
#[derive(Clone, Copy, Debug)]
pub struct EntryInstance<'c> {
    /// The `recurrenceId`, or `None` if the entry does not recur.
    pub key: Option<i64>,
    pub instance: Instance<'c>,
}

/// The requested state of one instance.
pub struct InstanceUpdate<'c> {
    pub instance: EntryInstance<'c>,
    pub record: Value,
    /// The text properties to set that JSCalendar does not map. An empty value removes one.
    pub extensions: Vec<(&'static str, &'static str)>,
}

fn write_extensions(part: &mut IcalCst<'_>, extensions: &[(&'static str, &str)]) {
    extensions.iter().for_each(|(name, value)| set_or_remove(part, name, &escape_text(value)));
}

/// Creates an iCalendar object from a record.
pub fn new_entry(
    kind: ObjectKind,
    uid: &str,
    record: &Value,
    zones: &TimeZones,
    now: i64,
) -> Result<Vec<u8>, PropertyError> {
    let mut part = IcalCst::empty(match kind {
        ObjectKind::Task => "VTODO",
        ObjectKind::Note => "VJOURNAL",
        _ if record["start"].is_null() => return in_property("start", Err("is missing")),
        _ => "VEVENT",
    });
    part.set_property("UID", &escape_text(uid));
    ["DTSTAMP", "CREATED"].iter().for_each(|name| part.set_property(name, &format_utc(now)));
    let mut tree = IcalCst::v2();
    tree.set_property("PRODID", crate::PRODID);
    tree.push_component(part);
    let text = tree.to_bytes();
    let calendar = Calendar::parse(&text).ok();
    let entry = calendar.as_ref().and_then(|calendar| CalendarEntry::new(calendar, zones));
    in_property("uid", entry.ok_or("cannot be serialised"))?.update(record, now)
}

impl<'c> CalendarEntry<'c> {
    /// Returns `None` if the object contains no event, task or note.
    pub fn new(calendar: &'c Calendar<'c>, zones: &'c TimeZones) -> Option<Self> {
        let (series, reader) =
            (RecurrenceSet::new(calendar, zones), TimeReader::new(calendar, zones));
        let all = calendar.tree.items.iter().enumerate().filter_map(|(at, item)| match item {
            IcalItem::Component(part) => Some((at, Component(part))),
            _ => None,
        });
        let all: Vec<IndexedComponent<'c>> =
            all.filter(|(_, item)| crate::object_kind(&item.name()).is_some()).collect();
        let address = |item: Component<'_>| std::ptr::from_ref(item.0).addr();
        let by_address: HashMap<usize, IndexedComponent<'c>> =
            all.iter().map(|part| (address(part.1), *part)).collect();
        let part = |item: Component<'c>| by_address.get(&address(item)).copied();
        let masters = all.iter().filter(|(_, item)| item.property("RECURRENCE-ID").is_none());
        let base = masters.max_by_key(|(_, item)| item.integer("SEQUENCE")).copied();
        let base =
            base.or_else(|| series.overrides().find_map(|(date, _)| part(date.component)))?;
        let time_format = match start_and_duration(base.1, &reader) {
            Some((start, _)) => TimeFormat::from_stored(&start, zones),
            None => TimeFormat { base: TimeBase::Floating, is_date: false },
        };
        let overrides_by_key = series.overrides();
        let overrides_by_key = overrides_by_key
            .filter_map(|(date, _)| {
                Some((time_format.base.to_local(date.recurrence_id, zones), part(date.component)?))
            })
            .collect();
        Some(Self {
            calendar,
            reader,
            series,
            base,
            time_format,
            overrides_by_key,
            object_id: String::new(),
            owner: &[],
        })
    }

    /// Sets the id under which the object can be read, for the blob ids of its attachments.
    pub fn with_object_id(self, object_id: String) -> Self {
        Self { object_id, ..self }
    }

    /// Sets the addresses of the calendar's owner in lower case, which adds `showAs` to events.
    pub fn with_owner(self, owner: &'c [String]) -> Self {
        Self { owner, ..self }
    }

    pub(super) fn read_component(&self, item: Component<'_>) -> Value {
        let mut record = component::read(item, &self.reader, &self.object_id);
        if !self.owner.is_empty() && item.is("VEVENT") {
            record[SHOW_AS] = json!(show_as::read(item, self.owner));
        }
        record
    }

    pub fn kind(&self) -> ObjectKind {
        crate::object_kind(&self.base.1.name()).unwrap_or(ObjectKind::Event)
    }

    /// Returns whether the object has a master component rather than only overrides.
    pub fn has_master(&self) -> bool {
        self.base.1.property("RECURRENCE-ID").is_none()
    }

    /// Returns the master component, or the first override if there is no master.
    pub fn base_component(&self) -> Component<'c> {
        self.base.1
    }

    /// Returns the zone of the start as it is stored, even if it has no IANA equivalent. Returns
    /// `None` for a date, a floating time or a time in UTC.
    pub fn stored_zone(&self) -> Option<Arc<TimeZone>> {
        match start_and_duration(self.base.1, &self.reader)?.0.base {
            TimeBase::Zone(zone) => Some(zone),
            TimeBase::Floating | TimeBase::Utc => None,
        }
    }

    /// Returns whether the entry has instances that a `recurrenceId` identifies.
    pub fn is_recurring(&self) -> bool {
        self.series.is_recurring() || self.has_master() && !self.overrides_by_key.is_empty()
    }

    /// Converts an instant to a local time of the record, such as a `recurrenceId`.
    pub fn to_key(&self, moment: i64) -> i64 {
        self.time_format.base.to_local(moment, self.reader.zones)
    }

    /// Converts a local time of the record to an instant.
    pub fn key_to_utc(&self, key: i64) -> i64 {
        self.time_format.base.to_utc(key, self.reader.zones)
    }

    /// Converts the whole entry to a JSCalendar record.
    pub fn to_json(&self) -> Value {
        let mut record = self.read_component(self.base.1);
        if self.kind() == ObjectKind::Event {
            let overrides = self.read_overrides(&record);
            set_non_empty(&mut record, "recurrenceOverrides", overrides);
        }
        if let Some((key, _)) =
            self.overrides_by_key.first_key_value().filter(|_| !self.has_master())
        {
            self.set_recurrence_id(&mut record, *key);
        } else if let Some(line) = self.base.1.property("RRULE") {
            let rule = rule::read(&line.value(), &self.time_format, self.reader.zones);
            set_non_empty(&mut record, "recurrenceRule", rule);
        }
        set_non_empty(
            &mut record,
            "method",
            self.calendar.root().text("METHOD").map(|is| is.trim().to_lowercase()),
        );
        record
    }

    fn set_recurrence_id(&self, record: &mut Value, key: i64) {
        set_non_empty(record, "recurrenceId", format_local_time(key));
        set_non_empty(record, "recurrenceIdTimeZone", self.time_format.zone_name());
    }

    /// Returns the start and end of the base component, even if that instance is excluded from the
    /// recurrence set.
    pub fn time_range(&self) -> Option<TimeRange> {
        let (start, length) = start_and_duration(self.base.1, &self.reader)?;
        let from = self.reader.to_utc(&start);
        Some(TimeRange {
            from,
            to: length.end_from(start.local, from, &start.base, self.reader.zones),
        })
    }

    /// Returns up to [`MAX_EXPANDED_INSTANCES`] instances within a time range, unsorted.
    pub fn instances(&self, span: TimeRange) -> impl Iterator<Item = EntryInstance<'c>> {
        let repeats = self.is_recurring();
        let entry_instance = move |instance: Instance<'c>| EntryInstance {
            key: repeats.then(|| self.to_key(instance.recurrence_id)),
            instance,
        };
        self.series.within(span).take(MAX_EXPANDED_INSTANCES).map(entry_instance)
    }

    /// Returns the `recurrenceId` that follows `key`.
    pub fn instance_after(&self, key: i64) -> Option<i64> {
        // Each rule yields its instances in order, so the next one is among the first.
        const CANDIDATES: usize = 100;
        let from = self.key_to_utc(key);
        let later = self.series.within(TimeRange { from, to: i64::MAX }).take(CANDIDATES);
        later.map(|instance| self.to_key(instance.recurrence_id)).filter(|next| *next > key).min()
    }

    /// Returns the instance with the `recurrenceId` `key`.
    pub fn instance(&self, key: i64) -> Option<EntryInstance<'c>> {
        let instance =
            self.is_recurring().then(|| self.series.instance(self.key_to_utc(key))).flatten()?;
        Some(EntryInstance { key: Some(key), instance })
    }

    /// Converts a component to a record. An override without attendees inherits those of the base
    /// component.
    pub(super) fn read_with_participants(&self, item: Component<'_>) -> Value {
        let mut record = self.read_component(item);
        if item.property("ATTENDEE").is_none() {
            participants::read(self.base.1, &mut record);
        }
        record
    }

    /// Converts one instance to a standalone record.
    pub fn instance_to_json(&self, EntryInstance { key, instance }: EntryInstance<'_>) -> Value {
        let Some(key) = key else { return self.to_json() };
        let mut record = self.read_with_participants(instance.component);
        let time_format = TimeFormat::from_record(&record, self.reader.zones)
            .unwrap_or_else(|_| self.time_format.clone());
        record["start"] =
            json!(format_local_time(time_format.base.to_local(instance.start, self.reader.zones)));
        self.set_recurrence_id(&mut record, key);
        record
    }

    /// Returns the object, updated to match `record`.
    pub fn update(&self, record: &Value, now: i64) -> Result<Vec<u8>, PropertyError> {
        self.update_moving(record, None, now)
    }

    /// Like [`Self::update`], with the dates to which the overrides of `record` move.
    pub(super) fn update_moving(
        &self,
        record: &Value,
        moves: Option<&Moves>,
        now: i64,
    ) -> Result<Vec<u8>, PropertyError> {
        let (old, zones, mut calendar) =
            (self.to_json(), self.reader.zones, self.calendar.editable());
        let Some(part) = component_at(&mut calendar.tree, self.base.0) else {
            return Ok(calendar.to_bytes());
        };
        component::write(part, (&old, record), zones, now)?;
        show_as::write(part, (&old, record), self.owner)?;
        component::raise_sequence(part, record);
        let differs = |name: &str| old[name] != record[name];
        let rule = &record["recurrenceRule"];
        // UNTIL must have the same value type as DTSTART, so a rule with UNTIL is also rewritten
        // when the time zone or the all-day setting changes.
        let is_format_changed = differs("timeZone") || differs("showWithoutTime");
        if differs("recurrenceRule") || is_format_changed && !rule["until"].is_null() {
            let line = match rule {
                Value::Null => Ok(String::new()),
                _ if !self.has_master() => Err("belongs to a series that is not stored here"),
                rule => rule::write(rule, &TimeFormat::from_record(record, zones)?, zones),
            };
            set_or_remove(part, "RRULE", &in_property("recurrenceRule", line)?);
        }
        // DTSTAMP is left unchanged because it determines whether a message from the organizer is
        // newer.
        set_or_remove(part, "LAST-MODIFIED", &format_utc(now));
        if self.kind() == ObjectKind::Event {
            self.write_overrides(&mut calendar, (&old, record), moves, now)?;
        }
        zones.add_missing_vtimezones(&mut calendar.tree, now);
        Ok(calendar.to_bytes())
    }

    /// Returns the object with one instance updated to match `record`.
    pub fn update_instance(
        &self,
        entry_instance: EntryInstance<'_>,
        record: &Value,
        now: i64,
    ) -> Result<Vec<u8>, PropertyError> {
        if entry_instance.key.is_none() {
            return self.update(record, now);
        }
        let update =
            InstanceUpdate { instance: entry_instance, record: record.clone(), extensions: vec![] };
        self.update_instances([update], now)
    }

    /// Returns the object with several distinct instances of a series updated.
    pub fn update_instances<'i>(
        &self,
        updates: impl IntoIterator<Item = InstanceUpdate<'i>>,
        now: i64,
    ) -> Result<Vec<u8>, PropertyError> {
        let (mut calendar, mut size) = (self.calendar.editable(), 0);
        for InstanceUpdate { instance, record, extensions } in updates {
            let Some(key) = instance.key else { continue };
            let own = self.overrides_by_key.get(&key).map(|(at, _)| *at);
            let mut part = match own {
                Some(_) => instance.instance.component.to_editable(),
                None => self.new_override(instance.instance.component, key),
            };
            self.write_instance(&mut part, &record, now)?;
            component::raise_sequence(&mut part, &record);
            write_extensions(&mut part, &extensions);
            set_or_remove(&mut part, "LAST-MODIFIED", &format_utc(now));
            // Each new override copies the master component, which can be large.
            size += part.to_bytes().len();
            if size > 2 * MAX_SIZE {
                return in_property("recurrenceOverrides", Err(TOO_LARGE));
            }
            match own.and_then(|at| component_at(&mut calendar.tree, at)) {
                Some(slot) => *slot = part.into_static(),
                None => drop(calendar.tree.push_component(part.into_static())),
            }
        }
        self.reader.zones.add_missing_vtimezones(&mut calendar.tree, now);
        Ok(calendar.to_bytes())
    }

    /// Returns the object with text properties of the base component set that JSCalendar does not
    /// map. An empty value removes the property.
    pub fn with_extensions(&self, extensions: &[(&'static str, &str)]) -> Vec<u8> {
        let mut calendar = self.calendar.editable();
        if let Some(part) = component_at(&mut calendar.tree, self.base.0) {
            write_extensions(part, extensions);
        }
        calendar.to_bytes()
    }

    /// Returns the current proposals of a new time for an instance, or for an event that does not
    /// recur.
    pub fn proposals(&self, key: Option<i64>) -> Vec<Proposal> {
        let mut all = itip::recorded_proposals(self.calendar, self.reader.zones);
        all.retain(|one| one.recurrence_id == key.map(|key| self.key_to_utc(key)));
        all.retain(|one| one.is_current(&self.series));
        all
    }

    /// Returns whether the override of this instance has `RANGE=THISANDFUTURE`, so that the
    /// instance cannot be changed alone.
    pub fn is_this_and_future(&self, key: i64) -> bool {
        let line =
            self.overrides_by_key.get(&key).and_then(|(_, item)| item.property("RECURRENCE-ID"));
        line.is_some_and(|line| line.has_parameter("RANGE", "THISANDFUTURE"))
    }

    /// Returns the object without one instance, or `None` if no component remains.
    pub fn remove_instance(&self, key: i64) -> Option<Vec<u8>> {
        let mut calendar = self.calendar.editable();
        if self.has_master() {
            let line = self.instance_line("EXDATE", key)?;
            component_at(&mut calendar.tree, self.base.0)?.push_line(line);
        }
        if let Some((at, _)) = self.overrides_by_key.get(&key) {
            calendar.tree.items.remove(*at);
        }
        let is_left = calendar.items().next().is_some();
        is_left.then(|| calendar.to_bytes())
    }

    /// Builds a property, such as EXDATE, that identifies an instance.
    pub(super) fn instance_line(
        &self,
        name: &'static str,
        key: i64,
    ) -> Option<ical::tree::line::IcalLine<'static>> {
        let form = DateTimeFormat::new(self.base.1, &self.reader)?;
        let local = match self.time_format.base {
            TimeBase::Floating => key,
            _ => form.start.base.to_local(self.key_to_utc(key), self.reader.zones),
        };
        Some(form.line(name, local))
    }

    /// Creates an override from `source`. The override still has the start and end of `source`.
    pub(super) fn new_override<'i>(&self, source: Component<'i>, key: i64) -> IcalCst<'i> {
        let mut part = source.to_editable();
        ["RRULE", "RDATE", "EXDATE", "EXRULE", "RECURRENCE-ID"]
            .iter()
            .for_each(|name| part.remove_property(name));
        self.instance_line("RECURRENCE-ID", key).map(|line| part.push_line(line));
        part
    }

    pub(super) fn write_instance(
        &self,
        part: &mut IcalCst<'_>,
        record: &Value,
        now: i64,
    ) -> Result<(), PropertyError> {
        let old = self.read_with_participants(Component(part));
        if participants::differ(&old, record) {
            let series = self.base.1.to_editable().into_static();
            *part = inherit_participants(part.clone().into_static(), Some(&series));
        }
        component::write(part, (&old, record), self.reader.zones, now)?;
        show_as::write(part, (&old, record), self.owner)
    }
}
