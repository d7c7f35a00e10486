//! Reads a stored event as an appointment.

use std::{cell::OnceCell, sync::Arc};

use posthouse_groupware::{
    Calendar, Instance, TimeZone,
    js::{CalendarEntry, EntryInstance, format_local_time, parse_local_time},
};
use posthouse_mime::ObjectKind;
use serde_json::{Map, Value};

use super::{
    Appointment, AppointmentError, Context, Details, Exception, MAX_EXCEPTIONS, Response, Role,
    approximation, details, export::StoredLines,
};
use crate::{
    merge::text,
    recurrence::{Recurrence, date_of, midnight},
    time_zone::{TimeZoneRule, UTC},
};

pub(super) const OVERRIDES: &str = "recurrenceOverrides";
/// The number of bytes that the occurrences of one series may inherit from it in total.
const MAX_INHERITED_BYTES: usize = 32 << 20;

/// A parsed event with its record.
pub struct Event<'c> {
    pub(crate) entry: CalendarEntry<'c>,
    pub(super) calendar: &'c Calendar<'c>,
    pub(super) record: Value,
    pub(super) context: Context<'c>,
    /// The zone of the start, or `None` for a date or a floating time.
    zone: Option<Arc<TimeZone>>,
    pub(super) memo: Memo,
}

/// What each occurrence needs, and only a pass over the whole series yields.
#[derive(Default)]
pub(super) struct Memo {
    role: OnceCell<Role>,
    is_unsent: OnceCell<bool>,
    without_exceptions: OnceCell<Appointment>,
    pub(super) stored_lines: OnceCell<StoredLines>,
}

/// Returns the instant from which the time zone of an appointment is described. The future of a
/// series matters more than its past.
pub(super) fn zone_reference(start: i64, is_recurring: bool, now: i64) -> i64 {
    if is_recurring { start.max(now) } else { start }
}

impl<'c> Event<'c> {
    pub fn new(calendar: &'c Calendar<'c>, context: Context<'c>) -> Result<Self, AppointmentError> {
        let entry = CalendarEntry::new(calendar, context.zones)
            .filter(|entry| entry.kind() == ObjectKind::Event)
            .ok_or(AppointmentError::InvalidObject)?;
        let record = entry.to_json();
        let zone =
            entry.stored_zone().or_else(|| context.zones.by_name(record["timeZone"].as_str()?));
        Ok(Self { entry, calendar, record, context, zone, memo: Memo::default() })
    }

    pub fn has_start(&self) -> bool {
        !self.record["start"].is_null()
    }

    pub fn sequence(&self) -> i64 {
        self.record["sequence"].as_i64().unwrap_or(0)
    }

    /// Returns the time of creation, if the event states it.
    pub fn created(&self) -> Option<i64> {
        parse_local_time(text(&self.record["created"]).trim_end_matches('Z'))
    }

    pub fn is_all_day(&self) -> bool {
        self.record["showWithoutTime"] == true
    }

    pub(super) fn zone(&self) -> &TimeZone {
        self.zone.as_deref().unwrap_or(self.context.zones.default_zone())
    }

    /// Returns whether the record has its times in UTC although the event has a zone. That is the
    /// case for a custom zone without a known equivalent.
    pub(super) fn has_unnamed_zone(&self) -> bool {
        self.record["timeZone"] == UTC && !self.zone().is_iana()
    }

    /// Converts an original start to the wall-clock time of the series.
    pub fn to_local(&self, original_start: i64) -> i64 {
        if self.is_all_day() { original_start } else { self.zone().to_local(original_start) }
    }

    /// Converts an original start to the `recurrenceId` of its instance.
    pub(crate) fn key(&self, original_start: i64) -> i64 {
        if self.is_all_day() { original_start } else { self.entry.to_key(original_start) }
    }

    /// Converts a `recurrenceId` to an original start.
    pub(crate) fn original_start(&self, key: i64) -> i64 {
        if self.is_all_day() { midnight(date_of(key)) } else { self.entry.key_to_utc(key) }
    }

    /// Returns the original start if the object is a single occurrence without its series.
    pub(crate) fn own_original_start(&self) -> Option<i64> {
        parse_local_time(text(&self.record["recurrenceId"])).map(|key| self.original_start(key))
    }

    /// Returns the `recurrenceId`s of the excluded, added and overridden instances.
    pub(super) fn listed_keys(&self) -> impl DoubleEndedIterator<Item = i64> {
        let keys = self.record[OVERRIDES].as_object().into_iter().flat_map(Map::keys);
        keys.filter_map(|key| parse_local_time(key))
    }

    pub(super) fn is_listed(&self, key: i64) -> bool {
        !self.record[OVERRIDES][format_local_time(key)].is_null()
    }

    /// Returns the number of occurrences whose details are read or changed. Each has its own copy of
    /// the description and the attendees, so the number is lower for a very large event.
    pub(super) fn max_detailed(&self) -> usize {
        let inherited =
            self.record.as_object().into_iter().flatten().filter(|(name, _)| *name != OVERRIDES);
        let size: usize = inherited.map(|(_, value)| value.to_string().len()).sum();
        (MAX_INHERITED_BYTES / size.max(1)).clamp(1, MAX_EXCEPTIONS)
    }

    pub(super) fn details(&self) -> Details {
        let (start, end) = self.entry.time_range().map_or((0, 0), |range| (range.from, range.to));
        let (all_day, component) = (self.is_all_day(), self.entry.base_component());
        let instance = Instance { start, end, all_day, recurrence_id: start, component };
        details::read(&self.record, &instance, self.context)
    }

