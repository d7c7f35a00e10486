//! Conversion between JMAP dates (RFC 8620 §1.4) and seconds since the Unix epoch.

use posthouse_mime::{Date, utc};

/// Formats a Unix time as a `UTCDate`.
pub fn format_utc_date(seconds: i64) -> String {
    let at = utc::date_time(seconds).filter(|at| at.year() >= 0).unwrap_or(utc::EPOCH);
    at.strftime("%FT%TZ").to_string()
}

/// Parses a `Date` or a `UTCDate` into a Unix time.
pub fn parse_date(text: &str) -> Option<i64> {
    Date::parse_rfc3339(text).map(Date::seconds)
}
