//! Converts between RRULE and the JSCalendar `RecurrenceRule`.

use ical::recur::IcalRecurRule;
use serde_json::{Value, json};

use super::{
    ValueResult,
    convert::{list, set_non_empty, text},
    times::{TimeFormat, format_local_time, read_local_time},
};
use crate::{
    date_time::{self, DAY, TimeBase},
    rrule,
    time_zone::TimeZones,
};

const ENUM_PARTS: [(&str, &str); 4] =
    [("rscale", "RSCALE"), ("frequency", "FREQ"), ("skip", "SKIP"), ("firstDayOfWeek", "WKST")];
const NUMBER_PARTS: [(&str, &str); 2] = [("interval", "INTERVAL"), ("count", "COUNT")];
const LIST_PARTS: [(&str, &str); 7] = [
    ("byMonthDay", "BYMONTHDAY"),
    ("byYearDay", "BYYEARDAY"),
    ("byWeekNo", "BYWEEKNO"),
    ("byHour", "BYHOUR"),
    ("byMinute", "BYMINUTE"),
    ("bySecond", "BYSECOND"),
    ("bySetPosition", "BYSETPOS"),
];
const INVALID_RULE: &str = "is not a valid recurrence rule";

pub(super) fn read(line: &str, time_format: &TimeFormat, zones: &TimeZones) -> Option<Value> {
    let until = rrule::parse_rule(line, &time_format.base, zones)?.until;
    let line = line.to_ascii_uppercase();
    let part = |name: &str| {
        let mut parts = line.split(';').filter_map(|part| part.split_once('='));
        parts.find(|(known, _)| known.trim() == name).map(|(_, value)| value.trim())
    };
    let items = |name| part(name).into_iter().flat_map(|all| all.split(',')).map(str::trim);
    let mut rule = json!({ "@type": "RecurrenceRule" });
    for (property, name) in ENUM_PARTS {
        set_non_empty(&mut rule, property, part(name).map(str::to_ascii_lowercase));
    }
    for (property, name) in NUMBER_PARTS {
        set_non_empty(
            &mut rule,
            property,
            part(name).and_then(|number| number.parse::<u32>().ok()),
        );
    }
    for (property, name) in LIST_PARTS {
        let numbers = items(name).filter_map(|number| number.parse::<i32>().ok());
        set_non_empty(&mut rule, property, numbers.collect::<Vec<_>>());
    }
    set_non_empty(&mut rule, "byMonth", items("BYMONTH").collect::<Vec<_>>());
    let day = |item: &str| {
        let (number, day) = item.split_at_checked(item.len().checked_sub(2)?)?;
        let mut day = json!({ "@type": "NDay", "day": day.to_ascii_lowercase() });
        set_non_empty(&mut day, "nthOfPeriod", number.parse::<i32>().ok());
        Some(day)
    };
    set_non_empty(&mut rule, "byDay", items("BYDAY").filter_map(day).collect::<Vec<_>>());
    set_non_empty(&mut rule, "until", until.map(|until| format_local_time(until.seconds())));
    Some(rule)
}

pub(super) fn write(
    rule: &Value,
    time_format: &TimeFormat,
    zones: &TimeZones,
) -> ValueResult<String> {
    let word = |value: &Value| {
        let word = text(value)?;
        let is_plain = word.chars().all(|ch| ch.is_ascii_alphanumeric() || ch == '-');
        is_plain.then(|| word.to_ascii_uppercase()).ok_or(INVALID_RULE)
    };
    let number = |value: &Value| match value {
        Value::Null => Ok(String::new()),
        value => value.as_i64().map(|number| number.to_string()).ok_or(INVALID_RULE),
    };
    let each = |name: &str, item: &dyn Fn(&Value) -> ValueResult<String>| {
        Ok::<_, &str>(
            list(&rule[name])?.iter().map(item).collect::<ValueResult<Vec<_>>>()?.join(","),
        )
    };
    let mut parts = Vec::new();
    for (property, name) in ENUM_PARTS {
        parts.push((name, word(&rule[property])?));
    }
    for (property, name) in NUMBER_PARTS {
        parts.push((name, number(&rule[property])?));
    }
    for (property, name) in LIST_PARTS {
        parts.push((name, each(property, &number)?));
    }
    parts.push(("BYMONTH", each("byMonth", &word)?));
    let day = |day: &Value| Ok(number(&day["nthOfPeriod"])? + &word(&day["day"])?);
    parts.push(("BYDAY", each("byDay", &day)?));
    if let Some(until) = read_local_time(&rule["until"])? {
        if !rule["count"].is_null() {
            return Err("must not have both count and until");
        }
        let until = match &time_format.base {
            TimeBase::Floating if time_format.is_date => {
                date_time::format_date_time(until - until.rem_euclid(DAY), true)
            }
            TimeBase::Floating => date_time::format_date_time(until, false),
            clock => date_time::format_utc(clock.to_utc(until, zones)),
        };
        parts.push(("UNTIL", until));
    }
    // `SKIP=OMIT` is the default, and SKIP is allowed only together with RSCALE.
    let is_default = |part: &(&str, String)| {
        rule["rscale"].is_null() && matches!((part.0, part.1.as_str()), ("SKIP", "OMIT"))
    };
    let parts = parts.iter().filter(|part| !part.1.is_empty() && !is_default(part));
    let line = parts.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(";");
    IcalRecurRule::parse(&line).map_err(|_| INVALID_RULE)?;
    Ok(line)
}
