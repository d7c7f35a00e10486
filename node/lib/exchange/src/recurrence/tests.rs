use posthouse_groupware::{
    Calendar, TimeZones,
    filter::TimeRange,
    instances,
    js::{CalendarEntry, new_entry},
};
use posthouse_mime::ObjectKind;
use proptest::prelude::*;

use super::*;

/// Monday, 2 March 2026, 09:00.
const START: i64 = 1_772_442_000;

fn read(text: &[u8], start: i64) -> Option<Recurrence> {
    let (calendar, zones) = (Calendar::parse(text).unwrap(), TimeZones::default());
    let record = CalendarEntry::new(&calendar, &zones).unwrap().to_json();
    Recurrence::from_rule(&record["recurrenceRule"], start)
}

fn from_rrule(rule: &str) -> Option<Recurrence> {
    let text = format!(
        "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDTSTART:20260302T090000Z\nRRULE:{rule}\nEND:VEVENT\nEND:VCALENDAR\n"
    );
    read(text.as_bytes(), START)
}

#[test]
fn rules_of_common_clients_become_patterns() {
    let relative = |week, days| MonthDay::Relative { week, days: Weekdays(days) };
    for (rule, pattern) in [
        ("FREQ=DAILY", Pattern::Daily),
        ("FREQ=DAILY;BYDAY=MO,TU,WE,TH,FR", Pattern::Weekly(Weekdays(62))),
        ("FREQ=WEEKLY", Pattern::Weekly(Weekdays(2))),
        ("FREQ=MONTHLY", Pattern::Monthly(MonthDay::Absolute(2))),
        ("FREQ=MONTHLY;BYDAY=1MO", Pattern::Monthly(relative(1, 2))),
        ("FREQ=MONTHLY;BYDAY=MO;BYSETPOS=-1", Pattern::Monthly(relative(5, 2))),
        ("FREQ=MONTHLY;BYMONTHDAY=-1", Pattern::Monthly(relative(5, 127))),
        ("FREQ=MONTHLY;BYMONTHDAY=28,29,30;BYSETPOS=-1", Pattern::Monthly(MonthDay::Absolute(30))),
        ("FREQ=YEARLY", Pattern::Yearly { month: 3, day: MonthDay::Absolute(2) }),
        ("FREQ=YEARLY;BYMONTH=11;BYDAY=4TH", Pattern::Yearly { month: 11, day: relative(4, 16) }),
    ] {
        assert_eq!(from_rrule(rule).map(|found| found.pattern), Some(pattern), "{rule}");
    }
}

#[test]
fn rules_with_other_dates_than_any_pattern_are_not_converted() {
    for rule in [
        "FREQ=HOURLY",
        "FREQ=DAILY;COUNT=1000",
        "FREQ=DAILY;INTERVAL=2;BYDAY=MO",
        "FREQ=WEEKLY;BYMONTH=3",
        "FREQ=MONTHLY;BYMONTHDAY=1,15",
        "FREQ=MONTHLY;BYMONTHDAY=31",
        "FREQ=MONTHLY;BYDAY=5MO",
        "FREQ=MONTHLY;BYDAY=1MO,3MO",
        "FREQ=YEARLY;BYMONTHDAY=2",
        "FREQ=YEARLY;BYWEEKNO=10",
    ] {
        assert_eq!(from_rrule(rule), None, "{rule}");
    }
}

#[test]
fn until_before_the_time_of_day_excludes_that_day() {
    let end = |until: &str| from_rrule(&format!("FREQ=DAILY;UNTIL={until}")).unwrap().end;
    assert_eq!(end("20260310T090000Z"), RecurrenceEnd::Until(date(2026, 3, 10)));
    assert_eq!(end("20260310T085959Z"), RecurrenceEnd::Until(date(2026, 3, 9)));
}

fn any_recurrence() -> impl Strategy<Value = Recurrence> {
    let days = || (1..=127_u8).prop_map(Weekdays);
    let day = || {
        let relative =
            (1..=5_i8, days()).prop_map(|(week, days)| MonthDay::Relative { week, days });
        prop_oneof![(1..=31_i8).prop_map(MonthDay::Absolute), relative]
    };
    let pattern = prop_oneof![
        Just(Pattern::Daily),
        days().prop_map(Pattern::Weekly),
        day().prop_map(Pattern::Monthly),
        (1..=12_i8, day()).prop_map(|(month, day)| Pattern::Yearly { month, day }),
    ];
    let end = prop_oneof![
        Just(RecurrenceEnd::Never),
        (1..30_u16).prop_map(RecurrenceEnd::Count),
        (400..900_i64).prop_map(|days| RecurrenceEnd::Until(date_of(START + days * DAY))),
    ];
    (pattern, 1..4_u16, end, 0..7_i8).prop_map(|(pattern, interval, end, first)| Recurrence {
        pattern,
        interval,
        end,
        first_day_of_week: Weekday::from_sunday_zero_offset(first).ok(),
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn a_pattern_and_its_rrule_generate_the_same_dates(recurrence in any_recurrence()) {
        let every = Recurrence { interval: 1, ..recurrence };
        let first = every.dates(date_of(START), Date::MAX).next().unwrap();
        let (start, zones) = (midnight(first) + 9 * 3600, TimeZones::default());
        let record = json!({
            "start": format_local_time(start),
            "timeZone": "Etc/UTC",
            "recurrenceRule": recurrence.to_rule(),
        });
        let text = new_entry(ObjectKind::Event, "1", &record, &zones, 0).unwrap();
        let (calendar, to) = (Calendar::parse(&text).unwrap(), start + 990 * DAY);
        let expanded = instances(&calendar, &zones, TimeRange { from: start, to: to + 1 });
        prop_assert_eq!(
            expanded.iter().map(|one| date_of(one.start)).collect::<Vec<_>>(),
            recurrence.dates(first, date_of(to)).collect::<Vec<_>>()
        );
        let again = read(&text, start).unwrap();
        prop_assert_eq!((again.pattern, again.end), (recurrence.pattern, recurrence.end));
        prop_assert!(again.is_equivalent(&recurrence, start));
    }
}
