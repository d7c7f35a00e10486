//! Parses and formats dates as specified in RFC 5322 §3.3 and in RFC 3339. The RFC 5322 parser also
//! accepts the obsolete syntax (§4.3) and common non-standard formats.

use jiff::civil::{self, DateTime, Time};

use crate::utc;

const SECONDS_PER_DAY: i64 = 86_400;
/// Maximum number of bytes of a field that are parsed. No real date is this long.
const MAX_TEXT: usize = 200;

/// Formats seconds since the Unix epoch as the value of a Date field, in UTC.
pub fn format_date(seconds: u64) -> String {
    utc::date_time(seconds).unwrap_or(utc::EPOCH).strftime("%a, %d %b %Y %T +0000").to_string()
}

/// A date with its time and time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Date {
    /// Days since 1970-01-01, in the sender's time zone.
    pub day: i64,
    /// Seconds since midnight.
    pub time: u32,
    /// The sender's offset from UTC, in minutes.
    pub zone: i32,
}

impl Date {
    /// Parses the value of a Date field. Returns `None` if it contains no valid day.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parser = DateParser::default();
        let mut depth = 0_usize;
        let is_gap = |c: char| c.is_whitespace() || matches!(c, ',' | '(' | ')');
        let text = text.get(..text.floor_char_boundary(MAX_TEXT)).unwrap_or_default();
        for word in text.split_inclusive(is_gap) {
            let inner = word.trim_end_matches(is_gap);
            if depth == 0 && !inner.is_empty() {
                parser.parse_word(inner);
            }
            match word.chars().next_back() {
                Some('(') => depth += 1,
                Some(')') => depth = depth.saturating_sub(1),
                _ => {}
            }
        }
        parser.date()
    }

    /// Parses an RFC 3339 `date-time` and discards the fraction of a second. The parsers of `jiff`
    /// accept many further ISO 8601 forms and cannot be restricted to this one.
    pub fn parse_rfc3339(text: &str) -> Option<Self> {
        // Any character may separate the date from the time (RFC 3339 §5.6).
        let date = utc::parse_date(text.get(..10)?)?;
        let [hour, minute, second] = utc::numbers(text.get(11..19)?, ':', [2, 2, 2])?;
        let mut zone = text.get(19..)?;
        if let Some(fraction) = zone.strip_prefix('.') {
            zone = fraction.strip_prefix(|c: char| c.is_ascii_digit())?;
            zone = zone.trim_start_matches(|c: char| c.is_ascii_digit());
        }
        let is_leap_second = second == 60;
        let second = if is_leap_second { 59 } else { second };
        let time = Time::new(hour as i8, minute as i8, second as i8, 0).ok()?;
        let parsed = Self {
            day: utc::unix_seconds(date) / SECONDS_PER_DAY,
            time: time.duration_since(Time::midnight()).as_secs() as u32,
            zone: parse_rfc3339_offset(zone)?,
        };
        // A leap second can only end a month in UTC (§5.7).
        let ends_month = |at: DateTime| at == at.date().last_of_month().at(23, 59, 59, 0);
        (!is_leap_second || utc::date_time(parsed.seconds()).is_some_and(ends_month))
            .then_some(parsed)
    }

    /// Formats the date as specified in RFC 3339, with its own offset. Returns `None` if it is
    /// after the year 9999 in UTC.
    pub fn to_rfc3339(self) -> Option<String> {
        utc::date_time(self.seconds())?;
        let offset = if self.zone == 0 { "Z".to_owned() } else { self.format_offset(":") };
        Some(utc::format(self.local_seconds(), "%FT%T")? + &offset)
    }

    /// Formats the value of a Date field. Returns `None` before 1900, which RFC 5322 excludes.
    pub fn to_rfc5322(self) -> Option<String> {
        let local = utc::date_time(self.local_seconds()).filter(|local| local.year() >= 1900)?;
        Some(format!("{} {}", local.strftime("%a, %d %b %Y %T"), self.format_offset("")))
    }

    fn format_offset(self, separator: &str) -> String {
        let (sign, minutes) = (if self.zone < 0 { '-' } else { '+' }, self.zone.unsigned_abs());
        format!("{sign}{:02}{separator}{:02}", minutes / 60, minutes % 60)
    }

    /// Returns seconds since the Unix epoch, treating the sender's local time as UTC. This serves
    /// callers that need the date as written.
    pub fn local_seconds(self) -> i64 {
        self.day * SECONDS_PER_DAY + i64::from(self.time)
    }

    /// Returns seconds since the Unix epoch.
    pub fn seconds(self) -> i64 {
        self.day * SECONDS_PER_DAY + i64::from(self.time) - i64::from(self.zone) * 60
    }
}

