//! Reads the times of a calendar item in the zones that the request states.

use jiff::{Timestamp, civil::DateTime};
use posthouse_exchange::{
    appointment::{Context, Event, Times},
    recurrence::{DAY, date_of, midnight},
};

use crate::{
    edit::Edit,
    error::{ParseError, Result},
    time_zones::Zone,
    xml::{Element, ElementExt, parse_time},
};

const HOUR: i64 = 3600;
/// The length of a new item without an end.
const DEFAULT_LENGTH: i64 = 30 * 60;

/// The zones of a request.
#[derive(Clone)]
pub struct RequestZones {
    /// The zone that the client gives the item.
    pub start: Option<Zone>,
    end: Option<Zone>,
    header: Option<Zone>,
    calendar: Zone,
}

/// A time that a client has sent.
#[derive(Clone, Copy)]
struct SentTime {
    instant: i64,
    /// The time without its offset.
    written: i64,
}

impl SentTime {
    /// Without an offset the time is in `zone`, or else in UTC.
    fn parse(element: &Element, zone: Option<&Zone>) -> Result<Self> {
        let text = element.text();
        let civil = text.trim().trim_end_matches('Z').parse::<DateTime>().ok();
        let written = civil.and_then(|one| parse_time(&one.to_string()));
        let written = written.ok_or_else(|| element.invalid())?;
        let stated = text.trim().parse().ok().map(Timestamp::as_second);
        let instant = stated.or(zone.map(|zone| zone.to_utc(written))).unwrap_or(written);
        Ok(Self { instant, written })
    }

    /// Returns the date if the time is a midnight, either as it is written or in `zone`.
    fn date(self, zone: &Zone) -> Option<i64> {
        [self.written, zone.to_local(self.instant)].into_iter().find(|time| time % DAY == 0)
    }
}

impl RequestZones {
    /// `exact` is an IANA zone that replaces the item's Windows zone if both have the same rules.
    pub fn read(
        edit: &Edit<'_>,
        exact: Option<Zone>,
        header: Option<Zone>,
        context: Context<'_>,
    ) -> Result<Self> {
        let parse = |element| Zone::parse(element, context.zones);
        let start = edit.value("StartTimeZone").or(edit.value("MeetingTimeZone"));
        let start = match (start.map(parse).transpose()?, exact) {
            (Some(stated), Some(Zone::Known(exact)))
                if stated.rule(context.now).fits(exact.default_zone(), context.now) =>
            {
                Some(Zone::Known(exact))
            }
            (stated, exact) => stated.or(exact),
        };
        let end = edit.value("EndTimeZone").map(parse).transpose()?;
        Ok(Self { start, end, header, calendar: Zone::Known(context.zones.clone()) })
    }

    /// Returns the zones for a change of an event, whose days may be in a zone of their own.
    pub fn for_event(&self, event: &Event<'_>) -> Self {
        let calendar = event.day_zone().map_or_else(|| self.calendar.clone(), Zone::Known);
        Self { calendar, ..self.clone() }
    }

    /// Returns the IANA name of the item's zone, if a client without a `TimeZoneContext` would
    /// otherwise read an all-day item at other times than it has written.
    pub fn new_day_zone(&self, times: Times) -> Option<String> {
        let Some(zone @ Zone::Known(zones)) = &self.start else { return None };
        let differs = zone.instants(times) != self.calendar.instants(times);
        (differs && self.header.is_none()).then(|| zones.default_zone().display_name())
    }

    /// Returns the zones with that of the header as the item's own. The EWS Managed API states it
    /// when it creates an item, but not when it reads one.
    pub fn for_new_item(&self) -> Self {
        Self { start: self.stated().cloned(), header: None, ..self.clone() }
    }

    /// Returns the item's zone, or else that of the header.
    pub fn stated(&self) -> Option<&Zone> {
        self.start.as_ref().or(self.header.as_ref())
    }

    pub fn stated_or_calendar(&self) -> &Zone {
        self.stated().unwrap_or(&self.calendar)
    }

    /// Returns the times after an edit. `old` is `None` for a new item.
    pub fn times(&self, edit: &Edit<'_>, old: Option<Times>) -> Result<Times> {
        let zone = self.stated_or_calendar();
        let sent = |name, zone| edit.value(name).map(|one| SentTime::parse(one, zone)).transpose();
        let start = sent("Start", self.stated())?;
        let end = sent("End", self.end.as_ref().or(self.stated()))?;
        let is_all_day = edit.value("IsAllDayEvent").map(Element::bool_value).transpose()?;
        let is_all_day = is_all_day.unwrap_or(old.is_some_and(|old| old.is_all_day));
        if let Some(old) = old.filter(|old| old.is_all_day == is_all_day)
            && start.or(end).is_none()
        {
            return Ok(old);
        }
        let kept = |instant| SentTime { instant, written: zone.to_local(instant) };
        let (old_start, old_end) = old.map(|old| zone.instants(old)).unzip();
        let start = start.or(old_start.map(kept));
        let start = start.ok_or(ParseError::invalid_request("A calendar item needs a start."))?;
        let end = end.unwrap_or_else(|| kept(old_end.unwrap_or(start.instant + DEFAULT_LENGTH)));
        let times = match is_all_day {
            true => dates(start, end, zone),
            false => Times { start: start.instant, end: end.instant, is_all_day },
        };
        (times.start <= times.end).then_some(times).ok_or(ParseError::of(
            "ErrorCalendarEndDateIsEarlierThanStartDate",
            "The item ends before it starts.",
        ))
    }
}

/// Converts the times of an all-day item to dates.
fn dates(start: SentTime, end: SentTime, zone: &Zone) -> Times {
    // Times that are whole days apart, give or take a change of the clocks, are midnights of a zone
    // that the client has not stated. Nearly all zones lie between UTC-10 and UTC+13.
    let length = end.instant - start.instant;
    let is_whole = length >= DAY - HOUR && (length + HOUR) % DAY <= 2 * HOUR;
    let date = |time: SentTime, rounding: i64| {
        let within = match is_whole {
            true => time.instant + 13 * HOUR,
            false => zone.to_local(time.instant) + rounding,
        };
        time.date(zone).unwrap_or(midnight(date_of(within)))
    };
    Times { start: date(start, 0), end: date(end, DAY - 1), is_all_day: true }
}
