//! Parses and formats timestamps.

use jiff::{
    Timestamp,
    civil::{Date, DateTime},
    tz::TimeZone,
};
pub use posthouse_api_types::format_utc;

use crate::units::format_duration;

/// Formats the time `at` relative to `now`. Both are in milliseconds since the Unix epoch.
pub(crate) fn format_age(at: u64, now: u64) -> String {
    let distance = format_duration(at.abs_diff(now) / 1000);
    if at > now { format!("in {distance}") } else { format!("{distance} ago") }
}

/// Parses an absolute time. Without an offset, it is in the system's time zone.
pub(crate) fn parse_instant(text: &str) -> Result<Timestamp, &'static str> {
    let local = || text.parse::<DateTime>().ok()?.to_zoned_datetime(TimeZone::system()).ok();
    let at = text.parse::<Timestamp>().ok().or_else(|| Some(local()?.timestamp()));
    at.ok_or("expected a time such as 2026-05-04T14:30 or 2026-05-04T14:30+02:00")
}

/// Returns the time of this machine in milliseconds since the Unix epoch.
pub(crate) fn now() -> u64 {
    u64::try_from(Timestamp::now().as_millisecond()).unwrap_or(0)
}

/// Formats a time, followed by its distance from now.
pub(crate) fn format_with_age(at: u64) -> String {
    format!("{} ({})", format_utc(at), format_age(at, now()))
}

/// Returns the time `days` times 24 hours ago, in milliseconds since the Unix epoch.
pub(crate) fn days_ago(days: u16) -> u64 {
    now().saturating_sub(u64::from(days) * 24 * 3_600_000)
}

/// Parses the expiry of an account to milliseconds since the Unix epoch, or 0 for none. An account
/// that expires on a date can still be used on that day.
pub(crate) fn parse_expiry(text: &str) -> Result<u64, &'static str> {
    const INVALID: &str = "invalid value for expires: use a date such as 2027-03-31, a time such as 2027-03-31T17:00, or never";
    if matches!(text, "" | "never" | "null") {
        return Ok(0);
    }
    if let Ok(milliseconds) = text.parse() {
        return Ok(milliseconds);
    }
    let at = match text.parse::<Date>() {
        Ok(day) if !text.contains(['T', 't', ' ']) => {
            parse_instant(&format!("{}T00:00", day.tomorrow().map_err(|_| INVALID)?))
        }
        _ => parse_instant(text),
    };
    at.ok().and_then(|at| u64::try_from(at.as_millisecond()).ok()).ok_or(INVALID)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_is_a_time_the_end_of_a_day_or_never() {
        for (text, expected) in [
            ("never", Some(0)),
            ("1806537600000", Some(1_806_537_600_000)),
            ("2027-04-01T02:00+02:00", Some(1_806_537_600_000)),
            ("2027-03-31", Some(parse_expiry("2027-04-01T00:00").unwrap())),
            ("2027-02-30", None),
            ("1969-01-01", None),
            ("soon", None),
        ] {
            assert_eq!(parse_expiry(text).ok(), expected, "{text}");
        }
    }
}
