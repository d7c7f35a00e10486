mod addresses;
mod agreement;
mod leavers;
mod notes;
mod privacy;
mod updates;
mod zones;

use super::*;
use crate::date_time::parse_date_time;

const ANNA: &str = "anna@example.org";
const BEN: &str = "ben@example.org";
const CARA: &str = "cara@example.net";

fn at(text: &str) -> i64 {
    parse_date_time(text).unwrap().0
}

/// Runs a closure as the user with `address`, with the clock set to 1 May 2026.
fn as_user<T>(address: &str, run: impl FnOnce(CalendarOwner<'_>) -> T) -> T {
    let (addresses, zones) =
        ([address.to_owned()], TimeZones::default().with_default("Europe/Berlin").unwrap());
    run(CalendarOwner {
        addresses: &addresses,
        zones: &zones,
        now: at("20260501T000000"),
        previous_stamp: None,
    })
}

fn object(parts: &[String]) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//X//EN\r\n{}END:VCALENDAR\r\n",
        parts.concat()
    )
}

/// Returns an event that Anna organises, with the given attendees.
fn event(lines: &str, attendees: &[&str]) -> String {
    let attendees = attendees
        .iter()
        .map(|attendee| format!("ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:{attendee}\r\n"));
    format!(
        "BEGIN:VEVENT\r\nUID:1\r\nDTSTAMP:20260401T000000Z\r\nSUMMARY:Team\r\nDURATION:PT1H\r\n{lines}\r\n\
         ORGANIZER;CN=Anna:MAILTO:Anna@example.org\r\nATTENDEE;PARTSTAT=ACCEPTED:mailto:anna@example.org\r\n{}\
         END:VEVENT\r\n",
        attendees.collect::<String>()
    )
}

const WEEKLY: &str = "DTSTART;TZID=Europe/Berlin:20260504T090000\r\nRRULE:FREQ=WEEKLY";
const THIRD: &str = "RECURRENCE-ID;TZID=Europe/Berlin:20260518T090000";

fn store(old: Option<&str>, new: &str, user: &str) -> Result<SchedulingResult, SchedulingError> {
    let old = old.map(|old| Calendar::parse(old.as_bytes()).unwrap());
    let new = Calendar::parse(new.as_bytes()).unwrap();
    as_user(user, |owner| on_store(old.as_ref(), &new, owner))
}

/// Summarises each message by its method, recipients and instances.
fn summarise(messages: &[ItipMessage]) -> Vec<String> {
    let short = |message: &ItipMessage| {
        let calendar = Calendar::parse(&message.object).unwrap();
        assert!(calendar.root().has_value("METHOD", message.method.name()));
        let dates: Vec<String> = calendar
            .items()
            .map(|item| {
                let id =
                    item.property("RECURRENCE-ID").map(|line| line.value()).unwrap_or("all".into());
                let id = id.get(..8).unwrap_or(&id);
                let partstat =
                    crate::calendar_user::find_attendee(item, std::slice::from_ref(&message.from));
                let partstat = partstat.and_then(|line| line.parameter("PARTSTAT"));
                match (message.method, partstat) {
                    (ItipMethod::Reply, Some(partstat)) => format!("{id} {partstat}"),
                    _ => id.to_owned(),
                }
            })
            .collect();
        format!("{} to {}: {}", message.method.name(), message.to.join(" "), dates.join(", "))
    };
    messages.iter().map(short).collect()
}

