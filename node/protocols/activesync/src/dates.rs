//! The two forms of date and time in ActiveSync (MS-ASDTYPE §2.7), which are always in UTC. Times
//! are seconds since the Unix epoch.

use jiff::Timestamp;

/// Formats a time as `2026-03-29T01:30:00.000Z`.
pub(crate) fn extended(seconds: i64) -> String {
    format(seconds, "%Y-%m-%dT%H:%M:%S.000Z")
}

/// Formats a time as `20260329T013000Z`.
pub(crate) fn compact(seconds: i64) -> String {
    format(seconds, "%Y%m%dT%H%M%SZ")
}

fn format(seconds: i64, pattern: &str) -> String {
    let limit = if seconds < 0 { Timestamp::MIN } else { Timestamp::MAX };
    Timestamp::from_second(seconds).unwrap_or(limit).strftime(pattern).to_string()
}

/// Parses either form, because clients mix them up.
pub(crate) fn parse(text: &str) -> Option<i64> {
    let text = text.trim();
    let without_zone = || format!("{text}Z").parse().ok();
    let time = text.parse::<Timestamp>().ok().or_else(without_zone)?;
    Some(time.as_second())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_are_written_and_read() {
        let time = 1_774_747_800;
        assert_eq!(
            [extended(time), compact(time)],
            ["2026-03-29T01:30:00.000Z", "20260329T013000Z"]
        );
        for text in
            [&extended(time), &compact(time), "2026-03-29T01:30:00", "2026-03-29T03:30:00+02:00"]
        {
            assert_eq!(parse(text), Some(time), "{text}");
        }
        assert_eq!([parse(""), parse("2026-02-30T00:00:00Z")], [None, None]);
    }
}
