//! Evaluates a single recurrence rule. The parser library generates the local times.

use ical::recur::{IcalRecurDateTime, IcalRecurFreq, IcalRecurRule, expand::IcalRecurExpand};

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
    if let Ok(rule) = IcalRecurRule::parse(text) {
        return Some(rule);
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
    IcalRecurRule::parse(&kept).ok()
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

/// A cursor over the instances of one rule, in ascending local time.
pub(crate) struct RuleCursor<'s> {
    rule: IcalRecurExpand,
    clock: &'s TimeBase,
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
        rule.until = Some(rule.until.map_or(time(to), |until| until.min(time(to))));
        let mut rule = IcalRecurExpand::new(rule, time(start));
        if counted.is_none() {
            rule.skip_to(time(from));
        }
        let remaining = counted.unwrap_or(u32::MAX);
        let mut stream = Self { rule, clock, from, remaining, head: None };
        stream.advance();
        stream
    }

    fn advance(&mut self) {
        self.head = None;
        while self.remaining > 0 && self.head.is_none() {
            let Some(next) = self.rule.next() else { return };
            let next = next.seconds();
            if matches!(self.clock, TimeBase::Zone(zone) if zone.is_nonexistent(next)) {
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
