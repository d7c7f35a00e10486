//! Parses and formats iCalendar dates, times and durations.

use std::{cell::RefCell, collections::HashMap, sync::Arc};

use ical::recur::IcalRecurDateTime;

use crate::{
    calendar::Calendar,
    content_line::{Component, Property},
    time_zone::{TimeZone, TimeZones},
};

/// The maximum number of VTIMEZONE definitions that are read from one object. Times in further
/// custom zones are treated as floating.
pub(crate) const MAX_CUSTOM_ZONES: usize = 100;
/// The number of seconds in a day.
pub(crate) const DAY: i64 = 86_400;

/// The frame of reference of a local time.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum TimeBase {
    /// The viewer's time zone, which applies to dates and floating times.
    Floating,
    Utc,
    Zone(Arc<TimeZone>),
}

/// A DATE or DATE-TIME value as written.
#[derive(Clone, Debug)]
pub(crate) struct DateTimeValue {
    /// The wall-clock time, in local seconds since 1970.
    pub(crate) local: i64,
    /// Whether the value is a DATE.
    pub(crate) is_date: bool,
    pub(crate) base: TimeBase,
}

impl TimeBase {
    /// Converts a local time to seconds since the Unix epoch.
    pub(crate) fn to_utc(&self, local: i64, zones: &TimeZones) -> i64 {
        match self {
            Self::Floating => zones.default_zone().to_utc(local),
            Self::Utc => local,
            Self::Zone(zone) => zone.to_utc(local),
        }
    }

    /// Converts seconds since the Unix epoch to a local time.
    pub(crate) fn to_local(&self, moment: i64, zones: &TimeZones) -> i64 {
        match self {
            Self::Floating => zones.default_zone().to_local(moment),
            Self::Utc => moment,
            Self::Zone(zone) => zone.to_local(moment),
        }
    }
}

/// Parses a DATE or DATE-TIME. Returns the local seconds, whether the value is a DATE, and whether
/// it is in UTC.
pub(crate) fn parse_date_time(text: &str) -> Option<(i64, bool, bool)> {
    let text = text.trim();
    let time = IcalRecurDateTime::parse(text).ok()?;
    Some((time.seconds(), text.len() == 8, text.ends_with(['Z', 'z'])))
}

/// Formats a local time as a DATE or DATE-TIME.
pub(crate) fn format_date_time(local: i64, is_date: bool) -> String {
    let at = IcalRecurDateTime::from_seconds(local.clamp(-62_167_219_200, 253_402_300_799));
    let date = format!("{:04}{:02}{:02}", at.year, at.month, at.day);
    match is_date {
        true => date,
        false => format!("{date}T{:02}{:02}{:02}", at.hour, at.minute, at.second),
    }
}

/// Formats an instant as a UTC DATE-TIME.
pub(crate) fn format_utc(instant: i64) -> String {
    format_date_time(instant, false) + "Z"
}

