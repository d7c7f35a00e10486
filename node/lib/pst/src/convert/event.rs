//! Converts an appointment (MS-OXOCAL) to an event.

mod exceptions;
mod participants;

use posthouse_exchange::{
    appointment::{
        AppointmentError, AppointmentPatch, AttachmentPatch, BusyStatus, Context, DetailsPatch,
        Times, with_html,
    },
    mapi::ItemField,
    message::NewAttachment,
    recurrence::{DAY, midnight},
    time_zone::TimeZoneRule,
};
use posthouse_groupware::js::MAX_ATTACHMENT_BYTES;
use posthouse_mime::utc;

use self::exceptions::Schedule;
use super::{
    Converter, Loss, ZONES, categories, importance, is_personal,
    lines::Lines,
    recurrence::Series,
    sensitivity, shorten,
    time_zone::{date_beginning_at, round_to_day, time_zone},
};
use crate::{Result, item::Item, properties::Properties, tags};

/// The bits of an appointment's state.
const IS_MEETING: i32 = 1;
const IS_RECEIVED: i32 = 2;
const IS_CANCELLED: i32 = 4;
/// The number of minutes that stands for the default reminder.
const DEFAULT_REMINDER: i32 = 0x5ae9_80e1;
const WORKING_ELSEWHERE: i32 = 4;

/// Returns the original date of an item that is one occurrence of a meeting, as its midnight in UTC.
fn occurrence_date(properties: &Properties) -> Option<i64> {
    let [high, low, month, day] =
        *properties.binary(ItemField::GlobalObjectId)?.get(16..)?.first_chunk()?;
    let date = jiff::civil::Date::new(
        i16::from_be_bytes([high, low]),
        month.cast_signed(),
        day.cast_signed(),
    );
    date.ok().map(midnight)
}

pub(crate) fn is_occurrence(item: &Item) -> bool {
    occurrence_date(&item.properties).is_some()
}

fn recurrence_id(
    properties: &Properties,
    times: Times,
    zone: Option<&TimeZoneRule>,
) -> Option<String> {
    let date = occurrence_date(properties)?;
    if times.is_all_day {
        return utc::format(date, "RECURRENCE-ID;VALUE=DATE:%Y%m%d");
    }
    let usual_start = || {
        let zone = zone.cloned().unwrap_or_default();
        zone.to_utc(date + zone.to_local(times.start).rem_euclid(DAY))
    };
    let start = properties.time(tags::ORIGINAL_START).unwrap_or_else(usual_start);
    utc::format(start, "RECURRENCE-ID:%Y%m%dT%H%M%SZ")
}

pub(super) fn times(properties: &Properties, zone: Option<&TimeZoneRule>) -> Option<Times> {
    let start = properties.time(ItemField::Start)?;
    let end = properties.time(ItemField::End).unwrap_or(start).max(start);
    if !properties.is_true(ItemField::IsAllDay) {
        return Some(Times { start, end, is_all_day: false });
    }
    let day =
        zone.map_or_else(|| date_beginning_at(start), |zone| round_to_day(zone.to_local(start)));
    Some(Times { start: day, end: day + round_to_day(end - start), is_all_day: true })
}

pub(super) fn set_busy_status(details: &mut DetailsPatch, status: Option<i32>) {
    details.is_working_elsewhere = status.map(|status| status == WORKING_ELSEWHERE);
    details.busy_status = status.map(|status| match status {
        0 | WORKING_ELSEWHERE => BusyStatus::Free,
        1 => BusyStatus::Tentative,
        3 => BusyStatus::OutOfOffice,
        _ => BusyStatus::Busy,
    });
}

fn set_reminder(details: &mut DetailsPatch, is_set: bool, minutes: Option<i32>) {
    let minutes = minutes.filter(|minutes| *minutes != DEFAULT_REMINDER).unwrap_or(15);
    details.reminder = Some((is_set && minutes >= 0).then_some(minutes.unsigned_abs()));
    details.late_reminder = Some((is_set && minutes < 0).then_some(minutes.unsigned_abs()));
}

/// Returns what an appointment and a meeting message have in common, without the participants.
pub(super) fn base_patch(item: &Item) -> AppointmentPatch {
    let properties = &item.properties;
    let time_zone = time_zone(properties);
    let location =
        properties.texts(ItemField::Location).chain(properties.texts(tags::MEETING_LOCATION));
    let details = DetailsPatch {
        times: times(properties, time_zone.as_ref()),
        subject: Some(item.subject().to_owned()),
        location: location.map(str::to_owned).next(),
        sensitivity: Some(sensitivity(properties)),
        is_personal: Some(is_personal(properties)),
        importance: Some(importance(properties)),
        ..DetailsPatch::default()
    };
    let is_response_requested = Some(properties.is_true(tags::IS_RESPONSE_REQUESTED));
    AppointmentPatch { details, time_zone, is_response_requested, ..AppointmentPatch::default() }
}

