//! Computes the recurrence set of an object from its rules, its explicit dates and its overrides.
//!
//! The parser library generates the local times of a single rule. Everything else is done here, so
//! that the cost per object is bounded, and so that overrides are matched by the instant that they
//! identify, whatever time zone and SEQUENCE the client gave them.

use std::{
    borrow::Cow,
    collections::{HashMap, HashSet},
    mem,
};

use ical::recur::{IcalRecurFreq, IcalRecurRule};

use crate::{
    calendar::Calendar,
    content_line::Component,
    date_time::{DAY, DateTimeValue, TimeBase, TimeReader, period_end},
    filter::TimeRange,
    rrule::{self, RuleCursor},
    time_zone::TimeZones,
    timing::{EventDuration, Timing, start_and_duration},
};

/// The maximum number of distinct rules in a recurrence set. Duplicates, which some clients add on
/// every save, count once.
const MAX_RULES: usize = 20;
/// The maximum number of hourly or more frequent rules. Finding out whether such a rule has any
/// instance can take a tenth of a second.
const MAX_SUBDAILY_RULES: usize = 2;
/// The maximum number of candidate instances that one query examines, within its range or just
/// outside it.
const MAX_STEPS: usize = 200_000;
/// The number of initial instances by which two versions of a recurrence set are compared. The last
/// instance is compared too.
const MAX_COMPARED_INSTANCES: usize = 200;
/// The distance from the start of a range or recurrence set, in seconds, beyond which no instances
/// are generated.
const SEARCH_HORIZON: i64 = 400 * 366 * DAY;

/// One instance of an object.
#[derive(Clone, Copy, Debug)]
pub struct Instance<'c> {
    /// The start, in seconds since the Unix epoch. An all-day instance starts at midnight in the
    /// viewer's time zone.
    pub start: i64,
    /// The end, which equals the start if the instance has no duration.
    pub end: i64,
    pub all_day: bool,
    /// The original start according to the rules, which RECURRENCE-ID refers to, in seconds since
    /// the Unix epoch.
    pub recurrence_id: i64,
    /// The component that describes the instance: its override, or the master component.
    pub component: Component<'c>,
}

impl<'c> Instance<'c> {
    pub fn summary(&self) -> Option<Cow<'c, str>> {
        self.component.text("SUMMARY")
    }

    /// Returns the STATUS, such as `CONFIRMED`, `TENTATIVE` or `CANCELLED`.
    pub fn status(&self) -> Option<Cow<'c, str>> {
        self.component.text("STATUS")
    }

    pub fn is_cancelled(&self) -> bool {
        self.component.has_value("STATUS", "CANCELLED")
    }

    /// Returns whether the instance leaves its owner free.
    pub fn is_transparent(&self) -> bool {
        self.component.has_value("TRANSP", "TRANSPARENT")
    }
}

/// A component that overrides one instance.
struct Override<'c> {
    instance: Instance<'c>,
    /// The recurrence ID, in the local time of the recurrence set.
    id: i64,
    /// For `RANGE=THISANDFUTURE`, the shift in seconds and the duration that apply to all later
    /// instances.
    this_and_future: Option<(i64, EventDuration)>,
}

/// An override with `RANGE=THISANDFUTURE`, which also applies to all later instances.
struct RangeOverride<'c> {
    /// The recurrence ID of the first instance to which the override applies.
    from: i64,
    /// The number of seconds by which the instances are moved.
    shift: i64,
    length: EventDuration,
    component: Component<'c>,
}

/// The recurrence set of one object, which can be queried by time range.
pub(crate) struct RecurrenceSet<'c> {
    zones: &'c TimeZones,
    master: Option<Component<'c>>,
    base: TimeBase,
    all_day: bool,
    start: Option<i64>,
    length: EventDuration,
    rules: Vec<IcalRecurRule>,
    exrules: Vec<IcalRecurRule>,
    /// The RDATE values, with the duration of those that are periods.
    rdates: Vec<(i64, Option<i64>)>,
    excluded: HashSet<i64>,
    excluded_days: HashSet<i64>,
    overrides: Vec<Override<'c>>,
    /// The recurrence IDs of the overrides.
    replaced: HashSet<i64>,
}

