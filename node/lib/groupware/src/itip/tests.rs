mod updates;

use super::*;
use crate::when::read;

const ANNA: &str = "anna@example.org";
const BEN: &str = "ben@example.org";
const CARA: &str = "cara@example.net";

fn at(text: &str) -> i64 {
    read(text).unwrap().0
}

/// Runs a closure as the user with `address`, with the clock set to 1 May 2026.
fn with<T>(address: &str, run: impl FnOnce(Owner<'_>) -> T) -> T {
    let (addresses, zones) = ([address.to_owned()], Zones::default().at("Europe/Berlin").unwrap());
    run(Owner { addresses: &addresses, zones: &zones, now: at("20260501T000000"), previous: None })
}

fn object(parts: &[String]) -> String {
    format!(
        "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:-//X//EN\r\n{}END:VCALENDAR\r\n",
        parts.concat()
    )
}

/// Returns an event that Anna organises, with the given attendees.
fn event(lines: &str, guests: &[&str]) -> String {
    let guests = guests
        .iter()
        .map(|guest| format!("ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:{guest}\r\n"));
    format!(
        "BEGIN:VEVENT\r\nUID:1\r\nDTSTAMP:20260401T000000Z\r\nSUMMARY:Team\r\nDURATION:PT1H\r\n{lines}\r\n\
         ORGANIZER;CN=Anna:MAILTO:Anna@example.org\r\nATTENDEE;PARTSTAT=ACCEPTED:mailto:anna@example.org\r\n{}\
         END:VEVENT\r\n",
        guests.collect::<String>()
    )
}

const WEEKLY: &str = "DTSTART;TZID=Europe/Berlin:20260504T090000\r\nRRULE:FREQ=WEEKLY";
const THIRD: &str = "RECURRENCE-ID;TZID=Europe/Berlin:20260518T090000";

fn store(old: Option<&str>, new: &str, who: &str) -> Result<Scheduled, Refused> {
    let old = old.map(|old| Calendar::parse(old.as_bytes()).unwrap());
    let new = Calendar::parse(new.as_bytes()).unwrap();
    with(who, |owner| stored(old.as_ref(), &new, owner))
}

/// Summarises each message by its method, recipients and instances.
fn told(messages: &[Outgoing]) -> Vec<String> {
    let short = |message: &Outgoing| {
        let calendar = Calendar::parse(&message.object).unwrap();
        assert!(calendar.whole().says("METHOD", message.method.name()));
        let dates: Vec<String> = calendar
            .items()
            .map(|item| {
                let id =
                    item.first("RECURRENCE-ID").map(|line| line.value()).unwrap_or("all".into());
                let id = id.get(..8).unwrap_or(&id);
                let answer = crate::people::guest(item, std::slice::from_ref(&message.from));
                let answer = answer.and_then(|line| line.parameter("PARTSTAT"));
                match (message.method, answer) {
                    (Method::Reply, Some(answer)) => format!("{id} {answer}"),
                    _ => id.to_owned(),
                }
            })
            .collect();
        format!("{} to {}: {}", message.method.name(), message.to.join(" "), dates.join(", "))
    };
    messages.iter().map(short).collect()
}

#[test]
fn guests_hear_what_concerns_them() {
    let meeting = |lines: &str, guests: &[&str]| object(&[event(lines, guests)]);
    let series = event(WEEKLY, &[BEN, CARA]);
    let whole = object(std::slice::from_ref(&series));
    let later = format!("{THIRD}\r\nDTSTART;TZID=Europe/Berlin:20260519T090000");
    let same = format!("{THIRD}\r\nDTSTART;TZID=Europe/Berlin:20260518T090000");
    let exdate = format!("{WEEKLY}\r\nEXDATE;TZID=Europe/Berlin:20260518T090000");
    let off = format!("{same}\r\nSTATUS:CANCELLED");
    let moved = WEEKLY.replace("T09", "T10");
    for (name, old, new, expected) in [
        ("new", None, whole.clone(), vec!["REQUEST to ben@example.org cara@example.net: all"]),
        ("the same", Some(whole.clone()), whole.clone(), vec![]),
        (
            "one more",
            Some(meeting(WEEKLY, &[BEN])),
            whole.clone(),
            vec!["REQUEST to cara@example.net: all"],
        ),
        (
            "one less",
            Some(whole.clone()),
            meeting(WEEKLY, &[BEN]),
            vec!["CANCEL to cara@example.net: all"],
        ),
        (
            "another hour",
            Some(whole.clone()),
            meeting(&moved, &[BEN, CARA]),
            vec!["REQUEST to ben@example.org cara@example.net: all"],
        ),
        (
            "one date later",
            Some(whole.clone()),
            object(&[series.clone(), event(&later, &[BEN, CARA])]),
            vec!["REQUEST to ben@example.org cara@example.net: 20260518"],
        ),
        (
            "one date without Cara",
            Some(whole.clone()),
            object(&[series.clone(), event(&same, &[BEN])]),
            vec!["CANCEL to cara@example.net: 20260518"],
        ),
        (
            "one date removed",
            Some(whole.clone()),
            meeting(&exdate, &[BEN, CARA]),
            vec!["CANCEL to ben@example.org cara@example.net: 20260518"],
        ),
        (
            "one date called off",
            Some(whole.clone()),
            object(&[series.clone(), event(&off, &[BEN, CARA])]),
            vec!["CANCEL to ben@example.org cara@example.net: 20260518"],
        ),
        (
            "and back again",
            Some(meeting(&exdate, &[BEN, CARA])),
            whole.clone(),
            vec!["REQUEST to ben@example.org cara@example.net: all"],
        ),
        (
            "called off",
            Some(whole.clone()),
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
            Some(whole.clone()),
            whole.replace("SUMMARY:Team", "SUMMARY:Tea"),
            vec!["REQUEST to ben@example.org cara@example.net: all"],
        ),
        (
            "another alarm",
            Some(whole.clone()),
            whole.replace("END:VEVENT", "BEGIN:VALARM\r\nEND:VALARM\r\nEND:VEVENT"),
            vec![],
        ),
        (
            "mail by the program",
            None,
            whole.replace("ATTENDEE;", "ATTENDEE;SCHEDULE-AGENT=CLIENT;"),
            vec![],
        ),
        (
            "now by the program",
            Some(whole.clone()),
            whole.replace("ATTENDEE;", "ATTENDEE;SCHEDULE-AGENT=CLIENT;"),
            vec![],
        ),
    ] {
        let scheduled = store(old.as_deref(), &new, ANNA).unwrap();
        assert_eq!(told(&scheduled.messages), expected, "{name}");
    }
}

#[test]
fn each_message_says_who_and_when_as_the_event_does() {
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
    assert!(with(BEN, |owner| {
        let message = Calendar::parse(&messages[0].object).unwrap();
        matches!(receive(&message, None, ANNA, owner), Received::Store { .. })
    }));

    let same = event(&format!("{THIRD}\r\nDTSTART;TZID=Europe/Berlin:20260518T090000"), &[BEN]);
    let messages = store(None, &object(&[series, same]), ANNA).unwrap().messages;
    let cara = messages.iter().find(|message| message.to == [CARA]).unwrap();
    let text = String::from_utf8_lossy(&cara.object).into_owned();
    assert!(text.contains("EXDATE;TZID=Europe/Berlin:20260518T090000\r\n"), "{text}");
}

#[test]
fn sequence_rises_with_time_place_and_rule_only() {
    let whole = object(&[event(WEEKLY, &[BEN])])
        .replace("PARTSTAT=NEEDS-ACTION;RSVP=TRUE", "PARTSTAT=ACCEPTED");
    for (new, sequence, answer) in [
        (whole.replace("T09", "T10"), "1", "NEEDS-ACTION"),
        (whole.replace("WEEKLY", "DAILY"), "1", "NEEDS-ACTION"),
        (whole.replace("SUMMARY", "LOCATION:Room\r\nSUMMARY"), "1", "ACCEPTED"),
        (
            whole.replace("SUMMARY:Team", "SEQUENCE:5\r\nSUMMARY:Team").replace("T09", "T10"),
            "5",
            "NEEDS-ACTION",
        ),
        (whole.replace("Team", "Tea"), "", "ACCEPTED"),
        // The client has not seen the reply yet.
        (whole.replace("ACCEPTED:mailto:ben", "NEEDS-ACTION:mailto:ben"), "", "ACCEPTED"),
        // The start is the same instant in another time zone.
        (
            whole.replace(
                "DTSTART;TZID=Europe/Berlin:20260504T090000",
                "DTSTART;TZID=Europe/Paris:20260504T090000",
            ),
            "",
            "ACCEPTED",
        ),
    ] {
        let scheduled = store(Some(&whole), &new, ANNA).unwrap();
        let text = scheduled.instead.unwrap_or_else(|| new.clone().into_bytes());
        let calendar = Calendar::parse(&text).unwrap();
        let item = calendar.items().next().unwrap();
        assert_eq!(item.text("SEQUENCE").unwrap_or_default(), sequence, "{new}");
        let ben = crate::people::guest(item, &[BEN.to_owned()]).unwrap();
        assert_eq!(ben.parameter("PARTSTAT").unwrap(), answer, "{new}");
    }
}

#[test]
fn a_guest_answers_and_moves_nothing() {
    let whole = object(&[event(WEEKLY, &[BEN, CARA])]);
    let says = |text: &str, answer: &str| {
        text.replace("NEEDS-ACTION;RSVP=TRUE:mailto:ben", &format!("{answer};RSVP=TRUE:mailto:ben"))
    };
    let single = event(&format!("{THIRD}\r\nDTSTART;TZID=Europe/Berlin:20260518T090000"), &[BEN]);
    let accepted = says(&whole, "ACCEPTED");
    for (name, old, new, expected) in [
        ("yes", Some(&whole), accepted.clone(), vec!["REPLY to anna@example.org: all ACCEPTED"]),
        (
            "yes, from an attachment",
            None,
            accepted.clone(),
            vec!["REPLY to anna@example.org: all ACCEPTED"],
        ),
        ("again", Some(&accepted), accepted.clone(), vec![]),
        ("no answer", None, whole.clone(), vec![]),
        (
            "one date",
            Some(&accepted),
            accepted.replace("END:VCALENDAR", &(says(&single, "DECLINED") + "END:VCALENDAR")),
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
            Some(&whole),
            accepted.replace("ORGANIZER;", "ORGANIZER;SCHEDULE-AGENT=CLIENT;"),
            vec![],
        ),
    ] {
        let scheduled = store(old.map(|old| &**old), &new, BEN).unwrap();
        assert_eq!(told(&scheduled.messages), expected, "{name}");
        // The server records an EXDATE of the attendee, and stores every other change as it was sent.
        assert_eq!(scheduled.instead.is_some(), new.contains("EXDATE"), "{name}");
    }
    let raised = accepted.replace("SUMMARY", "SEQUENCE:3\r\nSUMMARY");
    let instead = store(Some(&accepted), &raised, BEN).unwrap().instead.unwrap();
    assert!(String::from_utf8(instead).unwrap().contains("SEQUENCE:0\r\n"));
    let moved = store(Some(&whole), &whole.replace("T09", "T10"), BEN).unwrap_err();
    assert_eq!(moved, Refused::NotYours(ANNA.into()));
    let taken = store(Some(&whole), &whole.replace("Anna@", "ben@"), BEN).unwrap_err();
    assert_eq!(taken, Refused::OtherOrganizer);

    let remove = |text: &str, who: &str, answer: bool| {
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        with(who, |owner| told(&removed(&calendar, owner, answer).unwrap()))
    };
    assert_eq!(remove(&accepted, BEN, true), ["REPLY to anna@example.org: all DECLINED"]);
    assert_eq!(remove(&accepted, BEN, false), Vec::<String>::new());
    assert_eq!(remove(&whole, BEN, true), Vec::<String>::new());
    assert_eq!(remove(&whole, ANNA, true), ["CANCEL to ben@example.org cara@example.net: all"]);
}

/// Returns the instances in Ben's calendar after Anna's messages arrive in the given order.
fn after(messages: &[&[u8]]) -> String {
    let mut known: Option<Vec<u8>> = None;
    for message in messages {
        let message = Calendar::parse(message).unwrap();
        let now = known.as_ref().map(|known| Calendar::parse(known).unwrap());
        let received = with(BEN, |owner| receive(&message, now.as_ref(), ANNA, owner));
        if let Received::Store { object, .. } = received {
            known = Some(object);
        }
    }
    let known = known.unwrap();
    let calendar = Calendar::parse(&known).unwrap();
    let zones = Zones::default().at("Europe/Berlin").unwrap();
    let span = crate::filter::Span { from: at("20260501"), to: at("20260525") };
    let dates = crate::dates(&calendar, &zones, span);
    let dates = dates.iter().filter(|date| !date.is_cancelled());
    dates.map(|date| crate::when::written(zones.home().local(date.start), false) + " ").collect()
}

#[test]
fn messages_may_come_in_any_order_and_twice() {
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
        let sent = with(ANNA, |owner| {
            let now = at("20260501T000000") + day * 60;
            stored(old.as_ref(), &new, Owner { now, ..owner }).unwrap().messages
        });
        messages.extend(sent.into_iter().map(|message| message.object));
    }
    let [invitation, later, off] = &messages[..] else { panic!("{} messages", messages.len()) };
    let expected = "20260504T090000 20260519T120000 ";
    assert_eq!(after(&[invitation, later, off]), expected);
    assert_eq!(after(&[invitation, off, later]), expected);
    assert_eq!(after(&[invitation, invitation, later, off, later, invitation, off]), expected);
    // The first message to arrive is an override.
    assert_eq!(after(&[later, invitation, off]), expected);
}