#[derive(Default)]
struct DateParser {
    day: Option<u32>,
    month: Option<u32>,
    year: Option<i64>,
    time: Option<u32>,
    zone: Option<i32>,
}

impl DateParser {
    fn parse_word(&mut self, mut word: &str) {
        while let Some((date, time)) = word.split_once('T')
            && date.ends_with(|c: char| c.is_ascii_digit())
        {
            self.parse_component(date);
            word = time;
        }
        self.parse_component(word);
    }

    /// Parses a date, a time, or a fragment of either.
    fn parse_component(&mut self, word: &str) {
        if word.contains(':') && word.starts_with(|c: char| c.is_ascii_digit()) {
            return self.time(word);
        }
        if word.starts_with(['+', '-']) {
            self.zone = self.zone.or(parse_offset(word));
            return;
        }
        let parts: Vec<&str> =
            word.split(['-', '.', '/']).filter(|part| !part.is_empty()).collect();
        match parts[..] {
            // The form is `2026-11-02`.
            [year, month, day] if year.len() == 4 => {
                (self.year, self.month, self.day) =
                    (year.parse().ok(), month.parse().ok(), day.parse().ok());
            }
            // The form is `02.11.2026`. The same form with slashes is not accepted here, because
            // its order of day and month is ambiguous.
            [day, month, year] if word.contains('.') && month.parse::<u32>().is_ok() => {
                (self.day, self.month) = (day.parse().ok(), month.parse().ok());
                self.year = full_year(year);
            }
            // The form is `02-Nov-2026`.
            [_, _, _] if !word.contains('/') => {
                parts.iter().for_each(|part| self.parse_single(part))
            }
            [one] => self.parse_single(one),
            _ => self.parse_zone_name(word),
        }
    }

    fn parse_single(&mut self, word: &str) {
        match word.parse::<u32>() {
            Ok(day) if self.day.is_none() && word.len() <= 2 => self.day = Some(day),
            Ok(_) if self.year.is_none() => self.year = full_year(word),
            Ok(_) => {}
            Err(_) if self.month.is_none() && month(word).is_some() => self.month = month(word),
            Err(_) => self.parse_zone_name(word),
        }
    }

    /// Parses a zone name, optionally with an offset as in `GMT+0100`, or `AM` or `PM`.
    fn parse_zone_name(&mut self, word: &str) {
        let (name, rest) = word.split_at(word.find(['+', '-']).unwrap_or(word.len()));
        let upper = name.to_ascii_uppercase();
        match (upper.as_str(), self.time) {
            ("PM", Some(time)) if time < 43_200 => self.time = Some(time + 43_200),
            ("AM", Some(time)) if time >= 43_200 => self.time = Some(time - 43_200),
            _ => self.zone = self.zone.or_else(|| parse_offset(rest).or_else(|| zone(&upper))),
        }
    }

    /// Parses a time such as `10:00`, `10:00:00`, `10:00:00.000Z` or `10:00:00+01:00`.
    fn time(&mut self, word: &str) {
        let end = word.find(|c: char| !c.is_ascii_digit() && !matches!(c, ':' | '.'));
        let (time, zone) = word.split_at(end.unwrap_or(word.len()));
        let time = time.split('.').next().unwrap_or_default();
        let mut parts = time.split(':').map(str::parse::<u32>);
        let (hour, minute) = (parts.next(), parts.next());
        let second = parts.next().unwrap_or(Ok(0));
        if let (Some(Ok(hour @ 0..24)), Some(Ok(minute @ 0..60)), Ok(second @ 0..=60)) =
            (hour, minute, second)
        {
            self.time = self.time.or(Some(hour * 3600 + minute * 60 + second.min(59)));
        }
        if !zone.is_empty() {
            self.parse_component(zone);
        }
    }

