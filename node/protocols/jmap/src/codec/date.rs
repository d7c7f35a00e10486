//! Conversion between JMAP dates (RFC 8620 §1.4) and seconds since the Unix epoch.

use time::{OffsetDateTime, format_description::well_known::Rfc3339};

/// Formats a Unix time as a `UTCDate`.
pub fn format_utc_date(seconds: i64) -> String {
    let at = OffsetDateTime::from_unix_timestamp(seconds).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    at.format(&Rfc3339).unwrap_or_else(|_| "1970-01-01T00:00:00Z".to_owned())
}

/// Parses a `Date` or a `UTCDate` into a Unix time.
pub fn parse_date(text: &str) -> Option<i64> {
    OffsetDateTime::parse(text, &Rfc3339).ok().map(OffsetDateTime::unix_timestamp)
}
