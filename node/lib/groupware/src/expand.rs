//! Recurrence expansion and partial retrieval for `CALDAV:calendar-data` (RFC 4791 §9.6).

use std::collections::HashMap;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

use crate::{
    calendar::{Calendar, MAX_SIZE},
    content_line::{Component, EditProperties, Property},
    date_time::{DAY, TimeBase, TimeReader, format_date_time, format_utc},
    filter::TimeRange,
    recurrence::{Instance, RecurrenceSet, overlaps},
    time_zone::TimeZones,
};

/// The maximum number of instances of one object in a response: an hourly event for six weeks, or a
/// daily one for three years.
pub const MAX_EXPANDED_INSTANCES: usize = 1_000;

/// Returns up to [`MAX_EXPANDED_INSTANCES`] instances of an object within a time range, sorted by
/// start time.
pub fn instances<'c>(
    calendar: &'c Calendar<'_>,
    zones: &'c TimeZones,
    span: TimeRange,
) -> Vec<Instance<'c>> {
    let mut dates: Vec<_> =
        RecurrenceSet::new(calendar, zones).within(span).take(MAX_EXPANDED_INSTANCES).collect();
    dates.sort_by_key(|date| (date.start, date.recurrence_id));
    dates
}

/// The parts of a component (`CALDAV:comp`) or of a card that a client has requested.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComponentSelection {
    /// The component name, such as `VCALENDAR` or `VEVENT`.
    pub name: String,
    /// The property names, each with its `novalue` flag. `None` selects all properties.
    pub properties: Option<Vec<(String, bool)>>,
    /// The subcomponents. `None` selects all of them.
    pub components: Option<Vec<ComponentSelection>>,
}

/// The options of a `CALDAV:calendar-data` request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CalendarDataOptions {
    /// Returns each instance in this range as a separate component, in UTC and without recurrence
    /// rules.
    pub expand: Option<TimeRange>,
    /// Returns only the overrides that affect this range.
    pub limit: Option<TimeRange>,
    /// The parts to return. `None` selects the whole object.
    pub selection: Option<ComponentSelection>,
}

/// Serialises an object according to the client's `calendar-data` options.
pub fn render_calendar_data(
    calendar: &Calendar<'_>,
    zones: &TimeZones,
    options: &CalendarDataOptions,
) -> Vec<u8> {
    if *options == CalendarDataOptions::default() {
        return calendar.to_bytes();
    }
    let mut tree = calendar.editable().tree;
    if let Some(span) = options.limit {
        limit_recurrence_set(&mut tree, calendar, zones, span);
    }
    if let Some(selection) = &options.selection {
        apply_selection(&mut tree, selection);
    }
    let Some(span) = options.expand else { return tree.to_bytes() };
    tree.items.retain(|item| matches!(item, IcalItem::Prop(_)));
    let end = tree.end.take();
    let mut text = tree.to_bytes();
    expand(calendar, zones, span, options.selection.as_ref(), &mut text);
    tree.items.clear();
    (tree.begin, tree.end) = (None, end);
    text.extend(tree.to_bytes());
    text
}

/// Removes the properties and components that are not selected. This function also applies to
/// cards.
pub(crate) fn apply_selection(tree: &mut IcalCst<'_>, selection: &ComponentSelection) {
    tree.items.retain_mut(|item| match item {
        IcalItem::Prop(line) => {
            let Some(properties) = &selection.properties else { return true };
            let selected = properties.iter().find(|(selected, _)| Property(line).is(selected));
            if selected.is_some_and(|(_, without_value)| *without_value) {
                line.value = IcalLine::text("", "").value;
            }
            selected.is_some()
        }
        IcalItem::Component(part) => {
            let Some(components) = &selection.components else { return true };
            let selected = components.iter().find(|selected| Component(part).is(&selected.name));
            selected.inspect(|selection| apply_selection(part, selection)).is_some()
        }
        IcalItem::Opaque(_) => selection.properties.is_none(),
    });
}

/// Removes the overrides that neither overlap the range nor replace an instance in it.
fn limit_recurrence_set(
    tree: &mut IcalCst<'_>,
    calendar: &Calendar<'_>,
    zones: &TimeZones,
    span: TimeRange,
) {
    let series = RecurrenceSet::new(calendar, zones);
    let kept: Vec<_> = series.overrides_affecting(span).collect();
    let mut items = calendar.tree.items.iter();
    tree.items.retain(|_| match items.next() {
        Some(IcalItem::Component(part)) => {
            let part = Component(part);
            part.property("RECURRENCE-ID").is_none()
                || kept.iter().any(|kept| std::ptr::eq(kept.0, part.0))
        }
        _ => true,
    });
}

/// The properties that define or identify recurrence instances.
const RECURRENCE_PROPERTIES: [&str; 5] = ["RRULE", "RDATE", "EXDATE", "EXRULE", "RECURRENCE-ID"];

