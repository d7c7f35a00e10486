//! Successive versions of a meeting: their order, and what an attendee keeps. The clock does not advance in these tests.

use super::*;
use crate::sharing::is_private;

const ALARM: &str = "BEGIN:VALARM\r\nTRIGGER:-PT5M\r\nEND:VALARM\r\n";
const REGULAR: &str = "DTSTART;TZID=Europe/Berlin:20260518T090000";
const EXDATE: &str = "EXDATE;TZID=Europe/Berlin:20260518T090000";

fn parse(text: &str) -> Calendar<'_> {
    Calendar::parse(text.as_bytes()).unwrap()
}

fn message(method: &str, parts: &[String]) -> String {
    object(parts).replace("VERSION", &format!("METHOD:{method}\r\nVERSION"))
}

/// Returns the same text with a DTSTAMP that is one day later.
fn next_day(text: &str) -> String {
    text.replace("DTSTAMP:20260401", "DTSTAMP:20260402")
}

/// One user's stored copy of the meeting.
#[derive(Clone)]
struct StoredCopy {
    owner: &'static str,
    text: Option<String>,
}

impl StoredCopy {
    fn new(owner: &'static str) -> Self {
        Self { owner, text: None }
    }

    fn text(&self) -> String {
        self.text.as_deref().unwrap().replace("\r\n ", "")
    }

    /// Stores `new` as a client does, and returns the messages that are sent.
    fn put(&mut self, new: &str) -> Vec<String> {
        let old = self.text.as_deref().map(parse);
        let previous_stamp = old.as_ref().map(|_| at("20260501T000000"));
        let put = |owner: CalendarOwner<'_>| {
            on_store(old.as_ref(), &parse(new), CalendarOwner { previous_stamp, ..owner })
        };
        let SchedulingResult { replacement, messages, .. } = as_user(self.owner, put).unwrap();
        self.text =
            Some(replacement.map_or(new.to_owned(), |text| String::from_utf8(text).unwrap()));
        messages.into_iter().map(|one| String::from_utf8(one.object).unwrap()).collect()
    }

    fn edit(&mut self, from: &str, to: &str) -> Vec<String> {
        assert!(self.text().contains(from), "{}", self.text());
        self.put(&self.text().replace(from, to))
    }

    /// Delivers a message from the other user, and returns whether it changed the copy.
    fn deliver(&mut self, message: &str) -> bool {
        let old = self.text.as_deref().map(parse);
        let sender = if self.owner == ANNA { BEN } else { ANNA };
        let received =
            as_user(self.owner, |owner| receive(&parse(message), old.as_ref(), sender, owner));
        let ReceiveResult::Store { object, .. } = received else { return false };
        self.text = Some(String::from_utf8(object).unwrap());
        true
    }

    /// Returns the component that describes the instance on `day`, or `None` if no instance takes place on that day.
    fn on(&self, day: &str) -> Option<String> {
        let (text, zones) =
            (self.text(), TimeZones::default().with_default("Europe/Berlin").unwrap());
        let span = crate::filter::TimeRange { from: at(day), to: at(day) + 20 * 3600 };
        let calendar = parse(&text);
        let dates = crate::instances(&calendar, &zones, span);
        let date = dates.iter().find(|date| !date.is_cancelled())?;
        Some(date.component.0.to_string().replace("\r\n ", ""))
    }
}

/// Returns Ben's copy of a weekly meeting that he has accepted, and the invitation.
fn accepted() -> (StoredCopy, String) {
    let (mut ben, invitation) =
        (StoredCopy::new(BEN), message("REQUEST", &[event(WEEKLY, &[BEN])]));
    assert!(ben.deliver(&invitation));
    ben.edit("NEEDS-ACTION;RSVP=TRUE", "ACCEPTED");
    (ben, invitation)
}

