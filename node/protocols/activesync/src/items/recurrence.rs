//! The `Recurrence` element, which the Calendar, Email and Tasks code pages each define.

use jiff::civil::{Date, Weekday};
use posthouse_exchange::recurrence::{
    LAST_WEEK, MonthDay, Pattern, Recurrence, RecurrenceEnd, Weekdays,
};

use crate::{
    dates,
    error::{Error, Result},
    request_line::Version,
    wbxml::{
        Element, Tag,
        tags::{calendar, email, email2, tasks},
    },
};

const GREGORIAN: u8 = 1;
/// The values of `CalendarType` for the default calendar and the localised Gregorian ones.
const GREGORIAN_TYPES: [u8; 7] = [0, GREGORIAN, 2, 9, 10, 11, 12];

/// The tags and the date format of one code page.
pub(crate) struct Page {
    recurrence: Tag,
    kind: Tag,
    interval: Tag,
    until: Tag,
    occurrences: Tag,
    week_of_month: Tag,
    day_of_month: Tag,
    day_of_week: Tag,
    month_of_year: Tag,
    calendar_type: Tag,
    first_day_of_week: Tag,
    format_time: fn(i64) -> String,
}

macro_rules! page {
    ($page:ident, $extension:ident, $format:ident) => {
        Page {
            recurrence: $page::Recurrence,
            kind: $page::Type,
            interval: $page::Interval,
            until: $page::Until,
            occurrences: $page::Occurrences,
            week_of_month: $page::WeekOfMonth,
            day_of_month: $page::DayOfMonth,
            day_of_week: $page::DayOfWeek,
            month_of_year: $page::MonthOfYear,
            calendar_type: $extension::CalendarType,
            first_day_of_week: $extension::FirstDayOfWeek,
            format_time: dates::$format,
        }
    };
}

pub(crate) const CALENDAR: Page = page!(calendar, calendar, compact);
pub(crate) const EMAIL: Page = page!(email, email2, compact);
pub(crate) const TASKS: Page = page!(tasks, tasks, extended);

impl Page {
    /// Returns the `Recurrence` element. `until` converts the last date to the time that is sent.
    pub(crate) fn render(
        &self,
        recurrence: &Recurrence,
        version: Version,
        until: impl Fn(Date) -> i64,
    ) -> Element {
        let (kind, days) = match recurrence.pattern {
            Pattern::Daily => (0, Vec::new()),
            Pattern::Weekly(days) => (1, vec![self.day_of_week.text(days.0)]),
            Pattern::Monthly(day) => self.render_month_day(2, day, None),
            Pattern::Yearly { month, day } => self.render_month_day(5, day, Some(month)),
        };
        let end = match recurrence.end {
            RecurrenceEnd::Never => None,
            RecurrenceEnd::Count(count) => Some(self.occurrences.text(count)),
            RecurrenceEnd::Until(last) => Some(self.until.text((self.format_time)(until(last)))),
        };
        let first_day = recurrence.first_day_of_week.filter(|_| version > Version::V14_0);
        self.recurrence
            .of([self.kind.text(kind), self.interval.text(recurrence.interval)])
            .with_all(end)
            .with_all(days)
            .with_all(first_day.map(|day| self.first_day_of_week.text(day.to_sunday_zero_offset())))
    }

    /// Returns the type and the elements of a monthly or yearly pattern. The type of the relative
    /// form follows that of the absolute one.
    fn render_month_day(
        &self,
        absolute: u8,
        day: MonthDay,
        month: Option<i8>,
    ) -> (u8, Vec<Element>) {
        let (kind, mut elements) = match day {
            MonthDay::Absolute(day) => (absolute, vec![self.day_of_month.text(day)]),
            MonthDay::Relative { week, days } => {
                (absolute + 1, vec![self.week_of_month.text(week), self.day_of_week.text(days.0)])
            }
        };
        elements.extend(month.map(|month| self.month_of_year.text(month)));
        elements.push(self.calendar_type.text(GREGORIAN));
        (kind, elements)
    }

