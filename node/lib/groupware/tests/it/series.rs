//! Compares random recurrence sets with a reference implementation that steps through the calendar
//! day by day and uses neither a rule engine nor a time zone database.
#![allow(clippy::unwrap_used)]

use std::sync::LazyLock;

use posthouse_groupware::{Calendar, TimeZones, filter::TimeRange, instances};
use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;

const DAY: i64 = 86_400;
const HOUR: i64 = 3_600;

/// Every day from 1970 to 2039, in order.
static DAYS: LazyLock<Vec<(i64, i64, i64)>> = LazyLock::new(|| {
    let months = (1970..2040).flat_map(|year| (1..=12).map(move |month| (year, month)));
    let days = |(year, month)| (1..=days_in_month(year, month)).map(move |day| (year, month, day));
    months.flat_map(days).collect()
});

fn day_of(year: i64, month: i64, day: i64) -> i64 {
    DAYS.binary_search(&(year, month, day)).unwrap() as i64
}

fn date_of(day: i64) -> (i64, i64, i64) {
    DAYS[day as usize]
}

fn is_leap(year: i64) -> bool {
    year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
}

fn days_in_month(year: i64, month: i64) -> i64 {
    match month {
        2 => 28 + i64::from(is_leap(year)),
        4 | 6 | 9 | 11 => 30,
        _ => 31,
    }
}

/// Returns the day of the week, with Monday as 0.
fn weekday(day: i64) -> i64 {
    (day + 3).rem_euclid(7)
}

/// Returns the nth Sunday of a month, or the last one if `nth` is 0.
fn sunday(year: i64, month: i64, nth: i64) -> i64 {
    let first = day_of(year, month, 1);
    let mut sundays = (first..first + days_in_month(year, month)).filter(|day| weekday(*day) == 6);
    if nth == 0 { sundays.next_back().unwrap() } else { sundays.nth(nth as usize - 1).unwrap() }
}

/// A time zone, with its standard offset in minutes and the UTC instants at which daylight saving
/// time begins and ends.
#[derive(Clone, Copy, Debug)]
struct ReferenceZone {
    name: &'static str,
    minutes: i64,
    dst: Option<fn(i64) -> (i64, i64)>,
}

const ZONES: [ReferenceZone; 8] = [
    ReferenceZone { name: "Europe/Berlin", minutes: 60, dst: Some(europe) },
    ReferenceZone { name: "Europe/London", minutes: 0, dst: Some(europe) },
    ReferenceZone { name: "America/New_York", minutes: -300, dst: Some(|year| america(year, 5)) },
    ReferenceZone {
        name: "America/Los_Angeles",
        minutes: -480,
        dst: Some(|year| america(year, 8)),
    },
    ReferenceZone { name: "Australia/Sydney", minutes: 600, dst: Some(australia) },
    ReferenceZone { name: "Asia/Tokyo", minutes: 540, dst: None },
    ReferenceZone { name: "Asia/Kolkata", minutes: 330, dst: None },
    ReferenceZone { name: "America/Sao_Paulo", minutes: -180, dst: None },
];

fn europe(year: i64) -> (i64, i64) {
    (sunday(year, 3, 0) * DAY + HOUR, sunday(year, 10, 0) * DAY + HOUR)
}

fn america(year: i64, west: i64) -> (i64, i64) {
    let begins = sunday(year, 3, 2) * DAY + (2 + west) * HOUR;
    (begins, sunday(year, 11, 1) * DAY + (1 + west) * HOUR)
}

/// Daylight saving time spans New Year, so within a year it ends before it begins.
fn australia(year: i64) -> (i64, i64) {
    (sunday(year, 10, 1) * DAY - 8 * HOUR, sunday(year, 4, 1) * DAY - 8 * HOUR)
}

impl ReferenceZone {
    fn offset(self, moment: i64) -> i64 {
        let (year, ..) = date_of(moment.div_euclid(DAY));
        let is_dst = self.dst.is_some_and(|dst| match dst(year) {
            (begins, ends) if begins < ends => (begins..ends).contains(&moment),
            (begins, ends) => moment < ends || moment >= begins,
        });
        self.minutes * 60 + if is_dst { HOUR } else { 0 }
    }

