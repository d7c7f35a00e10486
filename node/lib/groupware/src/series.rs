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
    filter::Span,
    lines::Component,
    rules::{self, Stream},
    timing::{Length, Timing, placed},
    when::{Clock, DAY, Reader, When, end_of},
    zones::Zones,
};

/// The maximum number of distinct rules in a recurrence set. Duplicates, which some clients add on
/// every save, count once.
const MAX_RULES: usize = 20;
/// The maximum number of hourly or more frequent rules. Finding out whether such a rule has any
/// instance can take a tenth of a second.
const MAX_FREQUENT: usize = 2;
/// The maximum number of candidate instances that one query examines, within its range or just
/// outside it.
const MAX_STEPS: usize = 200_000;
/// The number of initial instances by which two versions of a recurrence set are compared. The last
/// instance is compared too.
const MAX_COMPARED: usize = 200;
/// The distance from the start of a range or recurrence set, in seconds, beyond which no instances
/// are generated.
const FAR: i64 = 400 * 366 * DAY;

/// One instance of an object.
#[derive(Clone, Copy, Debug)]
pub struct Date<'c> {
    /// The start, in seconds since the Unix epoch. An all-day instance starts at midnight in the
    /// viewer's time zone.
    pub start: i64,
    /// The end, which equals the start if the instance has no duration.
    pub end: i64,
    pub all_day: bool,
    /// The original start according to the rules, which RECURRENCE-ID refers to, in seconds since
    /// the Unix epoch.
    pub id: i64,
    /// The component that describes the instance: its override, or the master component.
    pub item: Component<'c>,
}

impl<'c> Date<'c> {
    pub fn summary(&self) -> Option<Cow<'c, str>> {
        self.item.text("SUMMARY")
    }

    /// Returns the STATUS, such as `CONFIRMED`, `TENTATIVE` or `CANCELLED`.
    pub fn status(&self) -> Option<Cow<'c, str>> {
        self.item.text("STATUS")
    }

    pub fn is_cancelled(&self) -> bool {
        self.item.says("STATUS", "CANCELLED")
    }

    /// Returns whether the instance leaves its owner free.
    pub fn is_transparent(&self) -> bool {
        self.item.says("TRANSP", "TRANSPARENT")
    }
}

/// A component that overrides one instance.
struct Exception<'c> {
    date: Date<'c>,
    /// The recurrence ID, in the local time of the recurrence set.
    id: i64,
    /// For `RANGE=THISANDFUTURE`, the shift in seconds and the duration that apply to all later
    /// instances.
    future: Option<(i64, Length)>,
}

/// The recurrence set of one object, which can be queried by time range.
pub(crate) struct Series<'c> {
    zones: &'c Zones,
    item: Option<Component<'c>>,
    clock: Clock,
    all_day: bool,
    start: Option<i64>,
    length: Length,
    rules: Vec<IcalRecurRule>,
    without: Vec<IcalRecurRule>,
    /// The RDATE values, with the duration of those that are periods.
    dates: Vec<(i64, Option<i64>)>,
    excluded: HashSet<i64>,
    excluded_days: HashSet<i64>,
    exceptions: Vec<Exception<'c>>,
    /// The recurrence IDs of the overrides.
    replaced: HashSet<i64>,
}

