//! Converts between RRULE and the JSCalendar `RecurrenceRule`.

use ical::recur::IcalRecurRule;
use serde_json::{Value, json};

use super::{
    Fit,
    parts::{list, say, text},
    times::{Told, local, written_time},
};
use crate::{
    rules,
    when::{self, Clock, DAY},
    zones::Zones,
};

const WORDS: [(&str, &str); 4] =
    [("rscale", "RSCALE"), ("frequency", "FREQ"), ("skip", "SKIP"), ("firstDayOfWeek", "WKST")];
const NUMBERS: [(&str, &str); 2] = [("interval", "INTERVAL"), ("count", "COUNT")];
const LISTS: [(&str, &str); 7] = [
    ("byMonthDay", "BYMONTHDAY"),
    ("byYearDay", "BYYEARDAY"),
    ("byWeekNo", "BYWEEKNO"),
    ("byHour", "BYHOUR"),
    ("byMinute", "BYMINUTE"),
    ("bySecond", "BYSECOND"),
    ("bySetPosition", "BYSETPOS"),
];
const WRONG: &str = "is no rule that calendars understand";

pub(super) fn read(line: &str, told: &Told, zones: &Zones) -> Option<Value> {
    let until = rules::read(line, &told.clock, zones)?.until;
    let line = line.to_ascii_uppercase();
    let part = |name: &str| {
        let mut parts = line.split(';').filter_map(|part| part.split_once('='));
        parts.find(|(known, _)| known.trim() == name).map(|(_, value)| value.trim())
    };
    let items = |name| part(name).into_iter().flat_map(|all| all.split(',')).map(str::trim);
    let mut rule = json!({ "@type": "RecurrenceRule" });
    for (property, name) in WORDS {
        say(&mut rule, property, part(name).map(str::to_ascii_lowercase));
    }
    for (property, name) in NUMBERS {
        say(&mut rule, property, part(name).and_then(|number| number.parse::<u32>().ok()));
    }
    for (property, name) in LISTS {
        let numbers = items(name).filter_map(|number| number.parse::<i32>().ok());
        say(&mut rule, property, numbers.collect::<Vec<_>>());
    }
    say(&mut rule, "byMonth", items("BYMONTH").collect::<Vec<_>>());
    let day = |item: &str| {
        let (number, day) = item.split_at_checked(item.len().checked_sub(2)?)?;
        let mut day = json!({ "@type": "NDay", "day": day.to_ascii_lowercase() });
        say(&mut day, "nthOfPeriod", number.parse::<i32>().ok());
        Some(day)
    };
    say(&mut rule, "byDay", items("BYDAY").filter_map(day).collect::<Vec<_>>());
    say(&mut rule, "until", until.map(|until| written_time(until.seconds())));
    Some(rule)
}

pub(super) fn write(rule: &Value, told: &Told, zones: &Zones) -> Fit<String> {
    let word = |value: &Value| {
        let word = text(value)?;
        let is_plain = word.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-');
        is_plain.then(|| word.to_ascii_uppercase()).ok_or(WRONG)
    };
    let number = |value: &Value| match value {
        Value::Null => Ok(String::new()),
        value => value.as_i64().map(|number| number.to_string()).ok_or(WRONG),
    };
    let each = |name: &str, item: &dyn Fn(&Value) -> Fit<String>| {
        Ok::<_, &str>(list(&rule[name])?.iter().map(item).collect::<Fit<Vec<_>>>()?.join(","))
    };
    let mut parts = Vec::new();
    for (property, name) in WORDS {
        parts.push((name, word(&rule[property])?));
    }
    for (property, name) in NUMBERS {
        parts.push((name, number(&rule[property])?));
    }
    for (property, name) in LISTS {
        parts.push((name, each(property, &number)?));
    }
    parts.push(("BYMONTH", each("byMonth", &word)?));
    let day = |day: &Value| Ok(number(&day["nthOfPeriod"])? + &word(&day["day"])?);
    parts.push(("BYDAY", each("byDay", &day)?));
    if let Some(until) = local(&rule["until"])? {
        if !rule["count"].is_null() {
            return Err("has either a count or an end");
        }
        let until = match &told.clock {
            Clock::Any if told.day => when::written(until - until.rem_euclid(DAY), true),
            Clock::Any => when::written(until, false),
            clock => when::utc(clock.moment(until, zones)),
        };
        parts.push(("UNTIL", until));
    }
    // `SKIP=OMIT` is the default, and SKIP is allowed only together with RSCALE.
    let is_usual = |part: &(&str, String)| {
        rule["rscale"].is_null() && matches!((part.0, part.1.as_str()), ("SKIP", "OMIT"))
    };
    let parts = parts.iter().filter(|part| !part.1.is_empty() && !is_usual(part));
    let line = parts.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(";");
    IcalRecurRule::parse(&line).map_err(|_| WRONG)?;
    Ok(line)
}