#[test]
fn attendees_receive_only_relevant_messages() {
    let meeting = |lines: &str, attendees: &[&str]| object(&[event(lines, attendees)]);
    let series = event(WEEKLY, &[BEN, CARA]);
    let original = object(std::slice::from_ref(&series));
    let later = format!("{THIRD}\r\nDTSTART;TZID=Europe/Berlin:20260519T090000");
    let same = format!("{THIRD}\r\nDTSTART;TZID=Europe/Berlin:20260518T090000");
    let exdate = format!("{WEEKLY}\r\nEXDATE;TZID=Europe/Berlin:20260518T090000");
    let cancelled = format!("{same}\r\nSTATUS:CANCELLED");
    let moved = WEEKLY.replace("T09", "T10");
    for (name, old, new, expected) in [
        ("new", None, original.clone(), vec!["REQUEST to ben@example.org cara@example.net: all"]),
        ("the same", Some(original.clone()), original.clone(), vec![]),
        (
            "one more",
            Some(meeting(WEEKLY, &[BEN])),
            original.clone(),
            vec!["REQUEST to cara@example.net: all"],
        ),
        (
            "one less",
            Some(original.clone()),
            meeting(WEEKLY, &[BEN]),
            vec!["CANCEL to cara@example.net: all"],
        ),
        (
            "another hour",
            Some(original.clone()),
            meeting(&moved, &[BEN, CARA]),
            vec!["REQUEST to ben@example.org cara@example.net: all"],
        ),
        (
            "one date later",
            Some(original.clone()),
            object(&[series.clone(), event(&later, &[BEN, CARA])]),
            vec!["REQUEST to ben@example.org cara@example.net: 20260518"],
        ),
        (
            "one date without Cara",
            Some(original.clone()),
            object(&[series.clone(), event(&same, &[BEN])]),
            vec!["CANCEL to cara@example.net: 20260518"],
        ),
        (
            "one date removed",
            Some(original.clone()),
            meeting(&exdate, &[BEN, CARA]),
            vec!["CANCEL to ben@example.org cara@example.net: 20260518"],
        ),
        (
            "one date called off",
            Some(original.clone()),
            object(&[series.clone(), event(&cancelled, &[BEN, CARA])]),
            vec!["CANCEL to ben@example.org cara@example.net: 20260518"],
        ),
        (
            "and back again",
            Some(meeting(&exdate, &[BEN, CARA])),
            original.clone(),
            vec!["REQUEST to ben@example.org cara@example.net: all"],
        ),
        (
            "called off",
            Some(original.clone()),
            meeting(&format!("{WEEKLY}\r\nSTATUS:CANCELLED"), &[BEN, CARA]),
            vec!["CANCEL to ben@example.org cara@example.net: all"],
        ),
        (
            "one date only",
            None,
            object(&[event(&same, &[BEN])]),
            vec!["REQUEST to ben@example.org: 20260518"],
        ),
        ("over", None, meeting("DTSTART:20260401T090000Z", &[BEN]), vec![]),
        (
            "other text",
            Some(original.clone()),
            original.replace("SUMMARY:Team", "SUMMARY:Tea"),
            vec!["REQUEST to ben@example.org cara@example.net: all"],
        ),
        (
            "another alarm",
            Some(original.clone()),
            original.replace("END:VEVENT", "BEGIN:VALARM\r\nEND:VALARM\r\nEND:VEVENT"),
            vec![],
        ),
        (
            "mail by the program",
            None,
            original.replace("ATTENDEE;", "ATTENDEE;SCHEDULE-AGENT=CLIENT;"),
            vec![],
        ),
        (
            "now by the program",
            Some(original.clone()),
            original.replace("ATTENDEE;", "ATTENDEE;SCHEDULE-AGENT=CLIENT;"),
            vec!["CANCEL to ben@example.org cara@example.net: all"],
        ),
    ] {
        let scheduled = store(old.as_deref(), &new, ANNA).unwrap();
        assert_eq!(summarise(&scheduled.messages), expected, "{name}");
    }
}

