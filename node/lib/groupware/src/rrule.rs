//! Evaluates a single recurrence rule. The parser library generates the local times.

use std::ops::RangeInclusive;

use ical::recur::{
    IcalRecurDateTime, IcalRecurFreq, IcalRecurRule, IcalRecurWeekday, IcalRecurWeekdayNum,
    expand::IcalRecurExpand,
};

use crate::{
    date_time::{self, DAY, TimeBase},
    time_zone::TimeZones,
};

/// The maximum COUNT: enough for a daily event over a century. A rule with a higher COUNT is
/// treated as unbounded.
const MAX_COUNT: u32 = 40_000;

/// Parses a rule and converts its UNTIL to the local time of the recurrence set. Returns `None` if
/// the rule is invalid or unsatisfiable.
pub(crate) fn parse_rule(text: &str, clock: &TimeBase, zones: &TimeZones) -> Option<IcalRecurRule> {
    let mut rule = parse_lenient(text).filter(is_satisfiable)?;
    let parts = text.split(';').filter_map(|part| part.split_once('='));
    let mut ends = parts.filter(|(name, _)| name.trim().eq_ignore_ascii_case("UNTIL"));
    if let Some((at, _, utc)) =
        ends.next_back().and_then(|(_, until)| date_time::parse_date_time(until))
    {
        let until = match (utc, clock) {
            (true, TimeBase::Zone(zone)) => zone.to_local(at),
            (true, TimeBase::Floating) if at.rem_euclid(DAY) != 0 => {
                zones.default_zone().to_local(at)
            }
            _ => at,
        };
        rule.until = Some(IcalRecurDateTime::from_seconds(until));
    }
    // A COUNT above `MAX_COUNT` is taken to mean "forever" and is removed.
    rule.count = rule.count.filter(|count| *count <= MAX_COUNT);
    Some(rule)
}

/// Parses a rule, dropping its invalid parts.
pub(crate) fn parse_lenient(text: &str) -> Option<IcalRecurRule> {
    IcalRecurRule::parse(text).ok().or_else(|| IcalRecurRule::parse(&valid_parts(text)?).ok())
}

/// Returns a rule without its invalid parts, or `None` if it has no valid frequency.
pub(crate) fn valid_parts(text: &str) -> Option<String> {
    if IcalRecurRule::parse(text).is_ok() {
        return Some(text.to_owned());
    }
    let is_frequency = |part: &&str| part.trim().to_ascii_uppercase().starts_with("FREQ=");
    let mut kept = text.split(';').find(is_frequency)?.to_owned();
    IcalRecurRule::parse(&kept).ok()?;
    for part in text.split(';').filter(|part| !is_frequency(part)).take(20) {
        let more = format!("{kept};{part}");
        if IcalRecurRule::parse(&more).is_ok() {
            kept = more;
        }
    }
    Some(kept)
}

/// Returns whether BYSETPOS can select anything. For example, `FREQ=SECONDLY;BYSETPOS=2` never
/// does, and searching for its instances is slow.
fn is_satisfiable(rule: &IcalRecurRule) -> bool {
    let set_size = match rule.freq {
        IcalRecurFreq::Secondly => 1,
        IcalRecurFreq::Minutely => rule.by_second.len().max(1),
        IcalRecurFreq::Hourly => rule.by_second.len().max(1) * rule.by_minute.len().max(1),
        _ => return true,
    };
    let picked = |position: &i16| usize::from(position.unsigned_abs()) <= set_size;
    rule.by_set_pos.is_empty() || rule.by_set_pos.iter().any(picked)
}

