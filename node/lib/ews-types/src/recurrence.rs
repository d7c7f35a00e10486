//! The element `Recurrence` of calendar items and tasks.

use jiff::civil::{Date, Weekday};
use posthouse_exchange::recurrence::{MonthDay, Pattern, Recurrence, RecurrenceEnd, Weekdays};

use crate::{
    error::{ParseError, Result},
    xml::{Element, ElementExt, Xml, t},
};

const DAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];
const DAY_SETS: [(&str, Weekdays); 3] =
    [("Day", Weekdays::ALL), ("Weekday", Weekdays(0x3e)), ("WeekendDay", Weekdays(0x41))];
const WEEKS: [&str; 5] = ["First", "Second", "Third", "Fourth", "Last"];
#[rustfmt::skip]
const MONTHS: [&str; 12] = [
    "January", "February", "March", "April", "May", "June", "July", "August", "September",
    "October", "November", "December",
];
pub const INVALID: ParseError = ParseError::of(
    "ErrorCalendarInvalidRecurrence",
    "The recurrence is not valid, or the server does not support its pattern.",
);

/// Returns an element whose text is one of `names`. The first of them has the number 1.
fn numbered(element: &'static str, names: &[&str], number: i8) -> Xml {
    let name = (1..).zip(names).find(|(own, _)| *own == number);
    t(element).text(name.map_or("", |(_, name)| name))
}

fn number_of(names: &[&str], name: &str) -> Option<i8> {
    (1..).zip(names).find(|(_, own)| own.eq_ignore_ascii_case(name)).map(|(number, _)| number)
}

pub fn weekday(element: &'static str, day: Weekday) -> Xml {
    numbered(element, &DAYS, day.to_sunday_one_offset())
}

pub fn parse_weekday(name: &str) -> Option<Weekday> {
    Weekday::from_sunday_one_offset(number_of(&DAYS, name)?).ok()
}

pub fn render(recurrence: &Recurrence, start: Date) -> Xml {
    // Evolution reads a date only in this form.
    let date = |name, date: Date| t(name).text(format!("{date}Z"));
    let (range, end) = match recurrence.end {
        RecurrenceEnd::Never => ("NoEndRecurrence", None),
        RecurrenceEnd::Until(last) => ("EndDateRecurrence", Some(date("EndDate", last))),
        RecurrenceEnd::Count(n) => ("NumberedRecurrence", Some(t("NumberOfOccurrences").text(n))),
    };
    t("Recurrence")
        .with(pattern(recurrence, start.weekday()))
        .with(t(range).with(date("StartDate", start)).with_all(end))
}

/// `first` is the weekday of the first occurrence.
fn pattern(recurrence: &Recurrence, first: Weekday) -> Xml {
    let interval = |factor| t("Interval").text(u32::from(recurrence.interval) * factor);
    let monthly = |day, factor| {
        let (kind, day) = month_day(day, first);
        t(format!("{kind}MonthlyRecurrence")).with(interval(factor)).with_all(day)
    };
    match recurrence.pattern {
        Pattern::Daily => t("DailyRecurrence").with(interval(1)),
        Pattern::Weekly(days) => {
            let names = (0..).zip(DAYS).filter(|(bit, _)| days.0 & (1 << bit) != 0);
            t("WeeklyRecurrence")
                .with(interval(1))
                .with(
                    t("DaysOfWeek").text(names.map(|(_, name)| name).collect::<Vec<_>>().join(" ")),
                )
                .with_all(recurrence.first_day_of_week.map(|day| weekday("FirstDayOfWeek", day)))
        }
        Pattern::Monthly(day) => monthly(day, 1),
        // The yearly patterns have no interval.
        Pattern::Yearly { day, .. } if recurrence.interval > 1 => monthly(day, 12),
        Pattern::Yearly { month, day } => yearly(month, day, first),
    }
}

pub fn yearly(month: i8, day: MonthDay, first: Weekday) -> Xml {
    let (kind, day) = month_day(day, first);
    t(format!("{kind}YearlyRecurrence")).with_all(day).with(numbered("Month", &MONTHS, month))
}

/// Returns the kind of pattern and its elements. The weekday `first` stands for a set of days that
/// has no name in the schema.
fn month_day(day: MonthDay, first: Weekday) -> (&'static str, Vec<Xml>) {
    let (week, days) = match day {
        MonthDay::Absolute(day) => return ("Absolute", vec![t("DayOfMonth").text(day)]),
        MonthDay::Relative { week, days } => (week, days),
    };
    let days = match DAY_SETS.iter().find(|(_, set)| *set == days) {
        Some((name, _)) => t("DaysOfWeek").text(name),
        None => {
            let own = first.cycle_forward().take(7).find(|day| days.contains(*day));
            weekday("DaysOfWeek", own.unwrap_or(first))
        }
    };
    ("Relative", vec![days, numbered("DayOfWeekIndex", &WEEKS, week)])
}

/// Reads a recurrence and the date on which its range begins.
pub fn parse(element: &Element) -> Result<(Recurrence, Date)> {
    read(element).filter(|(recurrence, _)| recurrence.is_valid()).ok_or(INVALID)
}

fn read(element: &Element) -> Option<(Recurrence, Date)> {
    let (source, pattern) = element.children().find_map(|one| Some((one, parse_pattern(one)?)))?;
    let range = element.children().find(|one| one.child_named("StartDate").is_some())?;
    // The offset after a date does not make it another day.
    let date = |name| range.text_of(name)?.get(..10)?.parse::<Date>().ok();
    let start = date("StartDate")?;
    let end = match range.local_name() {
        "NoEndRecurrence" => RecurrenceEnd::Never,
        "EndDateRecurrence" => RecurrenceEnd::Until(date("EndDate").filter(|end| *end >= start)?),
        _ => RecurrenceEnd::Count(range.text_of("NumberOfOccurrences")?.parse().ok()?),
    };
    let interval = source.text_of("Interval").map_or(Some(1), |text| text.parse().ok())?;
    let first_day_of_week = source.text_of("FirstDayOfWeek").and_then(|day| parse_weekday(&day));
    Some((Recurrence { pattern, interval, end, first_day_of_week }, start))
}

pub fn parse_pattern(element: &Element) -> Option<Pattern> {
    let days = || {
        let set = |name: &str| match DAY_SETS.iter().find(|(own, _)| *own == name) {
            Some((_, set)) => Some(*set),
            None => Some(Weekdays::from_iter([parse_weekday(name)?])),
        };
        let names = element.text_of("DaysOfWeek")?;
        names.split_whitespace().try_fold(0, |all, name| Some(all | set(name)?.0)).map(Weekdays)
    };
    let day = || match element.text_of("DayOfWeekIndex") {
        Some(week) => Some(MonthDay::Relative { week: number_of(&WEEKS, &week)?, days: days()? }),
        None => element.text_of("DayOfMonth")?.parse().ok().map(MonthDay::Absolute),
    };
    Some(match element.local_name() {
        "DailyRecurrence" => Pattern::Daily,
        "WeeklyRecurrence" => Pattern::Weekly(days()?),
        "AbsoluteMonthlyRecurrence" | "RelativeMonthlyRecurrence" => Pattern::Monthly(day()?),
        "AbsoluteYearlyRecurrence" | "RelativeYearlyRecurrence" => {
            Pattern::Yearly { month: number_of(&MONTHS, &element.text_of("Month")?)?, day: day()? }
        }
        _ => return None,
    })
}