/// An event on its way through the item model.
pub(super) struct Draft {
    pub patch: AppointmentPatch,
    pub html: Option<String>,
    /// The number of bytes of files that can still be attached.
    pub remaining: usize,
}

impl Converter<'_> {
    pub(super) fn event(&mut self, mut item: Item, uid: &str) -> Result<Vec<u8>> {
        let body = self.body(&item.properties);
        let mut draft =
            Draft { patch: base_patch(&item), html: None, remaining: MAX_ATTACHMENT_BYTES };
        let files = item.attachments.extract_if(.., |one| !one.is_exception()).collect();
        let files = self.files(files, body.html.as_deref());
        let properties = &item.properties;
        let details = &mut draft.patch.details;
        details.body = Some(body.notes());
        details.categories = Some(categories(properties));
        details.attachments = self.attach(files, &mut draft.remaining);
        set_busy_status(details, properties.integer(ItemField::BusyStatus));
        let minutes = properties.integer(ItemField::ReminderMinutes);
        set_reminder(details, properties.is_true(ItemField::IsReminderSet), minutes);
        if properties.has_bits(ItemField::AppointmentState, IS_MEETING | IS_RECEIVED) {
            self.add_participants(&item, &mut draft.patch);
        }
        draft.html = body.html;
        let mut lines = self.write_event(&mut item, uid, draft)?;
        if item.properties.has_bits(ItemField::AppointmentState, IS_CANCELLED) {
            lines.set("VEVENT", "STATUS:CANCELLED");
        }
        Ok(lines.into_bytes())
    }

    fn attach(&mut self, files: Vec<NewAttachment>, remaining: &mut usize) -> AttachmentPatch {
        let mut patch = AttachmentPatch::default();
        for file in files {
            if let Some(left) = remaining.checked_sub(file.content.len()) {
                *remaining = left;
                patch.added.push(file);
            } else {
                self.losses.push(Loss::LargeAttachment(shorten(&file.name)));
            }
        }
        patch
    }

    fn series(&mut self, item: &Item) -> Option<Series> {
        let bytes = item.properties.binary(tags::APPOINTMENT_RECURRENCE)?;
        let series = Series::parse(bytes, item.encoding);
        match &series {
            None => self.losses.push(Loss::Recurrence),
            Some(series) if series.pattern.is_lunar => self.losses.push(Loss::LunarCalendar),
            Some(_) => {}
        }
        series
    }

    /// Creates the event with its recurrence. This removes the exceptions from the attachments.
    pub(super) fn write_event(
        &mut self,
        item: &mut Item,
        uid: &str,
        mut draft: Draft,
    ) -> Result<Lines> {
        let now = item.modified();
        let times = draft.patch.details.times.ok_or(AppointmentError::InvalidTimes)?;
        let series = if is_occurrence(item) { None } else { self.series(item) };
        let schedule = series.map(|series| Schedule::new(series, &mut draft.patch, times, now));
        // The item model keeps the attendees' responses only in another person's meeting, and lets
        // only the organizer change the rest.
        let as_nobody = Context { zones: &ZONES, now, owner_addresses: &[], owner_name: "" };
        let organizer =
            Vec::from_iter(draft.patch.organizer.iter().map(|one| one.address.to_lowercase()));
        let as_organizer = Context { owner_addresses: &organizer, ..as_nobody };
        let mut content = draft.patch.create(uid, as_nobody)?;
        if let Some(html) = draft.html.as_deref() {
            content = with_html(&content, None, html, as_organizer)?;
        }
        if let Some(schedule) = schedule {
            let exceptions = self.exceptions(item, &schedule, &mut draft.remaining);
            content = self.apply_exceptions(content, &exceptions, as_organizer);
        }
        let properties = &item.properties;
        let mut lines = Lines::parse(&content);
        let sequence = properties.integer(ItemField::Sequence).unwrap_or(0).max(0);
        let created = properties.time(ItemField::Created);
        let added = [
            Some(format!("SEQUENCE:{sequence}")),
            created.and_then(|time| utc::format(time, "CREATED:%Y%m%dT%H%M%SZ")),
            recurrence_id(properties, times, draft.patch.time_zone.as_ref()),
        ];
        added.iter().flatten().for_each(|line| lines.set("VEVENT", line));
        Ok(lines)
    }
}