/// Adapts a yearly rule with BYWEEKNO to the library, and returns the start to give it.
///
/// RFC 5545 §3.3.10 takes a missing weekday from DTSTART, and counts years from the one to which
/// the first week belongs. The library takes the whole week, and the calendar year of its start.
fn anchor_week_rule(rule: &mut IcalRecurRule, start: IcalRecurDateTime) -> IcalRecurDateTime {
    use IcalRecurWeekday::{Friday, Monday, Saturday, Sunday, Thursday, Tuesday, Wednesday};
    let day = start.seconds().div_euclid(DAY);
    let from_epoch = [Thursday, Friday, Saturday, Sunday, Monday, Tuesday, Wednesday];
    let weekday = from_epoch[day.rem_euclid(7) as usize];
    if rule.by_day.is_empty() && rule.by_month_day.is_empty() && rule.by_year_day.is_empty() {
        rule.by_day.push(IcalRecurWeekdayNum { ordinal: None, weekday });
    }
    // A week belongs to the year of its fourth day.
    let fourth_day = day - (weekday as i64 - rule.week_start as i64).rem_euclid(7) + 3;
    let week_year = IcalRecurDateTime::from_seconds(fourth_day * DAY).year;
    // The library yields nothing before its start, so that lies one interval earlier.
    let year = week_year.saturating_sub_unsigned(rule.interval);
    let is_gregorian = rule.scale.as_deref().is_none_or(|it| it.eq_ignore_ascii_case("GREGORIAN"));
    if week_year == start.year || year < 1 || !is_gregorian {
        return start;
    }
    IcalRecurDateTime { year, month: 1, day: 1, ..start }
}

/// A cursor over the instances of one rule, in ascending local time.
pub(crate) struct RuleCursor<'s> {
    rule: IcalRecurExpand,
    clock: &'s TimeBase,
    /// The times from DTSTART to the end of the rule or of the query.
    limits: RangeInclusive<i64>,
    /// Instances before this time count towards COUNT but are skipped.
    from: i64,
    remaining: u32,
    /// The current instance.
    pub(crate) head: Option<i64>,
}

impl<'s> RuleCursor<'s> {
    pub(crate) fn new(
        rule: &IcalRecurRule,
        clock: &'s TimeBase,
        start: i64,
        from: i64,
        to: i64,
    ) -> Self {
        // The time is clamped to the years 0000 to 9999.
        let time = |local: i64| {
            IcalRecurDateTime::from_seconds(local.clamp(-62_167_219_200, 253_402_300_799))
        };
        let mut rule = rule.clone();
        // COUNT is applied here, because nonexistent local times must not be counted.
        let counted = rule.count.take();
        let (start, until) = (time(start), rule.until.map_or(time(to), |end| end.min(time(to))));
        let limits = start.seconds()..=until.seconds();
        let by_week = rule.freq == IcalRecurFreq::Yearly && !rule.by_week_no.is_empty();
        let anchor = if by_week { anchor_week_rule(&mut rule, start) } else { start };
        // The library skips a year that begins after UNTIL, although its first week may not.
        rule.until = Some(if by_week { time(until.seconds() + 7 * DAY) } else { until });
        let mut rule = IcalRecurExpand::new(rule, anchor);
        if counted.is_none() {
            rule.skip_to(time(from));
        }
        let remaining = counted.unwrap_or(u32::MAX);
        let mut stream = Self { rule, clock, limits, from, remaining, head: None };
        stream.advance();
        stream
    }

    fn advance(&mut self) {
        self.head = None;
        while self.remaining > 0 && self.head.is_none() {
            let Some(next) = self.rule.next() else { return };
            let next = next.seconds();
            if !self.limits.contains(&next)
                || matches!(self.clock, TimeBase::Zone(zone) if zone.is_nonexistent(next))
            {
                continue;
            }
            self.remaining -= 1;
            self.head = Some(next).filter(|next| *next >= self.from);
        }
    }

    /// Advances if the current instance is `id`.
    pub(crate) fn advance_if_at(&mut self, id: i64) {
        if self.head == Some(id) {
            self.advance();
        }
    }

    /// Advances to the first instance at or after `id`.
    pub(crate) fn advance_to(&mut self, id: i64) {
        while self.head.is_some_and(|head| head < id) {
            self.advance();
        }
    }

    /// Consumes all instances and returns the last one.
    pub(crate) fn last(&mut self) -> Option<i64> {
        let mut last = None;
        while let Some(head) = self.head {
            last = Some(head);
            self.advance();
        }
        last
    }

    /// Returns whether the rule has produced COUNT instances.
    pub(crate) fn is_count_reached(&self) -> bool {
        self.remaining == 0
    }
}
