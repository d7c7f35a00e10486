//! Appointments, series and meeting messages.

use posthouse_exchange::{
    appointment::{Appointment, AttendeeKind, BusyStatus, Context, Response, Role, Sensitivity},
    meeting::{MeetingMessage, MessageKind, global_object_id},
};
use posthouse_groupware::{TimeZones, itip::ParticipationStatus};
use posthouse_mime::MessageStructure;

use super::*;

const UID: &str = "budget@example.test";

fn appointment(start: &str, end: &str) -> TestItem {
    TestItem::new("IPM.Appointment", "Budget")
        .with(F::Start, time(start))
        .with(F::End, time(end))
        .with(F::Modified, time("2026-02-01T00:00"))
}

/// Returns a `TZDEFINITION` structure. `transitions` are the months in which summer time ends and
/// begins.
fn zone(name: &str, bias: i32, transitions: [u16; 2]) -> Vec<u8> {
    [
        words(&[0x0102, 0, 2, name.len() as u16]),
        wide(name),
        words(&[1, 0x0102, 0x3e, 2, 1601, 0, 0, 0, 0, 0, 0, 0]),
        longs(&[bias.cast_unsigned(), 0, (-60_i32).cast_unsigned()]),
        words(&[0, transitions[0], 0, 5, 3, 0, 0, 0, 0, transitions[1], 0, 5, 2, 0, 0, 0]),
    ]
    .concat()
}

fn berlin() -> Vec<u8> {
    zone("W. Europe Standard Time", -60, [10, 3])
}

