//! Reads the `ApplicationData` of an Add or a Change as a patch.

use base64::{Engine, engine::general_purpose::STANDARD};
use jiff::civil::Date;
use posthouse_exchange::{
    appointment::{
        Appointment, AppointmentError, AppointmentPatch, Attendee, AttendeeKind, BusyStatus,
        Details, DetailsPatch, ExceptionPatch, MAX_EXCEPTIONS, Person, Response, Sensitivity,
        Times,
    },
    recurrence::{DAY, Recurrence, RecurrenceEnd, date_of, midnight},
    time_zone::TimeZoneRule,
};
use posthouse_groupware::{MAX_ATTENDEES, MAX_SIZE};

use super::{
    attachments, location,
    render::{
        IS_RECEIVED, PERSONAL, WORKING_ELSEWHERE, hides_reminder, knows_working_elsewhere,
        subject_mark,
    },
};
use crate::{
    dates,
    error::{Error, Result},
    items::{
        ObjectContext, recurrence,
        text_fields::{edited_list, edited_text},
    },
    request_line::Version,
    wbxml::{
        Element, Tag,
        tags::{base, calendar},
    },
};

/// The length of a new appointment without `EndTime`, and the step to which a missing start is
/// rounded up (MS-ASCAL §3.2.4.4).
const DEFAULT_LENGTH: i64 = 30 * 60;
/// The elements that a client before 16.1 clears by omitting them.
const CLEARABLE: [Tag; 7] = [
    calendar::AllDayEvent,
    calendar::Subject,
    calendar::Location,
    calendar::Categories,
    calendar::Reminder,
    calendar::Attendees,
    calendar::Recurrence,
];

/// Reads a whole item. `stored` is `None` for an Add.
pub(super) fn series(
    context: &ObjectContext,
    data: &Element,
    stored: Option<Appointment>,
) -> Result<AppointmentPatch> {
    let is_new = stored.is_none();
    let data = &with_cleared_elements(context, data);
    let time_zone =
        data.text_of(calendar::Timezone).and_then(|text| STANDARD.decode(text.trim()).ok());
    let time_zone = time_zone.and_then(|bytes| TimeZoneRule::from_bytes(&bytes));
    let mut known = stored.unwrap_or_else(|| template(context, data));
    known.time_zone = time_zone.clone().unwrap_or(known.time_zone);
    let mut reader = Reader { context, known };
    let mut details = reader.details(data, &reader.known.details)?;
    details.times = details.times.or(is_new.then_some(reader.known.details.times));
    // The recurrence and the exceptions refer to the new start.
    reader.known.details.times = details.times.unwrap_or(reader.known.details.times);
    let exceptions = data.child(calendar::Exceptions).map(Element::children).unwrap_or_default();
    // A truncated body is completed from the stored one, so each body can be as large as that.
    let bodies = exceptions.iter().filter(|one| one.has(base::Body)).count();
    if exceptions.len() > MAX_EXCEPTIONS || bodies * reader.known.details.body.len() > 2 * MAX_SIZE
    {
        return Err(AppointmentError::TooManyExceptions.into());
    }
    Ok(AppointmentPatch {
        details,
        time_zone,
        recurrence: data
            .child(calendar::Recurrence)
            .map(|one| reader.recurrence(one))
            .transpose()?,
        exceptions: exceptions.iter().map(|one| reader.exception(one)).collect::<Result<_>>()?,
        is_response_requested: data.flag_of(calendar::ResponseRequested),
        organizer: person(data, calendar::OrganizerName, calendar::OrganizerEmail),
        is_received: data
            .parse::<u8>(calendar::MeetingStatus)
            .is_some_and(|bits| bits & IS_RECEIVED != 0),
    })
}

/// Reads the change or, without `data`, the deletion of the occurrence with this `InstanceId`.
pub(super) fn instance(
    context: &ObjectContext,
    id: &str,
    data: Option<&Element>,
    known: Appointment,
) -> Result<ExceptionPatch> {
    Reader { context, known }.occurrence(id, data)
}

/// Returns the text by which an `Exception` names its occurrence.
pub(super) fn exception_id(exception: &Element) -> Option<&str> {
    exception.text_of(calendar::ExceptionStartTime).or_else(|| exception.text_of(base::InstanceId))
}

/// Converts the `InstanceId` or `ExceptionStartTime` of an occurrence to its original start.
pub(crate) fn original_start(series: &Appointment, id: &str) -> Result<i64> {
    let time = dates::parse(id).ok_or(Error::Malformed)?;
    Ok(if series.details.times.is_all_day { to_date(time, &series.time_zone) } else { time })
}

