//! Named time ranges, such as `office` for `Mon-Fri 08:00-18:00`.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Change, Directory, Document, DocumentSpace, NetworkGroup, UnreadableDocument};

const MINUTES_PER_DAY: u32 = 24 * 60;
const MINUTES_PER_WEEK: u32 = 7 * MINUTES_PER_DAY;
const DAY_NAMES: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
/// The maximum length of a schedule, in bytes.
const MAX_LEN: usize = 4096;

/// The stored definition of a named time range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct TimeRange {
    /// The schedule, in the syntax of [`TimeSchedule::parse`].
    pub times: String,
    pub description: String,
}

impl Document for TimeRange {
    const SPACE: DocumentSpace = DocumentSpace::Times;
    type Key = String;
}

/// A wall-clock time with a resolution of one minute.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LocalTime {
    /// The year, month and day. The month and day start at 1.
    pub date: (i32, u8, u8),
    /// Minutes since midnight.
    pub minute: u32,
    /// Days since Monday.
    pub weekday: u32,
}

impl LocalTime {
    /// Converts a timestamp to the local time of this machine.
    pub fn from_timestamp(at: Timestamp) -> Option<Self> {
        let at = jiff::Timestamp::from_millisecond(i64::try_from(at.0).ok()?).ok()?;
        let at = jiff::tz::TimeZone::system().to_datetime(at);
        let date = (i32::from(at.year()), at.month().unsigned_abs(), at.day().unsigned_abs());
        let minute =
            u32::from(at.hour().unsigned_abs()) * 60 + u32::from(at.minute().unsigned_abs());
        let weekday = u32::from(at.weekday().to_monday_zero_offset().unsigned_abs());
        Some(Self { date, minute, weekday })
    }
}

/// A parsed schedule of weekly recurring intervals and absolute date intervals.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TimeSchedule {
    /// Half-open intervals in minutes of the week. An interval that wraps past Sunday night has an
    /// end that is lower than its start.
    weekly: Vec<(u32, u32)>,
    /// Half-open intervals of absolute times.
    dates: Vec<(Moment, Moment)>,
}

