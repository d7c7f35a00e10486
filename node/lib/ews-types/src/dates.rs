//! Birthdays and the dates of tasks, which EWS transfers as times.
//!
//! Most clients send their local midnight in UTC without naming their time zone, and they show a
//! time either in that zone or in UTC.

use std::ops::Range;

use jiff::civil::{Date, DateTime};
use posthouse_exchange::recurrence::{DAY, date_of, midnight};
use posthouse_groupware::TimeZones;

use crate::{
    error::Result,
    xml::{Element, ElementExt, format_time},
};

/// The time of day in UTC that Exchange gives to birthdays. It has the same date in all zones from
/// UTC-11 to UTC+12.
const NEUTRAL_TIME: i64 = DAY / 2 - 60;
/// The offset of every time zone is a multiple of this.
const QUARTER_HOUR: i64 = 15 * 60;

/// The times of day at which a task is more likely due than a day begins in another zone.
const WORKING_HOURS: Range<i64> = 8 * 3600..18 * 3600;

/// The time zone of the header's `TimeZoneContext`, or else that of the folder.
#[derive(Default)]
pub struct ClientZone {
    zones: TimeZones,
    is_stated: bool,
}

impl ClientZone {
    pub fn new(header: Option<&Element>, folder: &TimeZones) -> Self {
        let definition = header.and_then(|header| header.list("TimeZoneContext").next());
        let stated = definition.and_then(|one| folder.with_default(one.attribute_named("Id")?));
        Self { is_stated: stated.is_some(), zones: stated.unwrap_or_else(|| folder.clone()) }
    }

    /// Returns a time that has this date in UTC, in the client's zone and in most others.
    pub fn neutral_time(&self, date: Date) -> i64 {
        let last_minute = self.zones.default_zone().to_utc(midnight(date) + DAY - 60);
        last_minute.min(midnight(date) + NEUTRAL_TIME)
    }

    /// Returns the start of a day if the client has stated its zone, as Exchange does for tasks. It
    /// has the zone's offset, because some clients take the date as it is written.
    pub fn task_time(&self, date: Date) -> String {
        if !self.is_stated {
            return format_time(self.neutral_time(date));
        }
        let offset = (midnight(date) - self.zones.default_zone().to_utc(midnight(date))) / 60;
        let sign = if offset < 0 { '-' } else { '+' };
        let offset = format!("{sign}{:02}:{:02}", offset.abs() / 60, offset.abs() % 60);
        format_time(midnight(date)).replace('Z', if offset == "+00:00" { "Z" } else { &offset })
    }

    /// Reads a time. One without an offset is in the stated zone, or else in UTC.
    pub fn parse_time(&self, element: &Element) -> Result<i64> {
        let time = element.time_value()?;
        let is_local = self.is_stated && element.value::<jiff::Timestamp>().is_err();
        Ok(if is_local { self.zones.default_zone().to_utc(time) } else { time })
    }

    /// Returns the date that a client means by a time.
    pub fn parse_date(&self, element: &Element) -> Result<Date> {
        self.parse_day(element, 0..0)
    }

    /// Like [`Self::parse_date`], for a task, which may be due at a time of day.
    pub fn parse_task_date(&self, element: &Element) -> Result<Date> {
        self.parse_day(element, WORKING_HOURS)
    }

    /// A time within `own_hours` of the client's zone has its date in that zone.
    fn parse_day(&self, element: &Element, own_hours: Range<i64>) -> Result<Date> {
        let is_neutral =
            element.time_value().is_ok_and(|time| time.rem_euclid(DAY) == NEUTRAL_TIME);
        // A time in local notation shows its date. The parser refuses one that ends with `Z`.
        let is_local = !is_neutral && !element.text().trim().ends_with("+00:00");
        if let Some(written) = element.value::<DateTime>().ok().filter(|_| is_local) {
            return Ok(written.date());
        }
        let time = element.time_value()?;
        let local = self.zones.default_zone().to_local(time);
        let is_own = self.is_stated || own_hours.contains(&local.rem_euclid(DAY));
        Ok(date_of(if is_neutral || time.rem_euclid(DAY) == 0 {
            time
        } else if is_own || local % (DAY / 2) == 0 || time % QUARTER_HOUR != 0 {
            local
        } else {
            // This is taken for midnight in an unknown zone, which in the east is the evening before.
            time + DAY / 2 - 1
        }))
    }
}
