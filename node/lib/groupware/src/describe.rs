//! Describes dates, times and recurrence rules in English.

use ical::recur::{
    IcalRecurDateTime, IcalRecurFreq, IcalRecurMonth, IcalRecurRule, IcalRecurWeekday,
};

use crate::{
    content_line::Component,
    date_time::{DAY, TimeBase, TimeReader},
    recurrence::RecurrenceSet,
    rrule::parse_lenient,
    time_zone::TimeZones,
};

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const DAYS: [&str; 7] =
    ["Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"];

/// Formats a local time as a date, such as `Monday, 4 May 2026`.
pub(crate) fn format_date(local: i64) -> String {
    let at = IcalRecurDateTime::from_seconds(local);
    let weekday = (local.div_euclid(DAY) + 4).rem_euclid(7);
    let name = |names: &[&'static str], at: usize| names.get(at).copied().unwrap_or_default();
    let month = name(&MONTHS, usize::from(at.month).saturating_sub(1));
    format!("{}, {} {month} {}", name(&DAYS, weekday as usize), at.day, at.year)
}

/// Formats a local time as `09:00`.
pub(crate) fn format_time(local: i64) -> String {
    let minutes = local.rem_euclid(DAY) / 60;
    format!("{:02}:{:02}", minutes / 60, minutes % 60)
}

/// Formats a range of local times.
pub(crate) fn format_range(from: i64, to: i64, all_day: bool) -> String {
    let last = to - i64::from(all_day && to > from);
    let is_one_day = from.div_euclid(DAY) == last.div_euclid(DAY);
    match (all_day, is_one_day) {
        (true, true) => format_date(from),
        (true, false) => format!("{} to {}", format_date(from), format_date(last)),
        (false, _) if from == to => format!("{}, {}", format_date(from), format_time(from)),
        (false, true) => {
            format!("{}, {} to {}", format_date(from), format_time(from), format_time(to))
        }
        (false, false) => format!(
            "{}, {} to {}, {}",
            format_date(from),
            format_time(from),
            format_date(to),
            format_time(to)
        ),
    }
}

/// Returns the time zone in which the times of a component are shown, and its name.
fn display_zone(item: Component<'_>, reader: &TimeReader<'_>) -> (TimeBase, String) {
    match reader.time(item, "DTSTART").map(|start| start.base) {
        // Show the event's own time zone only if it is a known one. Client-specific zone names and
        // UTC are not useful to readers, so the default zone is shown instead.
        Some(TimeBase::Zone(zone)) if reader.zones.by_name(zone.name()).is_some() => {
            let name = zone.display_name();
            (TimeBase::Zone(zone), name)
        }
        _ => (TimeBase::Floating, reader.zones.default_zone().display_name()),
    }
}

/// Describes one instance of a component, in the component's time zone.
pub(crate) fn format_instance(
    item: Component<'_>,
    reader: &TimeReader<'_>,
    (start, end): (i64, i64),
    all_day: bool,
) -> String {
    let (clock, zone_name) = display_zone(item, reader);
    let local = |instant: i64| clock.to_local(instant, reader.zones);
    let text = format_range(local(start), local(end), all_day);
    if all_day { text } else { format!("{text} ({zone_name})") }
}

/// Describes when a component takes place, in its own time zone and with its recurrence rule.
/// Returns an empty string if the component has no date.
pub(crate) fn format_schedule(
    item: Component<'_>,
    reader: &TimeReader<'_>,
    zones: &TimeZones,
) -> String {
    let timing = RecurrenceSet::timing(item, reader);
    let Some((start, all_day)) = timing.start else { return String::new() };
    let mut text = format_instance(item, reader, (start, timing.end), all_day);
    let rules: Vec<IcalRecurRule> =
        item.properties_named("RRULE").filter_map(|line| parse_lenient(&line.value())).collect();
    if !rules.is_empty() {
        let rules: Vec<String> = rules.iter().map(format_rule).collect();
        text += &format!(", and then {}", rules.join(", "));
        if let Some(last) = timing.last {
            let last = display_zone(item, reader).0.to_local(last, zones);
            text += &format!(", until {}", format_date(last));
        }
    }
    text
}

/// Describes a rule, such as `every 2 weeks on Monday and Friday`.
fn format_rule(rule: &IcalRecurRule) -> String {
    let unit = match rule.freq {
        IcalRecurFreq::Secondly => "second",
        IcalRecurFreq::Minutely => "minute",
        IcalRecurFreq::Hourly => "hour",
        IcalRecurFreq::Daily => "day",
        IcalRecurFreq::Weekly => "week",
        IcalRecurFreq::Monthly => "month",
        IcalRecurFreq::Yearly => "year",
    };
    let mut text = match rule.interval {
        1 => format!("every {unit}"),
        interval => format!("every {interval} {unit}s"),
    };
    let days: Vec<String> =
        rule.by_day.iter().take(7).map(|day| format_weekday(day.ordinal, day.weekday)).collect();
    let positions: Vec<String> =
        rule.by_set_pos.iter().take(7).map(|position| format_ordinal(*position)).collect();
    if !days.is_empty() && !positions.is_empty() {
        // Outlook encodes "the last working day" as BYDAY with all five weekdays plus BYSETPOS, so
        // such a list is described as "working day".
        let is_weekend = |day: &String| ["Saturday", "Sunday"].contains(&&**day);
        let which = match days.iter().filter(|day| is_weekend(day)).count() {
            0 if days.len() == 5 => "working day".to_owned(),
            2 if days.len() == 7 => "day".to_owned(),
            _ => days.join(" or "),
        };
        text += &format!(" on the {} {which}", format_list(&positions));
    } else if !days.is_empty() {
        text += &format!(" on {}", format_list(&days));
    }
    let dates: Vec<String> = (rule.by_month_day.iter().take(31))
        .map(|day| match day {
            -1 => "the last day".into(),
            day if *day < 0 => format!("the {} day", format_ordinal(i16::from(*day))),
            day => format!("day {day}"),
        })
        .collect();
    if !dates.is_empty() {
        text += &format!(" on {}", format_list(&dates));
    }
    let name = |month: &IcalRecurMonth| MONTHS.get(usize::from(month.number).wrapping_sub(1));
    let months = rule.by_month.iter().filter_map(name);
    let months: Vec<String> = months.take(12).map(|month| (*month).to_owned()).collect();
    if !months.is_empty() {
        text += &format!(" in {}", format_list(&months));
    }
    text
}

fn format_weekday(which: Option<i16>, day: IcalRecurWeekday) -> String {
    let day = DAYS.get(day as usize).copied().unwrap_or_default();
    which.map_or(day.to_owned(), |which| format!("the {} {day}", format_ordinal(which)))
}

/// Formats an ordinal, such as `first`, `last` or `7th`.
fn format_ordinal(number: i16) -> String {
    match number {
        1 => "first".into(),
        2 => "second".into(),
        3 => "third".into(),
        -1 => "last".into(),
        -2 => "last but one".into(),
        number if number > 0 => format!("{number}th"),
        number => format!("{}th from last", number.unsigned_abs()),
    }
}

/// Joins items as `a, b and c`.
pub(crate) fn format_list(items: &[String]) -> String {
    match items {
        [] => String::new(),
        [one] => one.clone(),
        [init @ .., last] => format!("{} and {last}", init.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calendar::Calendar;

    #[test]
    fn dates_and_rules_are_described_in_english() {
        let berlin = "DTSTART;TZID=Europe/Berlin:20260504T090000\nDURATION:PT1H";
        let first = "Monday, 4 May 2026, 09:00 to 10:00 (Europe/Berlin)";
        for (lines, expected) in [
            (berlin.to_owned(), first.to_owned()),
            ("DTSTART:20260504T070000Z".into(), "Monday, 4 May 2026, 09:00 (Europe/Berlin)".into()),
            ("DTSTART;VALUE=DATE:20260504".into(), "Monday, 4 May 2026".into()),
            (
                "DTSTART;VALUE=DATE:20260504\nDTEND;VALUE=DATE:20260507".into(),
                "Monday, 4 May 2026 to Wednesday, 6 May 2026".into(),
            ),
            (
                format!("{berlin}\nRRULE:FREQ=WEEKLY;INTERVAL=2;BYDAY=MO,WE,FR;COUNT=4"),
                format!(
                    "{first}, and then every 2 weeks on Monday, Wednesday and Friday, until Monday, 18 May 2026"
                ),
            ),
            (
                format!("{berlin}\nRRULE:FREQ=MONTHLY;BYDAY=-1MO,2TU"),
                format!("{first}, and then every month on the last Monday and the second Tuesday"),
            ),
            (
                format!("{berlin}\nRRULE:FREQ=MONTHLY;BYDAY=MO,TU,WE,TH,FR;BYSETPOS=-1"),
                format!("{first}, and then every month on the last working day"),
            ),
            (
                format!("{berlin}\nRRULE:FREQ=YEARLY;BYMONTH=5;BYMONTHDAY=4"),
                format!("{first}, and then every year on day 4 in May"),
            ),
            (berlin.replace("Europe/", "/example.org/1/Europe/"), first.to_owned()),
            ("SUMMARY:Some day".into(), String::new()),
        ] {
            let text =
                format!("BEGIN:VCALENDAR\nBEGIN:VEVENT\n{lines}\nEND:VEVENT\nEND:VCALENDAR\n");
            let calendar = Calendar::parse(text.as_bytes()).unwrap();
            let zones = TimeZones::default().with_default("Europe/Berlin").unwrap();
            let reader = TimeReader::new(&calendar, &zones);
            assert_eq!(
                format_schedule(calendar.items().next().unwrap(), &reader, &zones),
                expected
            );
        }
    }
}
