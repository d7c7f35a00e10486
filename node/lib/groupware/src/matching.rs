//! Evaluates query filters against calendar objects and cards (RFC 4791 §9.7 to §9.9,
//! RFC 6352 §10.5).

use std::cell::{OnceCell, RefCell};

use posthouse_telephone::{CountryCode, NumberQuery};

use crate::{
    calendar::Calendar,
    collation::TextMatcher,
    content_line::{Component, Property},
    date_time::{DAY, TimeReader, parse_duration},
    expand::MAX_EXPANDED_INSTANCES,
    filter::{CardFilter, ComponentFilter, ParameterFilter, PropertyFilter, TimeRange},
    recurrence::{Instance, RecurrenceSet, overlaps},
    time_zone::TimeZones,
    vcard::Card,
};

/// The maximum REPEAT count of an alarm.
const MAX_ALARM_REPEATS: i64 = 100;
/// The maximum number of alarms that are examined per event. Some clients add the same alarm again
/// on every save.
const MAX_ALARMS: usize = 200;

/// Returns the range that an object must overlap in order to match. The store preselects objects by
/// comparing it with their [`posthouse_mime::ObjectMetadata`].
pub fn candidate_range(filter: &ComponentFilter) -> TimeRange {
    let everything = TimeRange { from: i64::MIN, to: i64::MAX };
    // An alarm can trigger weeks before its event, so the range of an alarm filter does not
    // restrict the dates of the object.
    if filter.is_not_defined || filter.name.eq_ignore_ascii_case("VALARM") {
        return everything;
    }
    // An object must match all conditions, so any one of their ranges can preselect objects. The
    // shortest range leaves the fewest candidates.
    let inner = filter.components.iter().map(candidate_range).chain(filter.time_range);
    inner.min_by_key(|span| span.to.saturating_sub(span.from)).unwrap_or(everything)
}

/// Returns whether an object matches a top-level `VCALENDAR` filter.
pub fn matches(calendar: &Calendar<'_>, zones: &TimeZones, filter: &ComponentFilter) -> bool {
    let object = MatchContext {
        calendar,
        zones,
        series: OnceCell::new(),
        reader: OnceCell::new(),
        cached_instances: RefCell::default(),
    };
    let root = calendar.root();
    match root.is(&filter.name) {
        true => !filter.is_not_defined && object.matches_component(root, None, filter),
        false => filter.is_not_defined,
    }
}

/// A filter for cards that is prepared once and applied to many.
pub struct CardMatcher {
    filter: CardFilter,
    /// For each property filter, the telephone numbers that its text matches search for.
    numbers: Vec<Vec<Option<NumberQuery>>>,
}

impl CardMatcher {
    /// `country` is that of telephone numbers in national form.
    pub fn new(filter: CardFilter, country: Option<CountryCode>) -> Self {
        let numbers = |property: &PropertyFilter| {
            let texts = property.texts.iter().filter(|_| property.name.eq_ignore_ascii_case("TEL"));
            texts.map(|condition| NumberQuery::parse(&condition.text, country)).collect()
        };
        Self { numbers: filter.properties.iter().map(numbers).collect(), filter }
    }

    pub fn matches(&self, card: &Card<'_>) -> bool {
        let conditions = self.filter.properties.iter().zip(&self.numbers);
        let mut each =
            conditions.map(|(filter, numbers)| has_property(card.root(), filter, numbers, None));
        match self.filter.all_of {
            true => each.all(|is_match| is_match),
            false => self.filter.properties.is_empty() || each.any(|is_match| is_match),
        }
    }
}

/// An object that is being matched, with lazily computed data.
struct MatchContext<'c> {
    calendar: &'c Calendar<'c>,
    zones: &'c TimeZones,
    series: OnceCell<RecurrenceSet<'c>>,
    reader: OnceCell<TimeReader<'c>>,
    /// The most recently queried range, and a sample of each component's instances within it.
    cached_instances: RefCell<Option<(TimeRange, Vec<Instance<'c>>)>>,
}