/// A date and the minute of the day.
type Moment = ((i32, u8, u8), u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Token {
    Date((i32, u8, u8)),
    Minute(u32),
    Days(u32, u32),
    To,
}

impl TimeSchedule {
    /// Parses a schedule such as `Mon-Fri 08:00-18:00, Sat, Fri 18:00 - Mon 08:00, 2026-12-24
    /// 12:00 - 2027-01-02 08:00`. The error identifies the invalid part.
    pub fn parse(text: &str) -> Result<Self, String> {
        if text.len() > MAX_LEN {
            return Err(format!("a schedule must not exceed {MAX_LEN} bytes"));
        }
        let mut times = Self::default();
        for part in text.split([',', ';', '\n']).map(str::trim).filter(|part| !part.is_empty()) {
            let error = || {
                format!(
                    "{part:?} is not a time range such as Mon-Fri 08:00-18:00 or 2026-12-24 - \
                     2027-01-01"
                )
            };
            times.add(&tokenise(part).ok_or_else(error)?).ok_or_else(error)?;
        }
        Ok(times)
    }

    fn add(&mut self, part: &[Token]) -> Option<()> {
        use Token::{Date, Days, Minute, To};
        match *part {
            [Date(day)] => self.dates.push(((day, 0), (day, MINUTES_PER_DAY))),
            [Date(from), To, Date(to)] => self.dates.push(((from, 0), (to, MINUTES_PER_DAY))),
            [Date(day), Minute(from), To, Minute(to)] => self.dates.push(((day, from), (day, to))),
            [Date(from), Minute(at), To, Date(to), Minute(end)] => {
                self.dates.push(((from, at), (to, end)));
            }
            [Days(from, a), Minute(at), To, Days(to, b), Minute(end)] if a == from && b == to => {
                self.weekly.push((
                    (from * MINUTES_PER_DAY + at) % MINUTES_PER_WEEK,
                    (to * MINUTES_PER_DAY + end) % MINUTES_PER_WEEK,
                ));
            }
            [Minute(from), To, Minute(to)] => self.add_daily(&[(0, 6)], from, to),
            [ref days @ .., Minute(from), To, Minute(to)] => {
                self.add_daily(&parse_day_spans(days)?, from, to)
            }
            ref days => self.add_daily(&parse_day_spans(days)?, 0, MINUTES_PER_DAY),
        }
        self.dates.last().is_none_or(|(from, to)| from < to).then_some(())
    }

    /// Adds an interval on each of `days`. An interval whose end is not after its start ends on the
    /// next day.
    fn add_daily(&mut self, days: &[(u32, u32)], from: u32, to: u32) {
        for (first, last) in days {
            let count = (last + 7 - first) % 7;
            for day in (0..=count).map(|number| (first + number) % 7) {
                let end = if to <= from { to + MINUTES_PER_DAY } else { to };
                self.weekly.push((
                    day * MINUTES_PER_DAY + from,
                    (day * MINUTES_PER_DAY + end) % MINUTES_PER_WEEK,
                ));
            }
        }
    }

    /// Returns whether `at` is within the schedule. If the schedule has both weekly and date
    /// intervals, one of each must match.
    pub fn contains(&self, at: LocalTime) -> bool {
        let minute = at.weekday * MINUTES_PER_DAY + at.minute;
        let in_week = |(from, to): &(u32, u32)| match from < to {
            true => (*from..*to).contains(&minute),
            false => minute >= *from || minute < *to,
        };
        let moment = (at.date, at.minute);
        let on_date = |(from, to): &(Moment, Moment)| *from <= moment && moment < *to;
        let (weekly, dates) = (self.weekly.as_slice(), self.dates.as_slice());
        (weekly.is_empty() || weekly.iter().any(in_week))
            && (dates.is_empty() || dates.iter().any(on_date))
            && !(weekly.is_empty() && dates.is_empty())
    }
}

/// Parses day ranges and day lists, such as `mon-fri` and `mon wed fri`.
fn parse_day_spans(tokens: &[Token]) -> Option<Vec<(u32, u32)>> {
    let mut spans: Vec<(u32, u32)> = Vec::new();
    let mut tokens = tokens.iter();
    while let Some(token) = tokens.next() {
        match *token {
            Token::Days(from, to) => spans.push((from, to)),
            Token::To => {
                let (Some(last), Some(Token::Days(_, to))) = (spans.last_mut(), tokens.next())
                else {
                    return None;
                };
                last.1 = *to;
            }
            _ => return None,
        }
    }
    (!spans.is_empty()).then_some(spans)
}

fn tokenise(text: &str) -> Option<Vec<Token>> {
    let text = text.to_lowercase().replace(['\u{2013}', '\u{2014}'], "-");
    let mut rest = text.trim_start();
    let mut found = Vec::new();
    while let Some(first) = rest.chars().next() {
        let end = |stop: fn(char) -> bool| rest.find(stop).unwrap_or(rest.len());
        let (token, length) = if first == '-' {
            (Token::To, 1)
        } else if let Some(date) = rest.get(..10).and_then(parse_date) {
            (Token::Date(date), 10)
        } else if first.is_ascii_digit() {
            let length = end(|c| !c.is_ascii_digit() && c != ':');
            (Token::Minute(parse_minute(rest.get(..length)?)?), length)
        } else {
            let length = end(|c| !c.is_alphabetic()).max(1);
            (parse_day_token(rest.get(..length)?)?, length)
        };
        found.push(token);
        rest = rest.get(length..)?.trim_start_matches([' ', '\t', '.']);
    }
    Some(found)
}

fn parse_day_token(word: &str) -> Option<Token> {
    Some(match word {
        "to" => Token::To,
        "daily" => Token::Days(0, 6),
        "weekdays" => Token::Days(0, 4),
        "weekend" => Token::Days(5, 6),
        _ => {
            let full =
                ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
            let is_match = |(short, full): (&&str, &str)| {
                word.len() >= 2
                    && full.starts_with(word)
                    && (word.len() < 3 || word.starts_with(*short))
            };
            let day = DAY_NAMES.iter().zip(full).position(is_match)? as u32;
            Token::Days(day, day)
        }
    })
}

fn parse_minute(text: &str) -> Option<u32> {
    let (hour, minute) = text.split_once(':').unwrap_or((text, "00"));
    let number = |text: &str| (1..=2).contains(&text.len()).then(|| text.parse::<u32>().ok())?;
    let at = number(hour)? * 60 + number(minute).filter(|minute| *minute < 60)?;
    (at <= MINUTES_PER_DAY).then_some(at)
}

fn parse_date(text: &str) -> Option<(i32, u8, u8)> {
    let mut parts = text.split('-');
    let (year, month, day) = (parts.next()?, parts.next()?, parts.next()?);
    if (year.len(), month.len(), day.len()) != (4, 2, 2) {
        return None;
    }
    let (year, month, day): (i32, u8, u8) =
        (year.parse().ok()?, month.parse().ok()?, day.parse().ok()?);
    jiff::civil::Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?)
        .ok()?;
    Some((year, month, day))
}

