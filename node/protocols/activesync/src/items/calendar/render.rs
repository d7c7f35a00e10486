//! Writes an appointment as the children of `ApplicationData`.

use base64::{Engine, engine::general_purpose::STANDARD};
use jiff::civil::Date;
use posthouse_exchange::{
    appointment::{
        Appointment, Attendee, AttendeeKind, BusyStatus, Details, Event, EventAttachment,
        Exception, Response, Role, Sensitivity, Times,
    },
    recurrence::{DAY, midnight},
    time_zone::TimeZoneRule,
};

use super::{attachments, location};
use crate::{
    dates,
    items::{ObjectContext, recurrence, text_fields::list},
    options::BodyType,
    request_line::Version,
    wbxml::{
        Element, Tag,
        tags::{base, calendar},
    },
};

const MAX_UID_CHARS: usize = 300;
/// The bits of `MeetingStatus`.
const IS_MEETING: u8 = 1;
pub(super) const IS_RECEIVED: u8 = 2;
const IS_CANCELLED: u8 = 4;
/// The value of `Sensitivity` that refines "private".
pub(super) const PERSONAL: u8 = 1;
/// The value of `BusyStatus` that refines "free".
pub(super) const WORKING_ELSEWHERE: u8 = 4;

/// Converts the times of an appointment to those that a client receives.
pub(crate) struct Clock<'a> {
    pub(crate) zone: &'a TimeZoneRule,
    /// Whether dates are sent as midnight in UTC rather than in `zone`.
    pub(crate) has_plain_dates: bool,
}

impl Clock<'_> {
    pub(crate) fn time(&self, time: i64, is_date: bool) -> i64 {
        if is_date && !self.has_plain_dates { self.zone.to_utc(time) } else { time }
    }

    /// Returns the start of the occurrence on `date`, for a series that begins with `first`.
    pub(crate) fn start_on(&self, date: Date, first: Times) -> i64 {
        match first.is_all_day {
            true => self.time(midnight(date), true),
            false => {
                self.zone.to_utc(midnight(date) + self.zone.to_local(first.start).rem_euclid(DAY))
            }
        }
    }
}

pub(crate) fn time_zone(tag: Tag, zone: &TimeZoneRule) -> Element {
    tag.text(STANDARD.encode(zone.to_bytes()))
}

/// Returns the text that precedes the subject. Android shows a cancellation in no other way.
pub(super) fn subject_mark(details: &Details) -> &'static str {
    if details.is_cancelled && !details.subject.starts_with("Cancel") { "Cancelled: " } else { "" }
}

/// Returns whether the stored reminder is withheld, because the user will not attend.
pub(super) fn hides_reminder(details: &Details) -> bool {
    details.is_cancelled || details.response == Response::Declined
}

pub(super) fn knows_working_elsewhere(context: &ObjectContext) -> bool {
    context.version >= Version::V16_1
}

pub(crate) fn busy_status(status: BusyStatus) -> u8 {
    match status {
        BusyStatus::Free => 0,
        BusyStatus::Tentative => 1,
        BusyStatus::Busy => 2,
        BusyStatus::OutOfOffice => 3,
    }
}

pub(crate) fn sensitivity(sensitivity: Sensitivity) -> u8 {
    match sensitivity {
        Sensitivity::Normal => 0,
        Sensitivity::Private => 2,
        Sensitivity::Confidential => 3,
    }
}

fn response(response: Response) -> u8 {
    match response {
        Response::Tentative => 2,
        Response::Accepted => 3,
        Response::Declined => 4,
        Response::NotResponded => 5,
    }
}

pub(super) fn uid(uid: &str) -> Element {
    calendar::UID.text(uid.chars().take(MAX_UID_CHARS).collect::<String>())
}

pub(super) fn appointment(
    context: &ObjectContext,
    server_id: &str,
    event: &Event<'_>,
    modified: i64,
) -> Vec<Element> {
    let appointment = &event.appointment();
    let Appointment { details, organizer, .. } = appointment;
    let (version, times) = (context.version, details.times);
    // Outlook needs the zone of an all-day series, whichever version it uses.
    let has_plain_dates =
        version == Version::V16_1 && !context.device_type.starts_with("WindowsOutlook");
    let clock = Clock { zone: &appointment.time_zone, has_plain_dates };
    let writer = Writer { context, server_id, event, appointment, clock };
    let has_zone = !(times.is_all_day && writer.clock.has_plain_dates);
    let mut all = Vec::from_iter(has_zone.then(|| writer.time_zone()));
    all.extend([
        calendar::DtStamp.text(dates::compact(appointment.updated.unwrap_or(modified))),
        uid(&appointment.uid),
        calendar::OrganizerName.text(if organizer.name.is_empty() {
            &organizer.address
        } else {
            &organizer.name
        }),
        calendar::OrganizerEmail.text(&organizer.address),
    ]);
    all.extend(writer.times(times));
    // Before 16.1, an item is replaced as a whole, and an empty `Reminder` would be read as zero.
    let properties = writer.properties(details, None);
    let is_needed = |one: &&Element| version == Version::V16_1 || **one != one.tag.empty();
    all.extend(properties.iter().filter(is_needed).cloned());
    all.extend(writer.attachments(details, &[]));
    let until = |date| writer.clock.start_on(date, times);
    all.extend(appointment.recurrence.map(|one| recurrence::CALENDAR.render(&one, version, until)));
    // Android applies the values that it has read so far to each exception, so these come last.
    if !appointment.exceptions.is_empty() {
        all.push(
            calendar::Exceptions
                .of(appointment.exceptions.iter().map(|one| writer.exception(one, &properties))),
        );
    }
    if appointment.role != Role::Personal {
        all.push(calendar::ResponseRequested.flag(appointment.is_response_requested));
        // The server neither sends nor records counter-proposals.
        all.push(calendar::DisallowNewTimeProposal.flag(true));
    }
    let url = appointment.online_meeting_url.as_ref().filter(|_| version > Version::V14_0);
    all.extend(url.map(|url| calendar::OnlineMeetingExternalLink.text(url)));
    let body = properties.iter().find(|one| one.tag == base::Body);
    all.push(
        base::NativeBodyType.text(body.and_then(BodyType::of).unwrap_or(BodyType::Text) as u8),
    );
    all
}

