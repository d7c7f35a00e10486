//! The message class and the `MeetingRequest` element of a message that carries an iTIP message
//! (MS-ASEMAIL §2.2.2.48).

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_exchange::{
    appointment::{Appointment, Context, Person},
    meeting::{self, MessageKind, global_object_id},
    recurrence::date_of,
};
use posthouse_groupware::itip::ParticipationStatus;
use posthouse_items::meetings;

use super::{
    calendar::{Clock, busy_status, location, sensitivity, time_zone},
    recurrence,
};
use crate::{
    collection::MailFolder,
    dates,
    request_line::Version,
    session::Session,
    wbxml::{
        Element,
        tags::{calendar, email, email2},
    },
};

/// A message that carries an iTIP message.
pub(crate) struct MeetingMessage {
    /// The `MessageClass`, such as `IPM.Schedule.Meeting.Request`.
    pub(crate) message_class: &'static str,
    /// The `MeetingRequest` element.
    pub(crate) request: Element,
}

/// Describes the decoded `text/calendar` part of a message. Returns `None` if it is not a request,
/// a cancellation or a response.
pub(crate) async fn describe(
    session: &Session,
    folder: &MailFolder,
    calendar: &str,
) -> Option<MeetingMessage> {
    // Such a client would reply in the delegate's own name. The server replies for the owner.
    let server_replies = session.version() < Version::V16_1 && {
        let owner = meetings::displayed_addressee(session, folder, calendar).await;
        session.service.directory.acts_for(session.account().id, owner.id)
    };
    let zones = &session.server.calendar.zones;
    let context = Context { zones, now: session.now(), owner_addresses: &[], owner_name: "" };
    let mut message = meeting::MeetingMessage::read(calendar.as_bytes(), context)?;
    message.appointment.is_response_requested &= !server_replies;
    Some(render(&message, session.version(), context.now))
}

fn render(message: &meeting::MeetingMessage, version: Version, now: i64) -> MeetingMessage {
    let message_class = match message.kind {
        MessageKind::Invitation | MessageKind::Update => "IPM.Schedule.Meeting.Request",
        MessageKind::Cancellation => "IPM.Schedule.Meeting.Canceled",
        MessageKind::Response(ParticipationStatus::Accepted) => "IPM.Schedule.Meeting.Resp.Pos",
        MessageKind::Response(ParticipationStatus::Tentative) => "IPM.Schedule.Meeting.Resp.Tent",
        MessageKind::Response(ParticipationStatus::Declined) => "IPM.Schedule.Meeting.Resp.Neg",
    };
    let request = email::MeetingRequest
        .of(schedule(message, version, now).into_iter().flatten())
        .with_all(identity(message, version).into_iter().flatten());
    MeetingMessage { message_class, request }
}

/// Returns the elements up to `TimeZone`.
fn schedule(message: &meeting::MeetingMessage, version: Version, now: i64) -> Vec<Option<Element>> {
    let Appointment { details, time_zone: zone, organizer, .. } = &message.appointment;
    let (times, clock) = (details.times, Clock { zone, has_plain_dates: false });
    let time = |at| dates::extended(clock.time(at, times.is_all_day));
    let instance_type = match message.occurrence {
        Some(_) => 2,
        None => u8::from(message.appointment.recurrence.is_some()),
    };
    // The element has no exceptions, without which an approximation would be wrong.
    let pattern = message.appointment.recurrence.filter(|_| !message.appointment.is_approximated);
    let pattern = pattern
        .map(|one| recurrence::EMAIL.render(&one, version, |date| clock.start_on(date, times)));
    let reminder = details.reminder.and_then(|minutes| u16::try_from(u64::from(minutes) * 60).ok());
    vec![
        Some(email::AllDayEvent.flag(times.is_all_day)),
        message.has_times.then(|| email::StartTime.text(time(times.start))),
        Some(email::DtStamp.text(dates::extended(message.appointment.updated.unwrap_or(now)))),
        message.has_times.then(|| email::EndTime.text(time(times.end))),
        Some(email::InstanceType.text(instance_type)),
        (!details.location.is_empty()).then(|| location::render(version, email::Location, details)),
        (!organizer.address.is_empty()).then(|| email::Organizer.text(mailbox(organizer))),
        message.occurrence.map(|start| email::RecurrenceId.text(time(start))),
        reminder.map(|seconds| email::Reminder.text(seconds)),
        Some(email::ResponseRequested.flag(message.appointment.is_response_requested)),
        pattern.map(|one| email::Recurrences.of([one])),
        Some(email::Sensitivity.text(sensitivity(details.sensitivity))),
        Some(email::BusyStatus.text(busy_status(details.busy_status))),
        Some(time_zone(email::TimeZone, zone)),
    ]
}

