//! Formats timestamps for display.

use serde_json::Value;

/// Formats a JSON number of milliseconds since the Unix epoch as a UTC time.
pub(super) fn format_timestamp(value: &Value) -> String {
    format_utc(value.as_u64().unwrap_or(0))
}

/// Formats milliseconds since the Unix epoch as a UTC time (RFC 3339).
pub fn format_utc(milliseconds: u64) -> String {
    posthouse_mime::utc::format(milliseconds / 1000, "%FT%TZ").unwrap_or_default()
}
