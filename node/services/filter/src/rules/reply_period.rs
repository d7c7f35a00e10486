//! The period of the out-of-office reply.
//!
//! Each end is stored as a day and as an exact time. API clients may know only the days. A stored day
//! without a time comes from an earlier release, and is in UTC.

use jiff::{Timestamp, tz::TimeZone};
use posthouse_mime::{Date, utc};

use super::OutOfOffice;

const SECONDS_PER_DAY: i64 = 24 * 3600;

impl OutOfOffice {
    /// Returns the start and the exclusive end of the period, in seconds since the Unix epoch.
    pub fn period(&self) -> (Option<i64>, Option<i64>) {
        (self.start().ok().flatten(), self.end().ok().flatten())
    }

    /// Returns the [period](Self::period) in RFC 3339 format. An open end is an empty string.
    pub fn formatted_period(&self) -> [String; 2] {
        let (start, end) = self.period();
        [start, end].map(|at| at.and_then(format_time).unwrap_or_default())
    }

    /// Sets the start and the exclusive end. An unchanged time keeps its stored form, so that a
    /// client that returns its settings causes no write.
    pub fn set_period(&mut self, start: Option<i64>, end: Option<i64>) {
        if self.start() != Ok(start) {
            self.set_start(start);
        }
        if self.end() != Ok(end) {
            self.set_end(end);
        }
    }

    /// Makes the days and the times agree in a reply that replaces `stored`. A given time determines
    /// its day. If a time is omitted, the stored one is kept as long as its day is unchanged. Otherwise
    /// the day is a whole day in `zone`.
    pub fn reconcile_period(&mut self, stored: &Self, zone: &TimeZone) -> Result<(), String> {
        if self.starts_at.is_some() {
            self.set_start(self.start()?);
        } else if self.from == stored.from {
            self.starts_at.clone_from(&stored.starts_at);
        } else {
            self.starts_at = self.start()?.and_then(|midnight| in_zone(midnight, zone));
        }
        if self.ends_at.is_some() {
            self.set_end(self.end()?);
        } else if self.until == stored.until {
            self.ends_at.clone_from(&stored.ends_at);
        } else {
            self.ends_at = self.end()?.and_then(|midnight| in_zone(midnight, zone));
        }
        Ok(())
    }

    pub(super) fn has_empty_period(&self) -> bool {
        matches!(self.period(), (Some(start), Some(end)) if start >= end)
    }

    /// Returns the Sieve tests that are all true during the period. A generated script runs in
    /// UTC, so the times can be compared as strings.
    pub(super) fn period_tests(&self) -> Result<Vec<String>, String> {
        if self.has_empty_period() {
            return Err("the out-of-office reply must start before it ends".to_owned());
        }
        let test = |(relation, at): (&str, Option<i64>)| {
            let time = format_time(at?)?;
            Some(format!("currentdate :value \"{relation}\" \"iso8601\" \"{time}\""))
        };
        Ok([("ge", self.start()?), ("lt", self.end()?)].into_iter().filter_map(test).collect())
    }

    fn start(&self) -> Result<Option<i64>, String> {
        match &self.starts_at {
            Some(time) => parse_time(time),
            None => parse_day(&self.from),
        }
    }

    fn end(&self) -> Result<Option<i64>, String> {
        match &self.ends_at {
            Some(time) => parse_time(time),
            None => Ok(parse_day(&self.until)?.map(|at| at + SECONDS_PER_DAY)),
        }
    }

    fn set_start(&mut self, start: Option<i64>) {
        self.from = format_day(start);
        self.starts_at = start.and_then(format_time);
    }

    fn set_end(&mut self, end: Option<i64>) {
        self.until = format_day(end.map(|at| at.saturating_sub(1)));
        self.ends_at = end.and_then(format_time);
    }
}

/// Returns the start of a day in UTC, or `None` for a blank text.
fn parse_day(text: &str) -> Result<Option<i64>, String> {
    match text.trim() {
        "" => Ok(None),
        day => utc::parse_date(day)
            .map(|day| Some(utc::unix_seconds(day)))
            .ok_or_else(|| format!("{text:?} is not a valid date; use the format 2026-12-24")),
    }
}

/// Returns the time at which the clocks of `zone` show what `time` is in UTC.
fn in_zone(time: i64, zone: &TimeZone) -> Option<String> {
    let local = TimeZone::UTC.to_datetime(Timestamp::from_second(time).ok()?);
    format_time(zone.to_timestamp(local).ok()?.as_second())
}

fn parse_time(text: &str) -> Result<Option<i64>, String> {
    match text.trim() {
        "" => Ok(None),
        time => Date::parse_rfc3339(time).map(|time| Some(time.seconds())).ok_or_else(|| {
            format!("{text:?} is not a valid time; use the format 2026-12-24T08:00:00+01:00")
        }),
    }
}

fn format_day(at: Option<i64>) -> String {
    at.and_then(|at| utc::format(at, "%F")).unwrap_or_default()
}

/// Returns `None` after the year 9999, so a last day of 9999-12-31 is an open end.
fn format_time(at: i64) -> Option<String> {
    utc::format(at, "%FT%TZ")
}
