//! Evaluates query filters against calendar objects and cards (RFC 4791 §9.7 to §9.9,
//! RFC 6352 §10.5).

use std::cell::{OnceCell, RefCell};

use crate::{
    calendar::Calendar,
    cards::Card,
    expand::MAX_ANSWERED,
    filter::{CardFilter, ComponentFilter, ParameterFilter, PropertyFilter, Span},
    lines::{Component, Property},
    series::{Date, Series, overlaps},
    text::Needle,
    when::{DAY, Reader, duration},
    zones::Zones,
};

/// The maximum REPEAT count of an alarm.
const MAX_REPEATS: i64 = 100;
/// The maximum number of alarms that are examined per event. Some clients add the same alarm again
/// on every save.
const MAX_ALARMS: usize = 200;

/// Returns the range that an object must overlap in order to match. The store preselects objects by
/// comparing it with their [`Facts`](posthouse_mime::Facts).
pub fn widest(filter: &ComponentFilter) -> Span {
    let everything = Span { from: i64::MIN, to: i64::MAX };
    // An alarm can trigger weeks before its event.
    if filter.absent || filter.name.eq_ignore_ascii_case("VALARM") {
        return everything;
    }
    // All conditions must match, so any one range is a valid bound. The shortest leaves the fewest
    // candidates.
    let inner = filter.components.iter().map(widest).chain(filter.span);
    inner.min_by_key(|span| span.to.saturating_sub(span.from)).unwrap_or(everything)
}

/// Returns whether an object matches a top-level `VCALENDAR` filter.
pub fn matches(calendar: &Calendar<'_>, zones: &Zones, filter: &ComponentFilter) -> bool {
    let object = Object {
        calendar,
        zones,
        series: OnceCell::new(),
        reader: OnceCell::new(),
        dates: RefCell::default(),
    };
    let whole = calendar.whole();
    match whole.is(&filter.name) {
        true => !filter.absent && object.holds(whole, None, filter),
        false => filter.absent,
    }
}

pub fn card_matches(card: &Card<'_>, filter: &CardFilter) -> bool {
    let mut each = filter.properties.iter().map(|wanted| has_property(card.whole(), wanted, None));
    match filter.all {
        true => each.all(|holds| holds),
        false => filter.properties.is_empty() || each.any(|holds| holds),
    }
}

/// An object that is being matched, with lazily computed data.
struct Object<'c> {
    calendar: &'c Calendar<'c>,
    zones: &'c Zones,
    series: OnceCell<Series<'c>>,
    reader: OnceCell<Reader<'c>>,
    /// The most recently queried range, and a sample of each component's instances within it.
    dates: RefCell<Option<(Span, Vec<Date<'c>>)>>,
}

