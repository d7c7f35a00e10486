//! Converts appointments and meetings, with the exceptions of a series.

use std::collections::HashSet;

use posthouse_ews_types::{
    calendar::{
        self, ATTENDEE_LISTS, DEFAULT_REMINDER, IS_CANCELLED, IS_RECEIVED, RESPONSES, person,
        value_of,
    },
    edit::Edit,
    time_zones::Zone,
    times::RequestZones,
    xml::{Element, ElementExt, format_time, parse_time},
};
use posthouse_exchange::{
    appointment::{
        AppointmentError, AppointmentPatch, AttachmentPatch, Attendee, AttendeeKind, Context,
        Event, EventAttachment, ExceptionPatch, MeetingState, Person, with_html,
        with_sent_invitations,
    },
    meeting::unwrap_uid,
    recurrence::{DAY, date_of},
    time_zone::TimeZoneRule,
};
use posthouse_groupware::Calendar;

use super::{Conversion, ConversionError, Download, Result, ZONES};
use crate::{
    addresses::is_smtp,
    soap::{flag, number, time},
};

/// Outlook stores this number of minutes for "the default reminder" (MS-OXORMDR §2.2.1.3).
const DEFAULT_REMINDER_MARK: u64 = 0x5ae9_80e1;
/// The number of exceptions that are applied at once, which the item model limits.
const EXCEPTIONS_PER_PATCH: usize = 200;
/// Windows and the time zone database can disagree by this much about a past date.
const MAX_ZONE_ERROR: i64 = 2 * 3600;

/// The people of a meeting who apply to all of its occurrences.
struct Meeting {
    /// `None` if the organizer has no address, so that the item becomes a plain appointment.
    organizer: Option<Person>,
    /// Whether this is an attendee's copy.
    is_received: bool,
}

fn has_state(item: &Element, bit: u8) -> bool {
    number(item, "AppointmentState").is_some_and(|state| state & u64::from(bit) != 0)
}

fn html_body(item: &Element) -> Option<String> {
    let body =
        item.child_named("Body").filter(|body| body.attribute_named("BodyType") == Some("HTML"));
    body.map(|body| body.text().into_owned())
}

/// Returns the properties that are read as those of a client. Attendees are read separately,
/// because a client cannot state their responses.
fn properties(item: &Element) -> Edit<'_> {
    let is_usable = |property: &&Element| match property.local_name() {
        "StartTimeZone" | "MeetingTimeZone" => Zone::parse(property, &ZONES).is_ok(),
        "EndTimeZone" => false,
        name => ATTENDEE_LISTS.iter().all(|(_, list)| *list != name),
    };
    Edit::setting(item.children().filter(is_usable))
}

/// Returns the offset that follows the first date of a series, as a zone without daylight saving
/// time. In UTC, the weekdays of the pattern could be other ones.
fn zone_of_range(item: &Element) -> Option<TimeZoneRule> {
    let first = item.list("Recurrence").find_map(|range| range.text_of("StartDate"))?;
    let (date, offset) = first.split_at_checked("2026-01-01".len())?;
    let midnight = |offset| parse_time(&format!("{date}T00:00:00{offset}"));
    let bias = i32::try_from((midnight(offset)? - midnight("Z")?) / 60).ok()?;
    (bias != 0).then(|| TimeZoneRule { bias, ..TimeZoneRule::default() })
}

/// Returns the patch for an item, and the difference between its start in EWS and in the item model.
fn parse(item: &Element, context: Context<'_>) -> Result<(AppointmentPatch, i64)> {
    let edit = properties(item);
    let mut zones = RequestZones::read(&edit, None, None, context)?;
    zones.start = zones.start.or_else(|| zone_of_range(item).map(Zone::Custom));
    let mut patch = calendar::patch(&edit, &zones, None, context.now)?;
    let details = &mut patch.details;
    if number(item, "ReminderMinutesBeforeStart") == Some(DEFAULT_REMINDER_MARK) {
        details.reminder =
            Some(details.reminder.flatten().map(|_| DEFAULT_REMINDER.unsigned_abs()));
    }
    // What an occurrence does not have, it must not inherit from its series.
    details.reminder.get_or_insert(None);
    details.late_reminder.get_or_insert(None);
    details.location.get_or_insert_default();
    details.categories.get_or_insert_default();
    let start = zones.times(&edit, None)?.start;
    Ok((patch, time(item, "Start").map_or(0, |instant| instant - start)))
}

/// Finds the occurrences of a stored series by the times that Exchange gives them.
struct Schedule {
    /// The original starts in ascending order, each with its date in the zone of the series.
    starts: Vec<(i64, i64)>,
    /// What Exchange adds to the dates of an all-day series.
    offset: i64,
}

impl Schedule {
    fn read(content: &[u8], context: Context<'_>, offset: i64, last: i64) -> Result<Self> {
        let calendar = Calendar::parse(content).map_err(AppointmentError::from)?;
        let event = Event::new(&calendar, context)?;
        let series = event.appointment();
        let starts = event.original_starts(&series).take_while(|start| *start <= last + 2 * DAY);
        let midnight = |start: i64| start - event.to_local(start).rem_euclid(DAY);
        Ok(Self { starts: starts.map(|start| (start, midnight(start))).collect(), offset })
    }