impl<'c> RecurrenceSet<'c> {
    pub(crate) fn new(calendar: &'c Calendar<'_>, zones: &'c TimeZones) -> Self {
        let reader = TimeReader::new(calendar, zones);
        let sequence = |master: &Component<'_>| master.integer("SEQUENCE");
        let (others, series): (Vec<_>, Vec<_>) =
            calendar.items().partition(|master| master.property("RECURRENCE-ID").is_some());
        let master = series.into_iter().max_by_key(sequence);
        let mut series = match master {
            Some(master) => Self::from_component(master, &reader),
            None => Self::empty(zones),
        };
        let mut found: HashMap<i64, (i64, Override<'c>)> = HashMap::new();
        for other in others {
            let Some(exception) = series.parse_override(other, &reader) else { continue };
            let rank = sequence(&other);
            // A component with its own RRULE, a lower SEQUENCE and a recurrence ID outside the set
            // is a leftover of an earlier master component, so it is not treated as an override.
            let is_stale_master = other.property("RRULE").is_some()
                && master.is_some_and(|master| rank < sequence(&master))
                && !series.generates(exception.id);
            if is_stale_master {
                continue;
            }
            match found.get(&exception.id) {
                Some((best_rank, _)) if *best_rank >= rank => {}
                _ => drop(found.insert(exception.id, (rank, exception))),
            }
        }
        series.overrides = found.into_values().map(|(_, exception)| exception).collect();
        series.overrides.sort_by_key(|exception| exception.id);
        series.replaced = series.overrides.iter().map(|exception| exception.id).collect();
        series
    }

    /// Returns a set without a master component, for a user who is invited only to individual
    /// instances.
    fn empty(zones: &'c TimeZones) -> Self {
        Self {
            zones,
            master: None,
            base: TimeBase::Utc,
            all_day: false,
            start: None,
            length: EventDuration { days: 0, seconds: 0 },
            rules: Vec::new(),
            exrules: Vec::new(),
            rdates: Vec::new(),
            excluded: HashSet::new(),
            excluded_days: HashSet::new(),
            overrides: Vec::new(),
            replaced: HashSet::new(),
        }
    }

    fn from_component(master: Component<'c>, reader: &TimeReader<'c>) -> Self {
        let mut series = Self { master: Some(master), ..Self::empty(reader.zones) };
        let Some((start, length)) = start_and_duration(master, reader) else { return series };
        (series.base, series.all_day) = (start.base.clone(), start.is_date);
        (series.start, series.length) = (Some(start.local), length);
        for line in master.properties() {
            if line.is("RRULE") || line.is("EXRULE") {
                series.add_rule(&line.value(), line.is("EXRULE"));
            } else if line.is("RDATE") {
                for (when, end) in reader.times(line) {
                    let from = reader.to_utc(&when);
                    let duration =
                        end.map(|end| period_end(&when, Some(&end), reader.zones) - from);
                    series.rdates.push((series.to_local(&when), duration));
                }
            } else if line.is("EXDATE") {
                for (when, _) in reader.times(line) {
                    let at = series.to_local(&when);
                    match when.is_date && !series.all_day {
                        // A DATE value in a timed recurrence set excludes every instance on that
                        // day.
                        true => series.excluded_days.insert(when.local),
                        false => series.excluded.insert(at),
                    };
                }
            }
        }
        series.rdates.sort_unstable();
        series.rdates.dedup_by_key(|(at, _)| *at);
        series
    }

    /// Returns whether the set generates an instance at a UTC instant, so that a RECURRENCE-ID can
    /// refer to it.
    pub(crate) fn generates_utc(&self, instant: i64) -> bool {
        self.generates(self.base.to_local(instant, self.zones))
    }

    /// Returns the instance with the given recurrence ID, unless it is excluded.
    pub(crate) fn instance(&self, instant: i64) -> Option<Instance<'c>> {
        let id = self.base.to_local(instant, self.zones);
        match self.overrides.iter().find(|exception| exception.instance.recurrence_id == instant) {
            _ if self.is_excluded(id) => None,
            Some(exception) => Some(exception.instance),
            None => self
                .generates(id)
                .then(|| self.regular_instance(id, &self.range_overrides()))
                .flatten(),
        }
    }

    /// Converts an EXDATE or RDATE value to the recurrence ID of its instance.
    pub(crate) fn to_recurrence_id(&self, when: &DateTimeValue) -> i64 {
        self.base.to_utc(self.to_local(when), self.zones)
    }

