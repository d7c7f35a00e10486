//! Exchange's recurrence patterns, and their conversion to and from the `recurrenceRule` of a
//! record.
//!
//! A `start` in this module is the local start of the series, in seconds since 1970.

use jiff::civil::{Date, Weekday, date};
use posthouse_groupware::js::{format_local_time, parse_local_time};
use serde_json::{Value, json};

/// The number of seconds in a day.
pub const DAY: i64 = 86_400;
/// The highest interval and the highest number of occurrences that Exchange accepts.
pub const MAX_NUMBER: u16 = 999;
/// The value of [`MonthDay::Relative::week`] that selects the last matching day of a month.
pub const LAST_WEEK: i8 = 5;

const EPOCH: Date = date(1970, 1, 1);
const DAY_NAMES: [&str; 7] = ["su", "mo", "tu", "we", "th", "fr", "sa"];
/// The parts of a rule that no pattern has.
const UNSUPPORTED_PARTS: [&str; 6] =
    ["rscale", "byYearDay", "byWeekNo", "byHour", "byMinute", "bySecond"];
/// The number of days over which two different patterns are compared.
const COMPARED_DAYS: i64 = 100 * 366;

/// Returns the date of a time in seconds since 1970, clamped to the range of dates.
pub fn date_of(seconds: i64) -> Date {
    EPOCH.saturating_add(jiff::SignedDuration::from_secs(seconds - seconds.rem_euclid(DAY)))
}

/// Returns the beginning of a date in seconds since 1970.
pub fn midnight(date: Date) -> i64 {
    date.duration_since(EPOCH).as_secs()
}

/// A set of weekdays. As in Exchange, Sunday is the lowest bit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Weekdays(pub u8);

impl Weekdays {
    pub const ALL: Self = Self(0x7f);

    pub fn contains(self, day: Weekday) -> bool {
        self.0 & (1 << day.to_sunday_zero_offset()) != 0
    }

    fn names(self) -> impl Iterator<Item = &'static str> {
        (0..).zip(DAY_NAMES).filter(move |(bit, _)| self.0 & (1 << bit) != 0).map(|(_, name)| name)
    }
}

impl FromIterator<Weekday> for Weekdays {
    fn from_iter<I: IntoIterator<Item = Weekday>>(days: I) -> Self {
        Self(days.into_iter().fold(0, |bits, day| bits | (1 << day.to_sunday_zero_offset())))
    }
}

/// The day that a monthly or yearly pattern selects within a month.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MonthDay {
    /// The day with this number. Unlike iCalendar, Exchange uses the last day of a shorter month.
    Absolute(i8),
    /// The first to fourth, or with [`LAST_WEEK`] the last, of these weekdays in the month.
    Relative { week: i8, days: Weekdays },
}

/// Exchange's six patterns: the monthly and the yearly one each have two forms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern {
    Daily,
    Weekly(Weekdays),
    Monthly(MonthDay),
    Yearly { month: i8, day: MonthDay },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecurrenceEnd {
    Never,
    /// The number of occurrences, including deleted ones.
    Count(u16),
    /// The last local date on which an occurrence can start.
    Until(Date),
}

/// A recurrence that Exchange can express.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recurrence {
    pub pattern: Pattern,
    /// The number of days, weeks, months or years between repetitions.
    pub interval: u16,
    pub end: RecurrenceEnd,
    /// The first day of the week, or `None` if the client does not state it.
    pub first_day_of_week: Option<Weekday>,
}

impl Recurrence {
    /// Converts a `recurrenceRule`. Returns `None` if it is null or if no pattern generates the
    /// same dates.
    pub fn from_rule(rule: &Value, start: i64) -> Option<Self> {
        if UNSUPPORTED_PARTS.iter().any(|part| !rule[*part].is_null()) {
            return None;
        }
        let interval = u16::try_from(rule["interval"].as_u64().unwrap_or(1)).ok()?;
        let end = match (rule["count"].as_u64(), rule["until"].as_str()) {
            (None, None) => RecurrenceEnd::Never,
            (Some(count), None) => RecurrenceEnd::Count(count.try_into().ok()?),
            (None, Some(until)) => {
                RecurrenceEnd::Until(date_of(parse_local_time(until)? - start.rem_euclid(DAY)))
            }
            (Some(_), Some(_)) => return None,
        };
        let first_day_of_week = weekday(&rule["firstDayOfWeek"]).or(Some(Weekday::Monday));
        let pattern = read_pattern(rule, date_of(start), interval)?;
        Some(Self { pattern, interval, end, first_day_of_week }).filter(Self::is_valid)
    }

