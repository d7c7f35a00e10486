//! Converts the start, duration and due time of events and tasks.

use std::borrow::Cow;

use ical::tree::cst::IcalCst;
use serde_json::{Value, json};

use super::{
    PropertyError, ValueResult,
    convert::{
        edit_property, read_jsprop, set_jsprop, set_non_empty, set_or_remove, set_value, text,
    },
    in_property,
};
use crate::{
    content_line::{Component, EditProperties, set_parameter},
    date_time::{self, DAY, DateTimeValue, TimeBase, TimeReader},
    time_zone::{TimeZone, TimeZones},
    timing::{EventDuration, start_and_duration},
};

const UTC: &str = "Etc/UTC";
const END_ZONE: &str = "endTimeZone";
/// The IANA zones that are tried as substitutes for a custom zone with the same offsets. JSCalendar
/// identifies zones by IANA name only.
const COMMON_ZONES: [&str; 16] = [
    "Europe/Berlin",
    "Europe/London",
    "Europe/Helsinki",
    "America/New_York",
    "America/Chicago",
    "America/Denver",
    "America/Los_Angeles",
    "America/Anchorage",
    "America/Halifax",
    "America/Santiago",
    "Asia/Jerusalem",
    "Asia/Kolkata",
    "Africa/Cairo",
    "Australia/Sydney",
    "Australia/Adelaide",
    "Pacific/Auckland",
];

/// Parses a `LocalDateTime` into local seconds since 1970.
pub fn parse_local_time(text: &str) -> Option<i64> {
    let separators: String = text.chars().filter(|ch| !ch.is_ascii_digit()).take(6).collect();
    let is_valid = text.len() == 19 && separators == "--T::";
    is_valid
        .then(|| date_time::parse_date_time(&text.replace(['-', ':'], "")))
        .flatten()
        .map(|(local, ..)| local)
}

/// Formats local seconds since 1970 as a `LocalDateTime`.
pub fn format_local_time(local: i64) -> String {
    let mut text = date_time::format_date_time(local, false);
    for (at, separator) in [(13, ':'), (11, ':'), (6, '-'), (4, '-')] {
        text.insert(at, separator);
    }
    text
}

pub(super) fn read_local_time(value: &Value) -> ValueResult<Option<i64>> {
    match text(value)? {
        "" => Ok(None),
        text => {
            parse_local_time(text).map(Some).ok_or("must be a time such as 2026-03-23T09:00:00")
        }
    }
}

pub(super) fn read_utc_time(value: &Value) -> ValueResult<i64> {
    let time =
        text(value)?.strip_suffix('Z').and_then(|time| parse_local_time(time.split('.').next()?));
    time.ok_or("must be a time such as 2026-03-23T09:00:00Z")
}

/// Returns the value of a UTC property in seconds since the Unix epoch.
pub(super) fn utc_property(item: Component<'_>, name: &str) -> Option<i64> {
    date_time::parse_date_time(&item.property(name)?.value().replace(['-', ':'], ""))
        .map(|(moment, ..)| moment)
}

pub(super) fn format_utc_time(moment: i64) -> String {
    format_local_time(moment) + "Z"
}

pub(super) fn format_duration(EventDuration { days, seconds }: EventDuration) -> String {
    let part = |amount: i64, unit: char| {
        if amount > 0 { format!("{amount}{unit}") } else { String::new() }
    };
    let (hours, minutes, rest) = (seconds / 3600, seconds / 60 % 60, seconds % 60);
    // Minutes must not be omitted between hours and seconds.
    let minutes = if hours > 0 && rest > 0 { format!("{minutes}M") } else { part(minutes, 'M') };
    match (days, seconds) {
        (0, 0) => "PT0S".to_owned(),
        (_, 0) => format!("P{days}D"),
        _ => format!("P{}T{}{minutes}{}", part(days, 'D'), part(hours, 'H'), part(rest, 'S')),
    }
}

/// The time zone and value type of the times in a record.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct TimeFormat {
    pub(super) base: TimeBase,
    pub(super) is_date: bool,
}

