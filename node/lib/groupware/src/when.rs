//! Parses and formats iCalendar dates, times and durations.

use std::{cell::RefCell, collections::HashMap, sync::Arc};

use ical::recur::IcalRecurDateTime;

use crate::{
    calendar::Calendar,
    lines::{Component, Property},
    zones::{Zone, Zones},
};

/// The maximum number of VTIMEZONE definitions that are read from one object. Times in further
/// custom zones are treated as floating.
const MAX_ZONES: usize = 100;
/// The number of seconds in a day.
pub(crate) const DAY: i64 = 86_400;

/// The frame of reference of a local time.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Clock {
    /// The viewer's time zone, which applies to dates and floating times.
    Any,
    Utc,
    Zone(Arc<Zone>),
}

/// A DATE or DATE-TIME value as written.
#[derive(Clone, Debug)]
pub(crate) struct When {
    /// The wall-clock time, in local seconds since 1970.
    pub(crate) local: i64,
    /// Whether the value is a DATE.
    pub(crate) day: bool,
    pub(crate) clock: Clock,
}

impl Clock {
    /// Converts a local time to seconds since the Unix epoch.
    pub(crate) fn moment(&self, local: i64, zones: &Zones) -> i64 {
        match self {
            Self::Any => zones.home().moment(local),
            Self::Utc => local,
            Self::Zone(zone) => zone.moment(local),
        }
    }

    /// Converts seconds since the Unix epoch to a local time.
    pub(crate) fn local(&self, moment: i64, zones: &Zones) -> i64 {
        match self {
            Self::Any => zones.home().local(moment),
            Self::Utc => moment,
            Self::Zone(zone) => zone.local(moment),
        }
    }
}

/// Parses a DATE or DATE-TIME. Returns the local seconds, whether the value is a DATE, and whether
/// it is in UTC.
pub(crate) fn read(text: &str) -> Option<(i64, bool, bool)> {
    let text = text.trim();
    let time = IcalRecurDateTime::parse(text).ok()?;
    Some((time.seconds(), text.len() == 8, text.ends_with(['Z', 'z'])))
}

/// Formats a local time as a DATE or DATE-TIME.
pub(crate) fn written(local: i64, day: bool) -> String {
    let at = IcalRecurDateTime::from_seconds(local.clamp(-62_167_219_200, 253_402_300_799));
    let date = format!("{:04}{:02}{:02}", at.year, at.month, at.day);
    match day {
        true => date,
        false => format!("{date}T{:02}{:02}{:02}", at.hour, at.minute, at.second),
    }
}

/// Formats an instant as a UTC DATE-TIME.
pub(crate) fn utc(moment: i64) -> String {
    written(moment, false) + "Z"
}

/// Parses a duration into nominal days and exact seconds (RFC 5545 §3.3.6).
pub(crate) fn duration(text: &str) -> Option<(i64, i64)> {
    let text = text.trim();
    let (sign, text) = match text.strip_prefix('-') {
        Some(text) => (-1, text),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    let (mut days, mut seconds, mut number) = (0_i64, 0_i64, None::<i64>);
    for letter in text.strip_prefix(['P', 'p'])?.chars() {
        if let Some(digit) = letter.to_digit(10) {
            let so_far = number.unwrap_or(0);
            number = Some(so_far.checked_mul(10)?.checked_add(i64::from(digit))?);
            continue;
        }
        // Amounts are capped at about a million weeks, which no real calendar reaches.
        let amount = number.take().map(|number| number.min(7_000_000 * DAY));
        match (letter.to_ascii_uppercase(), amount) {
            ('T', None) => {}
            ('W', Some(amount)) => days += amount.min(1_000_000) * 7,
            ('D', Some(amount)) => days += amount.min(7_000_000),
            ('H', Some(amount)) => seconds += amount.min(200_000_000) * 3600,
            ('M', Some(amount)) => seconds += amount.min(10_000_000_000) * 60,
            ('S', Some(amount)) => seconds += amount,
            _ => return None,
        }
    }
    number.is_none().then_some((sign * days, sign * seconds))
}

/// Returns the end of a PERIOD value, whose second part is either a time or a duration.
pub(crate) fn end_of(start: &When, end: Option<&str>, zones: &Zones) -> i64 {
    let from = start.clock.moment(start.local, zones);
    let end = end.map(|end| match read(end) {
        Some((local, _, true)) => local,
        Some((local, ..)) => start.clock.moment(local, zones),
        None => duration(end).map_or(from, |(days, seconds)| from + days * DAY + seconds),
    });
    end.unwrap_or(from).max(from)
}

/// Reads the times of one object, and caches the time zones that they refer to.
pub(crate) struct Reader<'c> {
    pub(crate) zones: &'c Zones,
    own: HashMap<String, Component<'c>>,
    named: RefCell<HashMap<String, Clock>>,
}

