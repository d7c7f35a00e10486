//! Situations with events for which grommunio-sync needed a fix. Each names that commit.

use super::{android::android, *};

const ALL_DAY_SERIES: &str = "DTSTART;VALUE=DATE:20270614\r\nRRULE:FREQ=WEEKLY;COUNT=3\r\n";

fn texts<const N: usize>(data: &Element, tags: [Tag; N]) -> [&str; N] {
    tags.map(|tag| data.text_of(tag).unwrap_or_default())
}

fn zone_bytes(data: &Element) -> Vec<u8> {
    STANDARD.decode(data.text_of(c::Timezone).unwrap()).unwrap()
}

#[test]
fn editing_an_appointment_does_not_make_it_a_meeting() {
    let phone = Phone::new(Version::V16_1);
    let series = event(WEEKLY);
    let renamed = vec![c::Subject.text("Retro"), c::Attendees.empty()];
    let organizer = [
        c::StartTime.text("20270315T080000Z"),
        c::OrganizerEmail.text("anna@example.org"),
        attendees(&["anna@example.org"]),
    ];
    for (commit, stored) in [
        ("0460c89", phone.change_occurrence(&series, "20270322T080000Z", Some(renamed))),
        (
            "23e92e0, third",
            android().change_occurrence(&event(ALL_DAY_SERIES), "20270620T220000Z", None),
        ),
        ("240d3e6", phone.add(organizer)),
    ] {
        assert!(
            !stored.contains("ORGANIZER") && !stored.contains("ATTENDEE"),
            "{commit}: {stored}"
        );
        assert_eq!(phone.read(&stored).parse(c::MeetingStatus), Some(0), "{commit}");
    }
}

#[test]
fn a_new_meeting_names_its_owner_once_as_the_organizer() {
    let phone = Phone::new(Version::V16_1);
    for (commit, listed) in [
        ("4a72c84", &["bob@example.net"][..]),
        ("23dd44a", &["ANNA@example.org", "bob@example.net"]),
    ] {
        let stored = phone.add([c::StartTime.text("20270315T080000Z"), attendees(listed)]);
        let data = phone.read(&stored);
        assert_eq!(
            texts(&data, [c::OrganizerName, c::OrganizerEmail]),
            ["Anna", "anna@example.org"],
            "{commit}"
        );
        assert_eq!(data.child(c::Attendees).unwrap().children().len(), 1, "{commit}");
        assert_eq!(phone.recipients(None, &stored), ["bob@example.net"], "{commit}");
    }
}

#[test]
fn exceptions_of_an_all_day_series_are_sent_at_local_midnight() {
    let moved = "END:VEVENT\r\nBEGIN:VEVENT\r\nUID:e1\r\nRECURRENCE-ID;VALUE=DATE:20270621\r\nDTSTART;VALUE=DATE:20270623\r\n";
    for (commit, lines, start) in [
        ("e38a48f", "EXDATE;VALUE=DATE:20270621\r\n", ""),
        ("23e92e0, first", moved, "20270622T220000Z"),
    ] {
        let data = android().read(&event(&format!("{ALL_DAY_SERIES}{lines}")));
        assert_eq!(
            texts(&exceptions(&data)[0], [c::ExceptionStartTime, c::StartTime]),
            ["20270620T220000Z", start],
            "{commit}"
        );
    }
}

#[test]
fn all_day_events_are_stored_as_dates_without_a_zone() {
    let phone = Phone::new(Version::V16_1);
    let day = |start, end| [times(start, end), vec![c::AllDayEvent.flag(true)]].concat();
    let timed = event("DTSTART;TZID=America/Denver:20270623T090000\r\nDURATION:PT1H\r\n");
    let in_utc = day("20270623T000000Z", "20270624T000000Z");
    let in_berlin = day("20270622T220000Z", "20270623T220000Z");
    for (commit, stored) in [
        ("de28dfc", phone.add(in_utc.clone())),
        ("9677551", phone.add(in_utc.iter().cloned().chain([phone.zone("Pacific/Auckland")]))),
        ("3d67ca8", phone.change(&timed, &in_utc)),
        (
            "23e92e0, second",
            android().change_occurrence(
                &event(ALL_DAY_SERIES),
                "20270620T220000Z",
                Some(in_berlin),
            ),
        ),
    ] {
        assert!(
            stored.contains("DTSTART;VALUE=DATE:20270623") && !stored.contains(";TZID"),
            "{commit}: {stored}"
        );
    }
}

#[test]
fn all_day_events_are_sent_as_their_dates_in_16() {
    let zoned = "DTSTART;TZID=Asia/Tokyo:20270623T000000\r\nDTEND;TZID=Asia/Tokyo:20270624T000000\r\nX-MICROSOFT-CDO-ALLDAYEVENT:TRUE\r\n";
    let mut phone = Phone::new(Version::V16_1);
    phone.0.owner.zones = phone.0.zones.with_default("America/Los_Angeles").unwrap();
    for (commit, lines) in [("6005164", "DTSTART;VALUE=DATE:20270623\r\n"), ("d35ee2e", zoned)] {
        assert_eq!(
            texts(&phone.read(&event(lines)), [c::AllDayEvent, c::StartTime, c::EndTime]),
            ["1", "20270623T000000Z", "20270624T000000Z"],
            "{commit}"
        );
    }
}

/// Commits 7800139 and 40d78f9.
#[test]
fn transitions_have_the_weekday_before_the_week() {
    let data = android().read(&event(&WEEKLY.replace("Europe/Berlin", "America/Chicago")));
    let bytes = zone_bytes(&data);
    // The month, the weekday and the week: the first Sunday of November, the second of March.
    assert_eq!([&bytes[70..76], &bytes[154..160]], [[11, 0, 0, 0, 1, 0], [3, 0, 0, 0, 2, 0]]);
}

/// Commit e2b984e.
#[test]
fn android_gets_a_zone_without_names() {
    let bytes = zone_bytes(&android().read(&event(WEEKLY)));
    assert_eq!([&bytes[4..68], &bytes[88..152]], [[0; 64]; 2]);
    assert_eq!(android().change(&event(WEEKLY), &[]), event(WEEKLY));
    let in_utc = android().read(&event("DTSTART:20270301T090000Z\r\nRRULE:FREQ=DAILY\r\n"));
    assert!(TimeZoneRule::from_bytes(&zone_bytes(&in_utc)).is_some());
}