    /// Returns the first UTC instant with this local time, or `None` if the local time does not
    /// exist.
    fn to_utc(self, local: i64) -> Option<i64> {
        let offsets = [self.minutes * 60 + HOUR, self.minutes * 60];
        let moments = offsets.into_iter().map(|offset| (local - offset, offset));
        moments.filter(|(at, offset)| self.offset(*at) == *offset).map(|(at, _)| at).min()
    }
}

fn text(local: i64, all_day: bool) -> String {
    let (year, month, day) = date_of(local.div_euclid(DAY));
    let seconds = local.rem_euclid(DAY);
    let date = format!("{year:04}{month:02}{day:02}");
    if all_day {
        return date;
    }
    format!("{date}T{:02}{:02}{:02}", seconds / HOUR, seconds / 60 % 60, seconds % 60)
}

/// An RRULE value, and a predicate that takes the first day and another day and returns whether the
/// rule includes the latter.
type Rule = (String, Box<dyn Fn(i64, i64) -> bool>);

fn rule(random: &mut ChaCha8Rng) -> Rule {
    let names = ["MO", "TU", "WE", "TH", "FR", "SA", "SU"];
    let interval = random.random_range(1..=4);
    let (day, month) = (random.random_range(0..7_i64), random.random_range(1..=12_i64));
    let nth = *[1, 2, 3, 4, -1, -2].choose(random).unwrap();
    let months = |first: i64, at: i64| {
        let ((year, month, _), (this_year, this_month, _)) = (date_of(first), date_of(at));
        (this_year - year) * 12 + this_month - month
    };
    let is_nth = move |at: i64| {
        let (year, month, date) = date_of(at);
        let (before, after) = ((date - 1) / 7, (days_in_month(year, month) - date) / 7);
        weekday(at) == day && if nth > 0 { before == nth - 1 } else { after == -nth - 1 }
    };
    match random.random_range(0..8) {
        0 | 1 => (
            format!("FREQ=DAILY;INTERVAL={interval}"),
            Box::new(move |first, at| (at - first) % interval == 0),
        ),
        2 | 3 => {
            let mut days: Vec<i64> = (0..7).filter(|_| random.random_bool(0.4)).collect();
            if days.is_empty() {
                days.push(day);
            }
            let list: Vec<_> = days.iter().map(|day| names[*day as usize]).collect();
            let monday = |at: i64| at - weekday(at);
            (
                format!("FREQ=WEEKLY;INTERVAL={interval};BYDAY={}", list.join(",")),
                Box::new(move |first, at| {
                    (monday(at) - monday(first)) / 7 % interval == 0 && days.contains(&weekday(at))
                }),
            )
        }
        4 => (
            format!("FREQ=MONTHLY;INTERVAL={interval}"),
            Box::new(move |first, at| {
                months(first, at) % interval == 0 && date_of(at).2 == date_of(first).2
            }),
        ),
        5 => (
            format!("FREQ=MONTHLY;INTERVAL={interval};BYDAY={nth}{}", names[day as usize]),
            Box::new(move |first, at| months(first, at) % interval == 0 && is_nth(at)),
        ),
        6 => (
            "FREQ=YEARLY".to_owned(),
            Box::new(|first, at| {
                let ((_, month, day), (_, this_month, this_day)) = (date_of(first), date_of(at));
                (month, day) == (this_month, this_day)
            }),
        ),
        _ => (
            format!("FREQ=YEARLY;BYMONTH={month};BYDAY={nth}{}", names[day as usize]),
            Box::new(move |_, at| date_of(at).1 == month && is_nth(at)),
        ),
    }
}