#[test]
fn an_invitation_keeps_what_is_the_guests_own() {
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
        with(BEN, |owner| receive(&message, Some(&stored), sender, owner))
    };
    let others =
        newer.replace("Tea", "Team").replace("ACCEPTED:mailto:anna", "TENTATIVE:mailto:anna");
    for (message, answer) in [(&newer, "ACCEPTED"), (&moved, "NEEDS-ACTION")] {
        let Received::Store { object: text, only_answers: false } = get(message, ANNA) else {
            panic!("ignored")
        };
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains("SUMMARY:Tea\r\n") && text.contains("TRIGGER:-PT5M"), "{text}");
        assert!(!text.contains("METHOD") && text.contains("TZID:Europe/Berlin"), "{text}");
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        let ben =
            crate::people::guest(calendar.items().last().unwrap(), &[BEN.to_owned()]).unwrap();
        assert_eq!(ben.parameter("PARTSTAT").unwrap(), answer);
    }
    assert!(matches!(get(&others, ANNA), Received::Store { only_answers: true, .. }));
    assert_eq!(get(&first, ANNA), Received::Nothing(Ignored::Same));
    assert_eq!(get(&newer, CARA), Received::Nothing(Ignored::NotTheOrganizer));
    assert_eq!(
        get(&newer.replace("Anna@", "cara@"), CARA),
        Received::Nothing(Ignored::NotTheOrganizer)
    );
    assert_eq!(
        get(&newer.replace("REQUEST", "COUNTER"), ANNA),
        Received::Nothing(Ignored::OnlyShown)
    );
    let cancel = newer.replace("REQUEST", "CANCEL").replace("SUMMARY", "SEQUENCE:1\r\nSUMMARY");
    let Received::Store { object: text, .. } = get(&cancel, ANNA) else { panic!("ignored") };
    let text = String::from_utf8(text).unwrap();
    assert!(text.contains("STATUS:CANCELLED") && text.contains("SUMMARY:Team"), "{text}");
}