struct Writer<'a> {
    context: &'a ObjectContext,
    server_id: &'a str,
    event: &'a Event<'a>,
    appointment: &'a Appointment,
    clock: Clock<'a>,
}

impl Writer<'_> {
    /// Some Android devices fall back to UTC for a zone with a name. UTC itself keeps its name, because
    /// a structure of zeros means that there is no zone.
    fn time_zone(&self) -> Element {
        let mut zone = self.appointment.time_zone.clone();
        if self.context.is_android && (zone.bias != 0 || zone.daylight.is_some()) {
            zone.name.clear();
        }
        time_zone(calendar::Timezone, &zone)
    }

    fn times(&self, times: Times) -> [Element; 3] {
        let time = |at| dates::compact(self.clock.time(at, times.is_all_day));
        // Android ignores `AllDayEvent` unless the start that it has read so far is at midnight.
        [
            calendar::StartTime.text(time(times.start)),
            calendar::EndTime.text(time(times.end)),
            calendar::AllDayEvent.flag(times.is_all_day),
        ]
    }

    fn sensitivity(&self, details: &Details) -> u8 {
        match details.sensitivity {
            // Android would show such an event as public.
            Sensitivity::Private if details.is_personal && !self.context.is_android => PERSONAL,
            other => sensitivity(other),
        }
    }

    fn busy_status(&self, details: &Details) -> u8 {
        match details.busy_status {
            BusyStatus::Free
                if details.is_working_elsewhere && knows_working_elsewhere(self.context) =>
            {
                WORKING_ELSEWHERE
            }
            other => busy_status(other),
        }
    }

    /// Returns one element for each property other than the times, even for an empty one.
    fn properties(&self, details: &Details, occurrence: Option<i64>) -> Vec<Element> {
        let cancelled = if details.is_cancelled { IS_CANCELLED } else { 0 };
        let (meeting_status, response_type) = match self.appointment.role {
            Role::Personal if cancelled == 0 => (0, 0),
            Role::Personal | Role::Organizer => (IS_MEETING | cancelled, 1),
            Role::Attendee => (IS_MEETING | IS_RECEIVED | cancelled, response(details.response)),
        };
        let categories = details.categories.iter().map(String::as_str);
        let categories = list([calendar::Categories, calendar::Category], categories);
        vec![
            calendar::Subject.text([subject_mark(details), &details.subject].concat()),
            location::render(self.context.version, calendar::Location, details),
            self.context.options.notes(&details.body, || self.event.html(occurrence)),
            categories.unwrap_or(calendar::Categories.empty()),
            calendar::Sensitivity.text(self.sensitivity(details)),
            calendar::BusyStatus.text(self.busy_status(details)),
            details
                .reminder
                .filter(|_| !hides_reminder(details))
                .map_or(calendar::Reminder.empty(), |minutes| calendar::Reminder.text(minutes)),
            calendar::MeetingStatus.text(meeting_status),
            calendar::Attendees.of(details.attendees.iter().map(Self::attendee)),
            calendar::ResponseType.text(response_type),
        ]
    }

    /// Returns the attachments unless they equal the `inherited` ones.
    fn attachments(&self, details: &Details, inherited: &[EventAttachment]) -> Option<Element> {
        (self.context.version >= Version::V16_1 && details.attachments != inherited)
            .then(|| attachments::render(self.server_id, &details.attachments))
    }

    fn attendee(Attendee { person, kind, response: status }: &Attendee) -> Element {
        let kind = match kind {
            None | Some(AttendeeKind::Required) => 1,
            Some(AttendeeKind::Optional) => 2,
            Some(AttendeeKind::Resource) => 3,
        };

        calendar::Attendee.of([
            calendar::Email.text(&person.address),
            calendar::Name.text(if person.name.is_empty() {
                &person.address
            } else {
                &person.name
            }),
            calendar::AttendeeStatus.text(response(*status)),
            calendar::AttendeeType.text(kind),
        ])
    }

    /// Writes an exception with those properties that differ from the `inherited` ones.
    fn exception(&self, exception: &Exception, inherited: &[Element]) -> Element {
        let is_date = self.appointment.details.times.is_all_day;
        let id = match self.context.version {
            Version::V16_1 => base::InstanceId,
            _ => calendar::ExceptionStartTime,
        };
        let id = id.text(dates::compact(self.clock.time(exception.original_start, is_date)));
        let Some(details) = &exception.details else {
            return calendar::Exception.of([calendar::Deleted.flag(true), id]);
        };
        let own = self
            .properties(details, Some(exception.original_start))
            .into_iter()
            .filter(|one| !inherited.contains(one));
        let own = own.chain(self.attachments(details, &self.appointment.details.attachments));
        calendar::Exception.of([id]).with_all(self.times(details.times)).with_all(own)
    }
}
