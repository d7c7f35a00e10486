//! The XML data of the configuration object `WorkHours` (MS-OXOCFG §2.2.5.2.1).

use jiff::civil::{Time, Weekday as ZoneWeekday};
use posthouse_exchange::{
    recurrence::{DAY, LAST_WEEK},
    time_zone::{DaylightSaving, TimeZoneRule, YearlyTransition},
};
use posthouse_groupware::working_hours::{MINUTES_PER_DAY, Weekday, WorkingPeriod};

use super::{Half, halves};
use crate::{
    availability::client_zone::bias,
    xml::{Element, ElementExt, Xml},
};

/// Reads the root of a document.
pub(crate) fn read(root: &Element) -> Option<(TimeZoneRule, WorkingPeriod)> {
    let hours = root.child_named("WorkHoursVersion1")?;
    let slot = hours.child_named("TimeSlot")?;
    // The end of the day is written as 00:00:00 or 23:59:59.
    let end = match seconds(slot, "End")? {
        0 => MINUTES_PER_DAY,
        end => u16::try_from((end + 1) / 60).ok()?,
    };
    let period = WorkingPeriod {
        days: read_days(&hours.text_of("WorkDays")?)?,
        start: u16::try_from(seconds(slot, "Start")? / 60).ok()?,
        end,
    };
    Some((read_zone(hours.child_named("TimeZone")?)?, period))
}

fn seconds(parent: &Element, name: &str) -> Option<i64> {
    Some(parent.text_of(name)?.parse::<Time>().ok()?.duration_since(Time::MIN).as_secs())
}

fn read_days(list: &str) -> Option<Vec<Weekday>> {
    let mut days = Vec::new();
    for name in list.split_whitespace() {
        let is_named = |day: &Weekday| match name {
            "Weekdays" => *day < Weekday::Saturday,
            "WeekendDays" => *day >= Weekday::Saturday,
            name => name == "AllDays" || name == day.english_name(),
        };
        let named: Vec<_> = Weekday::ALL.into_iter().filter(is_named).collect();
        if named.is_empty() {
            return None;
        }
        days.extend(named);
    }
    Some(days)
}

fn read_zone(zone: &Element) -> Option<TimeZoneRule> {
    let (standard_bias, end) = read_half(zone.child_named("Standard")?)?;
    let (daylight_bias, start) = read_half(zone.child_named("DaylightSavings")?)?;
    let is_set = |one: YearlyTransition| {
        (1..=12).contains(&one.month) && (1..=LAST_WEEK).contains(&one.week)
    };
    let has_daylight = daylight_bias != standard_bias && is_set(start) && is_set(end);
    let daylight = DaylightSaving { bias: daylight_bias - standard_bias, start, end };
    Some(TimeZoneRule {
        name: zone.text_of("Name").unwrap_or_default(),
        bias: bias(Some(zone))? + standard_bias,
        daylight: has_daylight.then_some(daylight),
    })
}

/// The day in the date of a transition is the week of the month.
fn read_half(half: &Element) -> Option<Half> {
    let change = half.child_named("ChangeDate")?;
    let date = change.text_of("Date")?;
    let mut numbers = date.rsplit('/').map(|part| part.parse::<i8>().ok());
    let week = numbers.next()??;
    let month = numbers.next()??;
    let weekday = change.text_of("DayOfWeek")?.parse().ok()?;
    let weekday = ZoneWeekday::from_sunday_zero_offset(weekday).ok()?;
    let start = YearlyTransition { month, week, weekday, time: seconds(change, "Time")? };
    Some((bias(Some(half))?, start))
}

pub(super) fn write(rule: &TimeZoneRule, period: &WorkingPeriod) -> Vec<u8> {
    let [standard, daylight] = halves(rule);
    let zone = element("TimeZone").with_all([
        element("Bias").text(rule.bias),
        write_half("Standard", standard),
        write_half("DaylightSavings", daylight),
        element("Name").text(&rule.name),
    ]);
    let time = |name, minute: u16| element(name).text(clock_time(i64::from(minute) * 60));
    let hours = element("WorkHoursVersion1").with_all([
        zone,
        element("TimeSlot").with(time("Start", period.start)).with(time("End", period.end)),
        element("WorkDays").text(day_names(period)),
    ]);
    let mut data = b"<?xml version=\"1.0\"?>".to_vec();
    element("Root").attribute("xmlns", "WorkingHours.xsd").with(hours).write(&mut data);
    data
}

fn write_half(name: &'static str, (bias, start): Half) -> Xml {
    let change = element("ChangeDate").with_all([
        element("Time").text(clock_time(start.time)),
        element("Date").text(format!("00/{:02}/{:02}", start.month, start.week)),
        element("DayOfWeek").text(start.weekday.to_sunday_zero_offset()),
    ]);
    element(name).with(element("Bias").text(bias)).with(change)
}

fn element(name: &'static str) -> Xml {
    Xml::new("", name)
}

/// Formats seconds since midnight. The end of the day becomes 23:59:59.
pub(super) fn clock_time(seconds: i64) -> String {
    let seconds = seconds.min(DAY - 1);
    format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
}

pub(super) fn day_names(period: &WorkingPeriod) -> String {
    period.days.iter().map(|day| day.english_name()).collect::<Vec<_>>().join(" ")
}