#[test]
fn a_single_date_may_be_numbered_apart_from_its_series() {
    let series = object(&[event(&format!("SEQUENCE:3\r\n{WEEKLY}"), &[BEN])]);
    let off = |stamp: &str| {
        format!(
            "BEGIN:VCALENDAR\nMETHOD:CANCEL\nBEGIN:VEVENT\nUID:1\nDTSTAMP:{stamp}\nRECURRENCE-ID:20260518T070000Z\n\
             SEQUENCE:1\nORGANIZER:mailto:{ANNA}\nEND:VEVENT\nEND:VCALENDAR\n"
        )
    };
    let stored = Calendar::parse(series.as_bytes()).unwrap();
    for (stamp, is_heard) in [("20260402T000000Z", true), ("20260331T000000Z", false)] {
        let message = off(stamp);
        let message = Calendar::parse(message.as_bytes()).unwrap();
        let received = with(BEN, |owner| receive(&message, Some(&stored), ANNA, owner));
        assert_eq!(matches!(received, Received::Store { .. }), is_heard, "{received:?}");
    }
}

#[test]
fn answers_are_written_beside_the_guest() {
    let whole = object(&[event(WEEKLY, &[BEN, CARA])]);
    let answer = |lines: &str, who: &str, answer: &str, stamp: &str| {
        format!(
            "BEGIN:VCALENDAR\nMETHOD:REPLY\nBEGIN:VEVENT\nUID:1\nDTSTAMP:{stamp}\n{lines}\n\
             ATTENDEE;PARTSTAT={answer}:MAILTO:{who}\nEND:VEVENT\nEND:VCALENDAR\n"
        )
    };
    let get = |stored: &str, message: &str, sender: &str| {
        let (stored, message) = (
            Calendar::parse(stored.as_bytes()).unwrap(),
            Calendar::parse(message.as_bytes()).unwrap(),
        );
        match with(ANNA, |owner| receive(&message, Some(&stored), sender, owner)) {
            Received::Store { object, only_answers } => {
                assert!(only_answers);
                Ok(String::from_utf8(object).unwrap())
            }
            Received::Nothing(why) => Err(why),
        }
    };
    // Exchange omits ORGANIZER.
    let start = "DTSTART:20260504T070000Z";
    let yes = answer(start, BEN, "ACCEPTED", "20260502T000000Z");
    let accepted = get(&whole, &yes, BEN).unwrap();
    let line =
        "ATTENDEE;PARTSTAT=ACCEPTED;X-POSTHOUSE-ANSWERED=20260502T000000Z:mailto:ben@example.org";
    assert_eq!(
        accepted.replace("\r\n ", ""),
        whole.replace("ATTENDEE;PARTSTAT=NEEDS-ACTION;RSVP=TRUE:mailto:ben@example.org", line)
    );
    assert_eq!(get(&accepted, &yes, BEN), Err(Ignored::Same));
    let before = answer(start, BEN, "DECLINED", "20260501T000000Z");
    assert_eq!(get(&accepted, &before, BEN), Err(Ignored::Older));
    assert_eq!(get(&whole, &yes, CARA), Err(Ignored::NotInvited));
    let stranger = "dora@example.net";
    assert_eq!(
        get(&whole, &answer(start, stranger, "ACCEPTED", ""), stranger),
        Err(Ignored::NotInvited)
    );

    let single = answer("RECURRENCE-ID:20260518T070000Z", CARA, "DECLINED", "20260502T000000Z");
    let text = get(&accepted, &single, CARA).unwrap();
    let calendar = Calendar::parse(text.as_bytes()).unwrap();
    let answers: Vec<String> = calendar
        .items()
        .map(|item| {
            crate::people::guest(item, &[CARA.to_owned()])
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
    assert_eq!(told(&scheduled.messages), Vec::<String>::new());
}

#[test]
fn a_button_answers_for_all_dates_or_one() {
    let whole = object(&[event(WEEKLY, &[BEN])]);
    let calendar = Calendar::parse(whole.as_bytes()).unwrap();
    for (date, expected) in [
        (None, "REPLY to anna@example.org: all DECLINED"),
        (Some(at("20260518T070000")), "REPLY to anna@example.org: 20260518 DECLINED"),
    ] {
        let text = with(BEN, |owner| answered(&calendar, owner, Answer::Declined, date)).unwrap();
        let text = String::from_utf8(text).unwrap();
        assert_eq!(told(&store(Some(&whole), &text, BEN).unwrap().messages), [expected]);
    }
    // Cara received the invitation through a mailing list.
    let text = with(CARA, |owner| answered(&calendar, owner, Answer::Accepted, None)).unwrap();
    let text = String::from_utf8(text).unwrap();
    let expected = ["REPLY to anna@example.org: all ACCEPTED"];
    assert_eq!(told(&store(Some(&whole), &text, CARA).unwrap().messages), expected);
}

#[test]
fn senseless_rules_are_compared_at_once() {
    let started = cpu_time::ThreadTime::now();
    for rule in
        ["FREQ=SECONDLY", "FREQ=SECONDLY;UNTIL=20991231T000000Z", "FREQ=MINUTELY;COUNT=40000"]
    {
        let whole = object(&[event(&format!("DTSTART:16010101T000000Z\r\nRRULE:{rule}"), &[BEN])]);
        store(Some(&whole), &whole.replace("Team", "Tea"), ANNA).unwrap();
    }
    assert!(started.elapsed().as_secs() < 5, "{:?}", started.elapsed());
}

#[test]
fn thousands_of_guests_are_told_at_once() {
    let many: Vec<String> = (0..5_000).map(|number| format!("{number}@example.org")).collect();
    let guests: Vec<&str> = many.iter().map(|guest| &**guest).collect();
    let started = cpu_time::ThreadTime::now();
    let whole = object(&[event(WEEKLY, &guests)]);
    let moved = whole.replace("T09", "T10");
    let scheduled = store(Some(&whole), &moved, ANNA).unwrap();
    assert_eq!(scheduled.messages.len(), 1);
    assert_eq!(scheduled.messages[0].to.len(), 5_000);
    let off = store(Some(&whole), &object(&[event(WEEKLY, &[])]), ANNA).unwrap();
    assert_eq!(off.messages[0].method, Method::Cancel);
    assert!(started.elapsed().as_secs() < 10, "{:?}", started.elapsed());
}