impl TimeFormat {
    /// Returns the format that represents a stored time.
    pub(super) fn from_stored(when: &DateTimeValue, zones: &TimeZones) -> Self {
        let base = match &when.base {
            TimeBase::Zone(zone) if !zone.is_iana() => {
                equivalent_zone(zone, zone.to_utc(when.local), zones)
            }
            base => base.clone(),
        };
        Self { base, is_date: when.is_date }
    }

    /// Returns the format that a record specifies.
    pub(super) fn from_record(record: &Value, zones: &TimeZones) -> Result<Self, PropertyError> {
        let is_midnight = |name| record[name].as_str().is_none_or(|at| at.ends_with("T00:00:00"));
        let is_date =
            record["showWithoutTime"] == true && is_midnight("start") && is_midnight("due");
        let base = text(&record["timeZone"])
            .and_then(|name| if is_date { Ok(TimeBase::Floating) } else { time_base(name, zones) });
        Ok(Self { base: in_property("timeZone", base)?, is_date })
    }

    pub(super) fn zone_name(&self) -> Option<Cow<'static, str>> {
        match &self.base {
            TimeBase::Floating => None,
            TimeBase::Utc => Some(UTC.into()),
            TimeBase::Zone(zone) => Some(zone.display_name().into()),
        }
    }

    /// Converts a stored time to a local time in this format's zone.
    pub(super) fn to_local(&self, when: &DateTimeValue, zones: &TimeZones) -> i64 {
        match when.base == self.base || when.base == TimeBase::Floating {
            true => when.local,
            false => self.base.to_local(when.base.to_utc(when.local, zones), zones),
        }
    }

    fn write_time(
        &self,
        part: &mut IcalCst<'_>,
        name: &'static str,
        local: Option<i64>,
        zone: &str,
    ) {
        let Some(local) = local else { return part.remove_property(name) };
        let is_utc = self.base == TimeBase::Utc;
        edit_property(part, name, |line| {
            set_value(
                line,
                date_time::format_date_time(local, self.is_date) + if is_utc { "Z" } else { "" },
            );
            set_parameter(line, "TZID", zone);
            set_parameter(line, "VALUE", if self.is_date { "DATE" } else { "" });
        });
    }
}

/// Resolves the name of a zone in a record. An empty name means floating time.
fn time_base(name: &str, zones: &TimeZones) -> ValueResult<TimeBase> {
    match name {
        "" => Ok(TimeBase::Floating),
        UTC | "UTC" => Ok(TimeBase::Utc),
        name => {
            let zone =
                zones.by_name(name).filter(|zone| zone.is_iana() && zone.display_name() == name);
            zone.map(TimeBase::Zone).ok_or("is not an IANA time zone")
        }
    }
}

/// Returns an IANA zone with the same offsets in the year after `from`, or else UTC.
pub(crate) fn equivalent_zone(zone: &TimeZone, from: i64, zones: &TimeZones) -> TimeBase {
    // The sign of an `Etc/GMT` name is the opposite of its UTC offset.
    let fixed = format!("Etc/GMT{:+}", (from - zone.to_local(from)) / 3600);
    let is_equivalent = |other: &TimeZone| {
        let mut weeks = (0..53).map(|week| from + week * 7 * DAY);
        other.is_iana() && weeks.all(|at| other.to_local(at) == zone.to_local(at))
    };
    let names =
        [zones.default_zone().name()].into_iter().chain(COMMON_ZONES).chain([fixed.as_str()]);
    let found = names.filter_map(|name| zones.by_name(name)).find(|other| is_equivalent(other));
    found.map_or(TimeBase::Utc, TimeBase::Zone)
}