/// Converts a time that stands for a date. Clients send midnight in UTC or in some zone, which is
/// not always the one that they name, so the nearest midnight counts.
fn to_date(time: i64, zone: &TimeZoneRule) -> i64 {
    if time % DAY == 0 { time } else { midnight(date_of(zone.to_local(time) + DAY / 2)) }
}

/// Returns the defaults of a new appointment.
fn template(context: &ObjectContext, data: &Element) -> Appointment {
    let rounded_now = context.now + (-context.now).rem_euclid(DEFAULT_LENGTH);
    let start = data.text_of(calendar::StartTime).and_then(dates::parse).unwrap_or(rounded_now);
    Appointment {
        time_zone: TimeZoneRule::from_zone(context.zones.default_zone(), &context.zones, start),
        details: Details {
            times: Times { start, end: start + DEFAULT_LENGTH, is_all_day: false },
            ..Details::default()
        },
        ..Appointment::default()
    }
}

/// Adds an empty element for each one that the client clears by omitting it. An element is ghosted,
/// and so kept, if the client has sent a `Supported` list without it.
fn with_cleared_elements(context: &ObjectContext, data: &Element) -> Element {
    // A complete item always has a start, so one without it lists only what has changed.
    let is_complete = context.version < Version::V16_1 && data.has(calendar::StartTime);
    let is_supported = |tag: &Tag| context.supported.as_ref().is_none_or(|all| all.contains(tag));
    let cleared =
        CLEARABLE.into_iter().filter(|tag| is_complete && is_supported(tag) && !data.has(*tag));
    let empty = |tag: Tag| if tag == calendar::AllDayEvent { tag.flag(false) } else { tag.empty() };
    data.clone().with_all(cleared.map(empty))
}

struct Reader<'a> {
    context: &'a ObjectContext,
    /// The appointment as the client knows it.
    known: Appointment,
}