impl TimeRange {
    /// Returns the change that creates, replaces or removes the named time range.
    pub fn set(name: &str, range: Option<&Self>) -> Change {
        Change::put_or_remove(name.to_lowercase(), range)
    }

    pub fn is_valid_name(name: &str) -> bool {
        NetworkGroup::is_valid_name(name)
    }
}

impl Directory {
    pub fn time_range(&self, name: &str) -> Result<Option<TimeRange>, UnreadableDocument> {
        self.get(name.to_lowercase())
    }

    /// Returns whether `at` is within the named time range, in the local time of this machine.
    /// Returns `None` if the range is missing or unreadable.
    pub fn time_range_contains(&self, name: &str, at: Timestamp) -> Option<bool> {
        let schedule = TimeSchedule::parse(&self.time_range(name).ok()??.times).ok()?;
        Some(schedule.contains(LocalTime::from_timestamp(at)?))
    }

    /// Returns all time ranges, sorted by name.
    pub fn time_ranges(&self) -> Vec<(String, TimeRange)> {
        self.get_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a time in December 2026, which starts on a Tuesday.
    fn at(day: u8, hour: u32, minute: u32) -> LocalTime {
        LocalTime { date: (2026, 12, day), minute: hour * 60 + minute, weekday: u32::from(day) % 7 }
    }

    #[test]
    fn parses_common_notations() {
        for (text, inside, outside) in [
            ("Mon-Fri 08:00-18:00", at(7, 8, 0), at(7, 18, 0)),
            ("Monday to Friday 8 - 18", at(11, 17, 59), at(12, 12, 0)),
            ("weekdays 8:00\u{2013}18:00, Sat 9-12", at(12, 9, 0), at(13, 9, 0)),
            ("weekend", at(13, 23, 59), at(14, 0, 0)),
            ("22:00-06:00", at(7, 5, 59), at(7, 6, 0)),
            // An overnight interval belongs to the day on which it starts.
            ("Sun 22:00-06:00", at(14, 1, 0), at(13, 1, 0)),
            ("Fri 18:00 - Mon 08:00", at(13, 0, 0), at(14, 8, 0)),
            ("Mon Wed Fri 10:00-11:00", at(9, 10, 30), at(10, 10, 30)),
            ("2026-12-24", at(24, 23, 59), at(25, 0, 0)),
            ("2026-12-24 - 2027-01-01", at(31, 1, 0), at(23, 1, 0)),
            ("2026-12-24 12:00 - 2026-12-26 08:00", at(24, 12, 0), at(24, 11, 59)),
            // A weekly interval and a date must both match.
            ("08:00-18:00, 2026-12-24", at(24, 9, 0), at(23, 9, 0)),
            ("08:00-18:00, 2026-12-24", at(24, 9, 0), at(24, 19, 0)),
        ] {
            let times = TimeSchedule::parse(text).unwrap();
            assert!(times.contains(inside), "{text}: {inside:?}");
            assert!(!times.contains(outside), "{text}: {outside:?}");
        }
        assert!(!TimeSchedule::parse("").unwrap().contains(at(1, 1, 1)));
    }

    #[test]
    fn error_names_invalid_part() {
        for text in [
            "office",
            "25:00-26:00",
            "08:00-",
            "Mon 08:00",
            "2026-02-30",
            "2026-12-26 - 2026-12-24",
            "8:75-9:00",
            "Mon-",
            "-",
            "\u{e4}",
            "2026-12-2\u{e4}",
            "m 8-9",
            "monkey",
        ] {
            let error = TimeSchedule::parse(&format!("Sat, {text}")).unwrap_err();
            assert!(error.contains(&format!("{text:?}")), "{text}: {error}");
        }
        assert!(TimeSchedule::parse(&"Mon,".repeat(2000)).is_err());
    }
}