pub(super) fn read(item: Component<'_>, reader: &TimeReader<'_>, record: &mut Value) {
    let Some((start, length)) = start_and_duration(item, reader) else { return };
    let time_format = TimeFormat::from_stored(&start, reader.zones);
    let time = |when: &DateTimeValue| format_local_time(time_format.to_local(when, reader.zones));
    if item.is("VTODO") {
        set_non_empty(record, "start", reader.time(item, "DTSTART").as_ref().map(time));
        set_non_empty(record, "due", reader.time(item, "DUE").as_ref().map(time));
    } else {
        set_non_empty(record, "start", time(&start));
        set_non_empty(record, "duration", format_duration(length));
        set_non_empty(record, END_ZONE, read_end_zone(item, reader, &time_format));
    }
    set_non_empty(record, "timeZone", time_format.zone_name());
    set_non_empty(record, "showWithoutTime", time_format.is_date.then_some(true));
}

/// Returns the zone of an event's end, if it differs from that of its start. A DTEND in UTC names
/// no zone: some programs write every end that way.
fn read_end_zone(
    item: Component<'_>,
    reader: &TimeReader<'_>,
    start: &TimeFormat,
) -> Option<Cow<'static, str>> {
    let start_zone = start.zone_name()?;
    let stated = reader.time(item, "DTEND").map(|end| TimeFormat::from_stored(&end, reader.zones));
    let stated = stated.filter(|end| end.base != TimeBase::Utc).and_then(|end| end.zone_name());
    stated.filter(|name| *name != start_zone).or_else(|| {
        let base = time_base(read_jsprop(item, END_ZONE)?.as_str()?, reader.zones).ok()?;
        TimeFormat { base, is_date: false }.zone_name().filter(|name| *name != start_zone)
    })
}

/// Returns the zone that a record gives the end of an event, if it differs from that of its start.
fn requested_end_zone(
    record: &Value,
    start: &TimeFormat,
    zones: &TimeZones,
) -> Result<Option<TimeBase>, PropertyError> {
    let end = text(&record[END_ZONE]).and_then(|name| time_base(name, zones));
    let end = in_property(END_ZONE, end)?;
    let is_zoned = start.base != TimeBase::Floating && end != TimeBase::Floating;
    Ok((is_zoned && end != start.base).then_some(end))
}

/// Returns the TZID of DTEND if it is the source of the event's end zone.
fn stated_end_tzid(item: Component<'_>) -> Option<String> {
    let tzid = item.property("DTEND")?.parameter("TZID")?;
    read_jsprop(item, END_ZONE).is_none().then(|| tzid.into_owned())
}

/// Writes the end of an event as a DTEND in a zone of its own. Returns `false` if DTEND cannot
/// express that end.
fn write_zoned_end(
    part: &mut IcalCst<'_>,
    moment: i64,
    base: &TimeBase,
    tzid: Option<String>,
) -> bool {
    let TimeBase::Zone(zone) = base else { return false };
    let local = zone.to_local(moment);
    if zone.to_utc(local) != moment {
        return false;
    }
    let tzid = tzid.unwrap_or_else(|| zone.display_name());
    TimeFormat { base: base.clone(), is_date: false }.write_time(part, "DTEND", Some(local), &tzid);
    part.remove_property("DURATION");
    true
}

