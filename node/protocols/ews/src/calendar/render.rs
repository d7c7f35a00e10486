//! Writes an event or one occurrence as a `CalendarItem`.

use jiff::SignedDuration;
use posthouse_calendar::modified;
use posthouse_ews_types::{
    calendar::{
        ATTENDEE_LISTS, BUSY_STATUSES, DEFAULT_REMINDER, IMPORTANCES, IS_CANCELLED, IS_MEETING,
        IS_RECEIVED, RESPONSES, SENSITIVITIES, reminder_minutes,
    },
    time_zones,
};
use posthouse_exchange::{
    appointment::{Appointment, AttendeeKind, BusyStatus, Event, Person, Role, Sensitivity, Times},
    message::BodyFormat,
    note::text_to_html,
    recurrence::{RecurrenceEnd, date_of},
};

use super::{ViewerZone, Zone, attachments, recurrence};
use crate::{
    error::{Error, Result},
    ids::{ChangeKey, ItemRef, Opaque},
    lookup::ObjectItem,
    messages,
    session::Session,
    shape::Shape,
    xml::{Xml, t},
};

pub(super) const REPLIES: &[&str] = &["AcceptItem", "TentativelyAcceptItem", "DeclineItem"];
pub(super) fn name_of<T: PartialEq>(names: &[(T, &'static str)], value: T) -> &'static str {
    names.iter().find(|(own, _)| *own == value).map_or("", |(_, name)| name)
}

/// Returns the item's element with at least the properties of the shape, in any order.
pub(crate) async fn render(session: &Session, item: &ObjectItem, shape: &Shape) -> Result<Xml> {
    // Only the content tells whether an occurrence exists.
    if shape.wants_only(|name| name == "ItemId") && item.occurrence.is_none() {
        return Ok(t("CalendarItem"));
    }
    let (viewer, shape) = (ViewerZone::new(session, &item.folder), shape.clone());
    let write =
        move |item: &_, event: &Event<'_>| element(item, event, &viewer.for_event(event), &shape);
    super::read(session, item, write).await
}

fn element(item: &ObjectItem, event: &Event<'_>, zone: &Zone, shape: &Shape) -> Result<Xml> {
    let occurrence =
        item.occurrence.map(|start| event.occurrence(start).ok_or(Error::NO_SUCH_ITEM));
    let (appointment, kind) = match occurrence.transpose()? {
        Some(one) => (one.appointment, if one.is_exception { "Exception" } else { "Occurrence" }),
        None => match event.appointment() {
            series if series.recurrence.is_some() => (series, "RecurringMaster"),
            single => (single, "Single"),
        },
    };
    let writer = Writer { event, appointment: &appointment, occurrence: item.occurrence, zone };
    let mut element = t("CalendarItem").with(t("CalendarItemType").text(kind)).with_all(
        [writer.general(item, shape), writer.times(), writer.meeting(), writer.series(item, shape)]
            .into_iter()
            .flatten(),
    );
    if shape.wants("MimeContent") {
        let text = event.export(&appointment, item.occurrence)?;
        element = element.with(messages::mime_content(text.as_bytes()));
    }
    Ok(element)
}

/// Writes the properties of a calendar item, or of the event in a meeting message.
pub(super) struct Writer<'a> {
    pub(super) event: &'a Event<'a>,
    pub(super) appointment: &'a Appointment,
    /// The original start, if the appointment is one occurrence.
    pub(super) occurrence: Option<i64>,
    /// The zone in which days begin for the client.
    pub(super) zone: &'a Zone,
}

impl Writer<'_> {
    /// Returns the properties that a meeting message takes from its mail instead.
    fn general(&self, item: &ObjectItem, shape: &Shape) -> Vec<Xml> {
        let Appointment { details, role, online_meeting_url, .. } = self.appointment;
        let changed = modified(&item.object);
        let created = self.event.created().unwrap_or(changed);
        let names = |kind| {
            let listed = details.attendees.iter().filter(|one| one.kind == Some(kind));
            listed.map(|one| display_name(&one.person)).collect::<Vec<_>>().join("; ")
        };
        let is_writable = item.folder.check_writable().is_ok();
        let messages = match role {
            _ if !is_writable => &[][..],
            Role::Personal => &["ForwardItem"],
            _ => &["ReplyToItem", "ReplyAllToItem", "ForwardItem"],
        };
        let (start, _) = self.zone.instants(details.times);
        let reminder = reminder_minutes(details);
        let actions = match role {
            _ if !is_writable => &[][..],
            Role::Personal => &[],
            Role::Organizer => &["CancelCalendarItem"],
            Role::Attendee if details.is_cancelled => &["RemoveItem"],
            Role::Attendee => REPLIES,
        };
        let mut all = vec![
            t("ItemClass").text("IPM.Appointment"),
            t("Subject").text(&details.subject),
            t("Sensitivity").text(match details.sensitivity {
                Sensitivity::Private if details.is_personal => "Personal",
                sensitivity => name_of(&SENSITIVITIES, sensitivity),
            }),
            t("Size").text(item.object.size),
            t("Importance").text(name_of(&IMPORTANCES, details.importance)),
            t("ReminderDueBy").time(start),
            t("ReminderIsSet").text(reminder.is_some()),
            t("ReminderMinutesBeforeStart").text(reminder.unwrap_or(DEFAULT_REMINDER)),
            t("DisplayTo").text(names(AttendeeKind::Required)),
            t("DisplayCc").text(names(AttendeeKind::Optional)),
            t("LastModifiedTime").time(changed),
            t("DateTimeStamp").time(self.appointment.updated.unwrap_or(changed)),
            t("MeetingRequestWasSent").text(*role != Role::Personal && !self.event.is_unsent()),
            // In Exchange, the master itself does not count as recurring.
            t("IsRecurring").text(self.occurrence.is_some()),
        ];
        all.extend(
            ["DateTimeCreated", "DateTimeReceived", "DateTimeSent"]
                .map(|name| t(name).time(created)),
        );
        all.extend(["IsDraft", "IsAssociated"].map(|name| t(name).text(false)));
        all.extend(
            reminder.map(|minutes| t("ReminderNextTime").time(start - i64::from(minutes) * 60)),
        );
        all.push(t("HasAttachments").text(!details.attachments.is_empty()));
        let files = details.attachments.iter().map(|file| attachments::describe(item, file));
        all.extend(t("Attachments").list(files));
        let bodies = [("Body", shape.body_format), ("TextBody", Some(BodyFormat::Text))];
        let bodies = bodies.into_iter().filter(|(name, _)| shape.wants(name));
        all.extend(bodies.map(|(name, format)| self.body(name, format, shape)));
        all.extend(
            t("Categories").list(details.categories.iter().map(|one| t("String").text(one))),
        );
        all.extend(t("ResponseObjects").list(actions.iter().chain(messages).map(|name| t(*name))));
        all.extend(online_meeting_url.as_ref().map(|url| t("JoinOnlineMeetingUrl").text(url)));
        all
    }

    fn body(&self, name: &'static str, format: Option<BodyFormat>, shape: &Shape) -> Xml {
        let text = &self.appointment.details.body;
        let html = match format {
            Some(BodyFormat::Text) => None,
            Some(BodyFormat::Html) => {
                Some(self.event.html(self.occurrence).unwrap_or_else(|| text_to_html(text)))
            }
            None => self.event.html(self.occurrence),
        };
        match html {
            Some(html) => shape.body(name, BodyFormat::Html, html),
            None => shape.body(name, BodyFormat::Text, text.clone()),
        }
    }

    pub(super) fn times(&self) -> Vec<Xml> {
        let times = self.appointment.details.times;
        let (start, end) = self.zone.instants(times);
        let rule = match times.is_all_day {
            true => self.zone.rule(start),
            false => self.appointment.time_zone.clone(),
        };
        let mut all = vec![
            t("Start").time(start),
            t("End").time(end),
            t("IsAllDayEvent").text(times.is_all_day),
            t("Duration").text(SignedDuration::from_secs(end - start)),
            time_zones::meeting_time_zone(&rule),
            time_zones::definition("StartTimeZone", &rule),
            time_zones::definition("EndTimeZone", &rule),
        ];
        all.extend(
            ["TimeZone", "StartTimeZoneId", "EndTimeZoneId"].map(|name| t(name).text(&rule.name)),
        );
        all.extend(self.occurrence.map(|start| self.original_start("OriginalStart", start)));
        let first = date_of(self.event.to_local(times.start));
        all.extend(self.appointment.recurrence.map(|one| recurrence::render(&one, first)));
        all
    }

    fn original_start(&self, name: &'static str, start: i64) -> Xml {
        t(name).time(self.zone.instant(start, self.event.is_all_day()))
    }

    /// Returns the identity, the place and the participants. Without the role and the state, Outlook
    /// for Mac takes the user's own event for that of another person.
    pub(super) fn meeting(&self) -> Vec<Xml> {
        let Appointment { details, role, organizer, .. } = self.appointment;
        let (state, response) = match role {
            Role::Personal => (0, "Organizer"),
            Role::Organizer => (IS_MEETING, "Organizer"),
            Role::Attendee => (IS_MEETING | IS_RECEIVED, name_of(&RESPONSES, details.response)),
        };
        let mut all = vec![
            t("UID").text(&self.appointment.uid),
            t("LegacyFreeBusyStatus").text(match details.busy_status {
                BusyStatus::Free if details.is_working_elsewhere => "WorkingElsewhere",
                status => name_of(&BUSY_STATUSES, status),
            }),
            t("IsMeeting").text(*role != Role::Personal),
            t("IsOrganizer").text(*role != Role::Attendee),
            t("IsCancelled").text(details.is_cancelled),
            // A client sends the value back when it adds the first attendee.
            t("IsResponseRequested")
                .text(self.appointment.is_response_requested || *role == Role::Personal),
            t("MyResponseType").text(response),
            t("Organizer").with(mailbox(organizer)),
            t("AppointmentState").text(if details.is_cancelled {
                state | IS_CANCELLED
            } else {
                state
            }),
            t("AppointmentSequenceNumber").text(self.event.sequence().min(i32::MAX.into())),
            t("AllowNewTimeProposal").text(false),
        ];
        all.extend(self.occurrence.map(|start| self.original_start("RecurrenceId", start)));
        all.extend(t("Location").non_empty(&details.location));
        all.extend(t("EnhancedLocation").list(t("DisplayName").non_empty(&details.location)));
        all.extend(ATTENDEE_LISTS.into_iter().filter_map(|(kind, name)| {
            let listed = details.attendees.iter().filter(|one| one.kind == Some(kind));
            t(name).list(listed.map(|one| {
                let response = t("ResponseType").text(name_of(&RESPONSES, one.response));
                t("Attendee").with(mailbox(&one.person)).with(response)
            }))
        }));
        all
    }

    /// Returns the lists of a master's occurrences.
    fn series(&self, item: &ObjectItem, shape: &Shape) -> Vec<Xml> {
        let series = self.appointment;
        let Some(recurrence) = series.recurrence else { return Vec::new() };
        let change_key = ChangeKey(item.object.row.modseq).encode();
        let info = |name: &'static str, original_start: i64, times: Times| {
            let id = ItemRef::object(&item.folder, &item.object.row.name, Some(original_start));
            let (start, end) = self.zone.instants(times);
            t(name)
                .with(t("ItemId").attribute("Id", id.encode()).attribute("ChangeKey", &change_key))
                .with_all([t("Start").time(start), t("End").time(end)])
                .with(self.original_start("OriginalStart", original_start))
        };
        let modified = series.exceptions.iter().filter_map(|one| {
            Some(info("Occurrence", one.original_start, one.details.as_ref()?.times))
        });
        let deleted = series.exceptions.iter().filter(|one| one.details.is_none());
        let deleted: Vec<i64> = deleted.map(|one| one.original_start).collect();
        let remaining =
            || self.event.original_starts(series).filter(|at| deleted.binary_search(at).is_err());
        let has_last = recurrence.end != RecurrenceEnd::Never && shape.wants("LastOccurrence");
        let bound =
            |name, start: Option<i64>| start.map(|at| info(name, at, series.occurrence(at).times));
        let deleted_entry =
            |at: &i64| t("DeletedOccurrence").with(self.original_start("Start", *at));
        let all = [
            bound("FirstOccurrence", remaining().next()),
            bound("LastOccurrence", has_last.then(|| remaining().last()).flatten()),
            t("ModifiedOccurrences").list(modified),
            t("DeletedOccurrences").list(deleted.iter().map(deleted_entry)),
        ];
        all.into_iter().flatten().collect()
    }
}

fn display_name(person: &Person) -> &str {
    if person.name.is_empty() { &person.address } else { &person.name }
}

fn mailbox(person: &Person) -> Xml {
    messages::mailbox(&person.name, &person.address)
}