/// Adds an override for 18 May with these additional lines to Ben's copy.
fn add_override(ben: &mut StoredCopy, lines: &str, status: &str) -> Vec<String> {
    let part = event(&format!("{THIRD}\r\n{REGULAR}"), &[BEN])
        .replace("NEEDS-ACTION;RSVP=TRUE", status)
        .replace("END:VEVENT", &format!("{lines}END:VEVENT"));
    ben.edit("END:VCALENDAR", &format!("{part}END:VCALENDAR"))
}

#[test]
fn attendee_settings_survive_updates_of_the_series_and_of_instances() {
    let (mut ben, invitation) = accepted();
    let own = ["CLASS:PRIVATE", "CATEGORIES:A", "CATEGORIES:B", "COLOR:red", "X-MOZ-LASTACK:1"];
    ben.edit("SUMMARY", &format!("{}\r\nSUMMARY", own.join("\r\n")));
    let organizers = "SEQUENCE:1\r\nCLASS:PUBLIC\r\nCATEGORIES:Work\r\nSUMMARY:Tea";
    let moved = event(&format!("{THIRD}\r\n{}", REGULAR.replace("T09", "T11")), &[BEN]);
    for update in [
        invitation.clone(),
        invitation.replace("T09", "T10"),
        message("REQUEST", std::slice::from_ref(&moved)),
        message("REQUEST", &[event(WEEKLY, &[BEN]), moved]),
    ] {
        let mut ben = ben.clone();
        assert!(ben.deliver(&next_day(&update).replace("SUMMARY:Team", organizers)));
        let text = ben.on("20260518").unwrap();
        assert!(text.contains("SUMMARY:Tea\r\n"), "{text}");
        assert!(own.iter().all(|line| text.matches(line).count() == 1), "{text}");
        assert!(!text.contains("PUBLIC") && !text.contains("Work"), "{text}");
    }
    assert!(
        ben.deliver(&next_day(&invitation).replace("SUMMARY", "CLASS:CONFIDENTIAL\r\nSUMMARY"))
    );
    assert!(ben.text().contains("CLASS:CONFIDENTIAL") && !ben.text().contains("PRIVATE"));
}

#[test]
fn an_override_of_the_attendee_follows_the_series_and_keeps_its_settings() {
    let (mut ben, invitation) = accepted();
    add_override(&mut ben, &format!("CLASS:PRIVATE\r\n{ALARM}"), "DECLINED");
    let mut renamed = ben.clone();
    assert!(renamed.deliver(&next_day(&invitation).replace("Team", "Tea")));
    let text = renamed.on("20260518").unwrap();
    for line in ["SUMMARY:Tea\r\n", "CLASS:PRIVATE", ALARM, "DECLINED"] {
        assert!(text.contains(line), "{text}");
    }
    assert!(!renamed.on("20260511").unwrap().contains("VALARM"));

    // The recreated override does not block a cancellation that Exchange has numbered separately.
    assert!(renamed.deliver(&next_day(&invitation).replace("SUMMARY", "SEQUENCE:3\r\nSUMMARY")));
    let cancel = message("CANCEL", &[event(&format!("{THIRD}\r\nSEQUENCE:1"), &[BEN])]);
    assert!(renamed.deliver(&next_day(&cancel)) && renamed.on("20260518").is_none());

    // The instance does not exist after the series has moved, but the meeting stays private.
    assert!(ben.deliver(&next_day(&invitation).replace("T09", "T10")));
    assert!(!ben.text().contains("RECURRENCE-ID") && is_private(&parse(&ben.text())));
}