/// Parses a duration into nominal days and exact seconds (RFC 5545 §3.3.6).
pub(crate) fn parse_duration(text: &str) -> Option<(i64, i64)> {
    let text = text.trim();
    let (sign, text) = match text.strip_prefix('-') {
        Some(text) => (-1, text),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    let (mut days, mut seconds, mut number) = (0_i64, 0_i64, None::<i64>);
    for ch in text.strip_prefix(['P', 'p'])?.chars() {
        if let Some(digit) = ch.to_digit(10) {
            let so_far = number.unwrap_or(0);
            number = Some(so_far.checked_mul(10)?.checked_add(i64::from(digit))?);
            continue;
        }
        // Amounts are capped at about a million weeks, which no real calendar reaches.
        let amount = number.take().map(|number| number.min(7_000_000 * DAY));
        match (ch.to_ascii_uppercase(), amount) {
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
pub(crate) fn period_end(start: &DateTimeValue, end: Option<&str>, zones: &TimeZones) -> i64 {
    let from = start.base.to_utc(start.local, zones);
    let end = end.map(|end| match parse_date_time(end) {
        Some((local, _, true)) => local,
        Some((local, ..)) => start.base.to_utc(local, zones),
        None => parse_duration(end).map_or(from, |(days, seconds)| from + days * DAY + seconds),
    });
    end.unwrap_or(from).max(from)
}

/// Reads the times of one object, and caches the time zones that they refer to.
pub(crate) struct TimeReader<'c> {
    pub(crate) zones: &'c TimeZones,
    definitions: HashMap<String, Component<'c>>,
    resolved: RefCell<HashMap<String, TimeBase>>,
}

impl<'c> TimeReader<'c> {
    pub(crate) fn new(calendar: &'c Calendar<'_>, zones: &'c TimeZones) -> Self {
        let definitions = calendar.components().filter(|component| component.is("VTIMEZONE"));
        let definitions =
            definitions.filter_map(|zone| Some((zone.text("TZID")?.trim().to_owned(), zone)));
        Self { zones, definitions: definitions.collect(), resolved: RefCell::default() }
    }

    /// Returns the time base that a property's TZID parameter selects. It applies to those values
    /// of the property that are not in UTC.
    fn time_base(&self, property: Property<'_>) -> TimeBase {
        let Some(name) = property.parameter("TZID") else { return TimeBase::Floating };
        let name = name.trim();
        if let Some(known) = self.resolved.borrow().get(name) {
            return known.clone();
        }
        let definitions =
            self.definitions.get(name).filter(|_| self.resolved.borrow().len() < MAX_CUSTOM_ZONES);
        let zone = self.zones.resolve(name, definitions.copied());
        let clock = zone.map_or(TimeBase::Floating, TimeBase::Zone);
        self.resolved.borrow_mut().insert(name.to_owned(), clock.clone());
        clock
    }

    /// Returns each time of a property. For a PERIOD, the text after the slash is returned too.
    pub(crate) fn times(&self, property: Property<'_>) -> Vec<(DateTimeValue, Option<String>)> {
        let clock = self.time_base(property);
        let time = |item: &str| {
            let (item, end) = match item.split_once('/') {
                Some((item, end)) => (item, Some(end.to_owned())),
                None => (item, None),
            };
            let (local, is_date, utc) = parse_date_time(item)?;
            // Some clients put `VALUE=DATE` on a DATE-TIME.
            let is_date = is_date || property.has_parameter("VALUE", "DATE");
            let when = match (is_date, utc) {
                (true, _) => DateTimeValue {
                    local: local - local.rem_euclid(DAY),
                    is_date,
                    base: TimeBase::Floating,
                },
                (false, true) => DateTimeValue { local, is_date, base: TimeBase::Utc },
                (false, false) => DateTimeValue { local, is_date, base: clock.clone() },
            };
            Some((when, end))
        };
        property.value().split(',').filter_map(time).collect()
    }

    /// Returns the first time of the first property called `name`.
    pub(crate) fn time(&self, component: Component<'_>, name: &str) -> Option<DateTimeValue> {
        let property = component.property(name)?;
        self.times(property).into_iter().next().map(|(when, _)| when)
    }

    /// Converts a value to seconds since the Unix epoch.
    pub(crate) fn to_utc(&self, when: &DateTimeValue) -> i64 {
        when.base.to_utc(when.local, self.zones)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_variants_are_parsed() {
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
            assert_eq!(parse_duration(text), expected, "{text}");
        }
        assert!(parse_duration("P999999999999999999W").is_some());
    }

    #[test]
    fn date_times_round_trip() {
        for text in ["20260329T020000", "16010101T000000", "99991231T235959", "20240229"] {
            let (local, day, _) = parse_date_time(text).unwrap();
            assert_eq!(format_date_time(local, day), text);
        }
        assert_eq!(format_date_time(i64::MAX, false), "99991231T235959");
        for text in ["20260230", "2026-01-01", "", "T", "20260101T250000"] {
            assert_eq!(parse_date_time(text), None, "{text}");
        }
    }
}
