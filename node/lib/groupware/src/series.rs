//! All dates of one object: its rules, the dates that it names, and its exceptions.
//!
//! The library's rules say which times a clock shows; everything beyond one rule is done here, so that the cost of each object has a bound,
//! and exceptions are found by the moment that they name, whatever zone and SEQUENCE their program gave them.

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

/// Most different rules of one series; some programs add the same again at each save, which counts once.
const MAX_RULES: usize = 20;
/// Most of them that repeat within a day: whether such a rule ever comes true can take a tenth of a second to find out.
const MAX_FREQUENT: usize = 2;
/// Most dates that are looked at for one answer, within its span or just outside.
const MAX_STEPS: usize = 200_000;
/// Most dates by which two versions of a series are compared, besides the last one.
const MAX_COMPARED: usize = 200;
/// Dates after this many years from the beginning of a span, or a series, are not looked for.
const FAR: i64 = 400 * 366 * DAY;

/// One date of an object.
#[derive(Clone, Copy, Debug)]
pub struct Date<'c> {
    /// Beginning, in seconds since the Unix epoch. That of a whole day is midnight in the zone of the viewer.
    pub start: i64,
    /// End; the same for what only has a moment.
    pub end: i64,
    /// Whole days.
    pub all_day: bool,
    /// The moment that RECURRENCE-ID names it by: where the rules place it.
    pub id: i64,
    /// What is known of it: the series, or the exception for this date.
    pub item: Component<'c>,
}

impl<'c> Date<'c> {
    /// What it is called.
    pub fn summary(&self) -> Option<Cow<'c, str>> {
        self.item.text("SUMMARY")
    }

    /// `CONFIRMED`, `TENTATIVE`, `CANCELLED` ...
    pub fn status(&self) -> Option<Cow<'c, str>> {
        self.item.text("STATUS")
    }

    /// Whether it does not take place.
    pub fn is_cancelled(&self) -> bool {
        self.item.says("STATUS", "CANCELLED")
    }

    /// Whether whoever has it is free all the same.
    pub fn is_transparent(&self) -> bool {
        self.item.says("TRANSP", "TRANSPARENT")
    }
}

/// An exception of the series.
struct Exception<'c> {
    date: Date<'c>,
    /// On the series' clock.
    id: i64,
    /// All later dates follow it, so many seconds later, and as long as it.
    future: Option<(i64, Length)>,
}

