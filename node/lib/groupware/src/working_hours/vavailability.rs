//! Converts working hours to and from a VAVAILABILITY component (RFC 7953 §3.1).

use super::{InvalidHoursError, MINUTES_PER_DAY, Weekday, WorkingHours, WorkingPeriod};
use crate::{
    calendar::Calendar,
    content_line::{Component, fold_lines},
    date_time::{DAY, DateTimeValue, TimeBase, TimeReader, format_date_time, format_utc},
    js::equivalent_zone,
    time_zone::TimeZones,
    timing::start_and_duration,
};

/// 2024-01-01, counted from 1970-01-01. The rules start in that week, so that the text changes only
/// when the hours do.
const FIRST_MONDAY: i64 = 19_723;

impl Weekday {
    /// Returns the name in a recurrence rule.
    fn code(self) -> String {
        self.english_name().chars().take(2).collect::<String>().to_uppercase()
    }
}

impl WorkingHours {
    /// Reads the value of `calendar-availability`. A value without available times means that the
    /// user has no working hours.
    pub fn from_vavailability(
        text: &str,
        zones: &TimeZones,
        now: i64,
    ) -> Result<Option<Self>, InvalidHoursError> {
        if text.trim().is_empty() {
            return Ok(None);
        }
        let calendar =
            Calendar::parse(text.trim().as_bytes()).map_err(|_| InvalidHoursError::NotWeekly)?;
        let reader = TimeReader::new(&calendar, zones);
        let availability = match calendar.items().collect::<Vec<_>>()[..] {
            [] => return Ok(None),
            [only] if is_permanent(only, &reader, now) => only,
            _ => return Err(InvalidHoursError::NotWeekly),
        };
        let mut time_zone = None;
        let mut periods = Vec::new();
        for available in availability.components().filter(|one| one.is("AVAILABLE")) {
            let (start, found) =
                read_available(available, &reader).ok_or(InvalidHoursError::NotWeekly)?;
            let name = iana_name(&start, zones, now).ok_or(InvalidHoursError::TimeZone)?;
            if *time_zone.get_or_insert_with(|| name.clone()) != name {
                return Err(InvalidHoursError::TimeZone);
            }
            found.into_iter().for_each(|period| add_period(&mut periods, period));
        }
        time_zone.map(|time_zone| Self { time_zone, periods }.validated(zones)).transpose()
    }

    /// Returns the value of `calendar-availability`. `uid` identifies the user.
    pub fn to_vavailability(&self, uid: &str, zones: &TimeZones) -> String {
        let stamp = format!("DTSTAMP:{}", format_utc(FIRST_MONDAY * DAY));
        let mut lines =
            vec!["BEGIN:VAVAILABILITY".to_owned(), format!("UID:{uid}-hours"), stamp.clone()];
        for (number, period) in self.periods.iter().enumerate() {
            let first_day = FIRST_MONDAY + period.days.first().map_or(0, |day| *day as i64);
            let time = |name: &str, minute: u16| {
                let local = format_date_time(first_day * DAY + i64::from(minute) * 60, false);
                format!("{name};TZID={}:{local}", self.time_zone)
            };
            let days: Vec<_> = period.days.iter().map(|day| day.code()).collect();
            lines.extend([
                "BEGIN:AVAILABLE".to_owned(),
                format!("UID:{uid}-hours-{number}"),
                stamp.clone(),
                time("DTSTART", period.start),
                time("DTEND", period.end),
                format!("RRULE:FREQ=WEEKLY;BYDAY={}", days.join(",")),
                "END:AVAILABLE".to_owned(),
            ]);
        }
        format!(
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nPRODID:{}\r\n{}{}END:VAVAILABILITY\r\nEND:VCALENDAR\r\n",
            crate::PRODID,
            zones.vtimezone(&self.time_zone, FIRST_MONDAY * DAY).unwrap_or_default(),
            fold_lines(&lines),
        )
    }
}

/// Returns whether a component is a VAVAILABILITY that applies from now on, without an end.
fn is_permanent(item: Component<'_>, reader: &TimeReader<'_>, now: i64) -> bool {
    item.is("VAVAILABILITY")
        && ["DTEND", "DURATION"].iter().all(|name| item.property(name).is_none())
        && reader.time(item, "DTSTART").is_none_or(|start| reader.to_utc(&start) <= now + DAY)
}

/// Returns the start of an AVAILABLE component and its periods, which are two if it passes midnight.
fn read_available(
    item: Component<'_>,
    reader: &TimeReader<'_>,
) -> Option<(DateTimeValue, Vec<WorkingPeriod>)> {
    let has_exceptions = ["EXDATE", "RDATE"].iter().any(|name| item.property(name).is_some());
    let (start, length) = start_and_duration(item, reader).filter(|_| !has_exceptions)?;
    let first_day = Weekday::of_day(start.local.div_euclid(DAY));
    let days = weekly_days(&item.property("RRULE")?.value(), first_day)?;
    let from = start.local.rem_euclid(DAY);
    let to = from + length.days * DAY + length.seconds;
    // Some clients end a whole day at 23:59:59.
    let end = u16::try_from((to + 59) / 60).ok()?;
    let next_day = end.checked_sub(MINUTES_PER_DAY).filter(|end| *end > 0).map(|end| {
        WorkingPeriod { days: days.iter().map(|day| day.after(1)).collect(), start: 0, end }
    });
    let period = WorkingPeriod {
        days,
        start: u16::try_from(from / 60).ok()?,
        end: end.min(MINUTES_PER_DAY),
    };
    Some((start, std::iter::once(period).chain(next_day).collect()))
}

/// Returns the days of a rule that repeats in every week.
fn weekly_days(rule: &str, first_day: Weekday) -> Option<Vec<Weekday>> {
    let mut implied = None;
    let mut listed = None;
    for part in rule.trim().to_uppercase().split_terminator(';') {
        match part.split_once('=')? {
            ("FREQ", "WEEKLY") => implied = Some(vec![first_day]),
            ("FREQ", "DAILY") => implied = Some(Weekday::ALL.to_vec()),
            ("BYDAY", codes) => {
                let day = |code| Weekday::ALL.into_iter().find(|day| day.code() == code);
                listed = Some(codes.split(',').map(day).collect::<Option<Vec<_>>>()?);
            }
            ("INTERVAL", "1") | ("WKST", _) => {}
            _ => return None,
        }
    }
    implied.map(|implied| listed.unwrap_or(implied))
}

/// Joins equal hours, because some clients write one component for each day.
fn add_period(periods: &mut Vec<WorkingPeriod>, new: WorkingPeriod) {
    match periods.iter_mut().find(|one| (one.start, one.end) == (new.start, new.end)) {
        Some(same) => same.days.extend(new.days),
        None => periods.push(new),
    }
}

fn iana_name(start: &DateTimeValue, zones: &TimeZones, now: i64) -> Option<String> {
    match &start.base {
        TimeBase::Floating => zones.default_iana_name(),
        TimeBase::Utc => Some("Etc/UTC".to_owned()),
        TimeBase::Zone(zone) if zone.is_iana() => Some(zone.display_name()),
        TimeBase::Zone(zone) => match equivalent_zone(zone, now, zones) {
            TimeBase::Zone(equivalent) => Some(equivalent.display_name()),
            TimeBase::Utc | TimeBase::Floating => None,
        },
    }
}
