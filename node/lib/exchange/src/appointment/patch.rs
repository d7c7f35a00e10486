//! Merges a client's changes into a stored event.

use std::collections::{BTreeMap, BTreeSet};

use posthouse_groupware::{
    Calendar,
    js::{EntryInstance, InstanceUpdate, format_local_time, new_entry, parse_local_time},
};
use posthouse_mime::ObjectKind;
use serde_json::{Value, json};

use super::{
    Appointment, AppointmentError, AttachmentPatch, Attendee, BusyStatus, Context, Event,
    MAX_EXCEPTIONS, Person, Place, Role, Sensitivity, Times,
    approximation::{SLOT_OFFSET, YEAR},
    details::{self, Invitation},
    event::{OVERRIDES, zone_reference},
};
use crate::{
    merge::text,
    message::Importance,
    recurrence::{DAY, Recurrence, RecurrenceEnd, date_of, midnight},
    time_zone::{TimeZoneRule, UTC},
};

type Result<T> = std::result::Result<T, AppointmentError>;

/// New values for the details of a series or an occurrence. `None` keeps a value.
#[derive(Clone, Debug, Default)]
pub struct DetailsPatch {
    pub times: Option<Times>,
    pub subject: Option<String>,
    pub location: Option<String>,
    pub place: Option<Place>,
    pub body: Option<String>,
    pub attachments: AttachmentPatch,
    pub categories: Option<Vec<String>>,
    pub sensitivity: Option<Sensitivity>,
    pub is_personal: Option<bool>,
    pub busy_status: Option<BusyStatus>,
    pub is_working_elsewhere: Option<bool>,
    pub reminder: Option<Option<u32>>,
    pub late_reminder: Option<Option<u32>>,
    pub importance: Option<Importance>,
    /// The attendees. They are ignored in an attendee's copy of a meeting.
    pub attendees: Option<Vec<Attendee>>,
}

#[derive(Clone, Debug)]
pub struct ExceptionPatch {
    pub original_start: i64,
    /// `None` deletes the occurrence.
    pub details: Option<DetailsPatch>,
}

/// New values for an appointment. `None` keeps a value, and so does a value that equals the one
/// that [`Appointment::read`] returns.
#[derive(Clone, Debug, Default)]
pub struct AppointmentPatch {
    pub details: DetailsPatch,
    pub time_zone: Option<TimeZoneRule>,
    pub recurrence: Option<Option<Recurrence>>,
    /// The occurrences to change. Other exceptions remain unless the series is rescheduled.
    pub exceptions: Vec<ExceptionPatch>,
    /// Whether the attendees are asked to respond.
    pub is_response_requested: Option<bool>,
    /// The organizer of a new meeting.
    pub organizer: Option<Person>,
    /// Whether the client regards the appointment as a copy of another person's meeting.
    pub is_received: bool,
}

impl AppointmentPatch {
    /// Returns a new iCalendar object.
    pub fn create(&self, uid: &str, context: Context<'_>) -> Result<Vec<u8>> {
        let times = checked(self.details.times.ok_or(AppointmentError::InvalidTimes)?)?;
        let (zones, mut record) = (context.zones, json!({}));
        let from = zone_reference(times.start, self.recurrence.flatten().is_some(), context.now);
        record["timeZone"] = zone_name(self.time_zone.as_ref(), from, context).into();
        details::write_times(&mut record, times, zones);
        let named = self.organizer.clone().filter(|one| one.address.contains('@'));
        let is_foreign = named.as_ref().is_some_and(|one| !context.is_owner(&one.address));
        // Without its organizer, a received meeting would invite the attendees in the owner's name.
        if let Some(attendees) =
            self.details.attendees.as_ref().filter(|_| is_foreign || !self.is_received)
        {
            let invitation = Invitation {
                organizer: named.unwrap_or_else(|| context.owner()),
                is_response_requested: self.is_response_requested.unwrap_or(true),
                keeps_responses: is_foreign,
            };
            details::merge_attendees(&mut record, attendees, &invitation);
        }
        let content = new_entry(ObjectKind::Event, uid, &record, zones, context.now)?;
        Self { is_received: self.is_received || is_foreign, ..self.clone() }
            .apply(&content, context)
    }

