//! Compares edits of random series with a model that lists their dates day by day.
#![allow(clippy::unwrap_used)]

use posthouse_groupware::{
    Calendar, TimeZones,
    filter::TimeRange,
    js::{self, CalendarEntry, SeriesEdit, format_local_time, parse_local_time},
};
use posthouse_mime::ObjectKind;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

const DAY: i64 = 86_400;
const HOUR: i64 = 3_600;
const WEEKDAYS: [&str; 7] = ["mo", "tu", "we", "th", "fr", "sa", "su"];

fn time(text: &str) -> i64 {
    parse_local_time(text).unwrap()
}

/// Returns the number of months since the year 0, and the day of the month.
fn month_and_day(at: i64) -> (i64, i64) {
    let text = format_local_time(at);
    let number = |from: usize, to: usize| text[from..to].parse::<i64>().unwrap();
    (number(0, 4) * 12 + number(5, 7), number(8, 10))
}

fn weekday(at: i64) -> i64 {
    (at / DAY + 3) % 7
}

#[derive(Clone, Copy, Debug)]
enum Kind {
    Daily,
    Weekly,
    /// On the weekday of the start, and on the one two days later.
    TwiceWeekly,
    MonthlyByDate,
    MonthlyByWeekday,
}

/// A pattern that passes through the date `anchor`.
#[derive(Clone, Copy, Debug)]
struct Model {
    kind: Kind,
    interval: i64,
    anchor: i64,
}

impl Model {
    fn has(self, at: i64) -> bool {
        let days = (at - self.anchor) / DAY;
        let ((month, day), (first_month, first_day)) =
            (month_and_day(at), month_and_day(self.anchor));
        let is_month = (month - first_month) % self.interval == 0;
        let is_last = |step: i64| month_and_day(at + step * DAY).0 != month;
        match self.kind {
            Kind::Daily => days % self.interval == 0,
            Kind::Weekly => days % (7 * self.interval) == 0,
            Kind::TwiceWeekly => [0, 2].contains(&days.rem_euclid(7 * self.interval)),
            Kind::MonthlyByDate => is_month && (day == first_day || day < first_day && is_last(1)),
            Kind::MonthlyByWeekday if first_day > 28 => is_month && days % 7 == 0 && is_last(7),
            Kind::MonthlyByWeekday => {
                is_month && days % 7 == 0 && (day - 1) / 7 == (first_day - 1) / 7
            }
        }
    }

    /// Returns `count` dates, of which `before` precede the anchor.
    fn dates(self, before: usize, count: usize) -> Vec<i64> {
        let walk = |step: i64| {
            (0..).map(move |days: i64| self.anchor + days * step).filter(move |at| self.has(*at))
        };
        let mut dates: Vec<i64> = walk(-DAY).skip(1).take(before).collect();
        dates.reverse();
        dates.extend(walk(DAY).take(count - before));
        dates
    }

    fn rule(self) -> Value {
        let name = |days: i64| WEEKDAYS[weekday(self.anchor + days * DAY) as usize];
        let nth = (month_and_day(self.anchor).1 + 6) / 7;
        let mut rule = match self.kind {
            Kind::Daily => json!({ "frequency": "daily" }),
            Kind::Weekly => json!({ "frequency": "weekly", "byDay": [{ "day": name(0) }] }),
            Kind::TwiceWeekly => json!({
                "frequency": "weekly", "firstDayOfWeek": name(0),
                "byDay": [{ "day": name(0) }, { "day": name(2) }],
            }),
            Kind::MonthlyByDate => json!({ "frequency": "monthly" }),
            Kind::MonthlyByWeekday => json!({
                "frequency": "monthly", "byDay": [{ "day": name(0), "nthOfPeriod": nth }],
            }),
        };
        rule["interval"] = json!(self.interval);
        rule
    }