impl<'c> Series<'c> {
    pub(crate) fn new(calendar: &'c Calendar<'_>, zones: &'c Zones) -> Self {
        let reader = Reader::new(calendar, zones);
        let sequence = |item: &Component<'_>| item.number("SEQUENCE");
        let (others, series): (Vec<_>, Vec<_>) =
            calendar.items().partition(|item| item.first("RECURRENCE-ID").is_some());
        let item = series.into_iter().max_by_key(sequence);
        let mut series = match item {
            Some(item) => Self::of_item(item, &reader),
            None => Self::empty(zones),
        };
        let mut found: HashMap<i64, (i64, Exception<'c>)> = HashMap::new();
        for other in others {
            let Some(exception) = series.exception(other, &reader) else { continue };
            let rank = sequence(&other);
            // This is a stale master component that was left behind, not an override of the current
            // one.
            let is_former = other.first("RRULE").is_some()
                && item.is_some_and(|item| rank < sequence(&item))
                && !series.places(exception.id);
            if is_former {
                continue;
            }
            match found.get(&exception.id) {
                Some((held, _)) if *held >= rank => {}
                _ => drop(found.insert(exception.id, (rank, exception))),
            }
        }
        series.exceptions = found.into_values().map(|(_, exception)| exception).collect();
        series.exceptions.sort_by_key(|exception| exception.id);
        series.replaced = series.exceptions.iter().map(|exception| exception.id).collect();
        series
    }

    /// Returns a set without a master component, for a user who is invited only to individual
    /// instances.
    fn empty(zones: &'c Zones) -> Self {
        Self {
            zones,
            item: None,
            clock: Clock::Utc,
            all_day: false,
            start: None,
            length: Length { days: 0, seconds: 0 },
            rules: Vec::new(),
            without: Vec::new(),
            dates: Vec::new(),
            excluded: HashSet::new(),
            excluded_days: HashSet::new(),
            exceptions: Vec::new(),
            replaced: HashSet::new(),
        }
    }

    fn of_item(item: Component<'c>, reader: &Reader<'c>) -> Self {
        let mut series = Self { item: Some(item), ..Self::empty(reader.zones) };
        let Some((start, length)) = placed(item, reader) else { return series };
        (series.clock, series.all_day) = (start.clock.clone(), start.day);
        (series.start, series.length) = (Some(start.local), length);
        for line in item.properties() {
            if line.is("RRULE") || line.is("EXRULE") {
                series.add_rule(&line.value(), line.is("EXRULE"));
            } else if line.is("RDATE") {
                for (when, end) in reader.times(line) {
                    let from = reader.moment(&when);
                    let lasts = end.map(|end| end_of(&when, Some(&end), reader.zones) - from);
                    series.dates.push((series.told(&when), lasts));
                }
            } else if line.is("EXDATE") {
                for (when, _) in reader.times(line) {
                    let at = series.told(&when);
                    match when.day && !series.all_day {
                        // A DATE value in a timed recurrence set excludes every instance on that
                        // day.
                        true => series.excluded_days.insert(when.local),
                        false => series.excluded.insert(at),
                    };
                }
            }
        }
        series.dates.sort_unstable();
        series.dates.dedup_by_key(|(at, _)| *at);
        series
    }

    /// Returns whether the set generates an instance at a UTC instant, so that a RECURRENCE-ID can
    /// refer to it.
    pub(crate) fn has(&self, moment: i64) -> bool {
        self.places(self.clock.local(moment, self.zones))
    }

    /// Returns the instance with the given recurrence ID, unless it is excluded.
    pub(crate) fn date(&self, moment: i64) -> Option<Date<'c>> {
        let id = self.clock.local(moment, self.zones);
        match self.exceptions.iter().find(|exception| exception.date.id == moment) {
            _ if self.is_excluded(id) => None,
            Some(exception) => Some(exception.date),
            None => self.places(id).then(|| self.regular_date(id, &self.futures())).flatten(),
        }
    }

    /// Converts an EXDATE or RDATE value to the recurrence ID of its instance.
    pub(crate) fn moment_of(&self, when: &When) -> i64 {
        self.clock.moment(self.told(when), self.zones)
    }

    /// Returns the overrides with `RANGE=THISANDFUTURE`.
    fn futures(&self) -> Vec<(i64, (i64, Length), Component<'c>)> {
        (self.exceptions.iter())
            .filter_map(|exception| Some((exception.id, exception.future?, exception.date.item)))
            .collect()
    }

    /// Returns whether DTSTART, an RDATE or a rule generates an instance at this local time.
    fn places(&self, id: i64) -> bool {
        let Some(start) = self.start else { return false };
        let by_rule =
            |rule: &IcalRecurRule| Stream::new(rule, &self.clock, start, id, id).head == Some(id);
        start == id
            || self.dates.binary_search_by_key(&id, |(at, _)| *at).is_ok()
            || self.rules.iter().any(by_rule)
    }

