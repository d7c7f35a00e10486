//! Birthdays and the dates of tasks, which EWS transfers as times.
//!
//! Most clients send their local midnight in UTC without naming their time zone, and they show a
//! time either in that zone or in UTC.

use jiff::civil::{Date, DateTime};
use posthouse_exchange::recurrence::{DAY, date_of, midnight};
use posthouse_groupware::TimeZones;

use crate::{
    error::Result,
    xml::{Element, ElementExt},
};

/// The time of day in UTC that Exchange gives to birthdays. It has the same date in all zones from
/// UTC-11 to UTC+12.
const NEUTRAL_TIME: i64 = DAY / 2 - 60;
/// The offset of every time zone is a multiple of this.
const QUARTER_HOUR: i64 = 15 * 60;

/// The time zone of the header's `TimeZoneContext`, or else that of the folder.
#[derive(Default)]
pub(super) struct ClientZone {
    zones: TimeZones,
    is_stated: bool,
}

impl ClientZone {
    pub(super) fn new(header: Option<&Element>, folder: &TimeZones) -> Self {
        let definition = header.and_then(|header| header.list("TimeZoneContext").next());
        let stated = definition.and_then(|one| folder.with_default(one.attribute_named("Id")?));
        Self { is_stated: stated.is_some(), zones: stated.unwrap_or_else(|| folder.clone()) }
    }

    /// Returns a time that has this date in UTC, in the client's zone and in most others.
    pub(super) fn neutral_time(&self, date: Date) -> i64 {
        let last_minute = self.zones.default_zone().to_utc(midnight(date) + DAY - 60);
        last_minute.min(midnight(date) + NEUTRAL_TIME)
    }

    /// Returns the start of a day if the client has stated its zone, as Exchange does for tasks.
    pub(super) fn task_time(&self, date: Date) -> i64 {
        match self.is_stated {
            true => self.zones.default_zone().to_utc(midnight(date)),
            false => self.neutral_time(date),
        }
    }

    /// Reads a time. One without an offset is in the stated zone, or else in UTC.
    pub(super) fn parse_time(&self, element: &Element) -> Result<i64> {
        let time = element.time_value()?;
        let is_local = self.is_stated && element.value::<jiff::Timestamp>().is_err();
        Ok(if is_local { self.zones.default_zone().to_utc(time) } else { time })
    }

    /// Returns the date that a client means by a time.
    pub(super) fn parse_date(&self, element: &Element) -> Result<Date> {
        let is_neutral =
            element.time_value().is_ok_and(|time| time.rem_euclid(DAY) == NEUTRAL_TIME);
        // A time in local notation shows its date. The parser refuses one that ends with `Z`.
        let is_local = !is_neutral && !element.text().trim().ends_with("+00:00");
        if let Some(written) = element.value::<DateTime>().ok().filter(|_| is_local) {
            return Ok(written.date());
        }
        let time = element.time_value()?;
        let local = self.zones.default_zone().to_local(time);
        Ok(date_of(if is_neutral || time.rem_euclid(DAY) == 0 {
            time
        } else if self.is_stated || local % (DAY / 2) == 0 || time % QUARTER_HOUR != 0 {
            local
        } else {
            // This is taken for midnight in an unknown zone, which in the east is the evening before.
            time + DAY / 2 - 1
        }))
    }
}