    fn date(self) -> Option<Date> {
        let year = i16::try_from(self.year?).ok().filter(|year| *year >= 1900)?;
        let date = civil::Date::new(year, self.month?.try_into().ok()?, self.day?.try_into().ok()?);
        let day = utc::unix_seconds(date.ok()?) / SECONDS_PER_DAY;
        Some(Date { day, time: self.time.unwrap_or(0), zone: self.zone.unwrap_or(0) })
    }
}

/// Parses `Z` or an offset such as `+01:00` into minutes.
fn parse_rfc3339_offset(text: &str) -> Option<i32> {
    if text.eq_ignore_ascii_case("Z") {
        return Some(0);
    }
    let [hours, minutes] = utc::numbers(text.strip_prefix(['+', '-'])?, ':', [2, 2])?;
    let sign = if text.starts_with('-') { -1 } else { 1 };
    (hours < 24 && minutes < 60).then_some(sign * i32::from(hours * 60 + minutes))
}

/// Parses a year, and expands two-digit and three-digit years (RFC 5322 §4.3).
fn full_year(text: &str) -> Option<i64> {
    let year: i64 = text.parse().ok()?;
    match text.len() {
        4 => Some(year),
        1 | 2 if year < 50 => Some(2000 + year),
        2 | 3 => Some(1900 + year),
        _ => None,
    }
}

fn month(word: &str) -> Option<u32> {
    const MONTHS: [&[&str]; 12] = [
        &["jan", "jän"],
        &["feb", "fév"],
        &["mar", "mär", "mrz"],
        &["apr", "avr"],
        &["may", "mai"],
        &["jun"],
        &["jul"],
        &["aug"],
        &["sep"],
        &["oct", "okt"],
        &["nov"],
        &["dec", "dez", "déc"],
    ];
    let start: String = word.chars().take(3).flat_map(char::to_lowercase).collect();
    let found = MONTHS.iter().zip(1..).find(|(names, _)| names.contains(&start.as_str()));
    found.map(|(_, month)| month)
}

/// Parses an offset such as `+0100`, `+01:00` or `+1` into minutes.
fn parse_offset(text: &str) -> Option<i32> {
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let digits: String = text.get(1..)?.chars().filter(char::is_ascii_digit).collect();
    let number: i32 = digits.parse().ok()?;
    let (hours, minutes) =
        if digits.len() <= 2 { (number, 0) } else { (number / 100, number % 100) };
    (hours <= 14 && minutes < 60).then_some(sign * (hours * 60 + minutes))
}

