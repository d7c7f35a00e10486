//! Parses and formats `date` and `date-time` (RFC 9051 §9).

use jiff::civil::{Date, Time};
use posthouse_cluster::Timestamp;
use posthouse_mime::utc;
use posthouse_store::MessageStructure;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// Formats an INTERNALDATE such as ` 1-Jan-2026 12:00:00 +0000`, always in UTC.
pub fn format_date_time(at: Timestamp) -> String {
    utc::date_time(at.seconds()).unwrap_or(utc::EPOCH).strftime("%e-%b-%Y %T +0000").to_string()
}

fn month(name: &str) -> Option<i8> {
    MONTHS.iter().position(|month| month.eq_ignore_ascii_case(name)).map(|at| at as i8 + 1)
}

fn number(text: &str, digits: std::ops::RangeInclusive<usize>) -> Option<i16> {
    let is_valid = digits.contains(&text.len()) && text.bytes().all(|b| b.is_ascii_digit());
    if is_valid { text.parse().ok() } else { None }
}

fn parse_calendar_date(text: &str) -> Option<Date> {
    let mut words = text.splitn(3, '-');
    let day = number(words.next()?, 1..=2)?;
    let month = month(words.next()?)?;
    let year = number(words.next()?, 4..=4)?;
    Date::new(year, month, day as i8).ok()
}

/// Converts a Unix time to a timestamp. Times before 1970 are clamped to the epoch.
fn timestamp(seconds: i64) -> Timestamp {
    Timestamp(u64::try_from(seconds).unwrap_or(0) * 1000)
}

/// Parses `1-Jan-2026` as the start of that day in UTC.
pub fn parse_date(text: &str) -> Option<Timestamp> {
    Some(timestamp(utc::unix_seconds(parse_calendar_date(text.trim())?)))
}

/// Parses ` 1-Jan-2026 12:00:00 +0100`. A missing zone means UTC.
pub fn parse_date_time(text: &str) -> Option<Timestamp> {
    let mut words = text.split_ascii_whitespace();
    let date = parse_calendar_date(words.next()?)?;
    let mut clock = words.next()?.split(':').map(|part| number(part, 1..=2));
    let (hour, minute, second) = (clock.next()??, clock.next()??, clock.next()??);
    let zone = match words.next() {
        None | Some("GMT" | "UTC" | "UT" | "Z") => "+0000",
        Some(zone) => zone,
    };
    if clock.next().is_some() || words.next().is_some() || !zone.is_ascii() || zone.len() != 5 {
        return None;
    }
    let sign = match zone.get(..1)? {
        "+" => 1,
        "-" => -1,
        _ => return None,
    };
    let hours = number(zone.get(1..3)?, 2..=2).filter(|hours| *hours <= 25)?;
    let minutes = number(zone.get(3..)?, 2..=2).filter(|minutes| *minutes < 60)?;
    let offset = sign * i64::from(hours * 60 + minutes) * 60;
    // A leap second is treated as second 59.
    let time = Time::new(hour as i8, minute as i8, second.min(59) as i8, 0).ok()?;
    Some(timestamp(utc::unix_seconds(date.to_datetime(time)) - offset))
}

/// Parses a date such as `Thu, 24 Dec 2026 09:30:00 +0100`. Some clients send the Date header of a
/// message as its INTERNALDATE.
pub fn parse_rfc5322_date_time(text: &str) -> Option<Timestamp> {
    let sent = MessageStructure::parse(format!("Date: {text}\r\n\r\n").as_bytes()).envelope.sent?;
    Some(timestamp(sent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nonstandard_date_formats_are_parsed() {
        let at = parse_date_time("24-Dec-2026 09:30:00 +0000");
        assert!(at.is_some());
        for text in ["24-Dec-2026 9:30:00", "24-dec-2026  09:30:00 GMT"] {
            assert_eq!(parse_date_time(text), at, "{text}");
        }
        for text in ["Thu, 24 Dec 2026 10:30:00 +0100", "24 Dec 2026 09:30:00 GMT"] {
            assert_eq!(parse_rfc5322_date_time(text), at, "{text}");
        }
        // A date without a time means midnight.
        assert_eq!(parse_rfc5322_date_time("24-Dec-2026 +0000"), parse_date("24-Dec-2026"));
        for text in ["", "yesterday", "Dec 2026 09:30:00 +0000"] {
            assert_eq!(parse_rfc5322_date_time(text).or(parse_date_time(text)), None, "{text}");
        }
    }

    #[test]
    fn internal_dates_round_trip_in_utc() {
        for (text, seconds, written) in [
            (" 1-Jan-1970 00:00:01 +0000", 1, " 1-Jan-1970 00:00:01 +0000"),
            ("24-Nov-2026 11:20:00 +0100", 1_795_515_600, "24-Nov-2026 10:20:00 +0000"),
            ("01-mar-2024 00:00:00 -1130", 1_709_292_600, " 1-Mar-2024 11:30:00 +0000"),
        ] {
            let at = parse_date_time(text);
            assert_eq!(at, Some(Timestamp(seconds * 1000)), "{text}");
            assert_eq!(format_date_time(at.unwrap()), written);
        }
        for bad in ["", "31-Feb-2026 00:00:00 +0000", "1-Jan-2026 25:00:00 +0000", "1-Jan-2026"] {
            assert_eq!(parse_date_time(bad), None, "{bad}");
        }
    }
}