    /// Returns the original start that is nearest to a time, or else the one on the same day.
    fn find(&self, instant: i64) -> Option<i64> {
        let wanted = instant - self.offset;
        let first = self.starts.partition_point(|(start, _)| *start < wanted - DAY);
        let candidates = || self.starts.iter().skip(first).take(3);
        let near = candidates().find(|(start, _)| (start - wanted).abs() <= MAX_ZONE_ERROR);
        let same_day = || candidates().find(|(_, day)| (*day..day + DAY).contains(&wanted));
        near.or_else(same_day).map(|(start, _)| *start)
    }
}

impl Conversion<'_> {
    pub(super) fn event(&mut self, download: &Download, is_copy: bool) -> Result<Vec<u8>> {
        let own = unwrap_uid(&download.item.text_of("UID").unwrap_or_default());
        if is_copy {
            self.report(
                "it was given a new UID, because an older item has the same one".to_owned(),
            );
        }
        let uid = if is_copy || own.is_empty() { self.derived_uid.clone() } else { own };
        let occurrences = download.occurrences.iter().map(|(_, one)| one);
        let has_files = occurrences
            .chain([download])
            .any(|one| one.attachments.iter().any(|it| it.content.is_ok()));
        match self.write_event(download, &uid, true) {
            // Each changed occurrence holds its own copy of the attachments.
            Err(ConversionError::Appointment(
                AppointmentError::TooLarge | AppointmentError::TooManyExceptions,
            )) if has_files => {
                self.report(
                    "its attachments were left out, because the event would be too large"
                        .to_owned(),
                );
                self.write_event(download, &uid, false)
            }
            written => written,
        }
    }

    fn write_event(&mut self, download: &Download, uid: &str, with_files: bool) -> Result<Vec<u8>> {
        let item = &download.item;
        let meeting = self.meeting(item);
        // Only the organizer may write every part of a meeting, so it is written in that role.
        let author =
            Vec::from_iter(meeting.organizer.as_ref().map(|one| one.address.to_lowercase()));
        let owner_name = meeting.organizer.as_ref().map_or("", |one| &one.name);
        let context =
            Context { zones: &ZONES, now: self.now, owner_addresses: &author, owner_name };
        let (mut patch, offset) = parse(item, context)?;
        self.check_zone(item, &patch);
        let state = self.state(item, &meeting);
        patch.organizer.clone_from(&meeting.organizer);
        patch.details.attendees = Some(state.attendees.clone());
        patch.details.attachments.added = if with_files { download.files() } else { Vec::new() };
        let mut content = state.apply(&patch.create(uid, context)?, context)?;
        if let Some(html) = html_body(item) {
            content = with_html(&content, None, &html, context)?;
        }
        let series = Series { download, meeting: &meeting, context, offset, with_files };
        content = self.with_exceptions(content, &series)?;
        let is_sent = !meeting.is_received && flag(item, "MeetingRequestWasSent") == Some(true);
        Ok(if is_sent { with_sent_invitations(&content) } else { content })
    }

    fn is_owner(&self, person: &Person) -> bool {
        self.owner.contains(&person.address.to_lowercase())
    }

    fn meeting(&mut self, item: &Element) -> Meeting {
        let named = item.child_named("Organizer").map(person).unwrap_or_default();
        let has_attendees = ATTENDEE_LISTS.iter().any(|(_, name)| item.list(name).next().is_some());
        let is_received = has_state(item, IS_RECEIVED);
        let own = self.owner.first().filter(|_| !is_received).cloned();
        let address = Some(named.address).filter(|address| is_smtp(address)).or(own);
        if address.is_none() && (has_attendees || is_received) {
            self.report(format!(
                "it has become an appointment without attendees, because its organizer {} has no \
                 email address",
                named.name
            ));
        }
        Meeting {
            organizer: address.map(|address| Person { name: named.name, address }),
            is_received,
        }
    }

    fn state(&mut self, item: &Element, meeting: &Meeting) -> MeetingState {
        let sequence = number(item, "AppointmentSequenceNumber").and_then(|n| n.try_into().ok());
        MeetingState {
            attendees: if meeting.organizer.is_some() {
                self.attendees(item, meeting)
            } else {
                Vec::new()
            },
            is_cancelled: flag(item, "IsCancelled") == Some(true) || has_state(item, IS_CANCELLED),
            sequence: sequence.unwrap_or(0),
        }
    }

    fn attendees(&mut self, item: &Element, meeting: &Meeting) -> Vec<Attendee> {
        let response = |element: &Element, name| {
            value_of(&RESPONSES, &element.text_of(name).unwrap_or_default())
        };
        let mut all = Vec::new();
        let mut seen = HashSet::new();
        // Outlook also lists a room among the required attendees, so the resources come first.
        for (kind, name) in [ATTENDEE_LISTS[2], ATTENDEE_LISTS[0], ATTENDEE_LISTS[1]] {
            for element in item.list(name) {
                let person = person(element);
                if !is_smtp(&person.address) {
                    let name = person.name;
                    self.report(format!(
                        "the attendee {name} was left out for lack of an email address"
                    ));
                } else if seen.insert(person.address.to_lowercase()) {
                    all.push(Attendee {
                        person,
                        kind: Some(kind),
                        response: response(element, "ResponseType"),
                    });
                }
            }
        }
        if !meeting.is_received {
            return all;
        }
        // The owner's response is a property of the item. An owner who was invited through a group
        // is not among the attendees.
        let response = response(item, "MyResponseType");
        match all.iter_mut().find(|one| self.is_owner(&one.person)) {
            Some(own) => own.response = response,
            None => all.extend(self.owner.first().map(|address| Attendee {
                person: Person { name: String::new(), address: address.clone() },
                kind: Some(AttendeeKind::Required),
                response,
            })),
        }
        all
    }

    /// Reports a series whose later occurrences may differ from those in Exchange.
    fn check_zone(&mut self, item: &Element, patch: &AppointmentPatch) {
        let Some(times) = patch.details.times.filter(|times| !times.is_all_day) else { return };
        if patch.recurrence.flatten().is_none() {
            return;
        }
        let from = times.start.max(self.now);
        let stated = item.child_named("StartTimeZone").or(item.child_named("MeetingTimeZone"));
        let used = match stated.map(|zone| Zone::parse(zone, &ZONES)) {
            Some(Ok(Zone::Known(_))) => return,
            Some(Ok(Zone::Custom(rule))) => match rule.to_zone(&ZONES, from) {
                Some(zone) if rule.fits(&zone, from) => return,
                nearest => nearest.map(|zone| zone.display_name()),
            },
            _ => zone_of_range(item)
                .and_then(|rule| rule.to_zone(&ZONES, from))
                .map(|zone| zone.display_name()),
        };
        self.report(format!(
            "its time zone is unknown, so the series recurs in {} and can shift when the clocks change",
            used.as_deref().unwrap_or("UTC")
        ));
    }

    fn with_exceptions(&mut self, mut content: Vec<u8>, series: &Series<'_>) -> Result<Vec<u8>> {
        let Series { download, context, .. } = *series;
        let deleted = download.item.list("DeletedOccurrences").filter_map(|one| time(one, "Start"));
        let deleted: Vec<_> = deleted.collect();
        let original = |entry: &Element| time(entry, "OriginalStart").unwrap_or(0);
        let changed = download.occurrences.iter().map(|(entry, _)| original(entry));
        let Some(last) = changed.chain(deleted.iter().copied()).max() else { return Ok(content) };
        let schedule = Schedule::read(&content, context, series.offset, last)?;
        // Exchange keeps the deletions that lie beyond the end of a shortened series.
        let deleted = deleted.into_iter().filter_map(|at| schedule.find(at));
        let mut patches: Vec<_> = deleted
            .map(|original_start| ExceptionPatch { original_start, details: None })
            .collect();
        let mut states = Vec::new();
        let mut bodies = Vec::new();
        let inherited_body = html_body(&download.item);
        for (entry, occurrence) in &download.occurrences {
            let Some(original_start) = schedule.find(original(entry)) else {
                let date = date_of(original(entry));
                let start = format_time(time(entry, "Start").unwrap_or(0));
                self.report(format!(
                    "the occurrence at {start} was left out, because the series has none on {date}"
                ));
                continue;
            };
            let state = self.state(&occurrence.item, series.meeting);
            let mut details = parse(&occurrence.item, context)?.0.details;
            details.attendees = Some(state.attendees.clone());
            details.attachments = series.attachments_of(occurrence);
            patches.push(ExceptionPatch { original_start, details: Some(details) });
            states.push((original_start, state));
            let body =
                html_body(&occurrence.item).filter(|html| Some(html) != inherited_body.as_ref());
            bodies.extend(body.map(|html| (original_start, html)));
        }
        for exceptions in patches.chunks(EXCEPTIONS_PER_PATCH).map(<[_]>::to_vec) {
            content = AppointmentPatch { exceptions, ..AppointmentPatch::default() }
                .apply(&content, context)?;
        }
        for (original_start, html) in bodies {
            content = with_html(&content, Some(original_start), &html, context)?;
        }
        Ok(MeetingState::apply_to_occurrences(&states, &content, context)?)
    }
}

/// What the exceptions of a series depend on.
#[derive(Clone, Copy)]
struct Series<'a> {
    download: &'a Download,
    meeting: &'a Meeting,
    context: Context<'a>,
    /// See [`Schedule::offset`].
    offset: i64,
    with_files: bool,
}

impl Series<'_> {
    fn attachments_of(&self, occurrence: &Download) -> AttachmentPatch {
        if occurrence.attachments.is_empty() || !self.with_files {
            return AttachmentPatch::default();
        }
        let inherited =
            self.download.attachments.iter().filter_map(|one| one.content.as_ref().ok());
        let removed = inherited.map(|file| EventAttachment::key_of(&file.content)).collect();
        AttachmentPatch { added: occurrence.files(), removed }
    }
}