impl Reader<'_> {
    fn exception(&self, element: &Element) -> Result<ExceptionPatch> {
        self.occurrence(exception_id(element).ok_or(Error::Malformed)?, Some(element))
    }

    fn occurrence(&self, id: &str, data: Option<&Element>) -> Result<ExceptionPatch> {
        let original_start = original_start(&self.known, id)?;
        let data = data.filter(|data| data.flag_of(calendar::Deleted) != Some(true));
        let details = data.map(|data| self.details(data, &self.known.occurrence(original_start)));
        // iOS sends an empty list for an occurrence whose attendees are those of the series.
        let details = details.transpose()?.map(|details| DetailsPatch {
            attendees: details.attendees.filter(|all| !all.is_empty()),
            ..details
        });
        Ok(ExceptionPatch { original_start, details })
    }

    fn details(&self, data: &Element, old: &Details) -> Result<DetailsPatch> {
        let preference = self.context.options.text_preference();
        let is_android = self.context.is_android;
        let unmarked =
            |subject: &str| subject.strip_prefix(subject_mark(old)).unwrap_or(subject).to_owned();
        // Android sends "personal" for the visibility "public".
        let sensitivity = data
            .parse::<u8>(calendar::Sensitivity)
            .map(|number| if is_android && number == PERSONAL { 0 } else { number });
        let busy_status = data.parse::<u8>(calendar::BusyStatus);
        Ok(DetailsPatch {
            times: self.times(data, old.times)?,
            subject: data.text_of(calendar::Subject).map(unmarked),
            location: data
                .child(base::Location)
                .map(location::name)
                .or_else(|| data.text_of(calendar::Location).map(str::to_owned)),
            place: data.child(base::Location).and_then(|one| location::place(one, &old.location)),
            body: edited_text(data, &old.body, preference),
            attachments: attachments::parse(data)?,
            categories: data
                .child(calendar::Categories)
                .map(|all| edited_list(all, &old.categories)),
            is_personal: sensitivity.filter(|_| !is_android).map(|number| number == PERSONAL),
            sensitivity: sensitivity.map(|number| match number {
                0 => Sensitivity::Normal,
                PERSONAL | 2 => Sensitivity::Private,
                _ => Sensitivity::Confidential,
            }),
            is_working_elsewhere: busy_status
                .filter(|_| knows_working_elsewhere(self.context))
                .map(|number| number == WORKING_ELSEWHERE),
            busy_status: busy_status.map(|number| match number {
                0 | WORKING_ELSEWHERE => BusyStatus::Free,
                1 => BusyStatus::Tentative,
                3 => BusyStatus::OutOfOffice,
                _ => BusyStatus::Busy,
            }),
            // Some clients write "no reminder" as -1, in a signed or an unsigned number.
            reminder: data
                .has(calendar::Reminder)
                .then(|| data.parse::<i32>(calendar::Reminder)?.try_into().ok())
                .filter(|new: &Option<u32>| new.is_some() || !hides_reminder(old)),
            attendees: data
                .child(calendar::Attendees)
                .map(|all| attendees(all, is_android))
                .transpose()?,
            ..DetailsPatch::default()
        })
    }

    fn times(&self, data: &Element, old: Times) -> Result<Option<Times>> {
        let time = |tag| {
            let text = data.text_of(tag).filter(|text| !text.is_empty());
            text.map(|text| dates::parse(text).ok_or(Error::Malformed)).transpose()
        };
        let (start, end) = (time(calendar::StartTime)?, time(calendar::EndTime)?);
        let is_all_day = data.flag_of(calendar::AllDayEvent).unwrap_or(old.is_all_day)
            || self.returns_days_as_times(old, start, end);
        if start.is_none() && end.is_none() && is_all_day == old.is_all_day {
            return Ok(None);
        }
        let moved = old.moved_to(start.unwrap_or(old.start));
        let convert = |time| if is_all_day { to_date(time, &self.known.time_zone) } else { time };
        Ok(Some(Times {
            start: convert(moved.start),
            end: convert(end.unwrap_or(moved.end)),
            is_all_day,
        }))
    }

    /// Android treats an all-day event of another time zone as a timed one, and returns it as such.
    fn returns_days_as_times(&self, old: Times, start: Option<i64>, end: Option<i64>) -> bool {
        let sent = [old.start, old.end].map(|day| Some(self.known.time_zone.to_utc(day)));
        self.context.is_android
            && self.context.version < Version::V16_1
            && old.is_all_day
            && [start, end] == sent
    }

    fn recurrence(&self, element: &Element) -> Result<Option<Recurrence>> {
        let Times { start, is_all_day, .. } = self.known.details.times;
        let first = date_of(if is_all_day { start } else { self.known.time_zone.to_local(start) });
        let parse = || recurrence::CALENDAR.parse(element, first, |until| self.last_date(until));
        (!element.children().is_empty()).then(parse).transpose()
    }

    /// Converts `Until`. It should be the start of the last occurrence, but clients also send the
    /// beginning or the end of its day, and Android sends its local date as midnight in UTC.
    fn last_date(&self, until: i64) -> Date {
        let (zone, times) = (&self.known.time_zone, self.known.details.times);
        let (local, time) = (zone.to_local(until), zone.to_local(times.start).rem_euclid(DAY));
        let is_utc_date = until % DAY == 0;
        let stored = self.known.recurrence.map(|one| one.end);
        date_of(match local.rem_euclid(DAY) {
            _ if is_utc_date && stored == Some(RecurrenceEnd::Until(date_of(until))) => until,
            0 if times.is_all_day => local,
            _ if times.is_all_day && (is_utc_date || self.context.version == Version::V16_1) => {
                until
            }
            own if times.is_all_day || own == time || own == 0 => local,
            _ if is_utc_date => until,
            _ => local - time,
        })
    }
}

fn person(element: &Element, name: Tag, address: Tag) -> Option<Person> {
    let address = element.text_of(address)?.trim().to_owned();
    Some(Person { name: element.text_of(name).unwrap_or_default().to_owned(), address })
}

fn attendees(all: &Element, is_android: bool) -> Result<Vec<Attendee>> {
    if all.children().len() > MAX_ATTENDEES {
        return Err(Error::conversion("the meeting has too many attendees"));
    }
    let attendee = |one: &Element| {
        let kind = one.parse(calendar::AttendeeType).map(|number: u8| match number {
            2 => AttendeeKind::Optional,
            3 => AttendeeKind::Resource,
            _ => AttendeeKind::Required,
        });
        // Android sends "required" for every attendee.
        let kind = kind.filter(|kind| !is_android || *kind != AttendeeKind::Required);
        let response = match one.parse::<u8>(calendar::AttendeeStatus) {
            Some(2) => Response::Tentative,
            Some(3) => Response::Accepted,
            Some(4) => Response::Declined,
            _ => Response::NotResponded,
        };
        Some(Attendee { person: person(one, calendar::Name, calendar::Email)?, kind, response })
    };
    Ok(all.children().iter().filter_map(attendee).collect())
}
