//! Rules of series, one at a time: the library says which times a clock shows by them.

use ical::recur::{IcalRecurDateTime, IcalRecurFreq, IcalRecurRule, expand::IcalRecurExpand};

use crate::{
    when::{self, Clock, DAY},
    zones::Zones,
};

/// Most dates that a rule counts; one that counts more has no end: each day for a century.
const MAX_COUNT: u32 = 40_000;

/// A rule of a series, with its end told on the clock of the series. `None` if it makes no sense.
pub(crate) fn read(text: &str, clock: &Clock, zones: &Zones) -> Option<IcalRecurRule> {
    let mut rule = parsed(text).filter(can_happen)?;
    let parts = text.split(';').filter_map(|part| part.split_once('='));
    let mut ends = parts.filter(|(name, _)| name.trim().eq_ignore_ascii_case("UNTIL"));
    if let Some((at, _, utc)) = ends.next_back().and_then(|(_, until)| when::read(until)) {
        let until = match (utc, clock) {
            (true, Clock::Zone(zone)) => zone.local(at),
            (true, Clock::Any) if at.rem_euclid(DAY) != 0 => zones.home().local(at),
            _ => at,
        };
        rule.until = Some(IcalRecurDateTime::from_seconds(until));
    }
    // whoever counts so far means that it never ends
    rule.count = rule.count.filter(|count| *count <= MAX_COUNT);
    Some(rule)
}

/// A rule, without the parts that make no sense.
pub(crate) fn parsed(text: &str) -> Option<IcalRecurRule> {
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

/// Whether BYSETPOS picks something at all: a second has one second, and looking for its second one takes long.
fn can_happen(rule: &IcalRecurRule) -> bool {
    let most = match rule.freq {
        IcalRecurFreq::Secondly => 1,
        IcalRecurFreq::Minutely => rule.by_second.len().max(1),
        IcalRecurFreq::Hourly => rule.by_second.len().max(1) * rule.by_minute.len().max(1),
        _ => return true,
    };
    let picked = |position: &i16| usize::from(position.unsigned_abs()) <= most;
    rule.by_set_pos.is_empty() || rule.by_set_pos.iter().any(picked)
}

/// The dates of one rule in order, on the clock of its series.
pub(crate) struct Stream<'s> {
    rule: IcalRecurExpand,
    clock: &'s Clock,
    /// Earlier ones are counted, but passed over.
    from: i64,
    left: u32,
    /// The date where it stands.
    pub(crate) head: Option<i64>,
}

impl<'s> Stream<'s> {
    pub(crate) fn new(
        rule: &IcalRecurRule,
        clock: &'s Clock,
        start: i64,
        from: i64,
        to: i64,
    ) -> Self {
        // the years that a date can have
        let time = |local: i64| {
            IcalRecurDateTime::from_seconds(local.clamp(-62_167_219_200, 253_402_300_799))
        };
        let mut rule = rule.clone();
        // counted here, since times that the clock skips do not count
        let counted = rule.count.take();
        rule.until = Some(rule.until.map_or(time(to), |until| until.min(time(to))));
        let mut rule = IcalRecurExpand::new(rule, time(start));
        if counted.is_none() {
            rule.skip_to(time(from));
        }
        let left = counted.unwrap_or(u32::MAX);
        let mut stream = Self { rule, clock, from, left, head: None };
        stream.advance();
        stream
    }

    fn advance(&mut self) {
        self.head = None;
        while self.left > 0 && self.head.is_none() {
            let Some(next) = self.rule.next() else { return };
            let next = next.seconds();
            if matches!(self.clock, Clock::Zone(zone) if zone.skips(next)) {
                continue;
            }
            self.left -= 1;
            self.head = Some(next).filter(|next| *next >= self.from);
        }
    }

    /// Goes on if it stands at this date.
    pub(crate) fn pass(&mut self, id: i64) {
        if self.head == Some(id) {
            self.advance();
        }
    }

    /// Goes on until it has reached a date.
    pub(crate) fn reach(&mut self, id: i64) {
        while self.head.is_some_and(|head| head < id) {
            self.advance();
        }
    }

    /// Goes to the end, and says which date was the last.
    pub(crate) fn last(&mut self) -> Option<i64> {
        let mut last = None;
        while let Some(head) = self.head {
            last = Some(head);
            self.advance();
        }
        last
    }

    /// Whether it ended since it had as many dates as it may have.
    pub(crate) fn is_counted_out(&self) -> bool {
        self.left == 0
    }
}