/// Returns a template with the selected content that all instances of a component share. The
/// selection is applied once, so that the work per instance is proportional to its output and not
/// to the size of the component.
fn instance_template<'c>(
    item: Component<'c>,
    is_series: bool,
    selection: Option<&ComponentSelection>,
) -> Option<IcalCst<'c>> {
    let mut part = item.to_editable();
    RECURRENCE_PROPERTIES.iter().for_each(|name| part.remove_property(name));
    if is_series {
        part.set_property("RECURRENCE-ID", "");
    }
    if let Some(components) = selection.and_then(|selection| selection.components.as_ref()) {
        apply_selection(&mut part, components.iter().find(|selection| item.is(&selection.name))?);
    }
    Some(part)
}

/// Writes one component for each instance in the range.
fn expand(
    calendar: &Calendar<'_>,
    zones: &TimeZones,
    span: TimeRange,
    selection: Option<&ComponentSelection>,
    text: &mut Vec<u8>,
) {
    let series = RecurrenceSet::new(calendar, zones);
    let reader = TimeReader::new(calendar, zones);
    let mut dates: Vec<_> = series.within(span).take(MAX_EXPANDED_INSTANCES).collect();
    dates.sort_by_key(|date| (date.start, date.recurrence_id));
    let is_series = series.is_recurring()
        || dates.iter().any(|date| date.component.property("RECURRENCE-ID").is_some());
    if series.bounds().is_none() {
        // Tasks without a date are always included.
        return calendar
            .items()
            .filter_map(|item| instance_template(item, false, selection))
            .for_each(|part| text.extend(part.to_bytes()));
    }
    let mut templates = HashMap::new();
    for date in dates {
        let part = templates
            .entry(std::ptr::from_ref(date.component.0))
            .or_insert_with(|| instance_template(date.component, is_series, selection));
        let Some(mut part) = part.clone() else { continue };
        let start =
            reader.time(date.component, "DTSTART").or_else(|| reader.time(date.component, "DUE"));
        let is_floating = start.is_some_and(|start| start.base == TimeBase::Floating);
        for (name, instant) in [
            ("DTSTART", date.start),
            ("DTEND", date.end),
            ("DUE", date.end),
            ("RECURRENCE-ID", date.recurrence_id),
        ] {
            let local = zones.default_zone().to_local(instant);
            match (date.all_day, is_floating) {
                _ if Component(&part).property(name).is_none() => {}
                (true, _) => part.replace_property(
                    name,
                    &[("VALUE", "DATE")],
                    &format_date_time(local, true),
                ),
                (false, true) => part.replace_property(name, &[], &format_date_time(local, false)),
                (false, false) => part.replace_property(name, &[], &format_utc(instant)),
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

impl<'c> RecurrenceSet<'c> {
    /// Returns the overrides that overlap a range or replace an instance in it.
    fn overrides_affecting(&self, span: TimeRange) -> impl Iterator<Item = Component<'c>> {
        self.overrides().filter_map(move |(date, is_this_and_future)| {
            let length = (date.end - date.start).max(DAY);
            let before = Instance {
                start: date.recurrence_id,
                end: date.recurrence_id.saturating_add(length),
                ..date
            };
            let later = is_this_and_future && date.recurrence_id < span.to;
            (later || overlaps(&date, span) || overlaps(&before, span)).then_some(date.component)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::date_time::parse_date_time;

    fn span(from: &str, to: &str) -> TimeRange {
        TimeRange { from: parse_date_time(from).unwrap().0, to: parse_date_time(to).unwrap().0 }
    }

    const MEETING: &str = "BEGIN:VCALENDAR\r\nVERSION:2.0\r\nBEGIN:VTIMEZONE\r\nTZID:Europe/Berlin\r\nEND:VTIMEZONE\r\n\
        BEGIN:VEVENT\r\nUID:1\r\nDTSTART;TZID=Europe/Berlin:20260323T090000\r\nDTEND;TZID=Europe/Berlin:20260323T100000\r\n\
        RRULE:FREQ=WEEKLY\r\nEXDATE;TZID=Europe/Berlin:20260406T090000\r\nSUMMARY:Team\r\n\
        BEGIN:VALARM\r\nTRIGGER:-PT5M\r\nEND:VALARM\r\nEND:VEVENT\r\n\
        BEGIN:VEVENT\r\nUID:1\r\nSEQUENCE:7\r\nRECURRENCE-ID:20260330T070000Z\r\nDTSTART:20260331T120000Z\r\n\
        DTEND:20260331T130000Z\r\nSUMMARY:Team later\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n";

    #[test]
    fn instances_follow_local_time_and_overrides() {
        let zones = TimeZones::default();
        let calendar = Calendar::parse(MEETING.as_bytes()).unwrap();
        let found = instances(&calendar, &zones, span("20260301", "20260414"));
        let found: Vec<_> = found
            .iter()
            .map(|date| {
                (
                    format_utc(date.start),
                    format_utc(date.recurrence_id),
                    date.summary().unwrap().into_owned(),
                )
            })
            .collect();
        let expected = [
            ("20260323T080000Z", "20260323T080000Z", "Team"),
            ("20260331T120000Z", "20260330T070000Z", "Team later"),
            ("20260413T070000Z", "20260413T070000Z", "Team"),
        ];
        assert_eq!(found, expected.map(|(start, id, text)| (start.into(), id.into(), text.into())));
    }

    #[test]
    fn expand_returns_separate_instances_in_utc() {
        let zones = TimeZones::default();
        let calendar = Calendar::parse(MEETING.as_bytes()).unwrap();
        let properties =
            ["UID", "DTSTART", "DTEND", "RECURRENCE-ID"].map(|name| (name.into(), false));
        let event = ComponentSelection {
            name: "VEVENT".into(),
            properties: Some(properties.into()),
            components: Some(Vec::new()),
        };
        let only = ComponentSelection {
            name: "VCALENDAR".into(),
            properties: Some(vec![("VERSION".into(), false)]),
            components: Some(vec![event]),
        };
        let options = CalendarDataOptions {
            expand: Some(span("20260320", "20260405")),
            limit: None,
            selection: Some(only),
        };
        assert_eq!(
            String::from_utf8(render_calendar_data(&calendar, &zones, &options)).unwrap(),
            "BEGIN:VCALENDAR\r\nVERSION:2.0\r\n\
             BEGIN:VEVENT\r\nUID:1\r\nDTSTART:20260323T080000Z\r\nDTEND:20260323T090000Z\r\nRECURRENCE-ID:20260323T080000Z\r\nEND:VEVENT\r\n\
             BEGIN:VEVENT\r\nUID:1\r\nDTSTART:20260331T120000Z\r\nDTEND:20260331T130000Z\r\nRECURRENCE-ID:20260330T070000Z\r\nEND:VEVENT\r\n\
             END:VCALENDAR\r\n"
        );
    }

    #[test]
    fn all_day_instances_keep_their_date_in_every_zone() {
        let text = "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDTSTART;VALUE=DATE:20260327\nRRULE:FREQ=DAILY;COUNT=4\n\
                    END:VEVENT\nEND:VCALENDAR\n";
        let calendar = Calendar::parse(text.as_bytes()).unwrap();
        for zone in ["America/New_York", "Europe/Berlin", "Pacific/Auckland"] {
            let zones = TimeZones::default().with_default(zone).unwrap();
            let expand = Some(span("20260320", "20260405"));
            let text = render_calendar_data(
                &calendar,
                &zones,
                &CalendarDataOptions { expand, ..CalendarDataOptions::default() },
            );
            let text = String::from_utf8(text).unwrap();
            for day in ["27", "28", "29", "30"] {
                assert!(
                    text.contains(&format!("DTSTART;VALUE=DATE:202603{day}\n")),
                    "{zone}: {text}"
                );
            }
            assert!(!text.contains("RRULE"));
        }
    }

    #[test]
    fn limit_recurrence_set_omits_unrelated_overrides() {
        let zones = TimeZones::default();
        let calendar = Calendar::parse(MEETING.as_bytes()).unwrap();
        let limited = |from, to| {
            let options = CalendarDataOptions {
                limit: Some(span(from, to)),
                ..CalendarDataOptions::default()
            };
            String::from_utf8(render_calendar_data(&calendar, &zones, &options)).unwrap()
        };
        assert_eq!(limited("20260330", "20260331"), MEETING);
        assert_eq!(limited("20260331", "20260401"), MEETING);
        let without = limited("20260501", "20260601");
        assert!(without.contains("RRULE") && !without.contains("Team later"), "{without}");
    }

    #[test]
    fn pathological_rules_expand_quickly() {
        let zones = TimeZones::default();
        let start = cpu_time::ThreadTime::now();
        for (rule, expected) in [
            ("FREQ=SECONDLY", MAX_EXPANDED_INSTANCES),
            ("FREQ=SECONDLY;INTERVAL=60;BYSECOND=30", 0),
            ("FREQ=SECONDLY;BYMONTH=2;BYMONTHDAY=30", 0),
            ("FREQ=MINUTELY;COUNT=40000", 0),
            ("FREQ=DAILY", 7),
        ] {
            let text = format!(
                "BEGIN:VCALENDAR\nBEGIN:VEVENT\nUID:1\nDTSTART:16010101T000000Z\nRRULE:{rule}\nEND:VEVENT\nEND:VCALENDAR\n"
            );
            let calendar = Calendar::parse(text.as_bytes()).unwrap();
            let found = instances(&calendar, &zones, span("20260601", "20260608"));
            assert_eq!(found.len(), expected, "{rule}");
            instances(&calendar, &zones, TimeRange { from: i64::MIN, to: i64::MAX });
        }
        assert!(start.elapsed().as_secs() < 5, "{:?}", start.elapsed());
    }
}