#[test]
fn messages_carry_participants_and_time_format_of_the_master() {
    let series = event(WEEKLY, &[BEN, CARA]);
    let short =
        format!("BEGIN:VEVENT\r\nUID:1\r\n{THIRD}\r\nDTSTART:20260519T070000Z\r\nEND:VEVENT\r\n");
    let with_short = object(&[series.clone(), short]);
    let messages =
        store(Some(&object(std::slice::from_ref(&series))), &with_short, ANNA).unwrap().messages;
    let text = String::from_utf8_lossy(&messages[0].object).into_owned();
    assert!(
        text.contains("ORGANIZER;CN=Anna:MAILTO:Anna@example.org")
            && text.contains("ben@example.org"),
        "{text}"
    );
    assert!(as_user(BEN, |owner| {
        let message = Calendar::parse(&messages[0].object).unwrap();
        matches!(receive(&message, None, ANNA, owner), ReceiveResult::Store { .. })
    }));

    let same = event(&format!("{THIRD}\r\nDTSTART;TZID=Europe/Berlin:20260518T090000"), &[BEN]);
    let messages = store(None, &object(&[series, same]), ANNA).unwrap().messages;
    let cara = messages.iter().find(|message| message.to == [CARA]).unwrap();
    let text = String::from_utf8_lossy(&cara.object).into_owned();
    assert!(text.contains("EXDATE;TZID=Europe/Berlin:20260518T090000\r\n"), "{text}");
}

#[test]
fn sequence_increments_only_for_time_location_and_rule() {
    let original = object(&[event(WEEKLY, &[BEN])])
        .replace("PARTSTAT=NEEDS-ACTION;RSVP=TRUE", "PARTSTAT=ACCEPTED");
    for (new, sequence, partstat) in [
        (original.replace("T09", "T10"), "1", "NEEDS-ACTION"),
        (original.replace("WEEKLY", "DAILY"), "1", "NEEDS-ACTION"),
        (original.replace("SUMMARY", "LOCATION:Room\r\nSUMMARY"), "1", "ACCEPTED"),
        (
            original.replace("SUMMARY:Team", "SEQUENCE:5\r\nSUMMARY:Team").replace("T09", "T10"),
            "5",
            "NEEDS-ACTION",
        ),
        (original.replace("Team", "Tea"), "", "ACCEPTED"),
        // The client has not seen the reply yet.
        (original.replace("ACCEPTED:mailto:ben", "NEEDS-ACTION:mailto:ben"), "", "ACCEPTED"),
        // The start is the same instant in another time zone.
        (
            original.replace(
                "DTSTART;TZID=Europe/Berlin:20260504T090000",
                "DTSTART;TZID=Europe/Paris:20260504T090000",
            ),
            "",
            "ACCEPTED",
        ),
    ] {
        let scheduled = store(Some(&original), &new, ANNA).unwrap();
        let text = scheduled.replacement.unwrap_or_else(|| new.clone().into_bytes());
        let calendar = Calendar::parse(&text).unwrap();
        let item = calendar.items().next().unwrap();
        assert_eq!(item.text("SEQUENCE").unwrap_or_default(), sequence, "{new}");
        let ben = crate::calendar_user::find_attendee(item, &[BEN.to_owned()]).unwrap();
        assert_eq!(ben.parameter("PARTSTAT").unwrap(), partstat, "{new}");
    }
}