    /// Converts the recurrence to a `recurrenceRule`.
    pub fn to_rule(&self) -> Value {
        let mut rule = json!({ "@type": "RecurrenceRule" });
        rule["frequency"] = json!(match self.pattern {
            Pattern::Daily => "daily",
            Pattern::Weekly(days) => {
                rule["byDay"] = days.names().map(|day| json!({ "day": day })).collect();
                let first = self.first_day_of_week.filter(|day| *day != Weekday::Monday);
                if let Some(name) = Weekdays::from_iter(first).names().next() {
                    rule["firstDayOfWeek"] = json!(name);
                }
                "weekly"
            }
            Pattern::Monthly(day) => {
                day.write(&mut rule, shortest_month(None));
                "monthly"
            }
            Pattern::Yearly { month, day } => {
                rule["byMonth"] = json!([month.to_string()]);
                day.write(&mut rule, shortest_month(Some(month)));
                "yearly"
            }
        });
        if self.interval > 1 {
            rule["interval"] = json!(self.interval);
        }
        match self.end {
            RecurrenceEnd::Never => {}
            RecurrenceEnd::Count(count) => rule["count"] = json!(count),
            RecurrenceEnd::Until(last) => {
                rule["until"] = json!(format_local_time(midnight(last) + DAY - 1));
            }
        }
        rule
    }

    /// Returns whether all numbers are within their ranges.
    pub fn is_valid(&self) -> bool {
        let is_pattern_valid = match self.pattern {
            Pattern::Daily => true,
            Pattern::Weekly(days) => (1..=Weekdays::ALL.0).contains(&days.0),
            Pattern::Monthly(day) => day.is_valid(),
            Pattern::Yearly { month, day } => (1..=12).contains(&month) && day.is_valid(),
        };
        let count = if let RecurrenceEnd::Count(count) = self.end { count } else { 1 };
        is_pattern_valid && [self.interval, count].iter().all(|n| (1..=MAX_NUMBER).contains(n))
    }

    /// Returns the dates of the occurrences from `first` through `last`, for a series that begins
    /// on `first`.
    pub fn dates(self, first: Date, last: Date) -> impl Iterator<Item = Date> {
        let (last, count) = match self.end {
            RecurrenceEnd::Never => (last, usize::MAX),
            RecurrenceEnd::Count(count) => (last, count.into()),
            RecurrenceEnd::Until(until) => (last.min(until), usize::MAX),
        };
        std::iter::successors(Some(first), |day| day.tomorrow().ok())
            .take_while(move |day| *day <= last)
            .filter(move |day| self.selects(first, *day))
            .take(count)
    }

    /// Returns whether both recurrences generate the same dates. Clients return a recurrence in
    /// their own preferred form, which must not count as a change.
    pub fn is_equivalent(&self, other: &Self, start: i64) -> bool {
        let (first, last) = (date_of(start), date_of(start + COMPARED_DAYS * DAY));
        let first_day_of_week = other.first_day_of_week.or(self.first_day_of_week);
        let other = Self { first_day_of_week, ..*other };
        *self == other || self.dates(first, last).eq(other.dates(first, last))
    }

    fn selects(&self, first: Date, day: Date) -> bool {
        let is_due = |distance: i64| distance % i64::from(self.interval.max(1)) == 0;
        let days = || (midnight(day) - midnight(first)) / DAY;
        let years = i64::from(day.year() - first.year());
        match self.pattern {
            Pattern::Daily => is_due(days()),
            Pattern::Weekly(weekdays) => {
                let elapsed =
                    first.weekday().since(self.first_day_of_week.unwrap_or(Weekday::Monday));
                weekdays.contains(day.weekday()) && is_due((days() + i64::from(elapsed)) / 7)
            }
            Pattern::Monthly(which) => {
                is_due(years * 12 + i64::from(day.month() - first.month())) && which.selects(day)
            }
            Pattern::Yearly { month, day: which } => {
                day.month() == month && is_due(years) && which.selects(day)
            }
        }
    }
}

impl MonthDay {
    fn is_valid(self) -> bool {
        match self {
            Self::Absolute(day) => (1..=31).contains(&day),
            Self::Relative { week, days } => {
                (1..=LAST_WEEK).contains(&week) && (1..=Weekdays::ALL.0).contains(&days.0)
            }
        }
    }

    fn selects(self, date: Date) -> bool {
        match self {
            Self::Absolute(day) => date.day() == day.min(date.days_in_month()),
            Self::Relative { days, .. } if !days.contains(date.weekday()) => false,
            Self::Relative { week, days } => {
                let matches =
                    |day: &i8| days.contains(date.weekday().wrapping_add(day - date.day()));
                match week {
                    LAST_WEEK => !(date.day() + 1..=date.days_in_month()).any(|day| matches(&day)),
                    _ => i8::try_from((1..=date.day()).filter(matches).count()) == Ok(week),
                }
            }
        }
    }