impl<'c> Object<'c> {
    fn series(&self) -> &Series<'c> {
        self.series.get_or_init(|| Series::new(self.calendar, self.zones))
    }

    fn reader(&self) -> &Reader<'c> {
        self.reader.get_or_init(|| Reader::new(self.calendar, self.zones))
    }

    /// Evaluates a component filter against the subcomponents of `parent`.
    fn has_component(&self, parent: Component<'c>, filter: &ComponentFilter) -> bool {
        let most = if filter.name.eq_ignore_ascii_case("VALARM") { MAX_ALARMS } else { usize::MAX };
        let mut named = parent.components().filter(|part| part.is(&filter.name)).take(most);
        match filter.absent {
            true => named.next().is_none(),
            false => named.any(|part| self.holds(part, Some(parent), filter)),
        }
    }

    /// Returns whether a component satisfies all conditions of a filter.
    fn holds(
        &self,
        part: Component<'c>,
        parent: Option<Component<'c>>,
        filter: &ComponentFilter,
    ) -> bool {
        let has = |wanted: &PropertyFilter| {
            has_property(part, wanted, wanted.span.map(|_| self.reader()))
        };
        filter.properties.iter().all(has)
            && filter.components.iter().all(|wanted| self.has_component(part, wanted))
            && filter.span.is_none_or(|span| self.is_within(part, parent, span))
    }

    /// Returns whether an instance of a component overlaps a range, according to the table for its
    /// type in RFC 4791 §9.9.
    fn is_within(&self, part: Component<'c>, parent: Option<Component<'c>>, span: Span) -> bool {
        let is_there = |holds: fn(&Date<'_>, Span) -> bool| {
            let mut held = self.dates.borrow_mut();
            let held = match &mut *held {
                Some((known, dates)) if *known == span => dates,
                held => &mut held.insert((span, self.some_dates(span))).1,
            };
            held.iter().any(|date| std::ptr::eq(date.item.0, part.0) && holds(date, span))
        };
        match part.name().trim().to_ascii_uppercase().as_str() {
            "VEVENT" | "VJOURNAL" => is_there(overlaps),
            "VTODO" if part.first("DTSTART").is_none() && part.first("DUE").is_none() => {
                self.is_dateless_task_within(part, span)
            }
            "VTODO" => is_there(is_task_within),
            "VFREEBUSY" => self.is_answer_within(part, span),
            "VALARM" => parent.is_some_and(|parent| self.rings_within(part, parent, span)),
            // VCALENDAR and the component types without a table always match.
            _ => true,
        }
    }

    /// Returns all overrides in a range and the first regular instances, which is enough to decide
    /// for each component whether it has an instance there.
    fn some_dates(&self, span: Span) -> Vec<Date<'c>> {
        // A task that is due exactly at the end of the range matches.
        let wide = Span { from: span.from.saturating_sub(1), to: span.to.saturating_add(1) };
        let series = self.series();
        series.within(wide).take(series.exceptions().count() + 10).collect()
    }

    fn is_dateless_task_within(&self, task: Component<'c>, span: Span) -> bool {
        let moment = |name| self.reader().time(task, name).map(|when| self.reader().moment(&when));
        match (moment("CREATED"), moment("COMPLETED")) {
            (Some(created), Some(completed)) => {
                (span.from <= created || span.from <= completed)
                    && (span.to >= created || span.to >= completed)
            }
            (None, Some(completed)) => span.from <= completed && span.to >= completed,
            (Some(created), None) => span.to > created,
            (None, None) => true,
        }
    }

    fn is_answer_within(&self, answer: Component<'c>, span: Span) -> bool {
        let reader = self.reader();
        let moment = |name| reader.time(answer, name).map(|when| reader.moment(&when));
        if let (Some(start), Some(end)) = (moment("DTSTART"), moment("DTEND")) {
            return span.from <= end && span.to > start;
        }
        answer.all("FREEBUSY").flat_map(|line| reader.times(line)).any(|(start, end)| {
            let from = reader.moment(&start);
            span.from < crate::when::end_of(&start, end.as_deref(), reader.zones) && span.to > from
        })
    }

    /// Returns whether an alarm triggers within a range.
    fn rings_within(&self, alarm: Component<'c>, item: Component<'c>, span: Span) -> bool {
        let Some(trigger) = alarm.first("TRIGGER") else { return false };
        let pause = alarm.first("DURATION").and_then(|line| duration(&line.value()));
        let pause = pause.map_or(0, |(days, seconds)| (days * DAY + seconds).max(0));
        let again = alarm.number("REPEAT").clamp(0, MAX_REPEATS);
        let rings = |first: i64| {
            let mut times = (0..=again).map(|time| first.saturating_add(time * pause));
            times.any(|at| span.from <= at && at < span.to)
        };
        let Some((days, seconds)) = duration(&trigger.value()) else {
            let at = self.reader().times(trigger).into_iter().next();
            return at.is_some_and(|(at, _)| rings(self.reader().moment(&at)));
        };
        let offset = days * DAY + seconds;
        let from_end = trigger.has("RELATED", "END");
        let wide = Span {
            from: span.from.saturating_sub(offset).saturating_sub(again * pause).saturating_sub(1),
            to: span.to.saturating_sub(offset).saturating_add(1),
        };
        let dates = self.series().within(wide).take(MAX_ANSWERED);
        let mut dates = dates.filter(|date| std::ptr::eq(date.item.0, item.0));
        dates.any(|date| rings(if from_end { date.end } else { date.start }.saturating_add(offset)))
    }
}

/// Implements the rows of the table in RFC 4791 §9.9 for tasks with DTSTART or DUE.
fn is_task_within(date: &Date<'_>, span: Span) -> bool {
    let has = |name| date.item.first(name).is_some();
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
fn has_property(part: Component<'_>, filter: &PropertyFilter, reader: Option<&Reader<'_>>) -> bool {
    let mut named = part.properties().filter(|line| line.is(&filter.name));
    if filter.absent {
        return named.next().is_none();
    }
    let texts: Vec<_> = filter.texts.iter().map(Needle::new).collect();
    named.any(|line| {
        let has_text = |needle: &Needle<'_>| {
            let whole = line.text();
            let items = line.0.value.decode_list();
            // Each item of a list, such as categories or nicknames, is also matched separately.
            let items = items.iter().filter(|_| items.len() > 1);
            needle.finds([&*whole].into_iter().chain(items.map(|item| &**item)))
        };
        let is_within = |span: Span| {
            let Some(reader) = reader else { return false };
            reader.times(line).iter().any(|(when, _)| {
                let at = reader.moment(when);
                span.from <= at && at < span.to
            })
        };
        let mut conditions = (filter.span.iter().map(|span| is_within(*span)))
            .chain(texts.iter().map(has_text))
            .chain(filter.parameters.iter().map(|wanted| has_parameter(line, wanted)))
            .peekable();
        match filter.any && conditions.peek().is_some() {
            true => conditions.any(|holds| holds),
            false => conditions.all(|holds| holds),
        }
    })
}