    /// Returns the changed iCalendar object. A patch that changes nothing returns the same bytes.
    pub fn apply(&self, content: &[u8], context: Context<'_>) -> Result<Vec<u8>> {
        if self.exceptions.len() > MAX_EXCEPTIONS {
            return Err(AppointmentError::TooManyExceptions);
        }
        let patch = if self.is_received { &self.without_attendees() } else { self };
        let content = edit(content, context, |event| patch.update_series(event))?;
        apply_exceptions(content, &patch.exceptions, context)
    }

    fn without_attendees(&self) -> Self {
        let mut patch = self.clone();
        let occurrences = patch.exceptions.iter_mut().filter_map(|one| one.details.as_mut());
        occurrences.chain([&mut patch.details]).for_each(|details| details.attendees = None);
        patch
    }

    fn update_series(&self, event: &Event<'_>) -> Result<Option<Vec<u8>>> {
        let (old, mut record) = (event.appointment(), event.record.clone());
        let extensions = details::merge(&mut record, &old.details, &self.details);
        self.details.attachments.merge(&mut record)?;
        merge_attendees(event, &mut record, &self.details, self.is_response_requested);
        match old.is_approximated {
            true => self.check_same_schedule(event, &old)?,
            false => self.reschedule(event, &old, &mut record)?,
        }
        let is_changed = record != event.record;
        let changed =
            is_changed.then(|| event.entry.update(&record, event.context.now)).transpose()?;
        if extensions.is_empty() {
            return Ok(changed);
        }
        let content = changed.unwrap_or_else(|| event.calendar.to_bytes());
        edit(&content, event.context, |event| Ok(Some(event.entry.with_extensions(&extensions))))
            .map(Some)
    }

    /// Refuses a change to the schedule of an approximated series. The client may hold an earlier
    /// approximation, with other first and last dates, which is not a change.
    fn check_same_schedule(&self, event: &Event<'_>, old: &Appointment) -> Result<()> {
        let shown = old.details.times;
        let has_same_times = self.details.times.is_none_or(|new| {
            let shift = (event.to_local(new.start) - event.to_local(shown.start)).rem_euclid(DAY);
            new.moved_to(shown.start) == shown && shift.min(DAY - shift) <= SLOT_OFFSET
        });
        let has_same_end = match (self.recurrence.map(|new| Some(new?.end)), old.recurrence) {
            (None, _) => true,
            (
                Some(Some(RecurrenceEnd::Until(new))),
                Some(Recurrence { end: RecurrenceEnd::Until(old), .. }),
            ) => new >= old.min(date_of(event.context.now + YEAR)),
            _ => false,
        };
        (has_same_times && has_same_end).then_some(()).ok_or(AppointmentError::ReadOnlyRecurrence)
    }

    /// Writes the times, the zone and the recurrence, and removes the exceptions that they void.
    fn reschedule(&self, event: &Event<'_>, old: &Appointment, record: &mut Value) -> Result<()> {
        let (context, before) = (event.context, old.details.times);
        let times = self.details.times.map_or(Ok(before), checked)?;
        let recurrence = self.recurrence.unwrap_or(old.recurrence).map(|new| {
            let known = old.recurrence.and_then(|old| old.first_day_of_week);
            Recurrence { first_day_of_week: new.first_day_of_week.or(known), ..new }
        });
        let rule = self.time_zone.as_ref().unwrap_or(&old.time_zone);
        let from = zone_reference(times.start, recurrence.is_some(), context.now);
        let keeps_zone = !before.is_all_day && rule.fits(event.zone(), from);
        // The zone alone matters only to a series, and only its organizer may change it.
        let is_rezoned =
            !keeps_zone && !times.is_all_day && recurrence.is_some() && old.role != Role::Attendee;
        let zone = match keeps_zone && !event.has_unnamed_zone() {
            true => record["timeZone"].clone(),
            false => zone_name(Some(rule), from, context).into(),
        };
        let old_start = event.to_local(before.start);
        let mut start = old_start;
        if times != before || is_rezoned && zone != record["timeZone"] {
            record["timeZone"] = zone.clone();
            details::write_times(record, times, context.zones);
            start = local_start(record);
        }
        let is_moved = start != old_start || times.is_all_day != before.is_all_day;
        let is_same = |end: Option<RecurrenceEnd>| match (old.recurrence, recurrence) {
            (Some(old), Some(new)) => {
                !is_moved
                    && old.is_equivalent(&Recurrence { end: end.unwrap_or(new.end), ..new }, start)
            }
            (old, new) => old == new,
        };
        if is_same(None) {
            return Ok(());
        }
        record["recurrenceRule"] = json!(recurrence.map(|new| new.to_rule()));
        let Some(recurrence) = recurrence else {
            record[OVERRIDES] = Value::Null;
            return Ok(());
        };
        if event.has_unnamed_zone() {
            record["timeZone"] = zone;
            details::write_times(record, times, context.zones);
        }
        // In Exchange, a series begins on the first date of its pattern.
        let first = recurrence.dates(date_of(start), date_of(start + 100 * YEAR)).next();
        let first = first.ok_or(AppointmentError::InvalidTimes)?;
        record["start"] = format_local_time(midnight(first) + start.rem_euclid(DAY)).into();
        self.retain_exceptions(
            record,
            recurrence,
            is_same(old.recurrence.map(|old| old.end)),
            context,
        );
        Ok(())
    }