#[test]
fn attendee_can_reply_but_not_reschedule() {
    let original = object(&[event(WEEKLY, &[BEN, CARA])]);
    let with_status = |text: &str, response: &str| {
        text.replace(
            "NEEDS-ACTION;RSVP=TRUE:mailto:ben",
            &format!("{response};RSVP=TRUE:mailto:ben"),
        )
    };
    let single = event(&format!("{THIRD}\r\nDTSTART;TZID=Europe/Berlin:20260518T090000"), &[BEN]);
    let accepted = with_status(&original, "ACCEPTED");
    for (name, old, new, expected) in [
        ("yes", Some(&original), accepted.clone(), vec!["REPLY to anna@example.org: all ACCEPTED"]),
        (
            "yes, from an attachment",
            None,
            accepted.clone(),
            vec!["REPLY to anna@example.org: all ACCEPTED"],
        ),
        ("again", Some(&accepted), accepted.clone(), vec![]),
        ("no answer", None, original.clone(), vec![]),
        (
            "one date",
            Some(&accepted),
            accepted
                .replace("END:VCALENDAR", &(with_status(&single, "DECLINED") + "END:VCALENDAR")),
            vec!["REPLY to anna@example.org: 20260518 DECLINED"],
        ),
        (
            "one date removed",
            Some(&accepted),
            accepted.replace("RRULE", "EXDATE;TZID=Europe/Berlin:20260518T090000\r\nRRULE"),
            vec!["REPLY to anna@example.org: 20260518 DECLINED"],
        ),
        (
            "an alarm",
            Some(&accepted),
            accepted.replace("END:VEVENT", "BEGIN:VALARM\r\nEND:VALARM\r\nEND:VEVENT"),
            vec![],
        ),
        (
            "by the program",
            Some(&original),
            accepted.replace("ORGANIZER;", "ORGANIZER;SCHEDULE-AGENT=CLIENT;"),
            vec![],
        ),
    ] {
        let scheduled = store(old.map(|old| &**old), &new, BEN).unwrap();
        assert_eq!(summarise(&scheduled.messages), expected, "{name}");
        // The server records an EXDATE of the attendee, and stores every other change as it was sent.
        assert_eq!(scheduled.replacement.is_some(), new.contains("EXDATE"), "{name}");
    }
    let raised = accepted.replace("SUMMARY", "SEQUENCE:3\r\nSUMMARY");
    let instead = store(Some(&accepted), &raised, BEN).unwrap().replacement.unwrap();
    assert!(String::from_utf8(instead).unwrap().contains("SEQUENCE:0\r\n"));
    let moved = store(Some(&original), &original.replace("T09", "T10"), BEN).unwrap_err();
    assert_eq!(moved, SchedulingError::AttendeeRescheduled(ANNA.into()));
    let taken = store(Some(&original), &original.replace("Anna@", "ben@"), BEN).unwrap_err();
    assert_eq!(taken, SchedulingError::OrganizerChanged);

    let remove = |text: &str, user: &str, response: bool| {
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        as_user(user, |owner| summarise(&on_remove(&calendar, owner, response).unwrap()))
    };
    assert_eq!(remove(&accepted, BEN, true), ["REPLY to anna@example.org: all DECLINED"]);
    assert_eq!(remove(&accepted, BEN, false), Vec::<String>::new());
    assert_eq!(remove(&original, BEN, true), Vec::<String>::new());
    assert_eq!(remove(&original, ANNA, true), ["CANCEL to ben@example.org cara@example.net: all"]);
}

/// Returns the instances in Ben's calendar after Anna's messages arrive in the given order.
fn instances_after(messages: &[&[u8]]) -> String {
    let mut known: Option<Vec<u8>> = None;
    for message in messages {
        let message = Calendar::parse(message).unwrap();
        let now = known.as_ref().map(|known| Calendar::parse(known).unwrap());
        let received = as_user(BEN, |owner| receive(&message, now.as_ref(), ANNA, owner));
        if let ReceiveResult::Store { object, .. } = received {
            known = Some(object);
        }
    }
    let known = known.unwrap();
    let calendar = Calendar::parse(&known).unwrap();
    let zones = TimeZones::default().with_default("Europe/Berlin").unwrap();
    let span = crate::filter::TimeRange { from: at("20260501"), to: at("20260525") };
    let dates = crate::instances(&calendar, &zones, span);
    let dates = dates.iter().filter(|date| !date.is_cancelled());
    dates
        .map(|date| {
            crate::date_time::format_date_time(zones.default_zone().to_local(date.start), false)
                + " "
        })
        .collect()
}