/// Returns the remaining elements, which link the message to its meeting.
fn identity(message: &meeting::MeetingMessage, version: Version) -> [Option<Element>; 4] {
    let Appointment { uid, details, time_zone: zone, .. } = &message.appointment;
    let local = |start| if details.times.is_all_day { start } else { zone.to_local(start) };
    let id = global_object_id(uid, message.occurrence.map(local).map(date_of));
    let message_type = match message.kind {
        MessageKind::Invitation => 1,
        MessageKind::Update => 2,
        MessageKind::Cancellation | MessageKind::Response(_) => 0,
    };
    [
        (version < Version::V16_1).then(|| email::GlobalObjId.text(STANDARD.encode(id))),
        Some(email::DisallowNewTimeProposal.flag(true)),
        (version > Version::V14_0).then(|| email2::MeetingMessageType.text(message_type)),
        (version == Version::V16_1).then(|| calendar::UID.text(uid)),
    ]
}

fn mailbox(Person { name, address }: &Person) -> String {
    match name.replace(['"', '\\'], "") {
        name if name.is_empty() => address.clone(),
        name => format!("\"{name}\" <{address}>"),
    }
}

#[cfg(test)]
mod tests {
    use posthouse_groupware::TimeZones;

    use super::*;

    const TIMES: &str =
        "DTSTART;TZID=Europe/Berlin:20270301T090000\r\nDURATION:PT1H\r\nLOCATION:Hall\r\n";

    fn described(
        version: Version,
        method: &str,
        status: &str,
        lines: &str,
    ) -> Option<MeetingMessage> {
        let text = format!(
            "BEGIN:VCALENDAR\r\nMETHOD:{method}\r\nBEGIN:VEVENT\r\nUID:m1\r\nDTSTAMP:20270101T000000Z\r\n\
             ORGANIZER;CN=Olga:mailto:olga@example.org\r\nATTENDEE;PARTSTAT={status}:mailto:anna@example.org\r\n\
             {lines}END:VEVENT\r\nEND:VCALENDAR\r\n"
        );
        let zones = &TimeZones::default();
        let context = Context { zones, now: 1_798_761_600, owner_addresses: &[], owner_name: "" };
        Some(render(
            &meeting::MeetingMessage::read(text.as_bytes(), context)?,
            version,
            context.now,
        ))
    }

    #[test]
    fn the_method_and_the_response_select_the_message_class() {
        let class = |method, status| {
            described(Version::V14_1, method, status, TIMES).map(|one| one.message_class)
        };
        assert_eq!(class("REQUEST", "NEEDS-ACTION"), Some("IPM.Schedule.Meeting.Request"));
        assert_eq!(class("CANCEL", "ACCEPTED"), Some("IPM.Schedule.Meeting.Canceled"));
        assert_eq!(class("REPLY", "ACCEPTED"), Some("IPM.Schedule.Meeting.Resp.Pos"));
        assert_eq!(class("REPLY", "TENTATIVE"), Some("IPM.Schedule.Meeting.Resp.Tent"));
        assert_eq!(class("REPLY", "DECLINED"), Some("IPM.Schedule.Meeting.Resp.Neg"));
        assert_eq!(class("PUBLISH", "ACCEPTED"), None);
    }

    #[test]
    fn a_request_names_its_meeting_with_the_element_of_the_version() {
        let lines = format!("{TIMES}RRULE:FREQ=WEEKLY;COUNT=3\r\n");
        let request =
            |version| described(version, "REQUEST", "NEEDS-ACTION", &lines).unwrap().request;
        let (old, new) = (request(Version::V14_0), request(Version::V16_1));
        assert_eq!(old.text_of(email::StartTime), Some("2027-03-01T08:00:00.000Z"));
        assert_eq!(old.text_of(email::Organizer), Some("\"Olga\" <olga@example.org>"));
        assert_eq!(
            old.at(&[email::Recurrences, email::Recurrence]).unwrap().parse(email::Occurrences),
            Some(3)
        );
        let id = STANDARD.decode(old.text_of(email::GlobalObjId).unwrap()).unwrap();
        assert_eq!(meeting::uid_of(&id).as_deref(), Some("m1"));
        assert!(!old.has(email2::MeetingMessageType) && !old.has(calendar::UID));
        assert_eq!(new.text_of(calendar::UID), Some("m1"));
        assert!(!new.has(email::GlobalObjId) && !new.has(email::Location));
    }

    #[test]
    fn a_response_without_times_has_no_date_elements_for_them() {
        let request = described(Version::V14_1, "REPLY", "ACCEPTED", "").unwrap().request;
        assert!(
            request.has(email::DtStamp)
                && !request.has(email::StartTime)
                && !request.has(email::EndTime)
        );
    }
}