    /// Removes the exceptions that are not occurrences of the new recurrence. Unless only the end
    /// of the series has changed, those that the client does not list are removed as well.
    fn retain_exceptions(
        &self,
        record: &mut Value,
        new: Recurrence,
        is_only_end: bool,
        context: Context<'_>,
    ) {
        let (start, zone) = (local_start(record), context.zones.by_name(text(&record["timeZone"])));
        let is_all_day = record["showWithoutTime"] == true;
        let zone = zone.as_deref().unwrap_or(context.zones.default_zone());
        let key = |at: i64| if is_all_day { at } else { zone.to_local(at) };
        let listed: BTreeSet<i64> =
            self.exceptions.iter().map(|one| key(one.original_start)).collect();
        let Some(all) = record[OVERRIDES].as_object_mut() else { return };
        let last = all.keys().filter_map(|key| parse_local_time(key)).max().unwrap_or(start);
        let occurrences = new.dates(date_of(start), date_of(last.min(start + 200 * YEAR)));
        let keys = occurrences.map(|date| midnight(date) + start.rem_euclid(DAY));
        let kept: BTreeSet<i64> = keys.filter(|key| is_only_end || listed.contains(key)).collect();
        all.retain(|key, _| parse_local_time(key).is_some_and(|key| kept.contains(&key)));
    }
}

impl ExceptionPatch {
    /// Returns the iCalendar object with this occurrence changed or deleted. Unlike
    /// [`AppointmentPatch::apply`], it fails if the series has no such occurrence.
    pub fn apply(&self, content: &[u8], context: Context<'_>) -> Result<Vec<u8>> {
        let calendar = Calendar::parse(content)?;
        let event = Event::new(&calendar, context)?;
        let is_deleted_again =
            self.details.is_none() && event.is_listed(event.key(self.original_start));
        if self.instance(&event).is_none() && !is_deleted_again {
            return Err(AppointmentError::NoSuchOccurrence);
        }
        apply_exceptions(content.to_vec(), std::slice::from_ref(self), context)
    }

    fn instance<'c>(&self, event: &Event<'c>) -> Option<EntryInstance<'c>> {
        // The slots that present a series with an instance every minute are instances themselves,
        // but not the ones that the client shows there.
        let rule = &event.record["recurrenceRule"];
        let is_dense = ["minutely", "secondly"].contains(&text(&rule["frequency"]))
            || !rule["byMinute"][1].is_null();
        event.entry.instance(event.key(self.original_start)).filter(|_| !is_dense)
    }

    /// Returns the update for a modified occurrence, or `None` if nothing differs.
    fn update<'c>(&self, event: &Event<'c>) -> Result<Option<InstanceUpdate<'c>>> {
        let Some((patch, instance)) = self.details.as_ref().zip(self.instance(event)) else {
            return Ok(None);
        };
        let Some(old) = event.details_of(instance) else { return Ok(None) };
        let before = event.entry.instance_to_json(instance);
        let mut record = before.clone();
        let extensions = details::merge(&mut record, &old, patch);
        patch.attachments.merge(&mut record)?;
        merge_attendees(event, &mut record, patch, None);
        if let Some(times) = patch.times.map(checked).transpose()?.filter(|new| *new != old.times) {
            if old.times.is_all_day {
                let own = || zone_name(None, times.start, event.context);
                record["timeZone"] =
                    event.record["timeZone"].as_str().map_or_else(own, Into::into).into();
            }
            details::write_times(&mut record, times, event.context.zones);
        }
        if record == before && extensions.is_empty() {
            return Ok(None);
        }
        check_detachable(event, event.key(self.original_start))?;
        Ok(Some(InstanceUpdate { instance, record, extensions }))
    }
}