    /// Reads the `Recurrence` element of a series that begins on `start`, which supplies the days
    /// that the client omits. `last_date` converts the time in `Until` to a date.
    pub(crate) fn parse(
        &self,
        element: &Element,
        start: Date,
        last_date: impl Fn(i64) -> Date,
    ) -> Result<Recurrence> {
        if element.parse(self.calendar_type).is_some_and(|kind| !GREGORIAN_TYPES.contains(&kind)) {
            return Err(Error::conversion("the recurrence is not in the Gregorian calendar"));
        }
        let count = number(element, self.occurrences)?.filter(|count| *count > 0);
        let end = match (count, element.text_of(self.until).filter(|text| !text.is_empty())) {
            (Some(count), _) => RecurrenceEnd::Count(count),
            (None, Some(until)) => {
                RecurrenceEnd::Until(last_date(dates::parse(until).ok_or(Error::Malformed)?))
            }
            (None, None) => RecurrenceEnd::Never,
        };
        let first_day = element.parse(self.first_day_of_week);
        let recurrence = Recurrence {
            pattern: self.parse_pattern(element, start)?,
            interval: number(element, self.interval)?.unwrap_or(1).max(1),
            end,
            first_day_of_week: first_day.and_then(|day| Weekday::from_sunday_zero_offset(day).ok()),
        };
        recurrence.is_valid().then_some(recurrence).ok_or(Error::Malformed)
    }

    fn parse_pattern(&self, element: &Element, start: Date) -> Result<Pattern> {
        let given_days = number(element, self.day_of_week)?.filter(|days| *days > 0).map(Weekdays);
        let days = given_days.unwrap_or_else(|| Weekdays::from_iter([start.weekday()]));
        let month = number(element, self.month_of_year)?.unwrap_or(start.month());
        let absolute =
            MonthDay::Absolute(number(element, self.day_of_month)?.unwrap_or(start.day()));
        // Android omits the week for the last day of the month.
        let own_week = if days == Weekdays::ALL { LAST_WEEK } else { (start.day() + 6) / 7 };
        let week = number(element, self.week_of_month)?.unwrap_or(own_week);
        // Android passes on the -1 of an RRULE.
        let relative = MonthDay::Relative { week: if week == -1 { LAST_WEEK } else { week }, days };
        Ok(match element.parse::<u8>(self.kind).ok_or(Error::Malformed)? {
            0 if given_days.is_none_or(|days| days == Weekdays::ALL) => Pattern::Daily,
            0 | 1 => Pattern::Weekly(days),
            2 => Pattern::Monthly(absolute),
            3 => Pattern::Monthly(relative),
            5 => Pattern::Yearly { month, day: absolute },
            6 => Pattern::Yearly { month, day: relative },
            _ => return Err(Error::Malformed),
        })
    }
}

/// Reads a number that may be missing or empty, but not invalid.
fn number<T: std::str::FromStr>(element: &Element, tag: Tag) -> Result<Option<T>> {
    let text = element.text_of(tag).map(str::trim).filter(|text| !text.is_empty());
    text.map(|text| text.parse().map_err(|_| Error::Malformed)).transpose()
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;
    use posthouse_exchange::recurrence::{date_of, midnight};

    use super::*;

    const START: Date = date(2027, 3, 1);

    #[test]
    fn every_pattern_survives_every_code_page() {
        let relative = MonthDay::Relative { week: LAST_WEEK, days: Weekdays(62) };
        let patterns = [
            Pattern::Daily,
            Pattern::Weekly(Weekdays(65)),
            Pattern::Monthly(MonthDay::Absolute(31)),
            Pattern::Monthly(relative),
            Pattern::Yearly { month: 2, day: MonthDay::Absolute(29) },
            Pattern::Yearly { month: 12, day: relative },
        ];
        let ends =
            [RecurrenceEnd::Never, RecurrenceEnd::Count(9), RecurrenceEnd::Until(date(2030, 1, 2))];
        for page in [CALENDAR, EMAIL, TASKS] {
            for (pattern, end) in patterns.into_iter().zip(ends.into_iter().cycle()) {
                let first_day_of_week = Some(Weekday::Sunday);
                let recurrence = Recurrence { pattern, interval: 2, end, first_day_of_week };
                let element = page.render(&recurrence, Version::V14_1, midnight);
                assert_eq!(page.parse(&element, START, date_of), Ok(recurrence));
                let old = page.render(&recurrence, Version::V14_0, midnight);
                assert!(!old.has(page.first_day_of_week));
            }
        }
    }

    #[test]
    fn values_out_of_range_are_refused() {
        for (kind, wrong) in [
            (4, calendar::Interval.text(1)),
            (0, calendar::Interval.text(1000)),
            (0, calendar::Occurrences.text(70_000)),
            (0, calendar::Until.text("soon")),
            (1, calendar::DayOfWeek.text(128)),
            (2, calendar::DayOfMonth.text(32)),
            (6, calendar::MonthOfYear.text(13)),
        ] {
            let element = calendar::Recurrence.of([calendar::Type.text(kind), wrong]);
            assert_eq!(
                CALENDAR.parse(&element, START, date_of),
                Err(Error::Malformed),
                "{element:?}"
            );
        }
    }
}
