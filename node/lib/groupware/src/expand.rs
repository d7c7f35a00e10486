//! Recurrence expansion and partial retrieval for `CALDAV:calendar-data` (RFC 4791 §9.6).

use std::collections::HashMap;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

use crate::{
    calendar::{Calendar, MAX_SIZE},
    filter::Span,
    lines::{Component, Edit, Property},
    series::{Date, Series, overlaps},
    when::{Clock, DAY, Reader, utc, written},
    zones::Zones,
};

/// The maximum number of instances of one object in a response: an hourly event for six weeks, or a
/// daily one for three years.
pub const MAX_ANSWERED: usize = 1_000;

/// Returns up to [`MAX_EXPANDED_INSTANCES`] instances of an object within a time range, sorted by
/// start time.
pub fn dates<'c>(calendar: &'c Calendar<'_>, zones: &'c Zones, span: Span) -> Vec<Date<'c>> {
    let mut dates: Vec<_> = Series::new(calendar, zones).within(span).take(MAX_ANSWERED).collect();
    dates.sort_by_key(|date| (date.start, date.id));
    dates
}

/// The parts of a component (`CALDAV:comp`) or of a card that a client has requested.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// The component name, such as `VCALENDAR` or `VEVENT`.
    pub name: String,
    /// The property names, each with its `novalue` flag. `None` selects all properties.
    pub properties: Option<Vec<(String, bool)>>,
    /// The subcomponents. `None` selects all of them.
    pub components: Option<Vec<Selection>>,
}

/// The options of a `CALDAV:calendar-data` request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wanted {
    /// Returns each instance in this range as a separate component, in UTC and without recurrence
    /// rules.
    pub expand: Option<Span>,
    /// Returns only the overrides that affect this range.
    pub limit: Option<Span>,
    /// The parts to return. `None` selects the whole object.
    pub only: Option<Selection>,
}

/// Serialises an object according to the client's `calendar-data` options.
pub fn written_as(calendar: &Calendar<'_>, zones: &Zones, wanted: &Wanted) -> Vec<u8> {
    if *wanted == Wanted::default() {
        return calendar.to_bytes();
    }
    let mut tree = calendar.editable().tree;
    if let Some(span) = wanted.limit {
        limit(&mut tree, calendar, zones, span);
    }
    if let Some(only) = &wanted.only {
        select(&mut tree, only);
    }
    let Some(span) = wanted.expand else { return tree.to_bytes() };
    tree.items.retain(|item| matches!(item, IcalItem::Prop(_)));
    let end = tree.end.take();
    let mut text = tree.to_bytes();
    expand(calendar, zones, span, wanted.only.as_ref(), &mut text);
    tree.items.clear();
    (tree.begin, tree.end) = (None, end);
    text.extend(tree.to_bytes());
    text
}

/// Removes the properties and components that are not selected. This function also applies to
/// cards.
pub(crate) fn select(tree: &mut IcalCst<'_>, only: &Selection) {
    tree.items.retain_mut(|item| match item {
        IcalItem::Prop(line) => {
            let Some(properties) = &only.properties else { return true };
            let wanted = properties.iter().find(|(wanted, _)| Property(line).is(wanted));
            if wanted.is_some_and(|(_, without_value)| *without_value) {
                line.value = IcalLine::text("", "").value;
            }
            wanted.is_some()
        }
        IcalItem::Component(part) => {
            let Some(components) = &only.components else { return true };
            let wanted = components.iter().find(|wanted| Component(part).is(&wanted.name));
            wanted.inspect(|only| select(part, only)).is_some()
        }
        IcalItem::Opaque(_) => only.properties.is_none(),
    });
}

/// Removes the overrides that neither overlap the range nor replace an instance in it.
fn limit(tree: &mut IcalCst<'_>, calendar: &Calendar<'_>, zones: &Zones, span: Span) {
    let series = Series::new(calendar, zones);
    let kept: Vec<_> = series.touching(span).collect();
    let mut items = calendar.tree.items.iter();
    tree.items.retain(|_| match items.next() {
        Some(IcalItem::Component(part)) => {
            let part = Component(part);
            part.first("RECURRENCE-ID").is_none()
                || kept.iter().any(|kept| std::ptr::eq(kept.0, part.0))
        }
        _ => true,
    });
}

/// The properties that define or identify recurrence instances.
const RULES: [&str; 5] = ["RRULE", "RDATE", "EXDATE", "EXRULE", "RECURRENCE-ID"];

