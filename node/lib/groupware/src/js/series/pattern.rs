//! The dates that the rule of a record generates, and the rule of a series that moves.

use ical::recur::{IcalRecurDateTime, IcalRecurRule};
use serde_json::{Value, json};

use crate::{
    date_time::{DAY, TimeBase},
    js::{
        rule,
        times::{TimeFormat, parse_local_time},
    },
    rrule::{self, RuleCursor},
    time_zone::TimeZones,
};

/// The number of dates that an edit examines: enough for a daily series over a century.
pub(super) const MAX_DATES: usize = 40_000;
const HORIZON: i64 = 400 * 366 * DAY;
/// The number of dates by which two patterns are compared.
const COMPARED_DATES: usize = 30;
const WEEKDAYS: [&str; 7] = ["mo", "tu", "we", "th", "fr", "sa", "su"];
/// The last day that every month has.
const SHORTEST_MONTH: i64 = 28;

/// A recurrence rule with its start. All times are local.
pub(super) struct Pattern {
    rule: IcalRecurRule,
    base: TimeBase,
    start: i64,
}

impl Pattern {
    /// Returns `None` if `rule` is null or invalid. `record` supplies the time zone.
    pub(super) fn new(rule: &Value, start: i64, record: &Value, zones: &TimeZones) -> Option<Self> {
        rule.as_object()?;
        let format = TimeFormat::from_record(record, zones).ok()?;
        let line = rule::write(rule, &format, zones).ok()?;
        let rule = rrule::parse_rule(&line, &format.base, zones)?;
        Some(Self { rule, base: format.base, start })
    }

    pub(super) fn of(record: &Value, zones: &TimeZones) -> Option<Self> {
        Self::new(&record["recurrenceRule"], start_of(record)?, record, zones)
    }

    pub(super) fn endless(mut self) -> Self {
        (self.rule.count, self.rule.until) = (None, None);
        self
    }

    /// Returns the dates in ascending order. The start is among them only if it fits the rule.
    pub(super) fn dates(&self) -> impl Iterator<Item = i64> {
        self.dates_from(self.start)
    }

    fn dates_from(&self, from: i64) -> impl Iterator<Item = i64> {
        let mut cursor = RuleCursor::new(&self.rule, &self.base, self.start, from, from + HORIZON);
        let next = move || {
            let date = cursor.head?;
            cursor.advance_if_at(date);
            Some(date)
        };
        std::iter::from_fn(next).take(MAX_DATES)
    }

    pub(super) fn has(&self, date: i64) -> bool {
        RuleCursor::new(&self.rule, &self.base, self.start, date, date).head == Some(date)
    }

    /// Returns whether two endless patterns fall on the same days once both have begun.
    pub(super) fn has_days_of(&self, other: &Self) -> bool {
        let from = midnight(self.start.max(other.start));
        let own = self.dates_from(from).map(midnight).take(COMPARED_DATES);
        own.eq(other.dates_from(from).map(midnight).take(COMPARED_DATES))
    }
}

pub(super) fn start_of(record: &Value) -> Option<i64> {
    parse_local_time(record["start"].as_str()?)
}

pub(super) fn midnight(time: i64) -> i64 {
    time - time.rem_euclid(DAY)
}

fn day_of_month(time: i64) -> i64 {
    i64::from(IcalRecurDateTime::from_seconds(time).day)
}

fn month_of(time: i64) -> i64 {
    i64::from(IcalRecurDateTime::from_seconds(time).month)
}

pub(super) fn month_start(time: i64) -> i64 {
    midnight(time) - (day_of_month(time) - 1) * DAY
}

pub(super) fn counts_months(rule: &Value) -> bool {
    rule["frequency"] == "monthly" || rule["frequency"] == "yearly"
}

fn weekday_after(name: &str, days: i64) -> Option<&'static str> {
    let index = WEEKDAYS.iter().position(|one| *one == name)? as i64;
    Some(WEEKDAYS[(index + days).rem_euclid(7) as usize])
}

fn items<'v>(rule: &'v Value, name: &str) -> &'v [Value] {
    rule[name].as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Returns whether a rule has no BYxxx part other than those in `allowed`.
fn has_only(rule: &Value, allowed: &[&str]) -> bool {
    let mut names = rule.as_object().into_iter().flat_map(|all| all.keys());
    names.all(|name| {
        !name.starts_with("by") || items(rule, name).is_empty() || allowed.contains(&name.as_str())
    })
}

