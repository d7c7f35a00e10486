//! Appointments, meetings and series.

use posthouse_ews_types::xml::{format_time, parse_time};
use posthouse_exchange::appointment::{
    Appointment, AttendeeKind, BusyStatus, Context, Details, Event, Response, Role, Sensitivity,
};
use posthouse_groupware::{Calendar, TimeZones};

use crate::mock::{Exchange, Fetched, MAILBOX, mailbox};

const BERLIN: &str = "<t:StartTimeZone Name='(UTC+01:00) Berlin' Id='W. Europe Standard Time'/>";
const WEEKLY: &str = "<t:Recurrence><t:WeeklyRecurrence><t:Interval>1</t:Interval><t:DaysOfWeek>Monday\
    </t:DaysOfWeek><t:FirstDayOfWeek>Monday</t:FirstDayOfWeek></t:WeeklyRecurrence><t:EndDateRecurrence>\
    <t:StartDate>2026-03-16+01:00</t:StartDate><t:EndDate>2026-04-27+02:00</t:EndDate></t:EndDateRecurrence>\
    </t:Recurrence>";

fn with_event<T>(fetched: &Fetched, work: impl FnOnce(&Event<'_>) -> T) -> T {
    let owner = [MAILBOX.to_owned()];
    let context = Context {
        zones: &TimeZones::default(),
        now: 1_770_000_000,
        owner_addresses: &owner,
        owner_name: "",
    };
    work(&Event::new(&Calendar::parse(fetched.bytes()).unwrap(), context).unwrap())
}

fn read(fetched: &Fetched) -> Appointment {
    with_event(fetched, |event| event.appointment())
}

fn times(start: &str, end: &str) -> String {
    format!("<t:Start>2026-{start}:00Z</t:Start><t:End>2026-{end}:00Z</t:End>")
}

fn attendees(list: &str, all: &[(&str, &str)]) -> String {
    let one = |(address, response): &(&str, &str)| {
        format!(
            "<t:Attendee>{}<t:ResponseType>{response}</t:ResponseType></t:Attendee>",
            mailbox("N", address)
        )
    };
    format!("<t:{list}>{}</t:{list}>", String::from_iter(all.iter().map(one)))
}

fn responses(details: &Details) -> Vec<(&str, Response)> {
    let mut all: Vec<_> =
        details.attendees.iter().map(|one| (&*one.person.address, one.response)).collect();
    all.sort_by_key(|(address, _)| *address);
    all
}

fn exceptions(changed: &str, deleted: &[&str]) -> String {
    let one = |start| {
        format!("<t:DeletedOccurrence><t:Start>2026-{start}:00Z</t:Start></t:DeletedOccurrence>")
    };
    format!(
        "<t:ModifiedOccurrences><t:Occurrence><t:ItemId Id='changed'/><t:OriginalStart>2026-{changed}:00Z\
         </t:OriginalStart></t:Occurrence></t:ModifiedOccurrences><t:DeletedOccurrences>{}</t:DeletedOccurrences>",
        String::from_iter(deleted.iter().map(one))
    )
}

fn file(id: &str, size: usize, content: &str) -> String {
    format!(
        "<t:FileAttachment><t:AttachmentId Id='{id}'/><t:Name>{id}.txt</t:Name><t:Size>{size}</t:Size>\
         {content}</t:FileAttachment>"
    )
}

#[tokio::test]
async fn a_series_keeps_its_zone_its_exceptions_and_the_responses() {
    let server = Exchange::start().await;
    let common = format!(
        "<t:Sensitivity>Private</t:Sensitivity><t:Attachments>{}</t:Attachments><t:Organizer>{}</t:Organizer>\
         <t:MeetingRequestWasSent>true</t:MeetingRequestWasSent><t:AppointmentState>1</t:AppointmentState>\
         <t:AppointmentSequenceNumber>3</t:AppointmentSequenceNumber>{}{BERLIN}",
        file("agenda", 5, ""),
        mailbox("Anna", MAILBOX),
        attendees("Resources", &[("room@example.test", "Accept")])
    );
    let invited = |ben| {
        attendees(
            "RequiredAttendees",
            &[(MAILBOX, "Unknown"), ("/o=Example/cn=ben", ben), ("room@example.test", "Accept")],
        )
    };
    let series = format!(
        "<t:Subject>Planning</t:Subject><t:Body BodyType='HTML'>&lt;b&gt;Plan&lt;/b&gt;</t:Body><t:UID>plan</t:UID>\
         <t:Location>Room</t:Location><t:ReminderIsSet>true</t:ReminderIsSet><t:ReminderMinutesBeforeStart>1525252321\
         </t:ReminderMinutesBeforeStart><t:LegacyFreeBusyStatus>OOF</t:LegacyFreeBusyStatus>{}{common}{}{WEEKLY}{}",
        times("03-16T08:00", "03-16T09:00"),
        invited("Accept"),
        exceptions("03-30T07:00", &["03-16T08:00", "04-06T07:00", "06-01T07:00"])
    );
    let changed = format!(
        "<t:CalendarItem><t:Subject>Later</t:Subject><t:Body BodyType='HTML'>&lt;i&gt;New&lt;/i&gt;</t:Body>{}{common}{}{}</t:CalendarItem>",
        times("03-31T12:00", "03-31T13:30"),
        invited("Decline"),
        attendees("OptionalAttendees", &[("eve@example.org", "Tentative")])
    );
    server.state().add("calendar", "a", "CalendarItem", &series);
    server.state().by_id.extend([
        ("changed", changed),
        ("agenda", file("agenda", 5, "<t:Content>aGVsbG8=</t:Content>")),
        ("/o=Example/cn=ben", "ben@example.test".into()),
    ]);
    let fetched = server.fetch("calendar").await.remove("a").unwrap();
    fetched.assert_notes(&[]);
    fetched.assert_has(&["UID:plan", "DTSTART;TZID=Europe/Berlin:20260316T090000", "SEQUENCE:3"]);
    let series = read(&fetched);
    let details = &series.details;
    assert_eq!(
        (series.role, details.sensitivity, details.reminder),
        (Role::Organizer, Sensitivity::Private, Some(15))
    );
    assert_eq!(
        responses(details),
        [("ben@example.test", Response::Accepted), ("room@example.test", Response::Accepted)]
    );
    assert!(details.attendees.iter().any(|one| one.kind == Some(AttendeeKind::Resource)));
    assert_eq!(details.busy_status, BusyStatus::OutOfOffice);
    let listed = series
        .exceptions
        .iter()
        .map(|one| (format_time(one.original_start), one.details.is_some()));
    let expected = [
        ("2026-03-16T08:00:00Z", false),
        ("2026-03-30T07:00:00Z", true),
        ("2026-04-06T07:00:00Z", false),
    ];
    assert_eq!(Vec::from_iter(listed), expected.map(|(at, exists)| (at.to_owned(), exists)));
    let moved = series.exceptions[1].details.as_ref().unwrap();
    assert_eq!((&*moved.subject, &*moved.location, moved.reminder), ("Later", "", None));
    assert_eq!(
        [moved.times.start, moved.times.end].map(format_time),
        ["2026-03-31T12:00:00Z", "2026-03-31T13:30:00Z"]
    );
    assert_eq!(
        responses(moved)[..2],
        [("ben@example.test", Response::Declined), ("eve@example.org", Response::Tentative)]
    );
    assert_eq!(
        (moved.sensitivity, &moved.attachments),
        (Sensitivity::Private, &details.attachments)
    );
    with_event(&fetched, |event| {
        assert_eq!(event.attachment(details.attachments[0].key).unwrap().1, b"hello");
        assert_eq!(event.html(None).unwrap(), "<b>Plan</b>");
        assert_eq!(event.html(parse_time("2026-03-30T07:00:00Z")).unwrap(), "<i>New</i>");
    });
    assert_eq!(server.state().count("GetAttachment"), 1);
    assert_eq!(server.fetch("calendar").await["a"].bytes(), fetched.bytes());
}

#[tokio::test]
async fn an_all_day_series_keeps_its_dates_in_every_zone() {
    // Each row has the first day's start and end, and the starts of two later Mondays.
    for (zone, start, end, changed, deleted) in [
        ("W. Europe Standard Time", "03-15T23:00", "03-16T23:00", "03-29T22:00", "04-05T22:00"),
        ("New Zealand Standard Time", "03-15T11:00", "03-16T11:00", "03-29T11:00", "04-05T12:00"),
        ("Pacific Standard Time", "03-16T07:00", "03-17T07:00", "03-30T07:00", "04-06T07:00"),
        ("tzone://Microsoft/Custom", "03-15T15:00", "03-16T15:00", "03-29T15:00", "04-05T15:00"),
    ] {
        let server = Exchange::start().await;
        let common =
            format!("<t:IsAllDayEvent>true</t:IsAllDayEvent><t:StartTimeZone Id='{zone}'/>");
        let series =
            format!("{}{common}{WEEKLY}{}", times(start, end), exceptions(changed, &[deleted]));
        let later = times(&start.replace("03-1", "04-1"), &end.replace("03-1", "04-1"));
        server.state().add("calendar", "a", "CalendarItem", &series);
        server
            .state()
            .by_id
            .insert("changed", format!("<t:CalendarItem>{later}{common}</t:CalendarItem>"));
        let fetched = &server.fetch("calendar").await["a"];
        let dates = [
            "DTSTART;VALUE=DATE:20260316",
            "EXDATE;VALUE=DATE:20260406",
            "RECURRENCE-ID;VALUE=DATE:20260330",
            "DTSTART;VALUE=DATE:20260416",
        ];
        fetched.assert_has(&dates);
        fetched.assert_notes(&[]);
    }
}

#[tokio::test]
async fn the_owners_part_in_a_meeting_is_kept() {
    let server = Exchange::start().await;
    let meeting = |organizer, state, invited, response| {
        format!(
            "{}<t:Organizer>{}</t:Organizer><t:AppointmentState>{state}</t:AppointmentState><t:MyResponseType>{response}\
             </t:MyResponseType><t:MeetingRequestWasSent>true</t:MeetingRequestWasSent>{}",
            times("03-16T08:00", "03-16T09:00"),
            mailbox("Boss", organizer),
            attendees("RequiredAttendees", invited)
        )
    };
    let boss = "boss@example.org";
    for (id, properties) in [
        ("named", meeting(boss, 3, &[(MAILBOX, "Unknown")], "Tentative")),
        (
            "group",
            meeting(
                boss,
                3,
                &[("staff@example.test", "Unknown"), ("/o=Example/cn=gone", "Unknown")],
                "Accept",
            ),
        ),
        ("cancelled", meeting(boss, 7, &[(MAILBOX, "Unknown")], "Accept")),
        ("orphan", meeting("/o=Example/cn=gone", 3, &[(MAILBOX, "Unknown")], "Accept")),
        ("own", meeting(MAILBOX, 1, &[(boss, "NoResponseReceived")], "Organizer")),
        ("plain", meeting(MAILBOX, 0, &[], "Organizer")),
    ] {
        server.state().add("calendar", id, "CalendarItem", &properties);
    }
    let mut server = server;
    server.account.mailbox = "alias@example.test".into();
    server.state().by_id.insert("smtp:alias@example.test", MAILBOX.into());
    let all = server.fetch("calendar").await;
    for (id, role, response, count, notes) in [
        ("named", Role::Attendee, Response::Tentative, 1, &[][..]),
        ("group", Role::Attendee, Response::Accepted, 2, &["the attendee N was left out"]),
        ("cancelled", Role::Attendee, Response::Accepted, 1, &[]),
        (
            "orphan",
            Role::Personal,
            Response::NotResponded,
            0,
            &["its organizer Boss has no email address"],
        ),
        ("own", Role::Organizer, Response::NotResponded, 1, &[]),
        ("plain", Role::Personal, Response::NotResponded, 0, &[]),
    ] {
        let Appointment { role: found, details, .. } = read(&all[id]);
        assert_eq!(
            (found, details.response, details.attendees.len()),
            (role, response, count),
            "{id}"
        );
        assert_eq!(details.is_cancelled, id == "cancelled");
        assert!(!with_event(&all[id], |event| event.is_unsent()), "{id}");
        all[id].assert_notes(notes);
    }
}

#[tokio::test]
async fn what_an_event_loses_is_named() {
    let server = Exchange::start().await;
    let hour = times("03-16T08:00", "03-16T09:00");
    let created = |day| {
        format!(
            "{hour}<t:UID>same</t:UID><t:DateTimeCreated>2026-01-{day}T00:00:00Z</t:DateTimeCreated>"
        )
    };
    let item = "<t:ItemAttachment><t:AttachmentId Id='mail'/><t:Name>Offer</t:Name>";
    let files = format!(
        "{hour}<t:Attachments>{}{}{item}</t:ItemAttachment></t:Attachments>",
        file("huge", 15 << 20, ""),
        file("lost", 1, "")
    );
    let transition = |period, month| {
        format!(
            "<t:RecurringDayTransition><t:To Kind='Period'>{period}</t:To><t:TimeOffset>PT2H</t:TimeOffset><t:Month>{month}</t:Month>\
             <t:DayOfWeek>Sunday</t:DayOfWeek><t:Occurrence>-1</t:Occurrence></t:RecurringDayTransition>"
        )
    };
    let custom = |month| {
        format!(
            "{hour}{WEEKLY}<t:StartTimeZone Name='' Id=''><t:Periods><t:Period Bias='-PT1H' Name='Standard' Id='s'/>\
             <t:Period Bias='-PT2H' Name='Daylight' Id='d'/></t:Periods><t:TransitionsGroups><t:TransitionsGroup Id='0'>\
             {}{}</t:TransitionsGroup></t:TransitionsGroups></t:StartTimeZone>",
            transition("d", month),
            transition("s", 10)
        )
    };
    let cases = [
        ("original", created("01"), &[][..]),
        ("copy", created("02"), &["a new UID"]),
        (
            "files",
            files,
            &[
                "huge.txt was left out: the attachments of an item are limited to 14 MB",
                "lost.txt was left out: No",
            ],
        ),
        ("custom", custom(3), &[]),
        ("odd", custom(6), &["its time zone is unknown"]),
        ("zoneless", format!("{hour}{WEEKLY}"), &["recurs in Etc/GMT-1"]),
        (
            "stray",
            format!("{hour}{WEEKLY}{BERLIN}{}", exceptions("03-19T08:00", &[])),
            &["the series has none on 2026-03-19"],
        ),
    ];
    cases.iter().for_each(|(id, properties, _)| {
        server.state().add("calendar", id, "CalendarItem", properties)
    });
    let mail = format!(
        "{item}<t:Message><t:MimeContent>U3ViamVjdDogT2ZmZXI=</t:MimeContent></t:Message></t:ItemAttachment>"
    );
    server
        .state()
        .by_id
        .extend([("mail", mail), ("changed", format!("<t:CalendarItem>{hour}</t:CalendarItem>"))]);
    let all = server.fetch("calendar").await;
    cases.iter().for_each(|(id, _, notes)| all[*id].assert_notes(notes));
    assert_eq!(
        (read(&all["original"]).uid == "same", read(&all["copy"]).uid == "same"),
        (true, false)
    );
    assert_eq!(read(&all["files"]).details.attachments[0].name, "Offer.eml");
    assert_eq!(read(&all["custom"]).time_zone.daylight.map(|one| one.start.month), Some(3));
}

/// Returns the starts of a series' first three occurrences.
fn first_starts(fetched: &Fetched) -> Vec<String> {
    with_event(fetched, |event| {
        event.original_starts(&event.appointment()).take(3).map(format_time).collect()
    })
}

#[tokio::test]
async fn a_series_keeps_its_times_however_exchange_states_its_zone_and_range() {
    let fixed = |id: &str, bias: &str| {
        format!(
            "<t:StartTimeZone Name='' Id='{id}'><t:Periods><t:Period Bias='{bias}' Name='Standard' Id='p'/></t:Periods>\
             <t:TransitionsGroups><t:TransitionsGroup Id='0'><t:Transition><t:To Kind='Period'>p</t:To></t:Transition>\
             </t:TransitionsGroup></t:TransitionsGroups></t:StartTimeZone>"
        )
    };
    let unknown = "<t:StartTimeZone Name='' Id='Customized Time Zone'/>";
    let warning = &["its time zone is unknown"][..];
    // Each series is on Mondays in its own zone.
    for (zone, first, starts, notes) in [
        (
            fixed("tzone://Microsoft/Utc", "PT0H"),
            "03-16Z",
            ["03-16T08", "03-23T08", "03-30T08"],
            &[][..],
        ),
        (
            fixed("(GMT+09:00) Japanische Zeit", "-PT9H"),
            "03-16+09:00",
            ["03-15T23", "03-22T23", "03-29T23"],
            &[],
        ),
        (BERLIN.to_owned(), "03-11+01:00", ["03-16T08", "03-23T08", "03-30T07"], &[]),
        (unknown.to_owned(), "03-16+10:00", ["03-15T23", "03-22T23", "03-29T23"], warning),
        (String::new(), "03-16-07:00", ["03-17T01", "03-24T01", "03-31T01"], warning),
    ] {
        let server = Exchange::start().await;
        let start = format!("{}:00", starts[0]);
        let series = WEEKLY.replace("03-16+01:00", first);
        let end = format!("{}:30", starts[0]);
        server.state().add(
            "calendar",
            "a",
            "CalendarItem",
            &format!("{}{zone}{series}", times(&start, &end)),
        );
        let fetched = &server.fetch("calendar").await["a"];
        assert_eq!(first_starts(fetched), starts.map(|at| format!("2026-{at}:00:00Z")), "{first}");
        fetched.assert_notes(notes);
    }
}

#[tokio::test]
async fn the_html_that_exchange_generates_adds_no_text() {
    for (content, expected) in [("&amp;nbsp;", ""), ("Bring the keys", "Bring the keys")] {
        let server = Exchange::start().await;
        let html = format!(
            "<html>\r\n<head><meta name='Generator' content='Microsoft Exchange Server'><!-- converted from rtf -->\
             <style><!-- .Quote {{ margin-left: 1pt; }} --></style></head>\r\n<body><font size='2'><div>{content}</div>\
             </font></body>\r\n</html>\r\n"
        );
        let body = format!("<t:Body BodyType='HTML'>{}</t:Body>", html.replace('<', "&lt;"));
        server.state().add(
            "calendar",
            "a",
            "CalendarItem",
            &(body + &times("03-16T08:00", "03-16T09:00")),
        );
        assert_eq!(read(&server.fetch("calendar").await["a"]).details.body.trim(), expected);
    }
}