    /// Returns the dates after the one at `place` has moved by `offset`, and all others with it.
    fn moved(self, dates: &[i64], place: usize, offset: i64) -> Vec<i64> {
        let to = dates[place] + offset;
        let is_monthly = matches!(self.kind, Kind::MonthlyByDate | Kind::MonthlyByWeekday);
        match is_monthly && to / DAY != dates[place] / DAY {
            true => Self { anchor: to, ..self }.dates(place, dates.len()),
            false => dates.iter().map(|date| date + offset).collect(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Exception {
    Regular,
    Excluded,
    Retitled,
    MovedTo(i64),
}

/// The local start and the title of each occurrence, in order.
type Listing = Vec<(String, String)>;

fn expected(dates: &[i64], exceptions: &[Exception]) -> Listing {
    let occurrence = |(date, exception): (&i64, &Exception)| {
        let (start, title) = match *exception {
            Exception::Regular => (*date, "Series"),
            Exception::Excluded => return None,
            Exception::Retitled => (*date, "Own"),
            Exception::MovedTo(start) => (start, "Series"),
        };
        Some((format_local_time(start), title.to_owned()))
    };
    let mut all: Listing = dates.iter().zip(exceptions).filter_map(occurrence).collect();
    all.sort();
    all
}

fn with_entry<T>(text: &[u8], zones: &TimeZones, action: impl Fn(&CalendarEntry<'_>) -> T) -> T {
    let calendar = Calendar::parse(text).unwrap();
    action(&CalendarEntry::new(&calendar, zones).unwrap())
}

fn listing(text: &[u8], zones: &TimeZones) -> Listing {
    let span = TimeRange { from: 0, to: time("2040-01-01T00:00:00") };
    let mut all: Listing = with_entry(text, zones, |entry| {
        let records = entry.instances(span).map(|one| entry.instance_to_json(one));
        let field = |record: &Value, name: &str| record[name].as_str().unwrap().to_owned();
        records.map(|record| (field(&record, "start"), field(&record, "title"))).collect()
    });
    all.sort();
    all
}

fn edited(text: &[u8], opened: Option<i64>, patch: &Value, zones: &TimeZones) -> Vec<u8> {
    let patch = patch.as_object().unwrap();
    with_entry(text, zones, |entry| {
        let mut record = entry.to_json();
        record.as_object_mut().unwrap().extend(patch.clone());
        entry.edit_series(SeriesEdit { record, patch, opened }, 0).unwrap()
    })
}

fn stored(mut record: Value, zones: &TimeZones) -> Vec<u8> {
    record["title"] = json!("Series");
    record["timeZone"] = json!("Europe/Berlin");
    record["duration"] = json!("PT1H");
    js::settle_rule(&mut record, zones).unwrap();
    js::new_entry(ObjectKind::Event, "1", &record, zones, 0).unwrap()
}

fn random_model(random: &mut ChaCha8Rng) -> Model {
    use Kind::{Daily, MonthlyByDate, MonthlyByWeekday, TwiceWeekly, Weekly};
    let kinds = [Daily, Weekly, TwiceWeekly, MonthlyByDate, MonthlyByWeekday];
    let kind = kinds[random.random_range(0..kinds.len())];
    let mut anchor = time("2027-01-01T12:00:00") + random.random_range(0..730_i64) * DAY;
    if matches!(kind, MonthlyByWeekday) && month_and_day(anchor).1 > 28 {
        anchor -= 7 * DAY;
    }
    Model { kind, interval: random.random_range(1..=3), anchor }
}

fn series(model: Model, dates: &[i64], exceptions: &[Exception], is_counted: bool) -> Value {
    let mut record = json!({
        "start": format_local_time(dates[0]), "recurrenceRule": model.rule(),
    });
    match is_counted {
        true => record["recurrenceRule"]["count"] = json!(dates.len()),
        false => {
            record["recurrenceRule"]["until"] = json!(format_local_time(dates[dates.len() - 1]));
        }
    }
    for (date, exception) in dates.iter().zip(exceptions) {
        let patch = match *exception {
            Exception::Regular => continue,
            Exception::Excluded => json!({ "excluded": true }),
            Exception::Retitled => json!({ "title": "Own" }),
            Exception::MovedTo(start) => json!({ "start": format_local_time(start) }),
        };
        record["recurrenceOverrides"][format_local_time(*date)] = patch;
    }
    record
}

fn check(seed: u64, zones: &TimeZones) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let model = random_model(&mut random);
    let dates = model.dates(0, random.random_range(3..12));
    let place = random.random_range(1..dates.len());
    let exception = |(index, date): (usize, &i64)| match random.random_range(0..7) {
        0 if index != place => Exception::Excluded,
        1 => Exception::Retitled,
        2 => Exception::MovedTo(date + DAY + HOUR / 2),
        _ => Exception::Regular,
    };
    let mut exceptions: Vec<Exception> = dates.iter().enumerate().map(exception).collect();
    let text = stored(series(model, &dates, &exceptions, random.random_bool(0.5)), zones);
    assert_eq!(listing(&text, zones), expected(&dates, &exceptions), "created, seed {seed}");

    let key = dates[place];
    let (earlier, later) = with_entry(&text, zones, |entry| {
        (entry.series_before(key, 0).unwrap(), entry.series_from(key, "2", 0).unwrap())
    });
    let (before, after) = exceptions.split_at(place);
    assert_eq!(listing(&earlier, zones), expected(&dates[..place], before), "earlier, seed {seed}");
    assert_eq!(listing(&later, zones), expected(&dates[place..], after), "later, seed {seed}");

    let offset = random.random_range(-8..=8_i64) * DAY + random.random_range(-5..=5_i64) * HOUR;
    let patch = json!({ "start": format_local_time(key + offset) });
    if matches!(exceptions[place], Exception::MovedTo(_)) {
        exceptions[place] = Exception::Regular;
    }
    for (scope, text, first) in [("all", &text, 0), ("following", &later, place)] {
        let moved = model.moved(&dates[first..], place - first, offset);
        assert_eq!(
            listing(&edited(text, Some(key), &patch, zones), zones),
            expected(&moved, &exceptions[first..]),
            "{scope}, seed {seed}, {model:?}, {patch}"
        );
    }
}

#[test]
fn divided_and_moved_series_match_the_model() {
    let zones = TimeZones::default();
    (0..300).for_each(|seed| check(seed, &zones));
}

#[test]
fn new_rule_begins_on_its_first_date_and_skips_no_short_month() {
    let zones = TimeZones::default();
    for (start, rule, days) in [
        ("2027-01-11", json!({ "frequency": "weekly", "byDay": [{ "day": "th" }] }), "01-14 01-21"),
        ("2027-01-31", json!({ "frequency": "monthly" }), "01-31 02-28"),
        ("2028-01-30", json!({ "frequency": "monthly" }), "01-30 02-29"),
        ("2028-02-29", json!({ "frequency": "yearly" }), "02-29 02-28"),
    ] {
        let mut record = json!({ "start": format!("{start}T09:00:00"), "recurrenceRule": rule });
        record["recurrenceRule"]["count"] = json!(2);
        let all = listing(&stored(record, &zones), &zones);
        let found: Vec<&str> = all.iter().map(|(start, _)| &start[5..10]).collect();
        assert_eq!(found.join(" "), days);
    }
    let rule = json!({ "frequency": "weekly", "until": "2027-04-12T23:59:59" });
    let mut reversed = json!({ "start": "2027-05-04T09:00:00", "recurrenceRule": rule });
    assert_eq!(js::settle_rule(&mut reversed, &zones).unwrap_err().property, "recurrenceRule");
}

#[test]
fn new_pattern_keeps_the_exceptions_on_its_days() {
    let zones = TimeZones::default();
    let record = json!({
        "start": "2027-01-04T09:00:00", "recurrenceRule": { "frequency": "daily", "count": 20 },
        "recurrenceOverrides": {
            "2027-01-05T09:00:00": { "title": "Own" }, "2027-01-11T09:00:00": { "excluded": true },
            "2027-01-18T09:00:00": { "title": "Own" },
        },
    });
    let patch = json!({
        "start": "2027-01-04T10:00:00", "recurrenceRule": { "frequency": "weekly", "count": 3 },
    });
    let dates = [time("2027-01-04T10:00:00"), time("2027-01-18T10:00:00")];
    assert_eq!(
        listing(&edited(&stored(record, &zones), None, &patch, &zones), &zones),
        expected(&dates, &[Exception::Regular, Exception::Retitled])
    );
}