#[test]
fn an_exdate_of_the_attendee_survives_and_one_of_the_organizer_can_be_revoked() {
    let (mut ben, invitation) = accepted();
    let mut other = ben.clone();
    ben.edit("RRULE:FREQ=WEEKLY", &format!("RRULE:FREQ=WEEKLY\r\n{EXDATE}"));
    let declined = event(&format!("{THIRD}\r\n{REGULAR}"), &[BEN]);
    let with_override = message("REQUEST", &[event(WEEKLY, &[BEN]), declined]);
    for (update, title) in [(&invitation, "One"), (&with_override, "Two")] {
        assert!(ben.deliver(&next_day(update).replace("Team", title)));
        assert!(ben.on("20260511").unwrap().contains(title));
        assert_eq!(ben.on("20260518"), None);
    }
    let moved = with_override.replace(REGULAR, &REGULAR.replace("T09", "T11"));
    assert!(ben.deliver(&next_day(&moved)));
    assert!(ben.on("20260518").unwrap().contains("NEEDS-ACTION"));

    assert!(other.deliver(&invitation.replace("RRULE", &format!("{EXDATE}\r\nRRULE"))));
    assert_eq!(other.on("20260518"), None);
    other.edit("SUMMARY", "COLOR:red\r\nSUMMARY");
    assert!(other.deliver(&next_day(&invitation)));
    assert!(other.on("20260518").is_some());
}

#[test]
fn a_recurrence_id_is_resolved_against_the_stored_series() {
    let all_day = |lines: &str| event(lines, &[BEN]).replace("DURATION:PT1H", "DURATION:P1D");
    for start in [
        "DTSTART;VALUE=DATE:20270610",
        "DTSTART;TZID=America/Los_Angeles:20270610T000000\r\nX-MICROSOFT-CDO-ALLDAYEVENT:TRUE",
    ] {
        // Midnight in Tokyo falls on the previous day in the time zone of the calendar.
        for zone in ["Tokyo Standard Time", "Pacific Standard Time"] {
            let series = [all_day(&format!("{start}\r\nRRULE:FREQ=DAILY;COUNT=4"))];
            let id = format!("RECURRENCE-ID;TZID={zone}:20270612T000000\r\nSEQUENCE:1");
            let one = [next_day(&all_day(&format!("{id}\r\nDTSTART;VALUE=DATE:20270612")))];
            let days = |copy: &StoredCopy, text: &str| {
                let has = |day| copy.on(day).is_some_and(|part| part.contains(text));
                ["20270611", "20270612", "20270613"].map(has)
            };
            let mut ben = StoredCopy::new(BEN);
            ben.deliver(&message("REQUEST", &series));
            for title in ["One", "Two"] {
                assert!(ben.deliver(&message("REQUEST", &one).replace("Team", title)));
                assert_eq!(days(&ben, title), [false, true, false], "{start} {zone}");
            }
            assert_eq!(ben.text().matches("RECURRENCE-ID").count(), 1);
            let mut unchanged = StoredCopy::new(BEN);
            unchanged.deliver(&message("REQUEST", &series));
            for mut ben in [unchanged, ben] {
                assert!(ben.deliver(&message("CANCEL", &one)));
                assert_eq!(days(&ben, "UID"), [true, false, true], "{start} {zone}");
            }
            let mut anna = StoredCopy::new(ANNA);
            anna.put(&object(&series));
            assert!(anna.deliver(&message("REPLY", &one).replace("NEEDS-ACTION", "DECLINED")));
            assert_eq!(days(&anna, "DECLINED"), [false, true, false], "{start} {zone}");
        }
    }
}

#[test]
fn changes_within_one_second_are_applied_in_order_however_they_arrive() {
    let (mut anna, first) = (StoredCopy::new(ANNA), object(&[event(WEEKLY, &[BEN])]));
    // The client always sends its own text, without the properties that the server has added.
    let cancelled = first.replace("SUMMARY", "STATUS:CANCELLED\r\nSUMMARY");
    let versions = [
        first.clone(),
        first.replace("Team", "Two"),
        first.replace("Team", "Two").replace("SUMMARY", "COLOR:red\r\nSUMMARY"),
        first.replace("Team", "Three"),
        cancelled,
        first.replace("Team", "Last"),
    ];
    let sent: Vec<String> = versions.iter().flat_map(|text| anna.put(text)).collect();
    let stamp = |text: &String| parse(text).items().next()?.text("DTSTAMP").map(String::from);
    assert_eq!(sent.len(), 5);
    assert!(sent.iter().map(stamp).is_sorted_by(|a, b| a < b), "{sent:#?}");
    assert!(sent.iter().all(|text| !text.contains("X-POSTHOUSE")));
    for order in [[0, 1, 2, 3, 4], [4, 3, 2, 1, 0], [1, 0, 4, 3, 2], [2, 3, 1, 4, 0]] {
        let mut ben = StoredCopy::new(BEN);
        for index in order {
            ben.deliver(&sent[index]);
        }
        assert!(ben.on("20260504").unwrap().contains("SUMMARY:Last"), "{order:?}");
        assert!(sent.iter().all(|text| !ben.deliver(text)), "{order:?}");
    }
}