/// Sets the day of the month. A month that lacks it gets its last day, in the form that Exchange
/// writes, because few clients understand SKIP.
fn set_day_of_month(rule: &mut Value, day: i64) {
    let is_late = day > SHORTEST_MONTH;
    rule["byMonthDay"] = json!((day.min(SHORTEST_MONTH)..=day).collect::<Vec<_>>());
    rule["bySetPosition"] = json!(is_late.then_some([-1]));
}

/// Makes a plain rule that starts late in a month take place in shorter months too.
pub(super) fn include_short_months(rule: &mut Value, start: i64) {
    let day = day_of_month(start);
    if day <= SHORTEST_MONTH || !has_only(rule, &[]) || !rule["skip"].is_null() {
        return;
    }
    if rule["frequency"] == "monthly" {
        set_day_of_month(rule, day);
    } else if rule["frequency"] == "yearly" && month_of(start) == 2 {
        (rule["byMonth"], rule["byMonthDay"]) = (json!(["2"]), json!([-1]));
    }
}

/// Returns the rule of a series whose date `from` moves to `to`, with the end unchanged. Returns
/// `None` if no rule of the same kind describes the result.
pub(super) fn moved_rule(rule: &Value, from: i64, to: i64) -> Option<Value> {
    rule.as_object()?;
    let days = (midnight(to) - midnight(from)) / DAY;
    match days {
        0 => Some(rule.clone()),
        _ if counts_months(rule) => moved_in_month(rule.clone(), from, to),
        _ => moved_in_week(rule.clone(), days),
    }
}

fn moved_in_week(mut rule: Value, days: i64) -> Option<Value> {
    if !has_only(&rule, &["byDay"]) {
        return None;
    }
    let moved = |one: &Value| Some(json!({ "day": weekday_after(one["day"].as_str()?, days)? }));
    let weekdays = items(&rule, "byDay").iter().map(moved).collect::<Option<Vec<_>>>()?;
    // If weeks are skipped, the days that belong together must stay in one week.
    if weekdays.len() > 1 && rule["interval"].as_u64() > Some(1) {
        let first = weekday_after(rule["firstDayOfWeek"].as_str().unwrap_or("mo"), days)?;
        rule["firstDayOfWeek"] = json!(first);
    }
    rule["byDay"] = json!(weekdays);
    Some(rule)
}

fn moved_in_month(mut rule: Value, from: i64, to: i64) -> Option<Value> {
    let is_yearly = rule["frequency"] == "yearly";
    let months = items(&rule, "byMonth").len();
    let is_gregorian = rule["rscale"].as_str().is_none_or(|scale| scale == "gregorian");
    let is_known = has_only(&rule, &["byDay", "byMonthDay", "byMonth", "bySetPosition"]);
    if !is_known || !is_gregorian || months > usize::from(is_yearly) {
        return None;
    }
    let day = day_of_month(to);
    let numbers =
        |name: &str| items(&rule, name).iter().filter_map(Value::as_i64).collect::<Vec<_>>();
    let (dates, positions) = (numbers("byMonthDay"), numbers("bySetPosition"));
    let weekdays = items(&rule, "byDay").to_vec();
    let is_late_day = positions == [-1] && dates.first() == Some(&SHORTEST_MONTH);
    let is_one_day = positions.is_empty()
        && (dates.is_empty() || dates == [-1] || dates == [day_of_month(from)]);
    match &weekdays[..] {
        [] if dates == [-1] && is_one_day && day_of_month(to + DAY) == 1 => {}
        [] if is_late_day || is_one_day => set_day_of_month(&mut rule, day),
        [weekday] if dates.is_empty() && positions.len() < 2 && (months == 1 || !is_yearly) => {
            let old = weekday["nthOfPeriod"].as_i64().or(positions.first().copied())?;
            let is_last = day_of_month(to + 7 * DAY) < day;
            let nth =
                if is_last && (old == -1 || day > SHORTEST_MONTH) { -1 } else { (day + 6) / 7 };
            // 1 January 1970 was a Thursday.
            let name = weekday_after("th", to.div_euclid(DAY))?;
            rule["byDay"] = json!([{ "day": name, "nthOfPeriod": nth }]);
            rule["bySetPosition"] = Value::Null;
        }
        _ => return None,
    }
    if is_yearly {
        rule["byMonth"] = json!([month_of(to).to_string()]);
    }
    Some(rule)
}