#[test]
fn reordered_and_duplicate_messages_converge() {
    let first = object(&[event(WEEKLY, &[BEN])]);
    let exception =
        event(&format!("{THIRD}\r\nDTSTART;TZID=Europe/Berlin:20260519T120000"), &[BEN]);
    let second = first.replace("END:VCALENDAR", &format!("{exception}END:VCALENDAR"));
    let third = second
        .replace("EXDATE", "X")
        .replace("RRULE", "EXDATE;TZID=Europe/Berlin:20260511T090000\r\nRRULE");
    let mut messages: Vec<Vec<u8>> = Vec::new();
    for (day, old, new) in
        [(1, None, &first), (2, Some(&first), &second), (3, Some(&second), &third)]
    {
        let old = old.map(|old| Calendar::parse(old.as_bytes()).unwrap());
        let new = Calendar::parse(new.as_bytes()).unwrap();
        let sent = as_user(ANNA, |owner| {
            let now = at("20260501T000000") + day * 60;
            on_store(old.as_ref(), &new, CalendarOwner { now, ..owner }).unwrap().messages
        });
        messages.extend(sent.into_iter().map(|message| message.object));
    }
    let [invitation, later, cancelled] = &messages[..] else {
        panic!("{} messages", messages.len())
    };
    let expected = "20260504T090000 20260519T120000 ";
    assert_eq!(instances_after(&[invitation, later, cancelled]), expected);
    assert_eq!(instances_after(&[invitation, cancelled, later]), expected);
    assert_eq!(
        instances_after(&[invitation, invitation, later, cancelled, later, invitation, cancelled]),
        expected
    );
    // The first message to arrive is an override.
    assert_eq!(instances_after(&[later, invitation, cancelled]), expected);
}

#[test]
fn update_preserves_attendee_reply_and_alarms() {
    let first = object(&[event(WEEKLY, &[BEN])]).replace("VERSION", "METHOD:REQUEST\r\nVERSION");
    let mine = first
        .replace("METHOD:REQUEST\r\n", "")
        .replace("NEEDS-ACTION;RSVP=TRUE:mailto:ben", "ACCEPTED:mailto:ben")
        .replace("END:VEVENT", "BEGIN:VALARM\r\nTRIGGER:-PT5M\r\nEND:VALARM\r\nEND:VEVENT");
    let newer = first.replace("DTSTAMP:202604", "DTSTAMP:202605").replace("Team", "Tea");
    let moved = newer.replace("T09", "T10").replace("SUMMARY", "SEQUENCE:1\r\nSUMMARY");
    let stored = Calendar::parse(mine.as_bytes()).unwrap();
    let get = |message: &str, sender: &str| {
        let message = Calendar::parse(message.as_bytes()).unwrap();
        as_user(BEN, |owner| receive(&message, Some(&stored), sender, owner))
    };
    let others =
        newer.replace("Tea", "Team").replace("ACCEPTED:mailto:anna", "TENTATIVE:mailto:anna");
    for (message, partstat) in [(&newer, "ACCEPTED"), (&moved, "NEEDS-ACTION")] {
        let ReceiveResult::Store { object: text, only_replies: false } = get(message, ANNA) else {
            panic!("ignored")
        };
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains("SUMMARY:Tea\r\n") && text.contains("TRIGGER:-PT5M"), "{text}");
        assert!(!text.contains("METHOD") && text.contains("TZID:Europe/Berlin"), "{text}");
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        let ben = crate::calendar_user::find_attendee(
            calendar.items().last().unwrap(),
            &[BEN.to_owned()],
        )
        .unwrap();
        assert_eq!(ben.parameter("PARTSTAT").unwrap(), partstat);
    }
    assert!(matches!(get(&others, ANNA), ReceiveResult::Store { only_replies: true, .. }));
    assert_eq!(get(&first, ANNA), ReceiveResult::Ignored(IgnoreReason::Unchanged));
    assert_eq!(get(&newer, CARA), ReceiveResult::Ignored(IgnoreReason::NotTheOrganizer));
    assert_eq!(
        get(&newer.replace("Anna@", "cara@"), CARA),
        ReceiveResult::Ignored(IgnoreReason::NotTheOrganizer)
    );
    assert_eq!(
        get(&newer.replace("REQUEST", "COUNTER"), ANNA),
        ReceiveResult::Ignored(IgnoreReason::DisplayOnly)
    );
    let cancel = newer.replace("REQUEST", "CANCEL").replace("SUMMARY", "SEQUENCE:1\r\nSUMMARY");
    let ReceiveResult::Store { object: text, .. } = get(&cancel, ANNA) else { panic!("ignored") };
    let text = String::from_utf8(text).unwrap();
    assert!(text.contains("STATUS:CANCELLED") && text.contains("SUMMARY:Team"), "{text}");
}