    /// Returns the details of an occurrence, or `None` if it is cancelled. Several clients delete
    /// an occurrence by cancelling it.
    pub(super) fn details_of(&self, one: EntryInstance<'_>) -> Option<Details> {
        let read = || details::read(&self.entry.instance_to_json(one), &one.instance, self.context);
        (!self.is_deleted(one)).then(read)
    }

    pub(super) fn is_deleted(&self, one: EntryInstance<'_>) -> bool {
        one.instance.is_cancelled() && self.record["status"] != "cancelled"
    }

    /// Returns whether the owner organises this meeting, and nobody has been invited to it yet.
    pub fn is_unsent(&self) -> bool {
        let mut lines = self.calendar.items().flat_map(|item| item.properties_named("ATTENDEE"));
        let marks = ["SCHEDULE-STATUS", "SCHEDULE-AGENT"];
        *self.memo.is_unsent.get_or_init(|| {
            self.role() == Role::Organizer
                && !lines.any(|line| marks.iter().any(|name| line.parameter(name).is_some()))
                && details::attendees(&self.record)
                    .all(|(_, one)| one.response == Response::NotResponded)
        })
    }

    pub fn role(&self) -> Role {
        *self.memo.role.get_or_init(|| self.find_role())
    }

    fn find_role(&self) -> Role {
        let organizer = details::organizer(&self.record);
        match organizer.filter(|one| !self.context.is_owner(&one.address)) {
            _ if self.calendar.items().all(|item| item.property("ATTENDEE").is_none()) => {
                Role::Personal
            }
            Some(_) => Role::Attendee,
            None if details::attendees(&self.record).next().is_none() => Role::Personal,
            None => Role::Organizer,
        }
    }

    pub fn appointment(&self) -> Appointment {
        let mut appointment = self.single(self.details());
        appointment.recurrence = self.exact_recurrence(appointment.details.times.start);
        if appointment.recurrence.is_some() {
            appointment.exceptions = self.exceptions();
        } else if self.entry.is_recurring() {
            approximation::approximate(self, &mut appointment);
        }
        appointment
    }

    /// Returns the appointment without its exceptions, which can be far larger than the stored
    /// event. Only the first call converts the series.
    pub fn without_exceptions(&self) -> &Appointment {
        let convert = || Appointment { exceptions: Vec::new(), ..self.appointment() };
        self.memo.without_exceptions.get_or_init(convert)
    }

    /// Returns the appointment with these details and without a recurrence.
    pub(super) fn single(&self, details: Details) -> Appointment {
        let role = self.role();
        let organizer = details::organizer(&self.record).filter(|_| role != Role::Personal);
        let has_attendees = self.entry.base_component().property("ATTENDEE").is_some();
        let url = self.record["virtualLocations"]["1"]["uri"].as_str();
        Appointment {
            uid: text(&self.record["uid"]).to_owned(),
            updated: parse_local_time(text(&self.record["updated"]).trim_end_matches('Z')),
            role,
            organizer: organizer.unwrap_or_else(|| self.context.owner()),
            is_response_requested: has_attendees && !self.waives_responses(),
            online_meeting_url: url.map(str::to_owned),
            time_zone: self.time_zone(details.times.start),
            details,
            ..Appointment::default()
        }
    }

    /// Returns whether the organizer has asked all attendees not to respond.
    pub(super) fn waives_responses(&self) -> bool {
        let item = self.entry.base_component();
        let organizer = item.property("ORGANIZER").map(|line| line.value()).unwrap_or_default();
        let attendees = item.properties_named("ATTENDEE");
        let mut others =
            attendees.filter(|line| !line.value().eq_ignore_ascii_case(&organizer)).peekable();
        others.peek().is_some() && others.all(|line| line.has_parameter("RSVP", "FALSE"))
    }

    fn time_zone(&self, start: i64) -> TimeZoneRule {
        let (zones, is_recurring) = (self.context.zones, self.entry.is_recurring());
        // Clients would display a single event in UTC as one that takes place in another zone.
        let is_plain_utc = !is_recurring && self.entry.stored_zone().is_none();
        let zone = if is_plain_utc { zones.default_zone() } else { self.zone() };
        TimeZoneRule::from_zone(zone, zones, zone_reference(start, is_recurring, self.context.now))
    }

    /// Returns the recurrence if it generates exactly the stored recurrence set.
    fn exact_recurrence(&self, start: i64) -> Option<Recurrence> {
        let master = self.entry.base_component();
        let is_simple = master.properties_named("RRULE").count() == 1
            && ["RDATE", "EXRULE"].iter().all(|name| master.property(name).is_none())
            && !self.listed_keys().any(|key| self.entry.is_this_and_future(key));
        let mut rule = is_simple.then(|| self.record["recurrenceRule"].clone())?;
        if let Some(until) =
            parse_local_time(text(&rule["until"])).filter(|_| self.has_unnamed_zone())
        {
            rule["until"] = format_local_time(self.zone().to_local(until)).into();
        }
        let start = self.to_local(start);
        // Unlike Exchange, iCalendar counts a start that the rule does not generate.
        Recurrence::from_rule(&rule, start)
            .filter(|found| found.dates(date_of(start), date_of(start)).next().is_some())
    }

    /// Returns the latest exceptions, as many as the limits allow.
    fn exceptions(&self) -> Vec<Exception> {
        let (mut all, mut remaining) = (Vec::new(), self.max_detailed());
        for key in self.listed_keys().rev().take(MAX_EXCEPTIONS) {
            let instance = self.entry.instance(key);
            let Some(left) = remaining.checked_sub(instance.iter().len()) else { break };
            let details = instance.and_then(|one| self.details_of(one));
            all.push(Exception { original_start: self.original_start(key), details });
            remaining = left;
        }
        all.reverse();
        all
    }
}
