//! Converts between Unix time and the calendar in UTC.
//!
//! `jiff::Timestamp` ends 26 hours before the end of the year 9999, but `9999-12-31T23:59:59Z` is a
//! common way to write "never". These functions use civil times, which cover that whole year.

use jiff::{
    SignedDuration,
    civil::{Date, DateTime},
};

/// The Unix epoch.
pub const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);

/// Converts seconds since the Unix epoch. Returns `None` outside the years -9999 to 9999.
pub fn date_time(seconds: impl TryInto<i64>) -> Option<DateTime> {
    EPOCH.checked_add(SignedDuration::from_secs(seconds.try_into().ok()?)).ok()
}

/// Returns the seconds since the Unix epoch.
pub fn unix_seconds(at: impl Into<DateTime>) -> i64 {
    at.into().duration_since(EPOCH).as_secs()
}

/// Formats seconds since the Unix epoch with a `strftime` pattern that has no time zone directive.
pub fn format(seconds: impl TryInto<i64>, pattern: &str) -> Option<String> {
    Some(date_time(seconds)?.strftime(pattern).to_string())
}

/// Parses exactly `YYYY-MM-DD`, where the year may have a sign. The parsers of `jiff` accept
/// further forms.
pub fn parse_date(text: &str) -> Option<Date> {
    let [year, month, day] =
        numbers(text.strip_prefix(['+', '-']).unwrap_or(text), '-', [4, 2, 2])?;
    Date::new(if text.starts_with('-') { -year } else { year }, month as i8, day as i8).ok()
}

/// Parses decimal numbers of exactly the given widths.
pub(crate) fn numbers<const N: usize>(
    text: &str,
    separator: char,
    widths: [usize; N],
) -> Option<[i16; N]> {
    let (mut parts, mut numbers) = (text.split(separator), [0; N]);
    for (number, width) in numbers.iter_mut().zip(widths) {
        let is_valid =
            |part: &&str| part.len() == width && part.bytes().all(|b| b.is_ascii_digit());
        *number = parts.next().filter(is_valid)?.parse().ok()?;
    }
    parts.next().is_none().then_some(numbers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_ends_with_the_year_9999() {
        let last = 253_402_300_799_i64;
        assert_eq!(format(last, "%F %T").unwrap(), "9999-12-31 23:59:59");
        assert_eq!(format(-1, "%F %T").unwrap(), "1969-12-31 23:59:59");
        assert_eq!(date_time(last).map(unix_seconds), Some(last));
        assert_eq!([last + 1, i64::MAX, i64::MIN].map(date_time), [None; 3]);
        assert_eq!(date_time(u64::MAX), None);
    }

    #[test]
    fn dates_have_one_form() {
        assert_eq!(parse_date("2024-02-29").map(unix_seconds), Some(1_709_164_800));
        for text in ["2026-02-29", "2026-1-1", "20260101", "2026-01-01T00:00", "2026-01-01-01"] {
            assert_eq!(parse_date(text), None, "{text}");
        }
    }
}
