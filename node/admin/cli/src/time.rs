//! Formats timestamps for display.

/// Formats milliseconds since the Unix epoch as a UTC time (RFC 3339).
pub fn format_utc(milliseconds: u64) -> String {
    posthouse_mime::utc::format(milliseconds / 1000, "%FT%TZ").unwrap_or_default()
}