/// Returns the selected content that all instances of a component share, so that each instance
/// costs only as much as its output.
fn shared<'c>(
    item: Component<'c>,
    is_series: bool,
    only: Option<&Selection>,
) -> Option<IcalCst<'c>> {
    let mut part = item.copy();
    RULES.iter().for_each(|name| part.drop(name));
    if is_series {
        part.put("RECURRENCE-ID", "");
    }
    if let Some(components) = only.and_then(|only| only.components.as_ref()) {
        select(&mut part, components.iter().find(|only| item.is(&only.name))?);
    }
    Some(part)
}

/// Writes one component for each instance in the range.
fn expand(
    calendar: &Calendar<'_>,
    zones: &Zones,
    span: Span,
    only: Option<&Selection>,
    text: &mut Vec<u8>,
) {
    let series = Series::new(calendar, zones);
    let reader = Reader::new(calendar, zones);
    let mut dates: Vec<_> = series.within(span).take(MAX_ANSWERED).collect();
    dates.sort_by_key(|date| (date.start, date.id));
    let is_series =
        series.repeats() || dates.iter().any(|date| date.item.first("RECURRENCE-ID").is_some());
    if series.bounds().is_none() {
        // Tasks without a date are always included.
        return calendar
            .items()
            .filter_map(|item| shared(item, false, only))
            .for_each(|part| text.extend(part.to_bytes()));
    }
    let mut known = HashMap::new();
    for date in dates {
        let part = known
            .entry(std::ptr::from_ref(date.item.0))
            .or_insert_with(|| shared(date.item, is_series, only));
        let Some(mut part) = part.clone() else { continue };
        let start = reader.time(date.item, "DTSTART").or_else(|| reader.time(date.item, "DUE"));
        let is_floating = start.is_some_and(|start| start.clock == Clock::Any);
        for (name, moment) in [
            ("DTSTART", date.start),
            ("DTEND", date.end),
            ("DUE", date.end),
            ("RECURRENCE-ID", date.id),
        ] {
            let local = zones.home().local(moment);
            match (date.all_day, is_floating) {
                _ if Component(&part).first(name).is_none() => {}
                (true, _) => part.put_whole(name, &[("VALUE", "DATE")], &written(local, true)),
                (false, true) => part.put_whole(name, &[], &written(local, false)),
                (false, false) => part.put_whole(name, &[], &utc(moment)),
            }
        }
        text.extend(part.to_bytes());
        // A thousand instances of a large event could otherwise produce far more than the size
        // limit.
        if text.len() > MAX_SIZE {
            break;
        }
    }
}

