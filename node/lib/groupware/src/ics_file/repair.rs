//! Rewrites the nonstandard values that web sites and exports contain, and describes those that
//! remain unreadable.

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

use crate::{
    content_line::{Component, Property, replace_value, set_parameter},
    date_time::{format_date_time, format_utc, parse_date_time},
    legacy_encoding,
    rrule::valid_parts,
    time_zone::TimeZone,
};

/// The properties to which the file's default time zone applies.
const TIME_PROPERTIES: [&str; 6] = ["DTSTART", "DTEND", "DUE", "RECURRENCE-ID", "RDATE", "EXDATE"];

/// Repairs the properties of an event, task or note. `zone` is the default time zone of its file.
pub(super) fn repair(part: &mut IcalCst<'_>, zone: Option<&TimeZone>) {
    let repeats = Component(part).property("RRULE").is_some();
    for item in &mut part.items {
        let IcalItem::Prop(line) = item else { continue };
        if legacy_encoding::is_quoted_printable(line) {
            legacy_encoding::decode(line);
        }
        if TIME_PROPERTIES.iter().any(|name| Property(line).is(name)) {
            repair_times(line);
            if let Some(zone) = zone {
                apply_zone(line, zone, repeats);
            }
        }
    }
}

/// Parses all values of a property with [`parse_date_time`].
fn parse_times(line: &IcalLine<'_>) -> Option<Vec<(i64, bool, bool)>> {
    Property(line).value().split(',').map(parse_date_time).collect()
}

/// Converts the extended ISO 8601 format, and adds a missing `VALUE=DATE`.
fn repair_times(line: &mut IcalLine<'_>) {
    if parse_times(line).is_none() {
        let times: Option<Vec<_>> = Property(line).value().split(',').map(basic_format).collect();
        let Some(times) = times else { return };
        if times.iter().all(|time| time.ends_with('Z')) {
            set_parameter(line, "TZID", "");
        }
        replace_value(line, times.join(","));
    }
    let is_date = parse_times(line).is_some_and(|times| times.iter().all(|(_, date, _)| *date));
    if is_date && Property(line).parameter("VALUE").is_none() {
        set_parameter(line, "VALUE", "DATE");
    }
}

/// Converts an ISO 8601 date or time to the form of RFC 5545. A time with an offset becomes UTC.
fn basic_format(text: &str) -> Option<String> {
    let Some((date, time)) = text.trim().split_once(['T', ' ']) else {
        return Some(text.trim().replace('-', "")).filter(|date| parse_date_time(date).is_some());
    };
    let (clock, offset) = time.split_at(time.find(['Z', '+', '-']).unwrap_or(time.len()));
    let clock = clock.split('.').next()?.replace(':', "");
    let clock = Some(clock).filter(|clock| [4, 6].contains(&clock.len()))?;
    let (local, ..) = parse_date_time(&format!("{}T{clock:0<6}", date.replace('-', "")))?;
    match offset.replace(':', "").as_str() {
        "" => Some(format_date_time(local, false)),
        "Z" => Some(format_utc(local)),
        offset if offset.len() == 5 => {
            let offset: i64 = offset.parse().ok()?;
            Some(format_utc(local - offset / 100 * 3600 - offset % 100 * 60))
        }
        _ => None,
    }
}

/// Assigns `zone` to floating times. The UTC times of a recurring component are converted too,
/// because its instances would otherwise shift by an hour with daylight saving time.
fn apply_zone(line: &mut IcalLine<'_>, zone: &TimeZone, repeats: bool) {
    let Some(times) = parse_times(line) else { return };
    let is_fixed = |(_, is_date, is_utc): &(i64, bool, bool)| *is_date || (*is_utc && !repeats);
    if Property(line).parameter("TZID").is_some() || times.iter().any(is_fixed) {
        return;
    }
    let local = |(at, _, utc): (i64, bool, bool)| {
        format_date_time(if utc { zone.to_local(at) } else { at }, false)
    };
    replace_value(line, times.into_iter().map(local).collect::<Vec<_>>().join(","));
    set_parameter(line, "TZID", zone.name());
}

/// Describes what cannot be read in a repaired component.
pub(super) fn defects(
    part: Component<'_>,
    is_known_zone: impl Fn(&str) -> bool,
) -> impl Iterator<Item = &'static str> {
    let has_start = part.property("DTSTART").is_some_and(|line| parse_times(line.0).is_some());
    let mut zones = part.properties().filter_map(|line| line.parameter("TZID"));
    let is_malformed = |item: &IcalItem<'_>| match item {
        IcalItem::Opaque(text) => !text.trim_ascii().is_empty(),
        _ => false,
    };
    let rule = part.property("RRULE").map(|line| line.value().trim().to_owned());
    let rule = rule.filter(|rule| !rule.is_empty());
    let valid_rule = rule.as_deref().and_then(valid_parts);
    let checks = [
        (part.is("VEVENT") && !has_start, "the event has no valid start, so calendars omit it"),
        (
            rule.is_some() && valid_rule.is_none(),
            "the recurrence rule is invalid, so only the first occurrence is shown",
        ),
        (
            valid_rule.is_some() && valid_rule != rule,
            "invalid parts of the recurrence rule are ignored",
        ),
        (
            zones.any(|name| !is_known_zone(name.trim())),
            "the time zone is unknown, so the time zone of the calendar applies",
        ),
        (part.0.items.iter().any(is_malformed), "lines that are not valid iCalendar are ignored"),
    ];
    checks.into_iter().filter_map(|(applies, reason)| applies.then_some(reason))
}