impl<'c> MatchContext<'c> {
    fn series(&self) -> &RecurrenceSet<'c> {
        self.series.get_or_init(|| RecurrenceSet::new(self.calendar, self.zones))
    }

    fn reader(&self) -> &TimeReader<'c> {
        self.reader.get_or_init(|| TimeReader::new(self.calendar, self.zones))
    }

    /// Evaluates a component filter against the subcomponents of `parent`.
    fn has_component(&self, parent: Component<'c>, filter: &ComponentFilter) -> bool {
        let limit =
            if filter.name.eq_ignore_ascii_case("VALARM") { MAX_ALARMS } else { usize::MAX };
        let mut named = parent.components().filter(|part| part.is(&filter.name)).take(limit);
        match filter.is_not_defined {
            true => named.next().is_none(),
            false => named.any(|part| self.matches_component(part, Some(parent), filter)),
        }
    }

    /// Returns whether a component satisfies all conditions of a filter.
    fn matches_component(
        &self,
        part: Component<'c>,
        parent: Option<Component<'c>>,
        filter: &ComponentFilter,
    ) -> bool {
        let has = |condition: &PropertyFilter| {
            has_property(part, condition, &[], condition.time_range.map(|_| self.reader()))
        };
        filter.properties.iter().all(has)
            && filter.components.iter().all(|condition| self.has_component(part, condition))
            && filter.time_range.is_none_or(|span| self.is_within(part, parent, span))
    }

    /// Returns whether an instance of a component overlaps a range, according to the table for its
    /// type in RFC 4791 §9.9.
    fn is_within(
        &self,
        part: Component<'c>,
        parent: Option<Component<'c>>,
        span: TimeRange,
    ) -> bool {
        let has_instance = |predicate: fn(&Instance<'_>, TimeRange) -> bool| {
            let mut cached = self.cached_instances.borrow_mut();
            let cached = match &mut *cached {
                Some((known, cached_instances)) if *known == span => cached_instances,
                cached => &mut cached.insert((span, self.sample_instances(span))).1,
            };
            cached
                .iter()
                .any(|date| std::ptr::eq(date.component.0, part.0) && predicate(date, span))
        };
        match part.name().trim().to_ascii_uppercase().as_str() {
            "VEVENT" | "VJOURNAL" => has_instance(overlaps),
            "VTODO" if part.property("DTSTART").is_none() && part.property("DUE").is_none() => {
                self.is_dateless_task_within(part, span)
            }
            "VTODO" => has_instance(is_task_within),
            "VFREEBUSY" => self.is_free_busy_within(part, span),
            "VALARM" => parent.is_some_and(|parent| self.triggers_within(part, parent, span)),
            // VCALENDAR and the component types without a table always match.
            _ => true,
        }
    }

    /// Returns the overrides in a range and the first few regular instances in it. This sample is
    /// enough to decide, for each component, whether it has an instance in the range.
    fn sample_instances(&self, span: TimeRange) -> Vec<Instance<'c>> {
        // The range is widened by a second, because a task that is due exactly at its end matches.
        let wide = TimeRange { from: span.from.saturating_sub(1), to: span.to.saturating_add(1) };
        let series = self.series();
        series.within(wide).take(series.overrides().count() + 10).collect()
    }

    fn is_dateless_task_within(&self, task: Component<'c>, span: TimeRange) -> bool {
        let instant = |name| self.reader().time(task, name).map(|when| self.reader().to_utc(&when));
        match (instant("CREATED"), instant("COMPLETED")) {
            (Some(created), Some(completed)) => {
                (span.from <= created || span.from <= completed)
                    && (span.to >= created || span.to >= completed)
            }
            (None, Some(completed)) => span.from <= completed && span.to >= completed,
            (Some(created), None) => span.to > created,
            (None, None) => true,
        }
    }

    fn is_free_busy_within(&self, free_busy: Component<'c>, span: TimeRange) -> bool {
        let reader = self.reader();
        let instant = |name| reader.time(free_busy, name).map(|when| reader.to_utc(&when));
        if let (Some(start), Some(end)) = (instant("DTSTART"), instant("DTEND")) {
            return span.from <= end && span.to > start;
        }
        free_busy.properties_named("FREEBUSY").flat_map(|line| reader.times(line)).any(
            |(start, end)| {
                let from = reader.to_utc(&start);
                span.from < crate::date_time::period_end(&start, end.as_deref(), reader.zones)
                    && span.to > from
            },
        )
    }

    /// Returns whether an alarm triggers within a range.
    fn triggers_within(&self, alarm: Component<'c>, item: Component<'c>, span: TimeRange) -> bool {
        let Some(trigger) = alarm.property("TRIGGER") else { return false };
        let interval = alarm.property("DURATION").and_then(|line| parse_duration(&line.value()));
        let interval = interval.map_or(0, |(days, seconds)| (days * DAY + seconds).max(0));
        let repeats = alarm.integer("REPEAT").clamp(0, MAX_ALARM_REPEATS);
        let triggers = |first: i64| {
            let mut times = (0..=repeats).map(|time| first.saturating_add(time * interval));
            times.any(|at| span.from <= at && at < span.to)
        };
        let Some((days, seconds)) = parse_duration(&trigger.value()) else {
            let at = self.reader().times(trigger).into_iter().next();
            return at.is_some_and(|(at, _)| triggers(self.reader().to_utc(&at)));
        };
        let offset = days * DAY + seconds;
        let from_end = trigger.has_parameter("RELATED", "END");
        let wide = TimeRange {
            from: span
                .from
                .saturating_sub(offset)
                .saturating_sub(repeats * interval)
                .saturating_sub(1),
            to: span.to.saturating_sub(offset).saturating_add(1),
        };
        let cached_instances = self.series().within(wide).take(MAX_EXPANDED_INSTANCES);
        let mut cached_instances =
            cached_instances.filter(|date| std::ptr::eq(date.component.0, item.0));
        cached_instances.any(|date| {
            triggers(if from_end { date.end } else { date.start }.saturating_add(offset))
        })
    }
}