impl<'c> Series<'c> {
    /// Returns the overrides that overlap a range or replace an instance in it.
    fn touching(&self, span: Span) -> impl Iterator<Item = Component<'c>> {
        self.exceptions().filter_map(move |(date, changes_later_ones)| {
            let length = (date.end - date.start).max(DAY);
            let before = Date { start: date.id, end: date.id.saturating_add(length), ..date };
            let later = changes_later_ones && date.id < span.to;
            (later || overlaps(&date, span) || overlaps(&before, span)).then_some(date.item)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::when::read;

    fn span(from: &str, to: &str) -> Span {
        Span { from: read(from).unwrap().0, to: read(to).unwrap().0 }
    }

    const MEETING: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VTIMEZONE\r\nTZID:Europe/Berlin\r\nEND:VTIMEZONE\r\n\
        BEGIN:VEVENT\r\nUID:1\r\nDTSTART;TZID=Europe/Berlin:20260323T090000\r\nDTEND;TZID=Europe/Berlin:20260323T100000\r\n\
        RRULE:FREQ=WEEKLY\r\nEXDATE;TZID=Europe/Berlin:20260406T090000\r\nSUMMARY:Team\r\n\
        BEGIN:VALARM\r\nTRIGGER:-PT5M\r\nEND:VALARM\r\nEND:VEVENT\r\n\
        BEGIN:VEVENT\r\nUID:1\r\nSEQUENCE:7\r\nRECURRENCE-ID:20260330T070000Z\r\nDTSTART:20260331T120000Z\r\n\
        DTEND:20260331T130000Z\r\nSUMMARY:Team later\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";

    #[test]
    fn dates_follow_the_clock_and_exceptions_replace_them() {
        let zones = Zones::default();
        let calendar = Calendar::parse(MEETING.as_bytes()).unwrap();
        let found = dates(&calendar, &zones, span("20260301", "20260414"));
        let found: Vec<_> = found
            .iter()
            .map(|date| (utc(date.start), utc(date.id), date.summary().unwrap().into_owned()))
            .collect();
        let expected = [
            ("20260323T080000Z", "20260323T080000Z", "Team"),
            ("20260331T120000Z", "20260330T070000Z", "Team later"),
            ("20260413T070000Z", "20260413T070000Z", "Team"),
        ];
        assert_eq!(found, expected.map(|(start, id, text)| (start.into(), id.into(), text.into())));
    }

    #[test]
    fn an_expanded_object_has_single_dates_in_utc() {
        let zones = Zones::default();
        let calendar = Calendar::parse(MEETING.as_bytes()).unwrap();
        let properties =
            ["UID", "DTSTART", "DTEND", "RECURRENCE-ID"].map(|name| (name.into(), false));
        let event = Selection {
            name: "VEVENT".into(),
            properties: Some(properties.into()),
            components: Some(Vec::new()),
        };
        let only = Selection {
            name: "VCALENDAR".into(),
            properties: Some(vec![("VERSION".into(), false)]),
            components: Some(vec![event]),
        };
        let wanted =
            Wanted { expand: Some(span("20260320", "20260405")), limit: None, only: Some(only) };
        assert_eq!(
            String::from_utf8(written_as(&calendar, &zones, &wanted)).unwrap(),
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\n\
             BEGIN:VEVENT\r\nUID:1\r\nDTSTART:20260323T080000Z\r\nDTEND:20260323T090000Z\r\nRECURRENCE-ID:20260323T080000Z\r\nEND:VEVENT\r\n\
             BEGIN:VEVENT\r\nUID:1\r\nDTSTART:20260331T120000Z\r\nDTEND:20260331T130000Z\r\nRECURRENCE-ID:20260330T070000Z\r\nEND:VEVENT\r\n\
             END:VCALENDAR\r\n"
        );
    }

    #[test]
    fn whole_days_stay_days_whatever_the_zone() {
        let text = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDTSTART;VALUE=DATE:20260327\nRRULE:FREQ=DAILY;COUNT=4\n\
                    END:VEVENT\nEND:VCALENDAR\n";
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        for place in ["America/New_York", "Europe/Berlin", "Pacific/Auckland"] {
            let zones = Zones::default().at(place).unwrap();
            let expand = Some(span("20260320", "20260405"));
            let text = written_as(&calendar, &zones, &Wanted { expand, ..Wanted::default() });
            let text = String::from_utf8(text).unwrap();
            for day in ["27", "28", "29", "30"] {
                assert!(
                    text.contains(&format!("DTSTART;VALUE=DATE:202603{day}\n")),
                    "{place}: {text}"
                );
            }
            assert!(!text.contains("RRULE"));
        }
    }

    #[test]
    fn far_exceptions_can_be_left_out() {
        let zones = Zones::default();
        let calendar = Calendar::parse(MEETING.as_bytes()).unwrap();
        let limited = |from, to| {
            let wanted = Wanted { limit: Some(span(from, to)), ..Wanted::default() };
            String::from_utf8(written_as(&calendar, &zones, &wanted)).unwrap()
        };
        assert_eq!(limited("20260330", "20260331"), MEETING);
        assert_eq!(limited("20260331", "20260401"), MEETING);
        let without = limited("20260501", "20260601");
        assert!(without.contains("RRULE") && !without.contains("Team later"), "{without}");
    }

    #[test]
    fn senseless_rules_are_expanded_at_once() {
        let zones = Zones::default();
        let start = cpu_time::ThreadTime::now();
        for (rule, expected) in [
            ("FREQ=SECONDLY", MAX_ANSWERED),
            ("FREQ=SECONDLY;INTERVAL=60;BYSECOND=30", 0),
            ("FREQ=SECONDLY;BYMONTH=2;BYMONTHDAY=30", 0),
            ("FREQ=MINUTELY;COUNT=40000", 0),
            ("FREQ=DAILY", 7),
        ] {
            let text = format!(
                "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDTSTART:16010101T000000Z\nRRULE:{rule}\nEND:VEVENT\nEND:VCALENDAR\n"
            );
            let calendar = Calendar::parse(text.as_bytes()).unwrap();
            let found = dates(&calendar, &zones, span("20260601", "20260608"));
            assert_eq!(found.len(), expected, "{rule}");
            dates(&calendar, &zones, Span { from: i64::MIN, to: i64::MAX });
        }
        assert!(start.elapsed().as_secs() < 5, "{:?}", start.elapsed());
    }
}
