//! Parses and formats sizes and durations with units, such as `5GB` and `2h`.
//!
//! As in the admin console, sizes are binary: 1 KB is 1,024 bytes.

use std::fmt::Display;

use anyhow::{Result, anyhow};
use posthouse_config::units::{
    BYTES, BYTES_PER_SECOND, DAYS, HOURS, MEGABYTES, MINUTES, SECONDS, Unit,
};
use serde_json::{Value, json};

/// Formats a number of a unit.
fn format_in(unit: Unit, number: u64) -> String {
    format_count(number, unit.name.trim_end_matches('s'), unit.name)
}

/// Parses the value of an option. The unit's maximum must fit in 32 bits.
fn parse_u32(unit: Unit, text: &str) -> Result<u32, String> {
    u32::try_from(unit.parse(text)?).map_err(|error| error.to_string())
}

/// Parses the value of the field or setting `name`. If the name ends with a unit, the value is
/// `null` or is converted to that unit. Any other value is JSON or, failing that, a string.
pub(super) fn parse_value(name: &str, text: &str) -> Result<Value> {
    match Unit::of(name) {
        Some(_) if text.trim() == "null" => Ok(Value::Null),
        Some(unit) => {
            let value = unit.parse(text);
            value.map(Value::from).map_err(|error| anyhow!("invalid value for {name}: {error}"))
        }
        None => Ok(serde_json::from_str(text).unwrap_or_else(|_| json!(text))),
    }
}

pub(super) fn parse_megabytes(text: &str) -> Result<u32, String> {
    parse_u32(MEGABYTES, text)
}

pub(super) fn parse_minutes(text: &str) -> Result<u32, String> {
    parse_u32(MINUTES, text)
}

pub(super) fn parse_hours(text: &str) -> Result<u32, String> {
    parse_u32(HOURS, text)
}

pub(super) fn parse_days(text: &str) -> Result<u32, String> {
    parse_u32(DAYS, text)
}

/// Formats a number of bytes with a binary unit.
pub fn format_size(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut value = bytes as f64;
    let mut unit = UNITS[0];
    for next in &UNITS[1..] {
        if value < 1024.0 {
            break;
        }
        value /= 1024.0;
        unit = next;
    }
    if unit == UNITS[0] { format!("{bytes} B") } else { format!("{value:.1} {unit}") }
}

/// Formats a number with the singular or the plural of a noun.
pub(super) fn format_count<N>(number: N, one: &str, many: &str) -> String
where
    N: Display + PartialEq + From<u8>,
{
    format!("{number} {}", if number == N::from(1_u8) { one } else { many })
}

/// Formats an age or uptime in one unit, rounded down.
pub(super) fn format_duration(seconds: u64) -> String {
    let unit = match seconds {
        0..60 => SECONDS,
        60..7_200 => MINUTES,
        7_200..172_800 => HOURS,
        _ => DAYS,
    };
    format_in(unit, seconds / unit.scale)
}

/// Returns the name of a field without the unit that it ends with.
pub(super) fn without_unit(name: &str) -> &str {
    let length = Unit::of(name).map_or(0, |unit| unit.name.len() + 1);
    name.get(..name.len() - length).unwrap_or(name)
}

