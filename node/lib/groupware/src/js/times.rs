//! Converts the start, duration and due time of events and tasks.

use std::borrow::Cow;

use ical::tree::cst::IcalCst;
use serde_json::{Value, json};

use super::{
    Fit, Unfit, about,
    parts::{edit, put, say, set, text},
};
use crate::{
    lines::{Component, Edit, put_parameter},
    timing::{Length, placed},
    when::{self, Clock, DAY, Reader, When},
    zones::{Zone, Zones},
};

const UTC: &str = "Etc/UTC";
/// The IANA zones that are tried as substitutes for a custom zone with the same offsets. JSCalendar
/// identifies zones by IANA name only.
const USUAL: [&str; 16] = [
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
pub fn local_time(text: &str) -> Option<i64> {
    let signs: String = text.chars().filter(|letter| !letter.is_ascii_digit()).take(6).collect();
    let is_right = text.len() == 19 && signs == "--T::";
    is_right.then(|| when::read(&text.replace(['-', ':'], ""))).flatten().map(|(local, ..)| local)
}

/// Formats local seconds since 1970 as a `LocalDateTime`.
pub fn written_time(local: i64) -> String {
    let mut text = when::written(local, false);
    for (at, sign) in [(13, ':'), (11, ':'), (6, '-'), (4, '-')] {
        text.insert(at, sign);
    }
    text
}

pub(super) fn local(value: &Value) -> Fit<Option<i64>> {
    match text(value)? {
        "" => Ok(None),
        text => local_time(text).map(Some).ok_or("needs a time such as 2026-03-23T09:00:00"),
    }
}

pub(super) fn moment(value: &Value) -> Fit<i64> {
    let time = text(value)?.strip_suffix('Z').and_then(|time| local_time(time.split('.').next()?));
    time.ok_or("needs a time such as 2026-03-23T09:00:00Z")
}

/// Returns the value of a UTC property in seconds since the Unix epoch.
pub(super) fn stamp(item: Component<'_>, name: &str) -> Option<i64> {
    when::read(&item.first(name)?.value().replace(['-', ':'], "")).map(|(moment, ..)| moment)
}

pub(super) fn written_moment(moment: i64) -> String {
    written_time(moment) + "Z"
}

pub(super) fn written_length(Length { days, seconds }: Length) -> String {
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
pub(super) struct Told {
    pub(super) clock: Clock,
    pub(super) day: bool,
}

impl Told {
    /// Returns the format that represents a stored time.
    pub(super) fn like(when: &When, zones: &Zones) -> Self {
        let clock = match &when.clock {
            Clock::Zone(zone) if !zone.is_of_database() => {
                alike(zone, zone.moment(when.local), zones)
            }
            clock => clock.clone(),
        };
        Self { clock, day: when.day }
    }

    /// Returns the format that a record specifies.
    pub(super) fn of(record: &Value, zones: &Zones) -> Result<Self, Unfit> {
        let is_midnight = |name| record[name].as_str().is_none_or(|at| at.ends_with("T00:00:00"));
        let day = record["showWithoutTime"] == true && is_midnight("start") && is_midnight("due");
        let clock = text(&record["timeZone"]).and_then(|name| match name {
            _ if day => Ok(Clock::Any),
            "" => Ok(Clock::Any),
            UTC | "UTC" => Ok(Clock::Utc),
            name => {
                let zone =
                    zones.named(name).filter(|zone| zone.is_of_database() && zone.title() == name);
                zone.map(Clock::Zone).ok_or("is no zone of the IANA database")
            }
        });
        Ok(Self { clock: about("timeZone", clock)?, day })
    }

    pub(super) fn zone(&self) -> Option<Cow<'static, str>> {
        match &self.clock {
            Clock::Any => None,
            Clock::Utc => Some(UTC.into()),
            Clock::Zone(zone) => Some(zone.title().into()),
        }
    }

    /// Converts a stored time to a local time in this format's zone.
    pub(super) fn local(&self, when: &When, zones: &Zones) -> i64 {
        match when.clock == self.clock || when.clock == Clock::Any {
            true => when.local,
            false => self.clock.local(when.clock.moment(when.local, zones), zones),
        }
    }

    fn put(&self, part: &mut IcalCst<'_>, name: &'static str, local: Option<i64>, zone: &str) {
        let Some(local) = local else { return part.drop(name) };
        let is_utc = self.clock == Clock::Utc;
        edit(part, name, |line| {
            set(line, when::written(local, self.day) + if is_utc { "Z" } else { "" });
            put_parameter(line, "TZID", zone);
            put_parameter(line, "VALUE", if self.day { "DATE" } else { "" });
        });
    }
}

fn alike(zone: &Zone, from: i64, zones: &Zones) -> Clock {
    // The sign of an `Etc/GMT` name is the opposite of its UTC offset.
    let fixed = format!("Etc/GMT{:+}", (from - zone.local(from)) / 3600);
    let is_alike = |other: &Zone| {
        let mut weeks = (0..53).map(|week| from + week * 7 * DAY);
        other.is_of_database() && weeks.all(|at| other.local(at) == zone.local(at))
    };
    let names = [zones.home().name()].into_iter().chain(USUAL).chain([fixed.as_str()]);
    let found = names.filter_map(|name| zones.named(name)).find(|other| is_alike(other));
    found.map_or(Clock::Utc, Clock::Zone)
}

pub(super) fn read(item: Component<'_>, reader: &Reader<'_>, record: &mut Value) {
    let Some((start, length)) = placed(item, reader) else { return };
    let told = Told::like(&start, reader.zones);
    let time = |when: &When| written_time(told.local(when, reader.zones));
    if item.is("VTODO") {
        say(record, "start", reader.time(item, "DTSTART").as_ref().map(time));
        say(record, "due", reader.time(item, "DUE").as_ref().map(time));
    } else {
        say(record, "start", time(&start));
        say(record, "duration", written_length(length));
    }
    say(record, "timeZone", told.zone());
    say(record, "showWithoutTime", told.day.then_some(true));
}

pub(super) fn write(
    part: &mut IcalCst<'_>,
    (old, new): (&Value, &Value),
    zones: &Zones,
) -> Result<(), Unfit> {
    let is_task = Component(part).is("VTODO");
    let names = ["start", "timeZone", "showWithoutTime", if is_task { "due" } else { "duration" }];
    if names.iter().all(|name| old[*name] == new[*name]) {
        return Ok(());
    }
    let (told, start) = (Told::of(new, zones)?, about("start", local(&new["start"]))?);
    let zone = match (
        &told.clock,
        Component(part).first("DTSTART").and_then(|line| line.parameter("TZID")),
    ) {
        // An unchanged zone keeps the TZID that the client gave it.
        (Clock::Zone(_), Some(name)) if old["timeZone"] == new["timeZone"] => name.into_owned(),
        (Clock::Zone(zone), _) => zone.title(),
        _ => String::new(),
    };
    told.put(part, "DTSTART", start, &zone);
    if is_task {
        let due = about("due", local(&new["due"]))?;
        if due.is_some() && due < start {
            return about("due", Err("lies before the start"));
        }
        if due.is_some() || start.is_none() {
            part.drop("DURATION");
        }
        told.put(part, "DUE", due, &zone);
        return Ok(());
    }
    let start = about("start", start.ok_or("is missing"))?;
    let length = about("duration", length(&new["duration"]))?;
    let (clock, has_length) = (&told.clock, Component(part).first("DURATION").is_some());
    let length = match told.day {
        true => Length { days: (length.days + length.seconds / DAY).max(1), seconds: 0 },
        false => length,
    };
    let moment = length.after(start, clock.moment(start, zones), clock, zones);
    let end = if told.day { start + length.days * DAY } else { clock.local(moment, zones) };
    // DTEND cannot express nominal days, or the second occurrence of an ambiguous local time.
    let is_told = told.day || length.days == 0 && clock.moment(end, zones) == moment;
    let has_end = is_told && !has_length && length != Length { days: 0, seconds: 0 };
    told.put(part, "DTEND", has_end.then_some(end), &zone);
    put(part, "DURATION", &if has_end { String::new() } else { written_length(length) });
    if !told.day && Component(part).says("X-MICROSOFT-CDO-ALLDAYEVENT", "TRUE") {
        part.put("X-MICROSOFT-CDO-ALLDAYEVENT", "FALSE");
    }
    Ok(())
}

fn length(value: &Value) -> Fit<Length> {
    let found = if value.is_null() { Some((0, 0)) } else { when::duration(text(value)?) };
    let found = found.filter(|(days, seconds)| *days >= 0 && *seconds >= 0);
    found.map(|(days, seconds)| Length { days, seconds }).ok_or("needs a duration such as PT1H")
}

/// Derives `start` and `duration` from `utcStart` and `utcEnd`, if the record has them.
pub fn from_utc(record: &mut Value, zones: &Zones) -> Result<(), Unfit> {
    if !record["utcStart"].is_null() {
        let start = about("utcStart", moment(&record["utcStart"]))?;
        if record["timeZone"].is_null() && record["showWithoutTime"] != true {
            record["timeZone"] = json!(zones.home_name().unwrap_or_else(|| UTC.to_owned()));
        }
        record["start"] = json!(written_time(Told::of(record, zones)?.clock.local(start, zones)));
    }
    if !record["utcEnd"].is_null() {
        let (told, end) = (Told::of(record, zones)?, about("utcEnd", moment(&record["utcEnd"]))?);
        let start = about("start", local(&record["start"]).and_then(|at| at.ok_or("is missing")))?;
        let seconds = end - told.clock.moment(start, zones);
        about("utcEnd", (seconds >= 0).then_some(()).ok_or("lies before the start"))?;
        record["duration"] = json!(written_length(match told.day {
            true => Length { days: (seconds + DAY / 2) / DAY, seconds: 0 },
            false => Length { days: 0, seconds },
        }));
    }
    Ok(())
}