#[test]
fn replies_within_one_second_are_applied_in_order_however_they_arrive() {
    let (mut anna, mut ben) = (StoredCopy::new(ANNA), StoredCopy::new(BEN));
    ben.deliver(&anna.put(&object(&[event(WEEKLY, &[BEN])]))[0]);
    let mut sent = ben.edit("NEEDS-ACTION", "TENTATIVE");
    sent.extend(add_override(&mut ben, "", "DECLINED"));
    // An update from the organizer does not reset the order of the replies.
    assert!(ben.deliver(&anna.edit("Team", "Tea")[0]));
    sent.extend(ben.edit("TENTATIVE", "ACCEPTED"));
    assert_eq!(sent.len(), 3);
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let mut anna = anna.clone();
        for index in order {
            anna.deliver(&sent[index]);
        }
        let contains = |day, text| anna.on(day).unwrap().contains(text);
        assert!(
            !contains("20260511", "TENTATIVE") && contains("20260518", "DECLINED"),
            "{order:?}"
        );
        assert!(sent.iter().all(|text| !anna.deliver(text)), "{order:?}");
    }
}

#[test]
fn a_different_version_with_the_same_dtstamp_is_not_a_duplicate() {
    let (mut ben, first) = accepted();
    let second = first.replace("Team", "Tea");
    let mut stored_by_client = StoredCopy::new(BEN);
    stored_by_client.put(&object(&[event(WEEKLY, &[BEN])]));
    assert!(!stored_by_client.deliver(&first) && stored_by_client.deliver(&second));

    assert!(ben.deliver(&second));
    ben.edit("SUMMARY:Tea", "SUMMARY:My title");
    assert!(!ben.deliver(&first) && !ben.deliver(&second));
    assert!(ben.deliver(&message("CANCEL", &[event(WEEKLY, &[BEN])])));
    assert!(!ben.deliver(&first.replace("Team", "Other")));

    // Exchange sends a series and its overrides as separate messages.
    let mut ben = StoredCopy::new(BEN);
    let moved = event(&format!("{THIRD}\r\n{}", REGULAR.replace("T09", "T11")), &[BEN]);
    assert!(ben.deliver(&message("REQUEST", &[moved])) && ben.deliver(&first));
    assert!(ben.on("20260518").unwrap().contains("T110000"));
}

#[test]
fn the_dtstamp_of_the_attendees_client_does_not_hide_an_update() {
    let (mut ben, invitation) = accepted();
    ben.edit("DTSTAMP:20260401", "DTSTAMP:20260403");
    assert!(ben.deliver(&next_day(&invitation).replace("Team", "Tea")));
}

#[test]
fn a_stale_client_does_not_undo_the_second_reply_of_one_second() {
    let (mut anna, series) = (StoredCopy::new(ANNA), [event(WEEKLY, &[BEN])]);
    anna.put(&object(&series));
    let reply = |status| message("REPLY", &series).replace("NEEDS-ACTION", status);
    assert!(anna.deliver(&reply("TENTATIVE")));
    let stale = anna.text();
    assert!(anna.deliver(&reply("DECLINED")) && !anna.deliver(&reply("DECLINED")));
    anna.put(&stale.replace("Team", "Tea"));
    assert!(anna.text().contains("PARTSTAT=DECLINED"));
}
