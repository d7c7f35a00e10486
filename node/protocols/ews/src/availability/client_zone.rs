//! The time zone in which GetUserAvailability reads and writes times.

use jiff::{
    Timestamp,
    civil::{Date, Time},
};
use posthouse_exchange::{
    recurrence::LAST_WEEK,
    time_zone::{DaylightSaving, TimeZoneRule, YearlyTransition},
};

use crate::{
    calendar::{Zone, header_zone, recurrence::parse_weekday},
    error::{Error, Result},
    session::Session,
    xml::{Element, ElementExt, format_time},
};

const INVALID: Error = Error::of("ErrorTimeZone", "The time zone is not valid.");

pub(super) struct ClientZone(Zone);

impl ClientZone {
    /// Reads the request's `TimeZone`, or else the header's `TimeZoneContext`. The default is UTC.
    pub(super) fn parse(session: &Session, request: &Element) -> Result<Self> {
        Ok(Self(match request.child_named("TimeZone") {
            Some(zone) => Zone::Custom(parse_rule(zone).ok_or(INVALID)?),
            None => header_zone(session)?.unwrap_or(Zone::Custom(TimeZoneRule::utc())),
        }))
    }

    /// Reads a time, which is local unless it has an offset.
    pub(super) fn time(&self, element: &Element) -> Result<i64> {
        let time = element.time_value()?;
        Ok(if element.value::<Timestamp>().is_ok() { time } else { self.0.to_utc(time) })
    }

    /// Formats an instant as a local time without an offset, which the EWS Managed API requires.
    pub(super) fn format(&self, instant: i64) -> String {
        format_time(self.0.to_local(instant)).replace('Z', "")
    }
}

/// Reads a `SerializableTimeZone`.
fn parse_rule(zone: &Element) -> Option<TimeZoneRule> {
    let (standard, summer) = (zone.child_named("StandardTime"), zone.child_named("DaylightTime"));
    let (bias, standard_bias, summer_bias) = (bias(Some(zone))?, bias(standard)?, bias(summer)?);
    // A zone without daylight saving time has equal biases, or transitions in the month 0.
    let has_month = |half: &&Element| half.text_of("Month").is_some_and(|month| month != "0");
    let daylight = match summer.filter(has_month).zip(standard.filter(has_month)) {
        Some((start, end)) if summer_bias != standard_bias => Some(DaylightSaving {
            bias: summer_bias - standard_bias,
            start: parse_transition(start)?,
            end: parse_transition(end)?,
        }),
        _ => None,
    };
    Some(TimeZoneRule { name: String::new(), bias: bias + standard_bias, daylight })
}

pub(super) fn bias(parent: Option<&Element>) -> Option<i32> {
    let Some(text) = parent.and_then(|parent| parent.text_of("Bias")) else { return Some(0) };
    text.parse().ok().filter(|minutes| (-24 * 60..=24 * 60).contains(minutes))
}

fn parse_transition(half: &Element) -> Option<YearlyTransition> {
    let number = |name| half.text_of(name)?.parse::<i8>().ok();
    let (month, day) = (number("Month")?, number("DayOrder")?);
    let time = half.text_of("Time")?.parse::<Time>().ok()?.duration_since(Time::MIN).as_secs();
    // With a year, `DayOrder` is a day of the month.
    if let Some(year) = half.text_of("Year").and_then(|year| year.parse().ok()).filter(|y| *y > 0) {
        let weekday = Date::new(year, month, day).ok()?.weekday();
        return Some(YearlyTransition { month, week: (day + 6) / 7, weekday, time });
    }
    let weekday = parse_weekday(&half.text_of("DayOfWeek")?)?;
    let is_valid = (1..=12).contains(&month) && (1..=LAST_WEEK).contains(&day);
    is_valid.then_some(YearlyTransition { month, week: day, weekday, time })
}
