//! Decides when another server is polled. Collection and ETRN polling share these rules.

use std::time::Duration;

use jiff::{civil::Time, tz::TimeZone};
use posthouse_cluster::Timestamp;
use posthouse_directory::Directory;

use crate::{CollectionSettings, InvalidSetting, validate::require};

/// An interval or a time of day, optionally limited to a named schedule.
#[derive(Clone, Copy, Debug)]
pub struct PollSchedule<'a> {
    /// The interval in minutes.
    pub every: u32,
    /// The local time of day as `HH:MM`, or empty to use the interval.
    pub at: &'a str,
    /// The name of a schedule, or empty for always.
    pub during: &'a str,
}

impl<'a> From<&'a CollectionSettings> for PollSchedule<'a> {
    fn from(settings: &'a CollectionSettings) -> Self {
        Self { every: settings.every, at: &settings.at, during: &settings.during }
    }
}

impl PollSchedule<'_> {
    pub fn validate(&self, directory: &Directory) -> Result<(), InvalidSetting> {
        require((1..=24 * 60).contains(&self.every), "every", "between 1 and 1440 minutes")?;
        let is_time = self.at.is_empty() || self.time_of_day().is_some();
        require(is_time, "at", "enter a time of day such as 06:30")?;
        let exists =
            self.during.is_empty() || matches!(directory.time_range(self.during), Ok(Some(_)));
        require(exists, "during", format!("there is no schedule named {}", self.during))
    }

    /// Returns whether the named schedule allows polling now.
    pub fn is_open(&self, directory: &Directory, now: Timestamp) -> bool {
        self.during.is_empty() || directory.time_range_contains(self.during, now) == Some(true)
    }

    /// Returns when the time of day was last reached, or `None` if the interval applies.
    pub fn latest_daily_start(&self, now: Timestamp, zone: TimeZone) -> Option<Timestamp> {
        let time = self.time_of_day()?;
        let now = jiff::Timestamp::from_millisecond(i64::try_from(now.0).ok()?).ok()?;
        let today = zone.to_datetime(now).date();
        let days = [today, today.yesterday().ok()?].into_iter();
        let mut starts = days.filter_map(|day| zone.to_timestamp(day.to_datetime(time)).ok());
        u64::try_from(starts.find(|start| *start <= now)?.as_millisecond()).ok().map(Timestamp)
    }

    /// Returns whether a run is due, given the start of the last one. A missed run is made up once.
    pub(crate) fn is_due(&self, last: Timestamp, now: Timestamp, zone: TimeZone) -> bool {
        // A run that is dated in the future must not suspend collection until then.
        let interval = Duration::from_secs(u64::from(self.every) * 60);
        last.since(now) >= interval
            || match self.latest_daily_start(now, zone) {
                Some(start) => last < start,
                None => now.since(last) >= interval,
            }
    }

    fn time_of_day(&self) -> Option<Time> {
        let (hour, minute) = self.at.split_once(':').filter(|(_, minute)| minute.len() == 2)?;
        Time::new(hour.parse().ok()?, minute.parse().ok()?, 0, 0).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_due(at: &str, last: &str, now: &str) -> bool {
        let time = |text: &str| {
            let time: jiff::Timestamp = format!("2027-{text}:00Z").parse().unwrap();
            Timestamp(time.as_millisecond() as u64)
        };
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        PollSchedule { every: 5, at, during: "" }.is_due(time(last), time(now), zone)
    }

    #[test]
    fn run_is_due_after_the_interval_or_once_a_day_at_the_local_time() {
        for (at, last, now, expected) in [
            ("", "01-10T08:00", "01-10T08:04", false),
            ("", "01-10T08:00", "01-10T08:05", true),
            ("", "12-10T08:00", "01-10T08:00", true),
            ("06:30", "01-09T05:30", "01-10T05:29", false),
            ("06:30", "01-09T05:30", "01-10T05:30", true),
            ("06:30", "01-10T05:30", "01-10T23:30", false),
            ("06:30", "01-05T05:30", "01-10T02:00", true),
            // The clocks skip 02:30 on the first date and repeat it on the second.
            ("02:30", "03-27T01:30", "03-28T01:30", true),
            ("02:30", "10-31T00:30", "10-31T01:31", false),
        ] {
            assert_eq!(is_due(at, last, now), expected, "{at} {last} {now}");
        }
    }
}
