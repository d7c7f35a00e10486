//! Describes dates, times and recurrence rules in English.

use ical::recur::{
    IcalRecurDateTime, IcalRecurFreq, IcalRecurMonth, IcalRecurRule, IcalRecurWeekday,
};

use crate::{
    lines::Component,
    rules::parsed,
    series::Series,
    when::{Clock, DAY, Reader},
    zones::Zones,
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
pub(crate) fn date(local: i64) -> String {
    let at = IcalRecurDateTime::from_seconds(local);
    let weekday = (local.div_euclid(DAY) + 4).rem_euclid(7);
    let name = |names: &[&'static str], at: usize| names.get(at).copied().unwrap_or_default();
    let month = name(&MONTHS, usize::from(at.month).saturating_sub(1));
    format!("{}, {} {month} {}", name(&DAYS, weekday as usize), at.day, at.year)
}

/// Formats a local time as `09:00`.
pub(crate) fn time(local: i64) -> String {
    let minutes = local.rem_euclid(DAY) / 60;
    format!("{:02}:{:02}", minutes / 60, minutes % 60)
}

/// Formats a range of local times.
pub(crate) fn span(from: i64, to: i64, all_day: bool) -> String {
    let last = to - i64::from(all_day && to > from);
    let is_one_day = from.div_euclid(DAY) == last.div_euclid(DAY);
    match (all_day, is_one_day) {
        (true, true) => date(from),
        (true, false) => format!("{} to {}", date(from), date(last)),
        (false, _) if from == to => format!("{}, {}", date(from), time(from)),
        (false, true) => format!("{}, {} to {}", date(from), time(from), time(to)),
        (false, false) => format!("{}, {} to {}, {}", date(from), time(from), date(to), time(to)),
    }
}

/// Describes when a component takes place, in its own time zone and with its recurrence rule.
/// Returns an empty string if the component has no date.
pub(crate) fn when(item: Component<'_>, reader: &Reader<'_>, zones: &Zones) -> String {
    let timing = Series::timing(item, reader);
    let Some((start, all_day)) = timing.start else { return String::new() };
    let clock = reader.time(item, "DTSTART").map_or(Clock::Utc, |start| start.clock);
    let (clock, place) = match &clock {
        // Client-specific zone names and UTC are not useful to readers, so the default zone is
        // shown instead.
        Clock::Zone(zone) if zones.named(zone.name()).is_some() => (clock.clone(), zone.title()),
        _ => (Clock::Any, zones.home().title()),
    };
    let local = |moment: i64| clock.local(moment, zones);
    let mut text = span(local(start), local(timing.end), all_day);
    if !all_day {
        text += &format!(" ({place})");
    }
    let rules: Vec<IcalRecurRule> =
        item.all("RRULE").filter_map(|line| parsed(&line.value())).collect();
    if !rules.is_empty() {
        let rules: Vec<String> = rules.iter().map(rule).collect();
        text += &format!(", and then {}", rules.join(", "));
        if let Some(last) = timing.last {
            text += &format!(", until {}", date(local(last)));
        }
    }
    text
}

/// Describes a rule, such as `every 2 weeks on Monday and Friday`.
fn rule(rule: &IcalRecurRule) -> String {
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
        rule.by_day.iter().take(7).map(|day| weekday(day.ordinal, day.weekday)).collect();
    let positions: Vec<String> =
        rule.by_set_pos.iter().take(7).map(|position| ordinal(*position)).collect();
    if !days.is_empty() && !positions.is_empty() {
        // Outlook expresses "the last working day" in this way.
        let is_weekend = |day: &String| ["Saturday", "Sunday"].contains(&&**day);
        let which = match days.iter().filter(|day| is_weekend(day)).count() {
            0 if days.len() == 5 => "working day".to_owned(),
            2 if days.len() == 7 => "day".to_owned(),
            _ => days.join(" or "),
        };
        text += &format!(" on the {} {which}", list(&positions));
    } else if !days.is_empty() {
        text += &format!(" on {}", list(&days));
    }
    let dates: Vec<String> = (rule.by_month_day.iter().take(31))
        .map(|day| match day {
            -1 => "the last day".into(),
            day if *day < 0 => format!("the {} day", ordinal(i16::from(*day))),
            day => format!("day {day}"),
        })
        .collect();
    if !dates.is_empty() {
        text += &format!(" on {}", list(&dates));
    }
    let name = |month: &IcalRecurMonth| MONTHS.get(usize::from(month.number).wrapping_sub(1));
    let months = rule.by_month.iter().filter_map(name);
    let months: Vec<String> = months.take(12).map(|month| (*month).to_owned()).collect();
    if !months.is_empty() {
        text += &format!(" in {}", list(&months));
    }
    text
}

fn weekday(which: Option<i16>, day: IcalRecurWeekday) -> String {
    let day = DAYS.get(day as usize).copied().unwrap_or_default();
    which.map_or(day.to_owned(), |which| format!("the {} {day}", ordinal(which)))
}

/// Formats an ordinal, such as `first`, `last` or `7th`.
fn ordinal(number: i16) -> String {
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
pub(crate) fn list(items: &[String]) -> String {
    match items {
        [] => String::new(),
        [one] => one.clone(),
        [most @ .., last] => format!("{} and {last}", most.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::calendar::Calendar;

    #[test]
    fn dates_and_rules_are_said_in_words() {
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
            let zones = Zones::default().at("Europe/Berlin").unwrap();
            let reader = Reader::new(&calendar, &zones);
            assert_eq!(when(calendar.items().next().unwrap(), &reader, &zones), expected);
        }
    }
}
