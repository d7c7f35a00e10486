use super::*;
use crate::date_time::{format_date_time, parse_date_time};

/// Returns the start and end of all instances in 2026, in Berlin local time. All-day instances have
/// no time part.
fn dates(lines: &str) -> Vec<String> {
    dates_at("Europe/Berlin", lines)
}

fn dates_at(zone: &str, lines: &str) -> Vec<String> {
    let text =
        format!("BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\n{lines}\nEND:VEVENT\nEND:VCALENDAR\n");
    let calendar = Calendar::parse(text.as_bytes()).unwrap();
    let zones = TimeZones::default().with_default(zone).unwrap();
    let series = RecurrenceSet::new(&calendar, &zones);
    let at = |text| zones.default_zone().to_utc(parse_date_time(text).unwrap().0);
    let mut dates: Vec<_> =
        series.within(TimeRange { from: at("20260101"), to: at("20270101") }).collect();
    dates.sort_by_key(|date| date.start);
    let format_instance = |date: &Instance<'_>| {
        let local =
            |instant| format_date_time(zones.default_zone().to_local(instant), date.all_day);
        format!("{} {}", local(date.start), local(date.end))
    };
    dates.iter().map(format_instance).collect()
}

#[test]
fn hours_are_exact_and_days_are_nominal() {
    // Daylight saving time begins in the night of 29 March.
    let night = "DTSTART;TZID=Europe/Berlin:20260328T220000";
    for (lines, end) in [
        ("DURATION:PT8H", "20260329T070000"),
        ("DURATION:P1D", "20260329T220000"),
        ("DURATION:PT24H", "20260329T230000"),
        ("DTEND;TZID=Europe/Berlin:20260329T060000", "20260329T060000"),
        ("DTEND;TZID=America/New_York:20260329T000000", "20260329T060000"),
        ("DTEND;TZID=Europe/Berlin:20260328T210000", "20260328T220000"),
    ] {
        assert_eq!(
            dates(&format!("{night}\n{lines}")),
            [format!("20260328T220000 {end}")],
            "{lines}"
        );
    }
}

#[test]
fn all_day_variants_of_clients_are_parsed() {
    let exchange = "X-MICROSOFT-CDO-ALLDAYEVENT:TRUE\nDTSTART;TZID=Europe/Berlin:20260504T000000\n\
                    DTEND;TZID=Europe/Berlin:20260505T000000";
    for lines in [
        "DTSTART;VALUE=DATE:20260504",
        "DTSTART;VALUE=DATE:20260504\nDTEND;VALUE=DATE:20260505",
        // DTEND equals DTSTART.
        "DTSTART;VALUE=DATE:20260504\nDTEND;VALUE=DATE:20260504",
        "DTSTART:20260504\nDURATION:P1D",
        "DTSTART;VALUE=DATE:20260504T000000",
        exchange,
    ] {
        for zone in ["Europe/Berlin", "America/New_York", "Asia/Tokyo"] {
            assert_eq!(dates_at(zone, lines), ["20260504 20260505"], "{lines} in {zone}");
        }
    }
}

#[test]
fn exclusions_and_overrides_match_in_any_time_format() {
    let daily = "DTSTART;TZID=Europe/Berlin:20260504T090000\nRRULE:FREQ=DAILY;COUNT=3";
    let days = |days: &[&str]| -> Vec<String> {
        days.iter().map(|day| format!("202605{day}T090000 202605{day}T090000")).collect()
    };
    for (lines, expected) in [
        ("EXDATE;TZID=Europe/Berlin:20260505T090000", &["04", "06"][..]),
        ("EXDATE:20260505T070000Z", &["04", "06"]),
        ("EXDATE;TZID=Asia/Tokyo:20260505T160000,20260506T160000", &["04"]),
        ("EXDATE;VALUE=DATE:20260505", &["04", "06"]),
        ("EXDATE:20260505T080000Z", &["04", "05", "06"]),
        ("EXRULE:FREQ=DAILY;INTERVAL=2", &["05"]),
        ("RDATE:20260508T070000Z", &["04", "05", "06", "08"]),
        ("RDATE:20260508T070000Z\nEXDATE:20260508T070000Z", &["04", "05", "06"]),
        ("RRULE:FREQ=DAILY;COUNT=3", &["04", "05", "06"]),
        ("RRULE:FREQ=WEEKLY;COUNT=2", &["04", "05", "06", "11"]),
    ] {
        assert_eq!(dates(&format!("{daily}\n{lines}")), days(expected), "{lines}");
    }
    for id in [
        "RECURRENCE-ID;TZID=Europe/Berlin:20260505T090000",
        "RECURRENCE-ID:20260505T070000Z",
        "RECURRENCE-ID;VALUE=DATE:20260505",
    ] {
        for sequence in [0, 9] {
            let moved = format!(
                "{daily}\nSEQUENCE:3\nEND:VEVENT\nBEGIN:VEVENT\nUID:1\nSEQUENCE:{sequence}\n{id}\nDTSTART:20260507T070000Z"
            );
            assert_eq!(dates(&moved), days(&["04", "06", "07"]), "{id}");
        }
    }
}