pub(super) fn write(
    part: &mut IcalCst<'_>,
    (old, new): (&Value, &Value),
    zones: &TimeZones,
) -> Result<(), PropertyError> {
    let is_task = Component(part).is("VTODO");
    let end_names: &[&str] = if is_task { &["due"] } else { &["duration", END_ZONE] };
    let mut names = ["start", "timeZone", "showWithoutTime"].iter().chain(end_names);
    if names.all(|name| old[*name] == new[*name]) {
        return Ok(());
    }
    let (time_format, start) = (
        TimeFormat::from_record(new, zones)?,
        in_property("start", read_local_time(&new["start"]))?,
    );
    let zone = match (
        &time_format.base,
        Component(part).property("DTSTART").and_then(|line| line.parameter("TZID")),
    ) {
        // An unchanged zone keeps the TZID that the client gave it.
        (TimeBase::Zone(_), Some(name)) if old["timeZone"] == new["timeZone"] => name.into_owned(),
        (TimeBase::Zone(zone), _) => zone.display_name(),
        _ => String::new(),
    };
    time_format.write_time(part, "DTSTART", start, &zone);
    if is_task {
        let due = in_property("due", read_local_time(&new["due"]))?;
        if due.is_some() && due < start {
            return in_property("due", Err("is before the start"));
        }
        if due.is_some() || start.is_none() {
            part.remove_property("DURATION");
        }
        time_format.write_time(part, "DUE", due, &zone);
        return Ok(());
    }
    let start = in_property("start", start.ok_or("is missing"))?;
    let length = in_property("duration", read_duration(&new["duration"]))?;
    let (clock, has_length) = (&time_format.base, Component(part).property("DURATION").is_some());
    let length = match time_format.is_date {
        true => EventDuration { days: (length.days + length.seconds / DAY).max(1), seconds: 0 },
        false => length,
    };
    let moment = length.end_from(start, clock.to_utc(start, zones), clock, zones);
    let end =
        if time_format.is_date { start + length.days * DAY } else { clock.to_local(moment, zones) };
    // DURATION is written instead of DTEND if the duration has nominal days, or if the event ends
    // in the repeated hour of a daylight saving change. DTEND can express neither.
    let fits_dtend = time_format.is_date || length.days == 0 && clock.to_utc(end, zones) == moment;
    let has_end = fits_dtend && !has_length && length != EventDuration { days: 0, seconds: 0 };
    let end_zone = requested_end_zone(new, &time_format, zones)?;
    let end_tzid = stated_end_tzid(Component(part)).filter(|_| old[END_ZONE] == new[END_ZONE]);
    let is_exact = length.days == 0 && length.seconds > 0;
    let has_zoned_end = is_exact
        && end_zone.as_ref().is_some_and(|base| write_zoned_end(part, moment, base, end_tzid));
    if !has_zoned_end {
        time_format.write_time(part, "DTEND", has_end.then_some(end), &zone);
        let duration = if has_end { String::new() } else { format_duration(length) };
        set_or_remove(part, "DURATION", &duration);
    }
    set_jsprop(part, END_ZONE, (end_zone.is_some() && !has_zoned_end).then(|| &new[END_ZONE]));
    if !time_format.is_date && Component(part).has_value("X-MICROSOFT-CDO-ALLDAYEVENT", "TRUE") {
        part.set_property("X-MICROSOFT-CDO-ALLDAYEVENT", "FALSE");
    }
    Ok(())
}

fn read_duration(value: &Value) -> ValueResult<EventDuration> {
    let found =
        if value.is_null() { Some((0, 0)) } else { date_time::parse_duration(text(value)?) };
    let found = found.filter(|(days, seconds)| *days >= 0 && *seconds >= 0);
    found
        .map(|(days, seconds)| EventDuration { days, seconds })
        .ok_or("must be a duration such as PT1H")
}

/// Derives `start` and `duration` from `utcStart` and `utcEnd`, if the record has them.
pub fn apply_utc_times(record: &mut Value, zones: &TimeZones) -> Result<(), PropertyError> {
    if !record["utcStart"].is_null() {
        let start = in_property("utcStart", read_utc_time(&record["utcStart"]))?;
        if record["timeZone"].is_null() && record["showWithoutTime"] != true {
            record["timeZone"] = json!(zones.default_iana_name().unwrap_or_else(|| UTC.to_owned()));
        }
        record["start"] = json!(format_local_time(
            TimeFormat::from_record(record, zones)?.base.to_local(start, zones)
        ));
    }
    if !record["utcEnd"].is_null() {
        let (time_format, end) = (
            TimeFormat::from_record(record, zones)?,
            in_property("utcEnd", read_utc_time(&record["utcEnd"]))?,
        );
        let start = in_property(
            "start",
            read_local_time(&record["start"]).and_then(|at| at.ok_or("is missing")),
        )?;
        let seconds = end - time_format.base.to_utc(start, zones);
        in_property("utcEnd", (seconds >= 0).then_some(()).ok_or("is before the start"))?;
        record["duration"] = json!(format_duration(match time_format.is_date {
            true => EventDuration { days: (seconds + DAY / 2) / DAY, seconds: 0 },
            false => EventDuration { days: 0, seconds },
        }));
    }
    Ok(())
}
