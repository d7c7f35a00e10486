//! Parses and formats timestamps.

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};
pub use posthouse_api_types::format_utc;

/// Parses an absolute time. Without an offset, it is in the system's time zone.
pub(crate) fn parse_instant(text: &str) -> Result<Timestamp, &'static str> {
    let local = || text.parse::<DateTime>().ok()?.to_zoned_datetime(TimeZone::system()).ok();
    let at = text.parse::<Timestamp>().ok().or_else(|| Some(local()?.timestamp()));
    at.ok_or("expected a time such as 2026-05-04T14:30 or 2026-05-04T14:30+02:00")
}