impl<'c> Reader<'c> {
    pub(crate) fn new(calendar: &'c Calendar<'_>, zones: &'c Zones) -> Self {
        let own = calendar.components().filter(|component| component.is("VTIMEZONE"));
        let own = own.filter_map(|zone| Some((zone.text("TZID")?.trim().to_owned(), zone)));
        Self { zones, own: own.collect(), named: RefCell::default() }
    }

    /// Returns the time base for those values of a property that are not in UTC.
    fn clock(&self, property: Property<'_>) -> Clock {
        let Some(name) = property.parameter("TZID") else { return Clock::Any };
        let name = name.trim();
        if let Some(known) = self.named.borrow().get(name) {
            return known.clone();
        }
        let own = self.own.get(name).filter(|_| self.named.borrow().len() < MAX_ZONES);
        let zone = self.zones.find(name, own.copied());
        let clock = zone.map_or(Clock::Any, Clock::Zone);
        self.named.borrow_mut().insert(name.to_owned(), clock.clone());
        clock
    }

    /// Returns each time of a property. For a PERIOD, the text after the slash is returned too.
    pub(crate) fn times(&self, property: Property<'_>) -> Vec<(When, Option<String>)> {
        let clock = self.clock(property);
        let time = |item: &str| {
            let (item, end) = match item.split_once('/') {
                Some((item, end)) => (item, Some(end.to_owned())),
                None => (item, None),
            };
            let (local, day, utc) = read(item)?;
            // Some clients put `VALUE=DATE` on a DATE-TIME.
            let day = day || property.has("VALUE", "DATE");
            let when = match (day, utc) {
                (true, _) => When { local: local - local.rem_euclid(DAY), day, clock: Clock::Any },
                (false, true) => When { local, day, clock: Clock::Utc },
                (false, false) => When { local, day, clock: clock.clone() },
            };
            Some((when, end))
        };
        property.value().split(',').filter_map(time).collect()
    }

    /// Returns the first time of the first property called `name`.
    pub(crate) fn time(&self, component: Component<'_>, name: &str) -> Option<When> {
        let property = component.first(name)?;
        self.times(property).into_iter().next().map(|(when, _)| when)
    }

    /// Converts a value to seconds since the Unix epoch.
    pub(crate) fn moment(&self, when: &When) -> i64 {
        when.clock.moment(when.local, self.zones)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_as_programs_write_them() {
        for (text, expected) in [
            ("PT1H", Some((0, 3600))),
            ("-PT15M", Some((0, -900))),
            ("P1DT2H", Some((1, 7200))),
            ("P2W", Some((14, 0))),
            ("+P0D", Some((0, 0))),
            ("PT", Some((0, 0))),
            ("P1", None),
            ("1H", None),
            ("", None),
            ("P99999999999999999999D", None),
        ] {
            assert_eq!(duration(text), expected, "{text}");
        }
        assert!(duration("P999999999999999999W").is_some());
    }

    #[test]
    fn times_are_written_as_they_are_read() {
        for text in ["20260329T020000", "16010101T000000", "99991231T235959", "20240229"] {
            let (local, day, _) = read(text).unwrap();
            assert_eq!(written(local, day), text);
        }
        assert_eq!(written(i64::MAX, false), "99991231T235959");
        for text in ["20260230", "2026-01-01", "", "T", "20260101T250000"] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