/// Implements the rows of the table in RFC 4791 §9.9 for tasks with DTSTART or DUE.
fn is_task_within(date: &Instance<'_>, span: TimeRange) -> bool {
    let has = |name| date.component.property(name).is_some();
    let (start, end) = (date.start, date.end);
    match (has("DTSTART"), has("DURATION"), has("DUE")) {
        (true, _, true) => {
            (span.from < end || span.from <= start) && (span.to > start || span.to >= end)
        }
        (true, true, false) => span.from <= end && (span.to > start || span.to >= end),
        (true, false, false) => span.from <= start && span.to > start,
        (false, ..) => span.from < end && span.to >= end,
    }
}

/// Evaluates a property filter against a component.
fn has_property(
    part: Component<'_>,
    filter: &PropertyFilter,
    numbers: &[Option<NumberQuery>],
    reader: Option<&TimeReader<'_>>,
) -> bool {
    let mut named = part.properties().filter(|line| line.is(&filter.name));
    if filter.is_not_defined {
        return named.next().is_none();
    }
    let matcher = |(at, condition): (usize, _)| {
        TextMatcher::new(condition).or_number(numbers.get(at).and_then(Option::as_ref))
    };
    let texts: Vec<_> = filter.texts.iter().enumerate().map(matcher).collect();
    named.any(|line| {
        let has_text = |needle: &TextMatcher<'_>| {
            let whole = line.text();
            let items = line.0.value.decode_list();
            // Each item of a list, such as categories or nicknames, is also matched separately.
            let items = items.iter().filter(|_| items.len() > 1);
            needle.matches_any([&*whole].into_iter().chain(items.map(|item| &**item)))
        };
        let is_within = |span: TimeRange| {
            let Some(reader) = reader else { return false };
            reader.times(line).iter().any(|(when, _)| {
                let at = reader.to_utc(when);
                span.from <= at && at < span.to
            })
        };
        let mut conditions = (filter.time_range.iter().map(|span| is_within(*span)))
            .chain(texts.iter().map(has_text))
            .chain(filter.parameters.iter().map(|condition| has_parameter(line, condition)))
            .peekable();
        match filter.any_of && conditions.peek().is_some() {
            true => conditions.any(|is_match| is_match),
            false => conditions.all(|is_match| is_match),
        }
    })
}