    /// Returns the overrides with `RANGE=THISANDFUTURE`.
    fn range_overrides(&self) -> Vec<RangeOverride<'c>> {
        (self.overrides.iter())
            .filter_map(|exception| {
                let (shift, length) = exception.this_and_future?;
                let component = exception.instance.component;
                Some(RangeOverride { from: exception.id, shift, length, component })
            })
            .collect()
    }

    /// Returns whether DTSTART, an RDATE or a rule generates an instance at this local time.
    fn generates(&self, id: i64) -> bool {
        let Some(start) = self.start else { return false };
        let by_rule = |rule: &IcalRecurRule| {
            RuleCursor::new(rule, &self.base, start, id, id).head == Some(id)
        };
        start == id
            || self.rdates.binary_search_by_key(&id, |(at, _)| *at).is_ok()
            || self.rules.iter().any(by_rule)
    }

    /// Returns the timing of a component on its own, ignoring other components.
    pub(crate) fn timing(master: Component<'c>, reader: &TimeReader<'c>) -> Timing {
        let mut series = Self::from_component(master, reader);
        let (excluded, days) =
            (mem::take(&mut series.excluded), mem::take(&mut series.excluded_days));
        let instant = |local: i64| series.base.to_utc(local, series.zones);
        let time = series.start.unwrap_or(0).rem_euclid(DAY);
        let days = days.into_iter().map(|day| day + time);
        let mut excluded: Vec<i64> = excluded.into_iter().chain(days).map(instant).collect();
        excluded.sort_unstable();
        let always = TimeRange { from: i64::MIN, to: i64::MAX };
        let rdates = series.regular_instances(always).map(|date| date.start);
        let rdates: Vec<i64> = rdates.take(MAX_COMPARED_INSTANCES).collect();
        let last = if rdates.len() < MAX_COMPARED_INSTANCES {
            rdates.last().copied()
        } else {
            series.last_start()
        };
        let start = series.start.map(instant);
        let end = series.start.zip(start).map_or(i64::MAX, |(local, start)| {
            series.length.end_from(local, start, &series.base, series.zones)
        });
        let start = start.map(|start| (start, series.all_day));
        Timing { start, end, length: series.length, starts: rdates, last, excluded }
    }

    /// Returns the local start of the last instance that the rules generate, or `None` if a rule is
    /// unbounded.
    fn last_start(&self) -> Option<i64> {
        let start = self.start?;
        let last = |rule: &IcalRecurRule| {
            let between = |from, to| RuleCursor::new(rule, &self.base, start, from, to).last();
            match (rule.until.map(|until| until.seconds()), rule.count) {
                // A rule can have an instance every second, so only the days before UNTIL are
                // searched, in windows of increasing length.
                (Some(until), _) => [1, 40, 1_200]
                    .into_iter()
                    .find_map(|days| between(until - days * DAY, until))
                    .or(Some(start)),
                (None, Some(_)) => between(i64::MIN, start + SEARCH_HORIZON).or(Some(start)),
                (None, None) => None,
            }
        };
        let last: Option<Vec<i64>> = self.rules.iter().map(last).collect();
        last?.into_iter().max()
    }

    fn add_rule(&mut self, text: &str, is_exrule: bool) {
        let Some(mut rule) = rrule::parse_rule(text, &self.base, self.zones) else { return };
        if self.all_day {
            // RFC 5545 §3.3.10 says to ignore these parts.
            (rule.by_hour, rule.by_minute, rule.by_second) = (Vec::new(), Vec::new(), Vec::new());
        }
        let rules = if is_exrule { &mut self.exrules } else { &mut self.rules };
        let is_subdaily = |rule: &IcalRecurRule| {
            use IcalRecurFreq::{Hourly, Minutely, Secondly};
            matches!(rule.freq, Secondly | Minutely | Hourly)
        };
        let too_many = match is_subdaily(&rule) {
            true => rules.iter().filter(|rule| is_subdaily(rule)).count() >= MAX_SUBDAILY_RULES,
            false => rules.len() >= MAX_RULES,
        };
        if !too_many && !rules.contains(&rule) {
            rules.push(rule);
        }
    }

    /// Converts a time to the local time of the recurrence set, so that references to an instance
    /// can be compared.
    fn to_local(&self, when: &DateTimeValue) -> i64 {
        match (self.all_day, when.is_date) {
            (true, true) => when.local,
            // Some clients identify an all-day instance by a DATE-TIME: midnight in their own zone,
            // in the default zone or in UTC.
            (true, false) => {
                let local = match when.base {
                    TimeBase::Utc if when.local.rem_euclid(DAY) != 0 => {
                        self.zones.default_zone().to_local(when.local)
                    }
                    _ => when.local,
                };
                local - local.rem_euclid(DAY)
            }
            (false, true) => when.local + self.start.unwrap_or(0).rem_euclid(DAY),
            (false, false) if when.base == self.base || when.base == TimeBase::Floating => {
                when.local
            }
            (false, false) => {
                self.base.to_local(when.base.to_utc(when.local, self.zones), self.zones)
            }
        }
    }

    fn parse_override(
        &self,
        master: Component<'c>,
        reader: &TimeReader<'c>,
    ) -> Option<Override<'c>> {
        let line = master.property("RECURRENCE-ID")?;
        let (named, _) = reader.times(line).into_iter().next()?;
        let id = match self.master {
            Some(_) => self.to_local(&named),
            None => reader.to_utc(&named),
        };
        // An override without a start keeps the time of the instance that it replaces.
        let (start, length) = start_and_duration(master, reader).unwrap_or((named, self.length));
        let instant = reader.to_utc(&start);
        let instance = Instance {
            start: instant,
            end: length.end_from(start.local, instant, &start.base, self.zones),
            all_day: start.is_date,
            recurrence_id: self.base.to_utc(id, self.zones),
            component: master,
        };
        let later = line.has_parameter("RANGE", "THISANDFUTURE");
        let this_and_future = later.then(|| (self.to_local(&start).saturating_sub(id), length));
        Some(Override { instance, id, this_and_future })
    }

    /// Returns the recurrence ID of a component as a UTC instant, or `None` for the master
    /// component.
    pub(crate) fn recurrence_id_of(
        &self,
        master: Component<'_>,
        reader: &TimeReader<'_>,
    ) -> Option<i64> {
        let (named, _) = reader.times(master.property("RECURRENCE-ID")?).into_iter().next()?;
        Some(match self.master {
            Some(_) => self.base.to_utc(self.to_local(&named), self.zones),
            None => reader.to_utc(&named),
        })
    }

    /// Returns whether the object has a rule, an RDATE or more than one override.
    pub(crate) fn is_recurring(&self) -> bool {
        !self.rules.is_empty() || !self.rdates.is_empty() || self.overrides.len() > 1
    }

    /// Returns the overrides, each with whether it also applies to all later instances.
    pub(crate) fn overrides(&self) -> impl Iterator<Item = (Instance<'c>, bool)> {
        self.overrides
            .iter()
            .map(|exception| (exception.instance, exception.this_and_future.is_some()))
    }

    /// Returns a range that contains all instances and may be wider than they are, or `None` if the
    /// object has no date.
    pub(crate) fn bounds(&self) -> Option<(i64, i64)> {
        let mut first = i64::MAX;
        let mut last = i64::MIN;
        let mut add = |from: i64, to: i64| (first, last) = (first.min(from), last.max(to));
        for Override { instance, .. } in &self.overrides {
            add(instance.start, instance.end);
        }
        if let Some(start) = self.start {
            let period = |local: i64| {
                let from = self.base.to_utc(local, self.zones);
                (from, self.length.end_from(local, from, &self.base, self.zones))
            };
            let (from, to) = period(start);
            add(from, to);
            for (at, duration) in &self.rdates {
                let (from, to) = period(*at);
                add(from, duration.map_or(to, |duration| from + duration));
            }
            for rule in &self.rules {
                let last = match (rule.until, rule.count) {
                    (Some(until), _) => Some(until.seconds()),
                    (None, Some(_)) => {
                        let to = start + SEARCH_HORIZON;
                        let mut all = RuleCursor::new(rule, &self.base, start, i64::MIN, to);
                        all.last().filter(|_| all.is_count_reached())
                    }
                    (None, None) => None,
                };
                let to = last.map_or(i64::MAX, |last| period(last.max(start)).1);
                add(from, to);
            }
        }
        // `RANGE=THISANDFUTURE` can shift all later instances.
        for (shift, length) in
            self.overrides.iter().filter_map(|exception| exception.this_and_future)
        {
            first = first.saturating_add(shift.min(0));
            last = last.saturating_add(shift.max(0)).saturating_add(length.max_seconds());
        }
        (first <= last).then_some((first, last))
    }

    /// Returns the instances within a range, unsorted. The iterator ends early after [`MAX_STEPS`]
    /// candidates.
    pub(crate) fn within<'s>(
        &'s self,
        span: TimeRange,
    ) -> impl Iterator<Item = Instance<'c>> + use<'s, 'c> {
        let overrides = self.overrides.iter().filter(|exception| !self.is_excluded(exception.id));
        let overrides = overrides.map(|exception| exception.instance);
        overrides.chain(self.regular_instances(span)).filter(move |date| overlaps(date, span))
    }

    fn is_excluded(&self, id: i64) -> bool {
        self.excluded.contains(&id)
            || (!self.excluded_days.is_empty()
                && self.excluded_days.contains(&(id - id.rem_euclid(DAY))))
    }

    /// Returns the instances without an override that lie within a range or close to it.
    fn regular_instances<'s>(
        &'s self,
        span: TimeRange,
    ) -> impl Iterator<Item = Instance<'c>> + use<'s, 'c> {
        let futures = self.range_overrides();
        let moved = futures.iter().map(|range| range.shift);
        let (early, late) =
            moved.fold((0, 0), |(early, late), shift| (shift.min(early), shift.max(late)));
        let lengths = futures.iter().map(|range| range.length.max_seconds());
        let periods = self.rdates.iter().filter_map(|(_, duration)| *duration);
        let lookback = lengths.chain(periods).chain([self.length.max_seconds()]).fold(0, i64::max);
        let lookback = lookback.saturating_add(late);
        // The range is widened to allow for changes of the UTC offset. The margin is an hour more
        // than any such change.
        let slack = if self.all_day { DAY } else { 4 * 3600 };
        let local = |instant: i64| self.base.to_local(instant, self.zones);
        let from = local(span.from).saturating_sub(lookback).saturating_sub(slack);
        let to = local(span.to).saturating_sub(early).saturating_add(slack);
        let start = self.start.unwrap_or(i64::MAX);
        let far = from.max(start).saturating_add(SEARCH_HORIZON).min(to);

        let mut streams: Vec<RuleCursor<'s>> = match self.start {
            Some(start) => (self.rules.iter())
                .map(|rule| RuleCursor::new(rule, &self.base, start, from, far))
                .collect(),
            None => Vec::new(),
        };
        let mut exrules: Vec<RuleCursor<'s>> = match self.start {
            Some(start) => (self.exrules.iter())
                .map(|rule| RuleCursor::new(rule, &self.base, start, from, far))
                .collect(),
            None => Vec::new(),
        };
        let mut explicit: Vec<i64> = self.rdates.iter().map(|(at, _)| *at).collect();
        explicit.extend(self.start.filter(|_| !self.ends_before_it_starts()));
        explicit.sort_unstable();
        explicit.dedup();
        let mut explicit = explicit.into_iter().skip_while(move |at| *at < from).peekable();

        let next = move || {
            let heads = streams.iter().filter_map(|stream| stream.head);
            let id = heads.chain(explicit.peek().copied()).min().filter(|id| *id < to)?;
            streams.iter_mut().for_each(|stream| stream.advance_if_at(id));
            explicit.next_if_eq(&id);
            exrules.iter_mut().for_each(|stream| stream.advance_to(id));
            let is_excluded = exrules.iter().any(|stream| stream.head == Some(id));
            Some((!is_excluded).then_some(id))
        };
        std::iter::from_fn(next)
            .take(MAX_STEPS)
            .flatten()
            .filter(|id| !self.replaced.contains(id) && !self.is_excluded(*id))
            .filter_map(move |id| self.regular_instance(id, &futures))
    }

    fn regular_instance(
        &self,
        recurrence_id: i64,
        futures: &[RangeOverride<'c>],
    ) -> Option<Instance<'c>> {
        let after = futures.partition_point(|range| range.from <= recurrence_id).checked_sub(1);
        let (shift, length, master) = match after.and_then(|index| futures.get(index)) {
            Some(range) => (range.shift, range.length, range.component),
            None => (0, self.length, self.master?),
        };
        let local = recurrence_id.saturating_add(shift);
        let start = self.base.to_utc(local, self.zones);
        let period = self.rdates.binary_search_by_key(&recurrence_id, |(at, _)| *at).ok();
        let period = period.and_then(|index| self.rdates.get(index)?.1);
        let end = match period {
            Some(duration) => start.saturating_add(duration),
            None => length.end_from(local, start, &self.base, self.zones),
        };
        let recurrence_id =
            if shift == 0 { start } else { self.base.to_utc(recurrence_id, self.zones) };
        Some(Instance { start, end, all_day: self.all_day, recurrence_id, component: master })
    }

    /// Returns whether every rule ends before DTSTART. Clients write this when the first instance
    /// and all later ones are deleted.
    fn ends_before_it_starts(&self) -> bool {
        let day = self.start.map(|start| start.div_euclid(DAY));
        !self.rules.is_empty()
            && self.rules.iter().all(|rule| {
                rule.until.is_some_and(|until| Some(until.seconds().div_euclid(DAY)) < day)
            })
    }
}

/// Returns whether an instance overlaps a range. An instance without duration must start within the
/// range.
pub(crate) fn overlaps(date: &Instance<'_>, span: TimeRange) -> bool {
    date.start < span.to
        && (date.end > span.from || (date.end == date.start && date.start >= span.from))
}

#[cfg(test)]
mod tests;
