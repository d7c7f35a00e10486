//! The hours of the week in which a user works.

mod vavailability;

use serde::{Deserialize, Serialize};

use crate::{
    date_time::DAY,
    filter::TimeRange,
    free_busy::{self, BusyPeriod, BusyType},
    time_zone::TimeZones,
};

pub const MINUTES_PER_DAY: u16 = 24 * 60;
/// Four periods for each day of the week.
const MAX_PERIODS: usize = 28;

/// The reason why working hours cannot be stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidHoursError {
    #[error("Working hours need one time zone with an IANA name.")]
    TimeZone,
    #[error("Working hours need 1 to {MAX_PERIODS} periods.")]
    PeriodCount,
    #[error("Each working period needs a day, and must end after it starts and by midnight.")]
    Period,
    #[error("Working hours must be one VAVAILABILITY that repeats every week without an end.")]
    NotWeekly,
}

/// A day of the week. It is serialised as in JSCalendar.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Weekday {
    #[serde(rename = "mo")]
    Monday,
    #[serde(rename = "tu")]
    Tuesday,
    #[serde(rename = "we")]
    Wednesday,
    #[serde(rename = "th")]
    Thursday,
    #[serde(rename = "fr")]
    Friday,
    #[serde(rename = "sa")]
    Saturday,
    #[serde(rename = "su")]
    Sunday,
}

impl Weekday {
    pub const ALL: [Self; 7] = [
        Self::Monday,
        Self::Tuesday,
        Self::Wednesday,
        Self::Thursday,
        Self::Friday,
        Self::Saturday,
        Self::Sunday,
    ];

    pub const fn english_name(self) -> &'static str {
        match self {
            Self::Monday => "Monday",
            Self::Tuesday => "Tuesday",
            Self::Wednesday => "Wednesday",
            Self::Thursday => "Thursday",
            Self::Friday => "Friday",
            Self::Saturday => "Saturday",
            Self::Sunday => "Sunday",
        }
    }

    fn after(self, days: i64) -> Self {
        let index = usize::try_from((self as i64 + days).rem_euclid(7)).unwrap_or(0);
        Self::ALL.get(index).copied().unwrap_or(self)
    }

    /// Returns the weekday of a day that is counted from 1970-01-01.
    fn of_day(day: i64) -> Self {
        Self::Thursday.after(day)
    }
}

/// The same hours on one or more days of the week.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkingPeriod {
    pub days: Vec<Weekday>,
    /// The start in minutes since local midnight.
    pub start: u16,
    /// The exclusive end, at most [`MINUTES_PER_DAY`].
    pub end: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkingHours {
    /// An IANA name.
    pub time_zone: String,
    pub periods: Vec<WorkingPeriod>,
}

impl WorkingHours {
    /// Validates the hours, and sorts the days of each period.
    pub fn validated(mut self, zones: &TimeZones) -> Result<Self, InvalidHoursError> {
        let zone = zones.by_name(&self.time_zone).filter(|zone| zone.is_iana());
        self.time_zone = zone.ok_or(InvalidHoursError::TimeZone)?.display_name();
        if !(1..=MAX_PERIODS).contains(&self.periods.len()) {
            return Err(InvalidHoursError::PeriodCount);
        }
        for period in &mut self.periods {
            period.days.sort();
            period.days.dedup();
            if period.days.is_empty() || period.start >= period.end || period.end > MINUTES_PER_DAY
            {
                return Err(InvalidHoursError::Period);
            }
        }
        Ok(self)
    }

    /// Returns the shortest period that covers all others, for clients that know only one.
    pub fn enclosing_period(&self) -> WorkingPeriod {
        let is_worked = |day: &Weekday| self.periods.iter().any(|one| one.days.contains(day));
        WorkingPeriod {
            days: Weekday::ALL.into_iter().filter(is_worked).collect(),
            start: self.periods.iter().map(|one| one.start).min().unwrap_or(0),
            end: self.periods.iter().map(|one| one.end).max().unwrap_or(MINUTES_PER_DAY),
        }
    }

    /// Returns the working time on the days that `span` touches.
    fn working_time(&self, span: TimeRange, zones: &TimeZones) -> Option<Vec<TimeRange>> {
        let zone = zones.by_name(&self.time_zone)?;
        let day_of = |instant| zone.to_local(instant).div_euclid(DAY);
        let mut all = Vec::new();
        for day in day_of(span.from)..=day_of(span.to) {
            let instant = |minute: u16| zone.to_utc(day * DAY + i64::from(minute) * 60);
            let periods =
                self.periods.iter().filter(|one| one.days.contains(&Weekday::of_day(day)));
            all.extend(
                periods.map(|one| TimeRange { from: instant(one.start), to: instant(one.end) }),
            );
        }
        Some(all)
    }

    /// Adds the time outside the working hours to the busy periods of `span`, as unavailable.
    /// A confirmed event in that time remains busy.
    pub fn apply_to(
        &self,
        mut busy: Vec<BusyPeriod>,
        span: TimeRange,
        zones: &TimeZones,
    ) -> Vec<BusyPeriod> {
        let Some(mut covered) = self.working_time(span, zones) else { return busy };
        // A tentative event must not make the time look more available than it is without it.
        let firm = busy.iter().filter(|one| one.kind != BusyType::Tentative);
        covered.extend(firm.map(|one| TimeRange { from: one.from, to: one.to }));
        covered.push(TimeRange { from: span.to, to: span.to });
        covered.sort_by_key(|range| range.from);
        let mut from = span.from;
        for range in covered {
            busy.push(BusyPeriod {
                from,
                to: range.from.min(span.to),
                kind: BusyType::Unavailable,
            });
            from = from.max(range.to);
        }
        free_busy::merge(busy)
    }
}