    /// Returns the timing of a component on its own, ignoring other components.
    pub(crate) fn timing(item: Component<'c>, reader: &Reader<'c>) -> Timing {
        let mut series = Self::of_item(item, reader);
        let (excluded, days) =
            (mem::take(&mut series.excluded), mem::take(&mut series.excluded_days));
        let moment = |local: i64| series.clock.moment(local, series.zones);
        let time = series.start.unwrap_or(0).rem_euclid(DAY);
        let days = days.into_iter().map(|day| day + time);
        let mut excluded: Vec<i64> = excluded.into_iter().chain(days).map(moment).collect();
        excluded.sort_unstable();
        let always = Span { from: i64::MIN, to: i64::MAX };
        let dates = series.regular(always).map(|date| date.start);
        let dates: Vec<i64> = dates.take(MAX_COMPARED).collect();
        let last = if dates.len() < MAX_COMPARED { dates.last().copied() } else { series.last() };
        let start = series.start.map(moment);
        let end = series.start.zip(start).map_or(i64::MAX, |(local, start)| {
            series.length.after(local, start, &series.clock, series.zones)
        });
        let start = start.map(|start| (start, series.all_day));
        Timing { start, end, length: series.length, dates, last, excluded }
    }

    /// Returns the local start of the last instance that the rules generate, or `None` if a rule is
    /// unbounded.
    fn last(&self) -> Option<i64> {
        let start = self.start?;
        let last = |rule: &IcalRecurRule| {
            let between = |from, to| Stream::new(rule, &self.clock, start, from, to).last();
            match (rule.until.map(|until| until.seconds()), rule.count) {
                // The search begins near UNTIL, because a rule can have an instance every second.
                (Some(until), _) => [1, 40, 1_200]
                    .into_iter()
                    .find_map(|days| between(until - days * DAY, until))
                    .or(Some(start)),
                (None, Some(_)) => between(i64::MIN, start + FAR).or(Some(start)),
                (None, None) => None,
            }
        };
        let last: Option<Vec<i64>> = self.rules.iter().map(last).collect();
        last?.into_iter().max()
    }

    fn add_rule(&mut self, text: &str, without: bool) {
        let Some(rule) = rules::read(text, &self.clock, self.zones) else { return };
        let rules = if without { &mut self.without } else { &mut self.rules };
        let is_frequent = |rule: &IcalRecurRule| {
            use IcalRecurFreq::{Hourly, Minutely, Secondly};
            matches!(rule.freq, Secondly | Minutely | Hourly)
        };
        let too_many = match is_frequent(&rule) {
            true => rules.iter().filter(|rule| is_frequent(rule)).count() >= MAX_FREQUENT,
            false => rules.len() >= MAX_RULES,
        };
        if !too_many && !rules.contains(&rule) {
            rules.push(rule);
        }
    }

    /// Converts a time to the local time of the recurrence set, so that references to an instance
    /// can be compared.
    fn told(&self, when: &When) -> i64 {
        match (self.all_day, when.day) {
            (true, true) => when.local,
            // Some clients identify an all-day instance by a DATE-TIME: midnight in their own zone,
            // in the default zone or in UTC.
            (true, false) => {
                let local = match when.clock {
                    Clock::Utc if when.local.rem_euclid(DAY) != 0 => {
                        self.zones.home().local(when.local)
                    }
                    _ => when.local,
                };
                local - local.rem_euclid(DAY)
            }
            (false, true) => when.local + self.start.unwrap_or(0).rem_euclid(DAY),
            (false, false) if when.clock == self.clock || when.clock == Clock::Any => when.local,
            (false, false) => {
                self.clock.local(when.clock.moment(when.local, self.zones), self.zones)
            }
        }
    }