/// Returns a random recurring event as a client would write it, its zone, and all of its instances
/// until the end of 2030.
fn series(random: &mut ChaCha8Rng) -> (String, ReferenceZone, Vec<(i64, i64)>) {
    let zone = *ZONES.choose(random).unwrap();
    let all_day = random.random_bool(0.2);
    let (rule, includes) = rule(random);
    let earliest = day_of(2023, 1, 1) + random.random_range(0..1_000);
    let time = if all_day { 0 } else { random.random_range(0..96) * 900 };
    let duration = if all_day { DAY } else { random.random_range(1..12) * 900 };
    // DTSTART must be an instance of the rule.
    let starts = |day: &i64| includes(*day, *day) && zone.to_utc(day * DAY + time).is_some();
    let end = day_of(2031, 1, 1);
    let Some(first) = (earliest..end).find(starts) else {
        // Every instance falls into the spring DST gap, so another event is generated.
        return series(random);
    };
    let exists = |day: &i64| all_day || zone.to_utc(day * DAY + time).is_some();
    let mut days: Vec<i64> =
        (first..end).filter(|day| includes(first, *day)).filter(exists).collect();

    let instant = |local: i64| match zone.to_utc(local) {
        Some(instant) => instant,
        // None of these zones has a DST gap at midnight.
        None => panic!("{} never shows {}", zone.name, text(local, false)),
    };
    let stamp = |name: &str, local: i64| match all_day {
        true => format!("{name};VALUE=DATE:{}\r\n", text(local, true)),
        false => format!("{name};TZID={}:{}\r\n", zone.name, text(local, false)),
    };
    let mut limit = String::new();
    match random.random_range(0..3) {
        0 => {
            let count = random.random_range(1..30);
            limit = format!(";COUNT={count}");
            days.truncate(count);
        }
        1 => {
            let last = days[random.random_range(0..days.len().min(40))];
            let until = match all_day {
                true => text(last * DAY, true),
                false => text(instant(last * DAY + time), false) + "Z",
            };
            limit = format!(";UNTIL={until}");
            days.retain(|day| *day <= last);
        }
        _ => {}
    }

    let start = first * DAY + time;
    let mut object = format!("{}RRULE:{rule}{limit}\r\n", stamp("DTSTART", start));
    let real = match zone.to_utc(start + duration) {
        Some(end) if !all_day && random.random_bool(0.5) => {
            object += &stamp("DTEND", start + duration);
            end - instant(start)
        }
        _ if all_day => DAY,
        _ => {
            object += &format!("DURATION:PT{}M\r\n", duration / 60);
            duration
        }
    };
    let mut overrides = String::new();
    let mut found = Vec::new();
    for day in days {
        let local = day * DAY + time;
        match random.random_range(0..30) {
            0 => {
                object += &match all_day || random.random_bool(0.5) {
                    true => stamp("EXDATE", local),
                    false => format!("EXDATE:{}Z\r\n", text(instant(local), false)),
                }
            }
            1 => {
                let id = match all_day || random.random_bool(0.5) {
                    true => stamp("RECURRENCE-ID", local),
                    false => format!("RECURRENCE-ID:{}Z\r\n", text(instant(local), false)),
                };
                let sequence = random.random_range(0..5);
                let moved = instant(local) + random.random_range(-40..40) * HOUR;
                overrides += &format!(
                    "BEGIN:VEVENT\r\nUID:1\r\nSEQUENCE:{sequence}\r\n{id}DTSTART:{}Z\r\nDURATION:PT1H\r\nEND:VEVENT\r\n",
                    text(moved, false)
                );
                found.push((moved, moved + HOUR));
            }
            _ if all_day => found.push((instant(local), instant(local + DAY))),
            _ => found.push((instant(local), instant(local) + real)),
        }
    }
    let object = format!(
        "BEGIN:VCALENDAR\r\n{overrides}BEGIN:VEVENT\r\nUID:1\r\nSEQUENCE:2\r\n{object}END:VEVENT\r\nEND:VCALENDAR\r\n"
    );
    (object, zone, found)
}

#[test]
fn random_recurrence_sets_match_the_reference() {
    let zones = TimeZones::default();
    let mut compared = 0;
    for seed in 0..2_000 {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let (text, zone, all) = series(&mut random);
        let from = day_of(2023, 1, 1) * DAY + random.random_range(0..2_500 * DAY);
        let to = from + random.random_range(1..400) * DAY;
        let is_in = |(start, end): &&(i64, i64)| *start < to && *end > from;
        let mut expected: Vec<_> = all.iter().filter(is_in).copied().collect();
        expected.sort_unstable();

        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        let zones = zones.with_default(zone.name).unwrap();
        let found = instances(&calendar, &zones, TimeRange { from, to });
        let mut found: Vec<_> = found.iter().map(|date| (date.start, date.end)).collect();
        found.sort_unstable();
        assert_eq!(found, expected, "seed {seed}, {from} to {to}\n{text}");

        let facts = posthouse_groupware::extract_metadata(&calendar, &zones).unwrap();
        let outside = |(start, end): &&(i64, i64)| *start < facts.first || *end > facts.last;
        assert_eq!(all.iter().find(outside), None, "seed {seed}\n{text}");
        compared += expected.len();
    }
    assert!(compared > 20_000, "only {compared} dates were compared");
}
