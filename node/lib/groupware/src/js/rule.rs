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

/// Returns the values of RSCALE and SKIP. Defaults are empty, because Android rejects a rule with
/// these parts, but SKIP is allowed only together with RSCALE (RFC 7529 §4.1).
fn scale_and_skip(scale: String, skip: String) -> (String, String) {
    let skip = if skip == "OMIT" { String::new() } else { skip };
    let scale = match scale.as_str() {
        "" | "GREGORIAN" if skip.is_empty() => String::new(),
        "" => "GREGORIAN".to_owned(),
        _ => scale,
    };
    (scale, skip)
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
    let (scale, skip) = scale_and_skip(word(&rule["rscale"])?, word(&rule["skip"])?);
    let mut parts = vec![
        ("RSCALE", scale),
        ("FREQ", word(&rule["frequency"])?),
        ("SKIP", skip),
        ("WKST", word(&rule["firstDayOfWeek"])?),
    ];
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
    let parts = parts.iter().filter(|part| !part.1.is_empty());
    let line = parts.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(";");
    IcalRecurRule::parse(&line).map_err(|_| INVALID_RULE)?;
    Ok(line)
}

#[cfg(test)]
mod tests {
    use posthouse_mime::ObjectKind;

    use super::*;
    use crate::js::new_entry;

    #[test]
    fn default_scale_and_skip_are_omitted() {
        for (scale, skip, expected) in [
            (Some("gregorian"), "omit", "FREQ=YEARLY"),
            (None, "omit", "FREQ=YEARLY"),
            (None, "forward", "RSCALE=GREGORIAN;FREQ=YEARLY;SKIP=FORWARD"),
            (Some("hebrew"), "omit", "RSCALE=HEBREW;FREQ=YEARLY"),
        ] {
            let rule = json!({ "frequency": "yearly", "rscale": scale, "skip": skip });
            let record = json!({ "start": "2027-04-01T09:00:00", "recurrenceRule": rule });
            let text = new_entry(ObjectKind::Event, "1", &record, &TimeZones::default(), 0);
            let text = String::from_utf8(text.unwrap()).unwrap();
            assert!(text.contains(&format!("\nRRULE:{expected}\r")), "{text}");
        }
    }
}