#[test]
fn instance_sequence_is_independent_of_the_master() {
    let series = object(&[event(&format!("SEQUENCE:3\r\n{WEEKLY}"), &[BEN])]);
    let cancelled = |stamp: &str| {
        format!(
            "BEGIN:VCALENDAR\nMETHOD:CANCEL\nBEGIN:VEVENT\nUID:1\nDTSTAMP:{stamp}\nRECURRENCE-ID:20260518T070000Z\n\
             SEQUENCE:1\nORGANIZER:mailto:{ANNA}\nEND:VEVENT\nEND:VCALENDAR\n"
        )
    };
    let stored = Calendar::parse(series.as_bytes()).unwrap();
    for (stamp, is_applied) in [("20260402T000000Z", true), ("20260331T000000Z", false)] {
        let message = cancelled(stamp);
        let message = Calendar::parse(message.as_bytes()).unwrap();
        let received = as_user(BEN, |owner| receive(&message, Some(&stored), ANNA, owner));
        assert_eq!(matches!(received, ReceiveResult::Store { .. }), is_applied, "{received:?}");
    }
}

#[test]
fn replies_update_the_attendee_property() {
    let original = object(&[event(WEEKLY, &[BEN, CARA])]);
    let answer = |lines: &str, user: &str, answer: &str, stamp: &str| {
        format!(
            "BEGIN:VCALENDAR\nMETHOD:REPLY\nBEGIN:VEVENT\nUID:1\nDTSTAMP:{stamp}\n{lines}\n\
             ATTENDEE;PARTSTAT={answer}:MAILTO:{user}\nEND:VEVENT\nEND:VCALENDAR\n"
        )
    };
    let get = |stored: &str, message: &str, sender: &str| {
        let (stored, message) = (
            Calendar::parse(stored.as_bytes()).unwrap(),
            Calendar::parse(message.as_bytes()).unwrap(),
        );
        match as_user(ANNA, |owner| receive(&message, Some(&stored), sender, owner)) {
            ReceiveResult::Store { object, only_replies } => {
                assert!(only_replies);
                Ok(String::from_utf8(object).unwrap())
            }
            ReceiveResult::Ignored(reason) => Err(reason),
        }
    };
    // Exchange omits ORGANIZER.
    let start = "DTSTART:20260504T070000Z";
    let yes = answer(start, BEN, "ACCEPTED", "20260502T000000Z");
    let accepted = get(&original, &yes, BEN).unwrap();
    let line = "ATTENDEE;PARTSTAT=ACCEPTED;SCHEDULE-STATUS=2.0;X-POSTHOUSE-ANSWERED=20260502T000000Z:mailto:ben@example.org";
    assert_eq!(
        accepted.replace("\r\n ", ""),
        original.replace("ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:ben@example.org", line)
    );
    assert_eq!(get(&accepted, &yes, BEN), Err(IgnoreReason::Unchanged));
    let before = answer(start, BEN, "DECLINED", "20260501T000000Z");
    assert_eq!(get(&accepted, &before, BEN), Err(IgnoreReason::Outdated));
    assert_eq!(get(&original, &yes, CARA), Err(IgnoreReason::NotInvited));
    let uninvited = "dora@example.net";
    assert_eq!(
        get(&original, &answer(start, uninvited, "ACCEPTED", ""), uninvited),
        Err(IgnoreReason::NotInvited)
    );

    let single = answer("RECURRENCE-ID:20260518T070000Z", CARA, "DECLINED", "20260502T000000Z");
    let text = get(&accepted, &single, CARA).unwrap();
    let calendar = Calendar::parse(text.as_bytes()).unwrap();
    let answers: Vec<String> = calendar
        .items()
        .map(|item| {
            crate::calendar_user::find_attendee(item, &[CARA.to_owned()])
                .unwrap()
                .parameter("PARTSTAT")
                .unwrap()
                .into_owned()
        })
        .collect();
    assert_eq!(answers, ["NEEDS-ACTION", "DECLINED"]);
    assert!(text.contains("RECURRENCE-ID;TZID=Europe/Berlin:20260518T090000"), "{text}");
    // The other attendees are not notified.
    let scheduled = store(Some(&accepted), &text, ANNA).unwrap();
    assert_eq!(summarise(&scheduled.messages), Vec::<String>::new());
}