fn has_parameter(line: Property<'_>, filter: &ParameterFilter) -> bool {
    match (line.parameters(&filter.name), &filter.text) {
        (None, _) => filter.is_not_defined,
        (Some(_), _) if filter.is_not_defined => false,
        (Some(_), None) => true,
        (Some(values), Some(text)) => {
            TextMatcher::new(text).matches_any(values.iter().map(|value| &**value))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        date_time::parse_date_time,
        filter::{MatchType, TextMatch},
    };

    fn span(from: &str, to: &str) -> Option<TimeRange> {
        Some(TimeRange {
            from: parse_date_time(from).unwrap().0,
            to: parse_date_time(to).unwrap().0,
        })
    }

    /// Wraps a filter in component filters with these names, outermost first.
    fn nested(names: &[&str], inner: ComponentFilter) -> ComponentFilter {
        names.iter().rev().fold(inner, |inner, name| ComponentFilter {
            name: (*name).into(),
            components: vec![inner],
            ..ComponentFilter::default()
        })
    }

    fn is_found(kind: &str, lines: &str, from: &str, to: &str) -> bool {
        let text =
            format!("BEGIN:VCALENDAR\nBEGIN:{kind}\nUID:1\n{lines}\nEND:{kind}\nEND:VCALENDAR\n");
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        let inner =
            ComponentFilter { name: kind.into(), time_range: span(from, to), ..Default::default() };
        matches(&calendar, &TimeZones::default(), &nested(&["VCALENDAR"], inner))
    }

    #[test]
    fn time_range_follows_the_rfc_4791_tables() {
        let (noon, one, two) = ("20260101T120000Z", "20260101T130000Z", "20260101T140000Z");
        for (kind, lines, from, to, expected) in [
            ("VEVENT", "DTSTART:20260101T120000Z\nDTEND:20260101T130000Z", one, two, false),
            ("VEVENT", "DTSTART:20260101T120000Z\nDTEND:20260101T130001Z", one, two, true),
            ("VEVENT", "DTSTART:20260101T130000Z", one, two, true),
            ("VEVENT", "DTSTART:20260101T130000Z", noon, one, false),
            ("VEVENT", "DTSTART;VALUE=DATE:20260101", one, two, true),
            ("VEVENT", "DTSTART:20200101T133000Z\nRRULE:FREQ=DAILY", one, two, true),
            ("VEVENT", "DTSTART:20200101T110000Z\nRRULE:FREQ=DAILY", one, two, false),
            ("VTODO", "DUE:20260101T140000Z", one, two, true),
            ("VTODO", "DUE:20260101T130000Z", one, two, false),
            ("VTODO", "DTSTART:20260101T140000Z\nDUE:20260101T150000Z", one, two, false),
            ("VTODO", "DTSTART:20260101T110000Z\nDURATION:PT2H", one, two, true),
            ("VTODO", "DTSTART:20260101T110000Z", one, two, false),
            ("VTODO", "CREATED:20260101T110000Z", one, two, true),
            ("VTODO", "CREATED:20260101T150000Z", one, two, false),
            ("VTODO", "COMPLETED:20260101T110000Z", one, two, false),
            ("VTODO", "SUMMARY:Some day", one, two, true),
            ("VJOURNAL", "DTSTART;VALUE=DATE:20260101", one, two, true),
            ("VJOURNAL", "DTSTART:20260101T120000Z", one, two, false),
            ("VJOURNAL", "SUMMARY:A thought", one, two, false),
            ("VFREEBUSY", "FREEBUSY:20260101T110000Z/PT2H,20260101T133000Z/PT1H", one, two, true),
            ("VFREEBUSY", "FREEBUSY:20260101T110000Z/20260101T120000Z", one, two, false),
            ("VFREEBUSY", "SUMMARY:Nothing", one, two, false),
        ] {
            assert_eq!(is_found(kind, lines, from, to), expected, "{kind} {lines}");
        }
    }

    #[test]
    fn alarms_match_at_their_trigger_times() {
        let text = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDTSTART:20260105T120000Z\nDURATION:PT1H\nRRULE:FREQ=WEEKLY\n\
                    BEGIN:VALARM\nTRIGGER:-P2D\nREPEAT:1\nDURATION:PT1H\nEND:VALARM\n\
                    BEGIN:VALARM\nTRIGGER;RELATED=END:PT5M\nEND:VALARM\n\
                    BEGIN:VALARM\nTRIGGER;VALUE=DATE-TIME:20260301T080000Z\nEND:VALARM\n\
                    END:VEVENT\nEND:VCALENDAR\n";
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        for (from, to, expected) in [
            ("20260110T120000", "20260110T120001", true),
            ("20260110T130000", "20260110T130001", true),
            ("20260110T140000", "20260110T150000", false),
            ("20260112T130500", "20260112T130501", true),
            ("20260112T120000", "20260112T130500", false),
            ("20260301T080000", "20260301T080001", true),
        ] {
            let inner = ComponentFilter {
                name: "VALARM".into(),
                time_range: span(from, to),
                ..Default::default()
            };
            let filter = nested(&["VCALENDAR", "VEVENT"], inner);
            assert_eq!(matches(&calendar, &TimeZones::default(), &filter), expected, "{from}");
            assert_eq!(candidate_range(&filter), TimeRange { from: i64::MIN, to: i64::MAX });
        }
    }

    #[test]
    fn all_conditions_must_match_the_same_component() {
        // The summary of one instance and the time of another must not combine into a match.
        let text = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nSUMMARY:Team\nDTSTART:20260101T120000Z\nRRULE:FREQ=DAILY;COUNT=3\n\
                    ATTENDEE;PARTSTAT=DECLINED:mailto:anna@example.org\nEND:VEVENT\n\
                    BEGIN:VEVENT\nUID:1\nSUMMARY:Party\nRECURRENCE-ID:20260102T120000Z\nDTSTART:20260105T120000Z\nEND:VEVENT\n\
                    END:VCALENDAR\n";
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        let summary = |text: &str| PropertyFilter {
            name: "summary".into(),
            texts: vec![TextMatch {
                text: text.into(),
                match_type: MatchType::Contains,
                case_sensitive: false,
                negate: false,
            }],
            ..PropertyFilter::default()
        };
        let attendee = |parameter: &str, is_not_defined| PropertyFilter {
            name: "ATTENDEE".into(),
            parameters: vec![ParameterFilter {
                name: parameter.into(),
                is_not_defined,
                text: None,
            }],
            ..PropertyFilter::default()
        };
        let is_not_defined = |name: &str| PropertyFilter {
            name: name.into(),
            is_not_defined: true,
            ..Default::default()
        };
        for (property, from, to, expected) in [
            (summary("party"), "20260105", "20260106", true),
            (summary("party"), "20260101", "20260104", false),
            (summary("TEAM"), "20260103", "20260104", true),
            (summary("team"), "20260105", "20260106", false),
            (attendee("PARTSTAT", false), "20260101", "20260102", true),
            (attendee("PARTSTAT", true), "20260101", "20260102", false),
            (attendee("CN", true), "20260101", "20260102", true),
            (is_not_defined("ATTENDEE"), "20260101", "20260104", false),
            (is_not_defined("LOCATION"), "20260101", "20260104", true),
        ] {
            let inner = ComponentFilter {
                name: "VEVENT".into(),
                time_range: span(from, to),
                properties: vec![property.clone()],
                ..Default::default()
            };
            let filter = nested(&["VCALENDAR"], inner);
            assert_eq!(
                matches(&calendar, &TimeZones::default(), &filter),
                expected,
                "{property:?} {from}"
            );
            assert_eq!(Some(candidate_range(&filter)), span(from, to));
        }
        let none =
            ComponentFilter { name: "VTODO".into(), is_not_defined: true, ..Default::default() };
        assert!(matches(&calendar, &TimeZones::default(), &nested(&["VCALENDAR"], none)));
    }

    #[test]
    fn cards_match_by_property() {
        let text = "BEGIN:VCARD\nVERSION:3.0\nUID:1\nFN:Jo Müller\nNICKNAME:Jojo,Mü\n\
                    item1.EMAIL;TYPE=INTERNET,WORK:jo@example.org\nEND:VCARD\n";
        let card = Card::parse(text.as_bytes()).unwrap();
        let has = |name: &str, text: &str, match_type| PropertyFilter {
            name: name.into(),
            texts: vec![TextMatch {
                text: text.into(),
                match_type,
                case_sensitive: false,
                negate: false,
            }],
            ..PropertyFilter::default()
        };
        let name = has("FN", "MÜLL", MatchType::Contains);
        let nickname = has("NICKNAME", "jojo", MatchType::Equals);
        let other = has("EMAIL", "anna", MatchType::StartsWith);
        let work = TextMatch {
            text: "work".into(),
            match_type: MatchType::Equals,
            case_sensitive: false,
            negate: false,
        };
        let parameter =
            ParameterFilter { name: "TYPE".into(), is_not_defined: false, text: Some(work) };
        let either = PropertyFilter { parameters: vec![parameter], any_of: true, ..other.clone() };
        for (properties, all_of, expected) in [
            (vec![], false, true),
            (vec![name.clone(), nickname.clone()], true, true),
            (vec![name.clone(), other.clone()], true, false),
            (vec![name, other.clone()], false, true),
            (vec![other], false, false),
            (vec![either], false, true),
        ] {
            let filter = CardFilter { properties, all_of };
            assert_eq!(
                CardMatcher::new(filter.clone(), None).matches(&card),
                expected,
                "{filter:?}"
            );
        }
    }
}