#[test]
fn this_and_future_applies_to_later_instances() {
    let lines = "DTSTART;TZID=Europe/Berlin:20260504T090000\nDURATION:PT1H\nRRULE:FREQ=DAILY;COUNT=4\nEND:VEVENT\n\
                 BEGIN:VEVENT\nUID:1\nRECURRENCE-ID;RANGE=THISANDFUTURE;TZID=Europe/Berlin:20260506T090000\n\
                 DTSTART;TZID=Europe/Berlin:20260506T100000\nDURATION:PT2H";
    assert_eq!(
        dates(lines),
        [
            "20260504T090000 20260504T100000",
            "20260505T090000 20260505T100000",
            "20260506T100000 20260506T120000",
            "20260507T100000 20260507T120000",
        ]
    );
}

#[test]
fn until_and_count_end_the_rule_as_clients_expect() {
    let first = "DTSTART;TZID=Europe/Berlin:20260504T090000";
    for (rule, count) in [
        ("FREQ=DAILY;UNTIL=20260506T070000Z", 3),
        ("FREQ=DAILY;UNTIL=20260506T065959Z", 2),
        // A DATE means the start of that day, which is how clients display it.
        ("FREQ=DAILY;UNTIL=20260506", 2),
        ("FREQ=DAILY;UNTIL=20260506T090000", 3),
        ("FREQ=DAILY;UNTIL=20260507;COUNT=2", 2),
        ("FREQ=DAILY;COUNT=-1;UNTIL=20260507", 3),
        // All instances were deleted.
        ("FREQ=DAILY;UNTIL=20260503T000000Z", 0),
        ("FREQ=NEVER", 1),
    ] {
        assert_eq!(dates(&format!("{first}\nRRULE:{rule}")).len(), count, "{rule}");
    }
    // Months without a 31st day have no instance.
    let last = dates("DTSTART:20260531T070000Z\nRRULE:FREQ=MONTHLY;COUNT=3");
    assert_eq!(last.iter().map(|date| &date[4..8]).collect::<Vec<_>>(), ["0531", "0731", "0831"]);
    // The event is all-day, but UNTIL is a DATE-TIME.
    let day = "DTSTART;VALUE=DATE:20260504\nRRULE:FREQ=DAILY;UNTIL=";
    for (zone, until) in [
        ("Europe/Berlin", "20260506"),
        ("Europe/Berlin", "20260506T000000Z"),
        ("Europe/Berlin", "20260506T215959Z"),
        ("America/New_York", "20260507T035959Z"),
    ] {
        assert_eq!(dates_at(zone, &format!("{day}{until}")).len(), 3, "{until} in {zone}");
    }
}

#[test]
fn week_numbers_and_time_parts_follow_rfc_5545() {
    for (start, rule, expected) in [
        ("20260504", "WEEKLY;BYDAY=MO;BYHOUR=9;COUNT=3", &["0504", "0511", "0518"][..]),
        // The weekday is that of DTSTART.
        ("20250108", "YEARLY;BYWEEKNO=2", &["0107"]),
        // The series begin in the first week of 2025 and in the last week of 2022.
        ("20241230", "YEARLY;INTERVAL=2;BYWEEKNO=1;BYDAY=MO,FR", &[]),
        ("20230101", "YEARLY;INTERVAL=2;BYWEEKNO=52;COUNT=3", &["1227"]),
        // The first week of 2027 begins on the last day of the series.
        ("20260101", "YEARLY;WKST=TH;BYWEEKNO=1;UNTIL=20261231", &["0101", "1231"]),
    ] {
        let found = dates(&format!("DTSTART;VALUE=DATE:{start}\nRRULE:FREQ={rule}"));
        assert_eq!(found.iter().map(|date| &date[4..8]).collect::<Vec<_>>(), expected, "{rule}");
    }
}

#[test]
fn stale_master_is_not_an_override() {
    // After a recurring event is rescheduled, some servers leave the old master component behind,
    // with its rule, as an override that no rule generates.
    let now = "SEQUENCE:2\nDTSTART;VALUE=DATE:20260504\nRRULE:FREQ=WEEKLY;COUNT=2\nEND:VEVENT\nBEGIN:VEVENT\nUID:1\n\
               RRULE:FREQ=WEEKLY\nDTSTART;VALUE=DATE:20260601\nRECURRENCE-ID;VALUE=DATE:";
    assert_eq!(dates(&format!("{now}20260601")), ["20260504 20260505", "20260511 20260512"]);
    assert_eq!(dates(&format!("{now}20260511")), ["20260504 20260505", "20260601 20260602"]);
}

#[test]
fn overrides_without_a_master_are_instances() {
    let lines = "RECURRENCE-ID;TZID=Europe/Berlin:20260504T090000\nDTSTART;TZID=Europe/Berlin:20260504T100000\nEND:VEVENT\n\
                 BEGIN:VEVENT\nUID:1\nRECURRENCE-ID;TZID=Europe/Berlin:20260511T090000";
    assert_eq!(
        dates(lines),
        ["20260504T100000 20260504T100000", "20260511T090000 20260511T090000"]
    );
}