/// Parses an object and lets `change` return new content for it.
fn edit(
    content: &[u8],
    context: Context<'_>,
    change: impl FnOnce(&Event<'_>) -> Result<Option<Vec<u8>>>,
) -> Result<Vec<u8>> {
    let calendar = Calendar::parse(content)?;
    Ok(change(&Event::new(&calendar, context)?)?.unwrap_or_else(|| content.to_vec()))
}

fn apply_exceptions(
    content: Vec<u8>,
    all: &[ExceptionPatch],
    context: Context<'_>,
) -> Result<Vec<u8>> {
    if all.is_empty() {
        return Ok(content);
    }
    let distinct: BTreeMap<i64, &ExceptionPatch> =
        all.iter().map(|one| (one.original_start, one)).collect();
    let content = edit(&content, context, |event| {
        if distinct.values().filter(|one| one.details.is_some()).count() > event.max_detailed() {
            return Err(AppointmentError::TooManyExceptions);
        }
        let updates = distinct.values().filter_map(|one| one.update(event).transpose());
        let updates = updates.collect::<Result<Vec<_>>>()?;
        Ok((!updates.is_empty())
            .then(|| event.entry.update_instances(updates, context.now))
            .transpose()?)
    })?;
    edit(&content, context, |event| {
        let deleted = distinct.values().filter(|one| one.details.is_none());
        let present = deleted
            .filter_map(|one| one.instance(event))
            .filter(|one| event.details_of(*one).is_some());
        delete_occurrences(event, &present.filter_map(|one| one.key).collect::<Vec<_>>())
    })
}

fn delete_occurrences(event: &Event<'_>, keys: &[i64]) -> Result<Option<Vec<u8>>> {
    keys.iter().try_for_each(|key| check_detachable(event, *key))?;
    if keys.is_empty() {
        return Ok(None);
    }
    if !event.entry.has_master() {
        let remove = |content: Vec<u8>, key: &i64| {
            let remove = |event: &Event<'_>| event.entry.remove_instance(*key);
            edit(&content, event.context, |event| {
                remove(event).ok_or(AppointmentError::ReadOnlyRecurrence).map(Some)
            })
        };
        return keys.iter().try_fold(event.calendar.to_bytes(), remove).map(Some);
    }
    let mut record = event.record.clone();
    for key in keys {
        record[OVERRIDES][format_local_time(*key)] = json!({ "excluded": true });
    }
    Ok(Some(event.entry.update(&record, event.context.now)?))
}

/// Refuses to change an occurrence whose override also applies to all later ones.
fn check_detachable(event: &Event<'_>, key: i64) -> Result<()> {
    (!event.entry.is_this_and_future(key)).then_some(()).ok_or(AppointmentError::ReadOnlyRecurrence)
}

fn merge_attendees(
    event: &Event<'_>,
    record: &mut Value,
    patch: &DetailsPatch,
    requests_response: Option<bool>,
) {
    if event.role() == Role::Attendee {
        return;
    }
    let was_requested = !event.waives_responses();
    let is_response_requested = requests_response.unwrap_or(was_requested);
    if is_response_requested != was_requested {
        details::request_responses(record, is_response_requested);
    }
    let Some(wanted) = &patch.attendees else { return };
    let own = details::organizer(record).filter(|one| event.context.is_owner(&one.address));
    let invitation = Invitation {
        organizer: own.unwrap_or_else(|| event.context.owner()),
        is_response_requested,
        keeps_responses: false,
    };
    details::merge_attendees(record, wanted, &invitation);
}

fn checked(times: Times) -> Result<Times> {
    let end = if times.is_all_day { times.end.max(times.start + DAY) } else { times.end };
    (times.start <= times.end)
        .then_some(Times { end, ..times })
        .ok_or(AppointmentError::InvalidTimes)
}

fn local_start(record: &Value) -> i64 {
    parse_local_time(text(&record["start"])).unwrap_or(0)
}

/// Returns the name of the zone that follows `rule`, or else of the calendar's zone.
pub(super) fn zone_name(rule: Option<&TimeZoneRule>, from: i64, context: Context<'_>) -> String {
    let found =
        rule.and_then(|rule| rule.to_zone(context.zones, from)).map(|zone| zone.display_name());
    let name = found.or_else(|| context.zones.default_iana_name());
    name.filter(|name| name != "UTC").unwrap_or_else(|| UTC.to_owned())
}