/// All dates of one object, ready to be asked for those of a span.
pub(crate) struct Series<'c> {
    zones: &'c Zones,
    item: Option<Component<'c>>,
    clock: Clock,
    all_day: bool,
    start: Option<i64>,
    length: Length,
    rules: Vec<IcalRecurRule>,
    without: Vec<IcalRecurRule>,
    /// RDATE, with the length of periods.
    dates: Vec<(i64, Option<i64>)>,
    excluded: HashSet<i64>,
    excluded_days: HashSet<i64>,
    exceptions: Vec<Exception<'c>>,
    /// Exceptions by what they replace.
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
            // a former series that was left behind, and not an exception of this one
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

    /// Exceptions alone: somebody was invited to single dates of a series.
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
                        // a day of a series with hours: none of that day's dates takes place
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

    /// Whether it has a date at a moment, by which RECURRENCE-ID may name it.
    pub(crate) fn has(&self, moment: i64) -> bool {
        self.places(self.clock.local(moment, self.zones))
    }

    /// The date that RECURRENCE-ID names by a moment, if it takes place.
    pub(crate) fn date(&self, moment: i64) -> Option<Date<'c>> {
        let id = self.clock.local(moment, self.zones);
        match self.exceptions.iter().find(|exception| exception.date.id == moment) {
            _ if self.is_excluded(id) => None,
            Some(exception) => Some(exception.date),
            None => self.places(id).then(|| self.regular_date(id, &self.futures())).flatten(),
        }
    }

    /// The moment of the date that a time of EXDATE or RDATE names.
    pub(crate) fn moment_of(&self, when: &When) -> i64 {
        self.clock.moment(self.told(when), self.zones)
    }

    /// Exceptions that all later dates follow.
    fn futures(&self) -> Vec<(i64, (i64, Length), Component<'c>)> {
        (self.exceptions.iter())
            .filter_map(|exception| Some((exception.id, exception.future?, exception.date.item)))
            .collect()
    }

    /// Whether the rules, or a line of its own, place a date at this time of the series' clock.
    fn places(&self, id: i64) -> bool {
        let Some(start) = self.start else { return false };
        let by_rule =
            |rule: &IcalRecurRule| Stream::new(rule, &self.clock, start, id, id).head == Some(id);
        start == id
            || self.dates.binary_search_by_key(&id, |(at, _)| *at).is_ok()
            || self.rules.iter().any(by_rule)
    }

    /// When an item takes place, as if there was nothing else.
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

    /// The last date by the rules; `None` if there is always another.
    fn last(&self) -> Option<i64> {
        let start = self.start?;
        let last = |rule: &IcalRecurRule| {
            let between = |from, to| Stream::new(rule, &self.clock, start, from, to).last();
            match (rule.until.map(|until| until.seconds()), rule.count) {
                // near the end first: a rule may have a date each second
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

    /// A time, told on the clock of the series: so that what names a date of it can be compared.
    fn told(&self, when: &When) -> i64 {
        match (self.all_day, when.day) {
            (true, true) => when.local,
            // whole days that a program names by a moment: midnight there, here or in Greenwich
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
        // one that has no time of its own takes place where it was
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

    /// The moment of the date that an item replaces; `None` for the series.
    pub(crate) fn named(&self, item: Component<'_>, reader: &Reader<'_>) -> Option<i64> {
        let (named, _) = reader.times(item.first("RECURRENCE-ID")?).into_iter().next()?;
        Some(match self.item {
            Some(_) => self.clock.moment(self.told(&named), self.zones),
            None => reader.moment(&named),
        })
    }

    /// Whether it has more than one date.
    pub(crate) fn repeats(&self) -> bool {
        !self.rules.is_empty() || !self.dates.is_empty() || self.exceptions.len() > 1
    }

    /// Exceptions, and whether all later dates follow them.
    pub(crate) fn exceptions(&self) -> impl Iterator<Item = (Date<'c>, bool)> {
        self.exceptions.iter().map(|exception| (exception.date, exception.future.is_some()))
    }

    /// Beginning of the first and end of the last date, or what surely lies around them; `None` if it has no date.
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
        // later dates may have been moved as a whole
        for (by, length) in self.exceptions.iter().filter_map(|exception| exception.future) {
            first = first.saturating_add(by.min(0));
            last = last.saturating_add(by.max(0)).saturating_add(length.most());
        }
        (first <= last).then_some((first, last))
    }

    /// The dates within a span, not in order. Ends early where a series has more than anybody could use.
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

    /// Dates that no exception replaces, within a span or not far from it.
    fn regular<'s>(&'s self, span: Span) -> impl Iterator<Item = Date<'c>> + use<'s, 'c> {
        let futures = self.futures();
        let moved = futures.iter().map(|(_, (by, _), _)| *by);
        let (early, late) = moved.fold((0, 0), |(early, late), by| (by.min(early), by.max(late)));
        let lengths = futures.iter().map(|(_, (_, length), _)| length.most());
        let periods = self.dates.iter().filter_map(|(_, lasts)| *lasts);
        let reach = lengths.chain(periods).chain([self.length.most()]).fold(0, i64::max);
        let reach = reach.saturating_add(late);
        // an hour more than any change of the clocks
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

    /// What programs write when the first date and all later ones were removed.
    fn ends_before_it_starts(&self) -> bool {
        let day = self.start.map(|start| start.div_euclid(DAY));
        !self.rules.is_empty()
            && self.rules.iter().all(|rule| {
                rule.until.is_some_and(|until| Some(until.seconds().div_euclid(DAY)) < day)
            })
    }
}

/// Whether a date lies within a span; what only has a moment has to begin in it.
pub(crate) fn overlaps(date: &Date<'_>, span: Span) -> bool {
    date.start < span.to
        && (date.end > span.from || (date.end == date.start && date.start >= span.from))
}

#[cfg(test)]
mod tests;