/// Formats the value of the field or setting `name`, if it is a number and the name ends with a
/// unit. A duration is exact, in the largest unit that divides it.
pub(super) fn format_value(name: &str, value: &Value) -> Option<String> {
    let (unit, number) = (Unit::of(&format!("_{name}"))?, value.as_u64()?);
    if unit.name == BYTES.name {
        return Some(format_size(number));
    }
    if unit.name == BYTES_PER_SECOND.name {
        return Some(format!("{}/s", format_size(number)));
    }
    let seconds = number.checked_mul(unit.scale)?;
    let divides = |larger: &Unit| seconds > 0 && seconds.is_multiple_of(larger.scale);
    let largest = [DAYS, HOURS, MINUTES].into_iter().find(divides).unwrap_or(unit);
    Some(format_in(largest, seconds / largest.scale))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn values_are_converted_to_the_unit_in_the_name() {
        for (name, text, expected) in [
            ("quota_bytes", "1000", 1000_u64),
            ("quota_bytes", "5GB", 5 << 30),
            ("quota_bytes", "1.5 GiB", 3 << 29),
            ("quota_bytes", "18446744073709551615", u64::MAX),
            ("smtp.max_message_bytes", "500mb", 500 << 20),
            ("cluster.move_bytes_per_second", "20MB/s", 20 << 20),
            ("cluster.move_bytes_per_second", "20MB", 20 << 20),
            ("auth.lockout.seconds", "2h", 7200),
            ("every_minutes", "120s", 2),
            ("queue.lifetime_hours", "5", 5),
            ("queue.lifetime_hours", "0.5d", 12),
            ("window_days", "8w", 56),
            ("window_days", "0d", 0),
        ] {
            assert_eq!(parse_value(name, text).unwrap(), json!(expected), "{name}={text}");
        }
    }

    #[test]
    fn other_values_are_json_or_strings() {
        assert_eq!(parse_value("quota_bytes", "null").unwrap(), Value::Null);
        assert_eq!(parse_value("quota_bytes", "\u{a0}null").unwrap(), Value::Null);
        assert_eq!(parse_value("description", "5GB").unwrap(), json!("5GB"));
        assert_eq!(parse_value("holidays", "2d").unwrap(), json!("2d"));
        assert_eq!(parse_value("published", "false").unwrap(), json!(false));
    }

    #[test]
    fn errors_name_the_field_and_an_example() {
        for (name, text, reason) in [
            ("quota_bytes", "", "not a number"),
            ("quota_bytes", "lots", "not a number"),
            ("quota_bytes", "GB", "not a number"),
            ("quota_bytes", "-1", "not a number"),
            ("quota_bytes", "1.2.3", "not a number"),
            ("quota_bytes", "5\u{20ac}", "not a number"),
            ("quota_bytes", "2h", "not a number"),
            ("quota_bytes", "2MB/s", "not a number"),
            ("quota_bytes", "0.1KB", "not a whole number of bytes"),
            ("quota_bytes", "16777216TB", "too large"),
            ("quota_bytes", "9999999999999999999999999999999999999999", "too large"),
            ("window_days", "36h", "not a whole number of days"),
            ("window_days", "4294967296", "too large"),
        ] {
            let error = parse_value(name, text).unwrap_err().to_string();
            assert!([name, reason, "such as"].iter().all(|part| error.contains(part)), "{error}");
        }
    }

    #[test]
    fn options_accept_plain_numbers_and_units() {
        assert_eq!(parse_megabytes("25"), Ok(25));
        assert_eq!(parse_megabytes("1GB"), Ok(1024));
        assert_eq!(parse_minutes("1d"), Ok(1440));
        assert_eq!(parse_hours("2d"), Ok(48));
        assert_eq!(parse_days("48h"), Ok(2));
    }

    #[test]
    fn sizes_use_binary_units() {
        for (bytes, text) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1536, "1.5 KiB"),
            (5 << 30, "5.0 GiB"),
            (u64::MAX, "16777216.0 TiB"),
        ] {
            assert_eq!(format_size(bytes), text);
        }
    }

    #[test]
    fn ages_are_rounded_down_to_one_unit() {
        for (seconds, text) in [
            (1, "1 second"),
            (59, "59 seconds"),
            (107, "1 minute"),
            (7_199, "119 minutes"),
            (172_799, "47 hours"),
            (172_800, "2 days"),
        ] {
            assert_eq!(format_duration(seconds), text);
        }
    }

    #[test]
    fn formatted_values_have_a_unit_and_can_be_entered_again() {
        for (name, number, text) in [
            ("quota_bytes", 5_u64 << 30, "5.0 GiB"),
            ("cluster.move_bytes_per_second", 20 << 20, "20.0 MiB/s"),
            ("auth.lockout.seconds", 90, "90 seconds"),
            ("auth.lockout.seconds", 3_600, "1 hour"),
            ("queue.lifetime_hours", 120, "5 days"),
            ("every_minutes", 0, "0 minutes"),
        ] {
            assert_eq!(format_value(name, &json!(number)).as_deref(), Some(text));
            assert_eq!(parse_value(name, text).unwrap(), json!(number), "{text}");
        }
        assert_eq!(format_value("bytes", &json!(1536)).as_deref(), Some("1.5 KiB"));
        assert_eq!(format_value("holidays", &json!(3)), None);
        assert_eq!(format_value("quota_bytes", &Value::Null), None);
    }

    proptest! {
        #[test]
        fn sizes_are_scaled_exactly(number in 0_u64..1 << 24, power in 0_usize..5) {
            let text = format!("{number}{}", ["B", "KB", "MB", "GB", "TB"][power]);
            prop_assert_eq!(BYTES.parse(&text), Ok(number << (10 * power)));
        }

        #[test]
        fn any_text_is_rejected_or_within_the_limit(text in "[0-9.]{0,45} ?[a-zé/]{0,3}") {
            for unit in [BYTES_PER_SECOND, MEGABYTES, SECONDS, DAYS] {
                match unit.parse(&text) {
                    Ok(value) => prop_assert!(value <= unit.max),
                    Err(error) => prop_assert!(error.contains(unit.example)),
                }
            }
        }
    }
}