fn has_parameter(line: Property<'_>, filter: &ParameterFilter) -> bool {
    match (line.parameters(&filter.name), &filter.text) {
        (None, _) => filter.absent,
        (Some(_), _) if filter.absent => false,
        (Some(_), None) => true,
        (Some(values), Some(text)) => Needle::new(text).finds(values.iter().map(|value| &**value)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        filter::{MatchType, TextMatch},
        when::read,
    };

    fn span(from: &str, to: &str) -> Option<Span> {
        Some(Span { from: read(from).unwrap().0, to: read(to).unwrap().0 })
    }

    /// Wraps a filter in component filters with these names, outermost first.
    fn inside(names: &[&str], inner: ComponentFilter) -> ComponentFilter {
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
            ComponentFilter { name: kind.into(), span: span(from, to), ..Default::default() };
        matches(&calendar, &Zones::default(), &inside(&["VCALENDAR"], inner))
    }

    #[test]
    fn dates_are_found_by_the_table_of_their_kind() {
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
    fn alarms_are_found_when_they_ring() {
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
                span: span(from, to),
                ..Default::default()
            };
            let filter = inside(&["VCALENDAR", "VEVENT"], inner);
            assert_eq!(matches(&calendar, &Zones::default(), &filter), expected, "{from}");
            assert_eq!(widest(&filter), Span { from: i64::MIN, to: i64::MAX });
        }
    }

    #[test]
    fn conditions_hold_for_one_item_at_a_time() {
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
                how: MatchType::Contains,
                exact: false,
                negate: false,
            }],
            ..PropertyFilter::default()
        };
        let attendee = |parameter: &str, absent| PropertyFilter {
            name: "ATTENDEE".into(),
            parameters: vec![ParameterFilter { name: parameter.into(), absent, text: None }],
            ..PropertyFilter::default()
        };
        let absent =
            |name: &str| PropertyFilter { name: name.into(), absent: true, ..Default::default() };
        for (property, from, to, expected) in [
            (summary("party"), "20260105", "20260106", true),
            (summary("party"), "20260101", "20260104", false),
            (summary("TEAM"), "20260103", "20260104", true),
            (summary("team"), "20260105", "20260106", false),
            (attendee("PARTSTAT", false), "20260101", "20260102", true),
            (attendee("PARTSTAT", true), "20260101", "20260102", false),
            (attendee("CN", true), "20260101", "20260102", true),
            (absent("ATTENDEE"), "20260101", "20260104", false),
            (absent("LOCATION"), "20260101", "20260104", true),
        ] {
            let inner = ComponentFilter {
                name: "VEVENT".into(),
                span: span(from, to),
                properties: vec![property.clone()],
                ..Default::default()
            };
            let filter = inside(&["VCALENDAR"], inner);
            assert_eq!(
                matches(&calendar, &Zones::default(), &filter),
                expected,
                "{property:?} {from}"
            );
            assert_eq!(Some(widest(&filter)), span(from, to));
        }
        let none = ComponentFilter { name: "VTODO".into(), absent: true, ..Default::default() };
        assert!(matches(&calendar, &Zones::default(), &inside(&["VCALENDAR"], none)));
    }

    #[test]
    fn cards_are_found_by_their_properties() {
        let text = "BEGIN:VCARD\nVERSION:3.0\nUID:1\nFN:Jo Müller\nNICKNAME:Jojo,Mü\n\
                    item1.EMAIL;TYPE=INTERNET,WORK:jo@example.org\nEND:VCARD\n";
        let card = Card::parse(text.as_bytes()).unwrap();
        let has = |name: &str, text: &str, how| PropertyFilter {
            name: name.into(),
            texts: vec![TextMatch { text: text.into(), how, exact: false, negate: false }],
            ..PropertyFilter::default()
        };
        let name = has("FN", "MÜLL", MatchType::Contains);
        let nickname = has("NICKNAME", "jojo", MatchType::Equals);
        let other = has("EMAIL", "anna", MatchType::StartsWith);
        let work =
            TextMatch { text: "work".into(), how: MatchType::Equals, exact: false, negate: false };
        let parameter = ParameterFilter { name: "TYPE".into(), absent: false, text: Some(work) };
        let either = PropertyFilter { parameters: vec![parameter], any: true, ..other.clone() };
        for (properties, all, expected) in [
            (vec![], false, true),
            (vec![name.clone(), nickname.clone()], true, true),
            (vec![name.clone(), other.clone()], true, false),
            (vec![name, other.clone()], false, true),
            (vec![other], false, false),
            (vec![either], false, true),
        ] {
            let filter = CardFilter { properties, all };
            assert_eq!(card_matches(&card, &filter), expected, "{filter:?}");
        }
    }
}