fn with_context<T>(read: impl FnOnce(Context<'_>) -> T) -> T {
    let zones = &TimeZones::default();
    read(Context {
        zones,
        now: seconds("2026-02-01"),
        owner_addresses: &[ANNA.into()],
        owner_name: "",
    })
}

fn read(item: TestItem) -> (Appointment, Imported) {
    let imported = Imported::items(&[item]);
    (with_context(|context| Appointment::read(&imported.contents[0], context)).unwrap(), imported)
}

/// Returns a meeting from Ben to Anna, Eva and a room.
pub(super) fn meeting(class: &str) -> TestItem {
    from(appointment("2026-03-02T09:00", "2026-03-02T10:00"), "Ben", "ben@example.test")
        .with(F::MessageClass, class)
        .with(F::GlobalObjectId, global_object_id(UID, None))
        .with(F::AppointmentState, 3)
        .with(F::Sequence, 4)
        .with_recipient(recipient(1, "Anna", ANNA))
        .with_recipient(recipient(2, "Eva", "eva@example.test").with(tags::RECIPIENT_RESPONSE, 4))
        .with_recipient(recipient(3, "Room", "room@example.test"))
}

#[test]
fn details_and_files_of_an_appointment_arrive() {
    let item = appointment("2026-03-02T09:00", "2026-03-02T10:30")
        .with(F::Location, "Room 1; left")
        .with(tags::HTML, "<p><b>Agenda</b></p>")
        .with(F::BusyStatus, 3)
        .with(F::IsReminderSet, true)
        .with(F::ReminderMinutes, 30)
        .with(F::Categories, Value::List(vec!["Finance".into()]))
        .with_attachment(TestItem::file("plan.pdf", b"pdf"))
        .with_attachment(TestItem::file("video.mp4", &vec![0; 15 << 20]));
    let (Appointment { details, role, .. }, imported) = read(item);
    assert_eq!(
        (details.times.start, details.times.end),
        (seconds("2026-03-02T09:00"), seconds("2026-03-02T10:30"))
    );
    assert_eq!(
        (&*details.subject, &*details.location, &*details.body),
        ("Budget", "Room 1; left", "Agenda")
    );
    assert_eq!(
        (details.busy_status, details.reminder, role),
        (BusyStatus::OutOfOffice, Some(30), Role::Personal)
    );
    assert_eq!(details.categories, ["Finance"]);
    assert_eq!(
        Vec::from_iter(details.attachments.iter().map(|file| (&*file.name, file.size))),
        [("plan.pdf", 3)]
    );
    assert_contains(&imported.text(0), &["X-ALT-DESC;FMTTYPE=text/html:<p><b>Agenda"]);
    imported.assert_notes(&["\"video.mp4\" was left out"]);
}

#[test]
fn privacy_follows_either_property() {
    let item = || appointment("2026-03-02T09:00", "2026-03-02T10:00");
    for (item, expected) in [
        (item().with(F::Sensitivity, 0), Sensitivity::Normal),
        (item().with(F::Sensitivity, 1), Sensitivity::Private),
        (item().with(F::Sensitivity, 2), Sensitivity::Private),
        (item().with(F::Sensitivity, 3), Sensitivity::Confidential),
        (item().with(F::Sensitivity, 0).with(F::IsPrivate, true), Sensitivity::Private),
    ] {
        assert_eq!(read(item).0.details.sensitivity, expected);
    }
}

#[test]
fn all_day_event_keeps_its_dates_in_every_zone() {
    for (start, end, zone) in [
        ("2026-03-02T08:00", "2026-03-05T08:00", None),
        ("2026-03-01T15:00", "2026-03-04T15:00", None),
        ("2026-03-01T11:00", "2026-03-04T11:00", None),
        ("2026-03-02T00:00", "2026-03-05T00:00", Some(berlin())),
        ("2026-03-02T11:00", "2026-03-05T11:00", Some(zone("UTC-11", 660, [0, 0]))),
    ] {
        let item = appointment(start, end).with(F::IsAllDay, true);
        let times =
            read(item.with(tags::START_TIME_ZONE, zone.unwrap_or_default())).0.details.times;
        assert_eq!(
            (times.start, times.end, times.is_all_day),
            (seconds("2026-03-02"), seconds("2026-03-05"), true),
            "{start}"
        );
    }
}

#[test]
fn received_meeting_keeps_its_identity_participants_and_responses() {
    let item =
        meeting("IPM.Appointment").with(F::Response, 2).with_recipient(recipient(1, "Guest", ""));
    let (found, imported) = read(item);
    assert_eq!(
        (&*found.uid, found.role, &*found.organizer.address),
        (UID, Role::Attendee, "ben@example.test")
    );
    let attendees = found
        .details
        .attendees
        .iter()
        .map(|one| (&*one.person.name, one.kind.unwrap(), one.response));
    let expected = [
        ("Anna", AttendeeKind::Required, Response::Tentative),
        ("Eva", AttendeeKind::Optional, Response::Declined),
        ("Room", AttendeeKind::Resource, Response::NotResponded),
    ];
    let mut attendees = Vec::from_iter(attendees);
    attendees.sort_by_key(|(name, ..)| *name);
    assert_eq!(attendees, expected);
    assert_contains(&imported.text(0), &["SEQUENCE:4\r\n"]);
    imported.assert_notes(&["\"Guest\" was left out"]);
    assert!(read(meeting("IPM.Appointment").with(F::AppointmentState, 7)).0.details.is_cancelled);
}

#[test]
fn own_meeting_belongs_to_the_user_even_if_the_file_lacks_their_address() {
    let (found, imported) =
        read(from(meeting("IPM.Appointment"), "Anna", ANNA_X500).with(F::AppointmentState, 1));
    assert_eq!((found.role, &*found.organizer.address), (Role::Organizer, ANNA));
    assert!(found.details.attendees.iter().any(|one| one.response == Response::Declined));
    imported.assert_notes(&[]);
}

/// Returns a series from 10:00 to 11:00 in Berlin. `exceptions` begins with their number.
fn series(pattern: PatternFields<'_>, exceptions: &[u8]) -> TestItem {
    let bytes = [&pattern.to_bytes(), &longs(&[0x3006, 0x3009, 600, 660]), exceptions].concat();
    appointment("2026-03-02T09:00", "2026-03-02T10:00")
        .with(tags::APPOINTMENT_RECURRENCE, bytes)
        .with(tags::RECURRENCE_TIME_ZONE, berlin())
}

/// Returns a private series in which 9 March is deleted, and 6 April is moved and renamed.
pub(super) fn series_with_exceptions() -> TestItem {
    let times = longs(&["2026-04-07T14:00", "2026-04-07T16:00", "2026-04-06T10:00"].map(minutes));
    let exception = [times.clone(), words(&[0x221, 3, 2]), b"??".to_vec(), longs(&[0])].concat();
    let extension = [longs(&[4, 0, 0]), times, words(&[2]), wide("予算"), longs(&[0])].concat();
    let own = TestItem::default()
        .with(F::Body, "Bring figures")
        .with_attachment(TestItem::file("q1.txt", b"1"));
    let attached = TestItem::embedding(own)
        .with(tags::ATTACHMENT_FLAGS, 2)
        .with(tags::ATTACHMENT_EXCEPTION_START, time("2026-04-07T14:00"));
    let pattern = PatternFields { replaced: &["2026-03-09", "2026-04-06"], ..MONDAYS };
    series(pattern, &[words(&[1]), exception, longs(&[0]), extension].concat())
        .with(F::Sensitivity, 2)
        .with_attachment(attached)
}

#[test]
fn series_keeps_its_zone_and_exceptions_across_a_change_to_summer_time() {
    let (found, imported) = read(series_with_exceptions());
    assert_contains(
        &imported.text(0),
        &["DTSTART;TZID=Europe/Berlin:20260302T100000", "BEGIN:VTIMEZONE"],
    );
    let starts: Vec<_> =
        found.exceptions.iter().map(|one| (one.original_start, one.details.is_some())).collect();
    assert_eq!(starts, [(seconds("2026-03-09T09:00"), false), (seconds("2026-04-06T08:00"), true)]);
    let moved = found.exceptions[1].details.as_ref().unwrap();
    assert_eq!(
        (moved.times.start, moved.times.end),
        (seconds("2026-04-07T12:00"), seconds("2026-04-07T14:00"))
    );
    assert_eq!(
        (&*moved.subject, &*moved.body, &*moved.attachments[0].name),
        ("予算", "Bring figures", "q1.txt")
    );
    assert_eq!((moved.busy_status, moved.sensitivity), (BusyStatus::Free, Sensitivity::Private));
    assert!(found.details.attachments.is_empty());
    imported.assert_notes(&[]);
}

#[test]
fn every_pattern_becomes_its_rule() {
    let daily =
        PatternFields { frequency: 0x200a, kind: 0, period: 2880, specific: &[], ..MONDAYS };
    let monthly =
        PatternFields { frequency: 0x200c, kind: 2, period: 3, specific: &[2], ..MONDAYS };
    let yearly = PatternFields { frequency: 0x200d, period: 12, ..monthly };
    for (pattern, parts) in [
        (daily, &["FREQ=DAILY", "INTERVAL=2"][..]),
        (
            PatternFields { frequency: 0x200a, specific: &[0x3e], ..MONDAYS },
            &["FREQ=WEEKLY", "BYDAY=MO,TU,WE,TH,FR"],
        ),
        (PatternFields { end: [0x2022, 5], ..MONDAYS }, &["BYDAY=MO", "COUNT=5"]),
        (PatternFields { end: [0x2021, 5], ..MONDAYS }, &["UNTIL=20301230T"]),
        (PatternFields { end: [0x2022, 1200], ..daily }, &["UNTIL=20301230T"]),
        (monthly, &["FREQ=MONTHLY", "INTERVAL=3", "BYMONTHDAY=2"]),
        (PatternFields { kind: 3, specific: &[0x02, 1], ..monthly }, &["BYDAY=1MO"]),
        (PatternFields { kind: 4, first: "2026-03-31", ..monthly }, &["BYMONTHDAY=-1"]),
        (yearly, &["FREQ=YEARLY", "BYMONTH=3", "BYMONTHDAY=2"]),
    ] {
        let text = Imported::items(&[series(pattern, &[0, 0])]).text(0);
        let event = text.split_once("BEGIN:VEVENT").unwrap().1;
        assert_contains(event.lines().find(|line| line.starts_with("RRULE")).unwrap(), parts);
    }
    Imported::items(&[series(PatternFields { kind: 0xa, ..yearly }, &[0, 0])])
        .assert_notes(&["lunar"]);
    Imported::items(&[series(MONDAYS, &[9, 0])]).assert_notes(&["only the first occurrence"]);
}

#[test]
fn series_without_a_zone_or_a_time_keeps_its_days() {
    let deleted = PatternFields { replaced: &["2026-03-09"], ..MONDAYS };
    let zoneless = series(deleted, &[0, 0]).with(tags::RECURRENCE_TIME_ZONE, Vec::new());
    let all_day = [deleted.to_bytes(), longs(&[0x3006, 0x3009, 0, 1440]), vec![0, 0]].concat();
    let all_day =
        series(deleted, &[]).with(tags::APPOINTMENT_RECURRENCE, all_day).with(F::IsAllDay, true);
    for (item, first, exception) in
        [(zoneless, "2026-03-02T09:00", "2026-03-09T09:00"), (all_day, "2026-03-02", "2026-03-09")]
    {
        let found = read(item).0;
        assert_eq!(
            (found.details.times.start, found.exceptions[0].original_start),
            (seconds(first), seconds(exception))
        );
    }
}

#[test]
fn separate_occurrence_leaves_the_uid_to_its_series() {
    let id = global_object_id(UID, Some(jiff::civil::date(2026, 3, 9)));
    let occurrence = meeting("IPM.Appointment").with(F::GlobalObjectId, id);
    let alone = Imported::items(std::slice::from_ref(&occurrence));
    assert_contains(
        &alone.text(0),
        &["UID:budget@example.test\r\n", "RECURRENCE-ID:20260309T090000Z"],
    );
    let both = Imported::items(&[occurrence, meeting("IPM.Appointment")]);
    assert_contains(&both.text(1), &["UID:budget@example.test-2\r\n", "RECURRENCE-ID"]);
    both.assert_notes(&["apart from its series"]);
}

fn calendar_of(item: TestItem) -> String {
    let message = Imported::items(&[item.with(F::Body, "Text")]).contents.remove(0);
    let root = MessageStructure::parse(&message).root;
    let part = root.children.iter().find(|part| part.subtype == "calendar").unwrap();
    let text = String::from_utf8(part.content(&message).to_vec()).unwrap().replace("\r\n ", "");
    assert_contains(&text, &[&format!("METHOD:{}", part.param("method").unwrap())]);
    text
}

#[test]
fn meeting_messages_have_their_method_and_the_uid_of_the_meeting() {
    let response = MessageKind::Response;
    for (class, kind, organizer, attendees) in [
        ("Request", MessageKind::Update, "ben@example.test", 3),
        ("Canceled", MessageKind::Cancellation, "ben@example.test", 3),
        ("Resp.Pos", response(ParticipationStatus::Accepted), ANNA, 1),
        ("Resp.Tent", response(ParticipationStatus::Tentative), ANNA, 1),
        ("Resp.Neg", response(ParticipationStatus::Declined), ANNA, 1),
    ] {
        let text = calendar_of(meeting(&format!("IPM.Schedule.Meeting.{class}")));
        let found = with_context(|context| MeetingMessage::read(text.as_bytes(), context)).unwrap();
        assert_eq!(
            (found.kind, &*found.appointment.uid, &*found.appointment.organizer.address),
            (kind, UID, organizer)
        );
        assert_eq!(found.appointment.details.attendees.len(), attendees, "{text}");
        assert!(attendees > 1 || text.matches("\nATTENDEE").count() == 1, "{text}");
    }
}

#[test]
fn response_may_propose_other_times_or_have_none() {
    let counter = meeting("IPM.Schedule.Meeting.Resp.Tent")
        .with(tags::IS_COUNTER_PROPOSAL, true)
        .with(tags::PROPOSED_START, time("2026-03-03T13:00"))
        .with(tags::PROPOSED_END, time("2026-03-03T14:00"));
    assert_contains(&calendar_of(counter), &["METHOD:COUNTER", "20260303T130000"]);
    let text = calendar_of(meeting("IPM.Schedule.Meeting.Resp.Pos").with(F::Start, ""));
    assert!(text.contains("METHOD:REPLY") && !text.contains("DTSTART"), "{text}");
    let request = meeting("IPM.Schedule.Meeting.Request").with(F::Start, "");
    Imported::items(&[request]).assert_notes(&["lacks the details of the meeting"]);
}