#[test]
fn rsvp_applies_to_all_instances_or_one() {
    let original = object(&[event(WEEKLY, &[BEN])]);
    let calendar = Calendar::parse(original.as_bytes()).unwrap();
    for (date, expected) in [
        (None, "REPLY to anna@example.org: all DECLINED"),
        (Some(at("20260518T070000")), "REPLY to anna@example.org: 20260518 DECLINED"),
    ] {
        let text = as_user(BEN, |owner| {
            with_partstat(&calendar, owner, ParticipationStatus::Declined, date)
        })
        .unwrap();
        let text = String::from_utf8(text).unwrap();
        assert_eq!(summarise(&store(Some(&original), &text, BEN).unwrap().messages), [expected]);
    }
    // Cara received the invitation through a mailing list.
    let text =
        as_user(CARA, |owner| with_partstat(&calendar, owner, ParticipationStatus::Accepted, None))
            .unwrap();
    let text = String::from_utf8(text).unwrap();
    let expected = ["REPLY to anna@example.org: all ACCEPTED"];
    assert_eq!(summarise(&store(Some(&original), &text, CARA).unwrap().messages), expected);
}

#[test]
fn pathological_rules_are_compared_quickly() {
    let started = cpu_time::ThreadTime::now();
    for rule in
        ["FREQ=SECONDLY", "FREQ=SECONDLY;UNTIL=20991231T000000Z", "FREQ=MINUTELY;COUNT=40000"]
    {
        let original =
            object(&[event(&format!("DTSTART:16010101T000000Z\r\nRRULE:{rule}"), &[BEN])]);
        store(Some(&original), &original.replace("Team", "Tea"), ANNA).unwrap();
    }
    assert!(started.elapsed().as_secs() < 5, "{:?}", started.elapsed());
}

#[test]
fn thousands_of_attendees_share_one_message() {
    let many: Vec<String> = (0..5_000).map(|number| format!("{number}@example.org")).collect();
    let attendees: Vec<&str> = many.iter().map(|attendee| &**attendee).collect();
    let started = cpu_time::ThreadTime::now();
    let original = object(&[event(WEEKLY, &attendees)]);
    let moved = original.replace("T09", "T10");
    let scheduled = store(Some(&original), &moved, ANNA).unwrap();
    assert_eq!(scheduled.messages.len(), 1);
    assert_eq!(scheduled.messages[0].to.len(), 5_000);
    let cancelled = store(Some(&original), &object(&[event(WEEKLY, &[])]), ANNA).unwrap();
    assert_eq!(cancelled.messages[0].method, ItipMethod::Cancel);
    assert!(started.elapsed().as_secs() < 10, "{:?}", started.elapsed());
}