    fn exception(&self, item: Component<'c>, reader: &Reader<'c>) -> Option<Exception<'c>> {
        let line = item.first("RECURRENCE-ID")?;
        let (named, _) = reader.times(line).into_iter().next()?;
        let id = match self.item {
            Some(_) => self.told(&named),
            None => reader.moment(&named),
        };
        // An override without a start keeps the time of the instance that it replaces.
        let (start, length) = placed(item, reader).unwrap_or((named, self.length));
        let moment = reader.moment(&start);
        let date = Date {
            start: moment,
            end: length.after(start.local, moment, &start.clock, self.zones),
            all_day: start.day,
            id: self.clock.moment(id, self.zones),
            item,
        };
        let later = line.has("RANGE", "THISANDFUTURE");
        let future = later.then(|| (self.told(&start).saturating_sub(id), length));
        Some(Exception { date, id, future })
    }

    /// Returns the recurrence ID of a component as a UTC instant, or `None` for the master
    /// component.
    pub(crate) fn named(&self, item: Component<'_>, reader: &Reader<'_>) -> Option<i64> {
        let (named, _) = reader.times(item.first("RECURRENCE-ID")?).into_iter().next()?;
        Some(match self.item {
            Some(_) => self.clock.moment(self.told(&named), self.zones),
            None => reader.moment(&named),
        })
    }

    /// Returns whether the object has a rule, an RDATE or more than one override.
    pub(crate) fn repeats(&self) -> bool {
        !self.rules.is_empty() || !self.dates.is_empty() || self.exceptions.len() > 1
    }

    /// Returns the overrides, each with whether it also applies to all later instances.
    pub(crate) fn exceptions(&self) -> impl Iterator<Item = (Date<'c>, bool)> {
        self.exceptions.iter().map(|exception| (exception.date, exception.future.is_some()))
    }

    /// Returns a range that contains all instances and may be wider than they are, or `None` if the
    /// object has no date.
    pub(crate) fn bounds(&self) -> Option<(i64, i64)> {
        let mut first = i64::MAX;
        let mut last = i64::MIN;
        let mut add = |from: i64, to: i64| (first, last) = (first.min(from), last.max(to));
        for Exception { date, .. } in &self.exceptions {
            add(date.start, date.end);
        }
        if let Some(start) = self.start {
            let place = |local: i64| {
                let from = self.clock.moment(local, self.zones);
                (from, self.length.after(local, from, &self.clock, self.zones))
            };
            let (from, to) = place(start);
            add(from, to);
            for (at, lasts) in &self.dates {
                let (from, to) = place(*at);
                add(from, lasts.map_or(to, |lasts| from + lasts));
            }
            for rule in &self.rules {
                let last = match (rule.until, rule.count) {
                    (Some(until), _) => Some(until.seconds()),
                    (None, Some(_)) => {
                        let to = start + FAR;
                        let mut all = Stream::new(rule, &self.clock, start, i64::MIN, to);
                        all.last().filter(|_| all.is_counted_out())
                    }
                    (None, None) => None,
                };
                let to = last.map_or(i64::MAX, |last| place(last.max(start)).1);
                add(from, to);
            }
        }
        // `RANGE=THISANDFUTURE` can shift all later instances.
        for (by, length) in self.exceptions.iter().filter_map(|exception| exception.future) {
            first = first.saturating_add(by.min(0));
            last = last.saturating_add(by.max(0)).saturating_add(length.most());
        }
        (first <= last).then_some((first, last))
    }

    /// Returns the instances within a range, unsorted. The iterator ends early after [`MAX_STEPS`]
    /// candidates.
    pub(crate) fn within<'s>(&'s self, span: Span) -> impl Iterator<Item = Date<'c>> + use<'s, 'c> {
        let exceptions = self.exceptions.iter().filter(|exception| !self.is_excluded(exception.id));
        let exceptions = exceptions.map(|exception| exception.date);
        exceptions.chain(self.regular(span)).filter(move |date| overlaps(date, span))
    }

    fn is_excluded(&self, id: i64) -> bool {
        self.excluded.contains(&id)
            || (!self.excluded_days.is_empty()
                && self.excluded_days.contains(&(id - id.rem_euclid(DAY))))
    }

    /// Returns the instances without an override that lie within a range or close to it.
    fn regular<'s>(&'s self, span: Span) -> impl Iterator<Item = Date<'c>> + use<'s, 'c> {
        let futures = self.futures();
        let moved = futures.iter().map(|(_, (by, _), _)| *by);
        let (early, late) = moved.fold((0, 0), |(early, late), by| (by.min(early), by.max(late)));
        let lengths = futures.iter().map(|(_, (_, length), _)| length.most());
        let periods = self.dates.iter().filter_map(|(_, lasts)| *lasts);
        let reach = lengths.chain(periods).chain([self.length.most()]).fold(0, i64::max);
        let reach = reach.saturating_add(late);
        // The slack is an hour more than any change of the UTC offset.
        let slack = if self.all_day { DAY } else { 4 * 3600 };
        let local = |moment: i64| self.clock.local(moment, self.zones);
        let from = local(span.from).saturating_sub(reach).saturating_sub(slack);
        let to = local(span.to).saturating_sub(early).saturating_add(slack);
        let start = self.start.unwrap_or(i64::MAX);
        let far = from.max(start).saturating_add(FAR).min(to);

        let mut streams: Vec<Stream<'s>> = match self.start {
            Some(start) => (self.rules.iter())
                .map(|rule| Stream::new(rule, &self.clock, start, from, far))
                .collect(),
            None => Vec::new(),
        };
        let mut without: Vec<Stream<'s>> = match self.start {
            Some(start) => (self.without.iter())
                .map(|rule| Stream::new(rule, &self.clock, start, from, far))
                .collect(),
            None => Vec::new(),
        };
        let mut named: Vec<i64> = self.dates.iter().map(|(at, _)| *at).collect();
        named.extend(self.start.filter(|_| !self.ends_before_it_starts()));
        named.sort_unstable();
        named.dedup();
        let mut named = named.into_iter().skip_while(move |at| *at < from).peekable();

        let next = move || {
            let heads = streams.iter().filter_map(|stream| stream.head);
            let id = heads.chain(named.peek().copied()).min().filter(|id| *id < to)?;
            streams.iter_mut().for_each(|stream| stream.pass(id));
            named.next_if_eq(&id);
            without.iter_mut().for_each(|stream| stream.reach(id));
            let is_without = without.iter().any(|stream| stream.head == Some(id));
            Some((!is_without).then_some(id))
        };
        std::iter::from_fn(next)
            .take(MAX_STEPS)
            .flatten()
            .filter(|id| !self.replaced.contains(id) && !self.is_excluded(*id))
            .filter_map(move |id| self.regular_date(id, &futures))
    }

    fn regular_date(
        &self,
        id: i64,
        futures: &[(i64, (i64, Length), Component<'c>)],
    ) -> Option<Date<'c>> {
        let after = futures.partition_point(|(from, ..)| *from <= id).checked_sub(1);
        let (by, length, item) = match after.and_then(|index| futures.get(index)) {
            Some((_, (by, length), item)) => (*by, *length, *item),
            None => (0, self.length, self.item?),
        };
        let local = id.saturating_add(by);
        let start = self.clock.moment(local, self.zones);
        let period = self.dates.binary_search_by_key(&id, |(at, _)| *at).ok();
        let period = period.and_then(|index| self.dates.get(index)?.1);
        let end = match period {
            Some(lasts) => start.saturating_add(lasts),
            None => length.after(local, start, &self.clock, self.zones),
        };
        let id = if by == 0 { start } else { self.clock.moment(id, self.zones) };
        Some(Date { start, end, all_day: self.all_day, id, item })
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
pub(crate) fn overlaps(date: &Date<'_>, span: Span) -> bool {
    date.start < span.to
        && (date.end > span.from || (date.end == date.start && date.start >= span.from))
}

#[cfg(test)]
mod tests;
