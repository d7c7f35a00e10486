//! Occurrences that move between two versions of a meeting keep their time zone, and extension
//! components change nothing.

use super::{agreement::parse, *};
use crate::{
    filter::TimeRange,
    three_way::{Versions, merge_calendars},
};

const CUSTOM: &str = "Customized Time Zone";
const EXTENSION: &str = "BEGIN:X-OWN\r\nX-NOTE:kept\r\nEND:X-OWN\r\n";

/// Returns the definition of a zone without daylight saving time.
fn zone(hours: u8) -> String {
    format!(
        "BEGIN:VTIMEZONE\r\nTZID:{CUSTOM}\r\nBEGIN:STANDARD\r\nDTSTART:16010101T000000\r\n\
         TZOFFSETFROM:+0{hours}00\r\nTZOFFSETTO:+0{hours}00\r\nEND:STANDARD\r\nEND:VTIMEZONE\r\n"
    )
}

/// Returns the parts of two versions of a series whose two occurrences start at 07:00 UTC. The
/// second has its own zone with the name [`CUSTOM`].
fn masters() -> [String; 2] {
    let master = |name: &str| {
        event(&format!("DTSTART;TZID={name}:20260511T090000\r\nRRULE:FREQ=WEEKLY;COUNT=2"), &[BEN])
    };
    [master("W. Europe Standard Time"), zone(2) + &master(CUSTOM)]
}

/// Returns the parts of an event on 18 May at 10:00 UTC, which are a day newer than the series.
fn in_custom_zone(lines: &str) -> String {
    let part = event(&format!("{lines}DTSTART;TZID={CUSTOM}:20260518T150000"), &[BEN]);
    zone(5) + &part.replace("DTSTAMP:20260401", "DTSTAMP:20260402")
}

fn moved() -> String {
    in_custom_zone("RECURRENCE-ID:20260518T070000Z\r\nSEQUENCE:1\r\n")
}

fn message(method: &str, parts: &str) -> String {
    object(&[format!("METHOD:{method}\r\n{parts}")])
}

/// Returns Ben's copy after he has received the messages.
fn deliver(messages: &[String]) -> String {
    let mut copy: Option<String> = None;
    for message in messages {
        let old = copy.as_deref().map(parse);
        let result = as_user(BEN, |owner| receive(&parse(message), old.as_ref(), ANNA, owner));
        let ReceiveResult::Store { object, .. } = result else { panic!("{result:?}: {message}") };
        copy = Some(String::from_utf8(object).unwrap());
    }
    copy.unwrap()
}

/// Returns the day and the hour of each occurrence in UTC.
fn starts(text: &[u8]) -> Vec<String> {
    let calendar = Calendar::parse(text).unwrap();
    let zones = TimeZones::default();
    let found = crate::instances(&calendar, &zones, TimeRange { from: 0, to: at("20270101") });
    let mut starts: Vec<_> =
        found.iter().map(|one| crate::date_time::format_utc(one.start)[6..11].to_owned()).collect();
    starts.sort();
    starts
}

#[test]
fn received_occurrence_brings_its_time_zone() {
    for master in masters() {
        let series = message("REQUEST", &master);
        let occurrence = message("REQUEST", &moved());
        let added = message("ADD", &in_custom_zone(""));
        for (messages, expected) in [
            ([series.clone(), occurrence.clone()], &["11T07", "18T10"][..]),
            ([occurrence, series.clone()], &["11T07", "18T10"]),
            ([series, added], &["11T07", "18T07", "18T10"]),
        ] {
            let copy = deliver(&messages);
            assert_eq!(starts(copy.as_bytes()), expected, "{copy}");
        }
    }
}

#[test]
fn later_updates_reuse_the_definition() {
    let [_, master] = masters();
    let again = moved().replace("SEQUENCE:1", "SEQUENCE:2").replace("T150000", "T160000");
    let copy = deliver(&[master, moved(), again].map(|parts| message("REQUEST", &parts)));
    assert_eq!(starts(copy.as_bytes()), ["11T07", "18T11"]);
    assert_eq!(copy.matches("BEGIN:VTIMEZONE").count(), 2, "{copy}");
}

#[test]
fn occurrence_that_a_client_has_dropped_returns_with_its_time_zone() {
    for master in masters() {
        let copy = deliver(&[message("REQUEST", &master), message("REQUEST", &moved())]);
        let saved = store(Some(&copy), &object(&[master]), BEN).unwrap();
        assert_eq!(starts(&saved.replacement.unwrap()), ["11T07", "18T10"]);
    }
}

#[test]
fn update_that_outlook_has_mailed_brings_its_time_zone() {
    for master in masters() {
        let stored = object(&[master]);
        let update = message("REQUEST", &moved());
        let changed = as_user(ANNA, |owner| {
            outlook::with_mailed_update(&parse(&update), &parse(&stored), owner)
        });
        assert_eq!(starts(&changed.unwrap()), ["11T07", "18T10"]);
    }
}

#[test]
fn merged_edit_brings_its_time_zone_and_ignores_extensions() {
    let [master, _] = masters();
    let base = object(&[master.clone(), EXTENSION.to_owned()]);
    let edited = object(&[master, EXTENSION.to_owned(), moved()]);
    let current = base.replace("SUMMARY:Team", "SUMMARY:Team\r\nLOCATION:Elbe");
    let texts =
        Versions { base: base.as_bytes(), edited: edited.as_bytes(), current: current.as_bytes() };
    let merged = merge_calendars(texts, &TimeZones::default(), at("20260501")).unwrap().text;
    assert_eq!(starts(&merged), ["11T07", "18T10"]);
    let merged = String::from_utf8(merged).unwrap();
    assert!(merged.contains(EXTENSION) && merged.contains("LOCATION:Elbe"), "{merged}");
}

#[test]
fn extension_components_are_kept_but_are_no_part_of_the_series() {
    let [master, _] = masters();
    let with_times = EXTENSION.replace("X-NOTE", "UID:2\r\nSEQUENCE:9\r\nDTSTART:20260601\r\nX-A");
    for extension in [EXTENSION, &with_times] {
        for parts in [format!("{master}{extension}"), format!("{extension}{master}")] {
            let copy = deliver(&[message("REQUEST", &parts)]);
            assert_eq!(starts(copy.as_bytes()), ["11T07", "18T07"], "{copy}");
            let calendar = parse(&copy);
            assert_eq!(calendar.uid().as_deref(), Some("1"));
            let file =
                crate::ics_file::join([&calendar], &Default::default(), &TimeZones::default(), 0);
            assert!(String::from_utf8(file).unwrap().contains(extension));
        }
    }
}