/// Returns the offset of a named zone in minutes. The zones of RFC 5322 §4.3 are listed first.
fn zone(name: &str) -> Option<i32> {
    let hours = match name {
        "GMT" | "UT" | "UTC" | "Z" | "WET" => 0,
        "EDT" => -4,
        "EST" | "CDT" => -5,
        "CST" | "MDT" => -6,
        "MST" | "PDT" => -7,
        "PST" => -8,
        "BST" | "CET" | "MET" | "MEZ" | "WEST" => 1,
        "CEST" | "MEST" | "MESZ" | "EET" => 2,
        "EEST" | "MSK" => 3,
        "JST" | "KST" => 9,
        _ => return None,
    };
    Some(hours * 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_real_world_date_formats() {
        const DAY: i64 = 20_759; // This is 2026-11-02.
        for (text, day, time, zone) in [
            ("Mon, 2 Nov 2026 10:00:00 +0100", DAY, 36_000, 60),
            ("Mon, 02 Nov 2026 23:30:00 -0800 (PST)", DAY, 84_600, -480),
            ("2 Nov 26 10:00 EST", DAY, 36_000, -300),
            ("Mon, 2 Nov 2026 10:00:00 GMT+0100", DAY, 36_000, 60),
            ("Mon, 2 Nov 2026 10:00:00 UTC-5", DAY, 36_000, -300),
            ("Mon, 2 Nov 2026 10:00:00 GMT", DAY, 36_000, 0),
            ("Mon, 2 Nov 2026 10:00:00", DAY, 36_000, 0),
            ("Mon,2 Nov 2026 10:00:00+01:00", DAY, 36_000, 60),
            ("Mon Nov  2 10:00:00 2026", DAY, 36_000, 0),
            ("Mon Nov  2 10:00:00 CET 2026", DAY, 36_000, 60),
            ("November 2, 2026 10:00 PM", DAY, 79_200, 0),
            ("Mo, 02 Nov 2026 12:00:00 AM", DAY, 0, 0),
            ("2026-11-02T10:00:00.123Z", DAY, 36_000, 0),
            ("2026-11-02 10:00:00+01:00", DAY, 36_000, 60),
            ("Mon, 02-Nov-2026 10:00:00 GMT", DAY, 36_000, 0),
            ("02.11.2026 10:00", DAY, 36_000, 0),
            ("Mi, 2 Dez 2026 10:00:00 MEZ", DAY + 30, 36_000, 60),
            ("Mon, 2 (second) Nov 2026 10:00:00 +0100", DAY, 36_000, 60),
            ("Thu, 1 Jan 1970 00:00:00 +0000", 0, 0, 0),
            ("Thu, 29 Feb 2024 00:00:00 +0000", 19_782, 0, 0),
            ("31 Dec 99 23:59:60 +0000", 10_956, 86_399, 0),
        ] {
            assert_eq!(Date::parse(text), Some(Date { day, time, zone }), "{text}");
        }
        assert_eq!(
            Date::parse("Mon, 2 Nov 2026 10:00:00 +0100").map(Date::seconds),
            Some(1_793_610_000)
        );
        for text in [
            "",
            "x",
            "30 Feb 2026 10:00",
            "02/11/2026",
            "Nov 2026",
            "99 Nov 2026",
            "2 Nov 99999",
            "\u{fc}+ü-T:",
        ] {
            assert_eq!(Date::parse(text), None, "{text}");
        }
    }

    #[test]
    fn long_and_non_ascii_fields_do_not_panic() {
        let start = format!("{}1\u{fc}", "1T".repeat(99));
        for rest in ["1T", "1:0T", "1:0+1", "(", "\u{fc}"] {
            let text = format!("{start}{}", rest.repeat(1 << 20));
            assert_eq!(Date::parse(&text), None, "{rest}");
        }
    }

    #[test]
    fn rfc3339_dates_keep_their_offset() {
        for (text, rfc3339, rfc5322) in [
            (
                "2026-11-02t10:00:00.1234567891z",
                "2026-11-02T10:00:00Z",
                "Mon, 02 Nov 2026 10:00:00 +0000",
            ),
            (
                "1969-12-31 23:00:00-00:30",
                "1969-12-31T23:00:00-00:30",
                "Wed, 31 Dec 1969 23:00:00 -0030",
            ),
            (
                "2017-01-01T00:59:60+01:00",
                "2017-01-01T00:59:59+01:00",
                "Sun, 01 Jan 2017 00:59:59 +0100",
            ),
            ("9999-12-31T23:59:59Z", "9999-12-31T23:59:59Z", "Fri, 31 Dec 9999 23:59:59 +0000"),
        ] {
            let date = Date::parse_rfc3339(text).unwrap();
            assert_eq!(date.to_rfc3339().unwrap(), rfc3339);
            assert_eq!(date.to_rfc5322().unwrap(), rfc5322);
        }
        for time in ["10:00Z", "10:00:00", "10:00:00.Z", "10:00:60Z", "24:00:00Z", "10:00:00+0100"]
        {
            assert_eq!(Date::parse_rfc3339(&format!("2026-11-02T{time}")), None, "{time}");
        }
    }
}