    /// Reads the day of a rule whose months have at least `shortest` days.
    fn read(rule: &Value, start: Date, shortest: i8) -> Option<Self> {
        let week = |position: i8| match position {
            -1 => Some(LAST_WEEK),
            1..=4 => Some(position),
            _ => None,
        };
        let absolute = |day: i8| (day <= shortest).then_some(Self::Absolute(day));
        let (numbers, positions) =
            (numbers(&rule["byMonthDay"])?, numbers(&rule["bySetPosition"])?);
        match (numbers.as_slice(), items(&rule["byDay"]), positions.as_slice()) {
            ([], [], []) => absolute(start.day()),
            ([-1], [], []) => Some(Self::Relative { week: LAST_WEEK, days: Weekdays::ALL }),
            ([day], [], []) => absolute(*day),
            ([first, .., last], [], [-1]) if *first <= shortest => {
                numbers.iter().copied().eq(*first..=*last).then_some(Self::Absolute(*last))
            }
            ([], [day], []) => Some(Self::Relative {
                week: week(day["nthOfPeriod"].as_i64()?.try_into().ok()?)?,
                days: Weekdays::from_iter([weekday(&day["day"])?]),
            }),
            ([], days @ [_, ..], [position]) => {
                Some(Self::Relative { week: week(*position)?, days: plain_weekdays(days)? })
            }
            _ => None,
        }
    }

    fn write(self, rule: &mut Value, shortest: i8) {
        match self {
            Self::Absolute(day) if day <= shortest => rule["byMonthDay"] = json!([day]),
            Self::Absolute(day) => {
                rule["byMonthDay"] = (shortest..=day).collect();
                rule["bySetPosition"] = json!([-1]);
            }
            Self::Relative { week: LAST_WEEK, days: Weekdays::ALL } => {
                rule["byMonthDay"] = json!([-1]);
            }
            Self::Relative { week, days } => {
                let position = if week == LAST_WEEK { -1 } else { week };
                rule["byDay"] = days.names().map(|day| json!({ "day": day })).collect();
                match rule["byDay"].as_array_mut().map(Vec::as_mut_slice) {
                    Some([only]) => only["nthOfPeriod"] = json!(position),
                    _ => rule["bySetPosition"] = json!([position]),
                }
            }
        }
    }
}

fn read_pattern(rule: &Value, start: Date, interval: u16) -> Option<Pattern> {
    let days = items(&rule["byDay"]);
    let has_month_day = !rule["byMonthDay"].is_null() || !rule["bySetPosition"].is_null();
    let yearly = |month: i8| {
        let day = MonthDay::read(rule, start, shortest_month(Some(month)))?;
        Some(Pattern::Yearly { month, day })
    };
    match (rule["frequency"].as_str()?, items(&rule["byMonth"])) {
        ("daily" | "weekly", _) if has_month_day => None,
        ("daily", []) if days.is_empty() => Some(Pattern::Daily),
        ("weekly", []) if days.is_empty() => {
            Some(Pattern::Weekly(Weekdays::from_iter([start.weekday()])))
        }
        ("daily", []) if interval == 1 => plain_weekdays(days).map(Pattern::Weekly),
        ("weekly", []) => plain_weekdays(days).map(Pattern::Weekly),
        ("monthly", []) => MonthDay::read(rule, start, shortest_month(None)).map(Pattern::Monthly),
        ("yearly", []) if days.is_empty() && !has_month_day => yearly(start.month()),
        ("yearly", [month]) => yearly(month.as_str()?.parse().ok()?),
        _ => None,
    }
}

/// Returns the least number of days that a month has, or that any month has.
fn shortest_month(month: Option<i8>) -> i8 {
    month.and_then(|month| Date::new(1970, month, 1).ok()).map_or(28, Date::days_in_month)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn numbers(list: &Value) -> Option<Vec<i8>> {
    items(list).iter().map(|number| number.as_i64()?.try_into().ok()).collect()
}

fn weekday(name: &Value) -> Option<Weekday> {
    let (offset, _) = (0..).zip(DAY_NAMES).find(|(_, known)| name == known)?;
    Weekday::from_sunday_zero_offset(offset).ok()
}

/// Returns the weekdays of a `byDay` list, or `None` if an entry has an ordinal.
fn plain_weekdays(days: &[Value]) -> Option<Weekdays> {
    days.iter().map(|day| weekday(&day["day"]).filter(|_| day["nthOfPeriod"].is_null())).collect()
}

#[cfg(test)]
mod tests;
