//! The schedule of a backup plan.

use jiff::{
    civil::{DateTime, Time},
    tz::TimeZone,
};
use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// When a plan runs, in the node's time zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupSchedule {
    /// The days of the week, from 1 (Monday) to 7 (Sunday).
    pub weekdays: Vec<u8>,
    /// The time of day, such as `01:00`.
    pub time: String,
}

impl Default for BackupSchedule {
    fn default() -> Self {
        Self { weekdays: (1..=7).collect(), time: "01:00".into() }
    }
}

/// Converts a timestamp to the local date and time.
pub(crate) fn local_time(at: Timestamp, zone: &TimeZone) -> Option<DateTime> {
    let at = jiff::Timestamp::from_millisecond(i64::try_from(at.0).ok()?).ok()?;
    Some(zone.to_datetime(at))
}

impl BackupSchedule {
    fn time(&self) -> Option<Time> {
        let (hour, minute) = self.time.split_once(':')?;
        Time::new(hour.parse().ok()?, minute.parse().ok()?, 0, 0).ok()
    }

    /// Returns the validation error, if any.
    pub(crate) fn problem(&self) -> Option<&'static str> {
        if self.time().is_none() {
            return Some("the time must have the form 01:00 or 23:30");
        }
        let are_days = self.weekdays.iter().all(|day| (1..=7).contains(day));
        (!are_days || !(1..=7).contains(&self.weekdays.len()))
            .then_some("specify one to seven weekdays, from 1 for Monday to 7 for Sunday")
    }

    /// Returns the first scheduled time after `after`. A time that daylight saving skips is moved
    /// an hour later, and a repeated time counts once.
    pub(crate) fn next(&self, after: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
        let (time, today) = (self.time()?, local_time(after, zone)?.date());
        std::iter::successors(Some(today), |day| day.tomorrow().ok())
            .take(8)
            .filter(|day| self.weekdays.contains(&(day.weekday().to_monday_one_offset() as u8)))
            .filter_map(|day| zone.to_timestamp(DateTime::from_parts(day, time)).ok())
            .filter_map(|at| u64::try_from(at.as_millisecond()).ok().map(Timestamp))
            .find(|at| *at > after)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scheduled_day_runs_once_across_dst_changes() {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let at = |text: &str| {
            Timestamp(text.parse::<jiff::Timestamp>().unwrap().as_millisecond() as u64)
        };
        let sundays = BackupSchedule { weekdays: vec![7], time: "02:30".into() };
        for (after, next) in [
            ("2026-03-22T01:29:59Z", "2026-03-22T01:30:00Z"),
            ("2026-03-22T01:30:00Z", "2026-03-29T01:30:00Z"),
            ("2026-03-29T01:30:00Z", "2026-04-05T00:30:00Z"),
            ("2026-10-25T00:30:00Z", "2026-11-01T01:30:00Z"),
        ] {
            assert_eq!(sundays.next(at(after), &zone), Some(at(next)), "{after}");
        }
        assert_eq!(BackupSchedule::default().problem(), None);
        for (weekdays, time) in [(vec![], "01:00"), (vec![8], "01:00"), (vec![1], "24:00")] {
            assert!(BackupSchedule { weekdays, time: time.into() }.problem().is_some());
        }
    }
}
