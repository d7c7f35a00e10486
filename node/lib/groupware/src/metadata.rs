//! Validates calendar objects and extracts the metadata that the store indexes.

use posthouse_mime::{ObjectKind, ObjectMetadata};

use crate::{
    calendar::{Calendar, InvalidObjectError, MAX_ATTENDEES, MAX_COMPONENTS, MAX_INSTANCES},
    content_line::Component,
    date_time::DAY,
    recurrence::RecurrenceSet,
    sharing::is_private,
    time_zone::TimeZones,
};

/// Returns the object kind for a component name.
pub fn object_kind(name: &str) -> Option<ObjectKind> {
    let kinds = [
        ("VEVENT", ObjectKind::Event),
        ("VTODO", ObjectKind::Task),
        ("VJOURNAL", ObjectKind::Note),
    ];
    kinds.iter().find(|(known, _)| known.eq_ignore_ascii_case(name.trim())).map(|(_, kind)| *kind)
}

/// Validates an object and returns its metadata. The object must contain one event, task or note,
/// with its overrides (RFC 4791 §4.1).
pub fn extract_metadata(
    calendar: &Calendar<'_>,
    zones: &TimeZones,
) -> Result<ObjectMetadata, InvalidObjectError> {
    let (kind, ident) = kind_and_uid(calendar)?;
    let items = || calendar.items();
    let flag = |is_set: bool, flag: u32| if is_set { flag } else { 0 };
    let is_over = |item: Component<'_>| match kind {
        ObjectKind::Task => {
            ["COMPLETED", "CANCELLED"].iter().any(|status| item.has_value("STATUS", status))
                || item.text("COMPLETED").is_some()
        }
        _ => item.has_value("STATUS", "CANCELLED"),
    };
    let series = RecurrenceSet::new(calendar, zones);
    let (first, last) = match series.bounds() {
        Some((first, last)) => (first.saturating_sub(DAY), last.saturating_add(DAY)),
        None => (i64::MIN, i64::MAX),
    };
    let has_alarm = |item: Component<'_>| item.components().any(|part| part.is("VALARM"));
    let flags = flag(series.is_recurring(), ObjectMetadata::RECURRING)
        | flag(
            items().all(|item| item.has_value("TRANSP", "TRANSPARENT")),
            ObjectMetadata::TRANSPARENT,
        )
        | flag(is_private(calendar), ObjectMetadata::PRIVATE)
        | flag(items().any(|item| item.property("ATTENDEE").is_some()), ObjectMetadata::MEETING)
        | flag(items().any(has_alarm), ObjectMetadata::ALARM)
        | flag(items().all(is_over), ObjectMetadata::CLOSED);
    Ok(ObjectMetadata { ident, kind, first, last, flags })
}

/// Returns the kind and UID that all components must share, and enforces the per-object limits.
fn kind_and_uid(calendar: &Calendar<'_>) -> Result<(ObjectKind, String), InvalidObjectError> {
    if calendar.has_trailing_calendar() {
        return Err(InvalidObjectError::MultipleObjects);
    }
    let (mut found, mut dates) = (None, 0);
    for (index, item) in calendar.components().enumerate() {
        if index > MAX_COMPONENTS {
            return Err(InvalidObjectError::TooManyInstances);
        }
        if !item.is_item() {
            continue;
        }
        let name = item.name();
        let kind = object_kind(&name).ok_or_else(|| {
            InvalidObjectError::UnsupportedComponent(name.trim().chars().take(40).collect())
        })?;
        let uid = item.text("UID").ok_or(InvalidObjectError::MissingUid)?.trim().to_owned();
        if found.get_or_insert_with(|| (kind, uid.clone())) != &(kind, uid) {
            return Err(InvalidObjectError::MultipleObjects);
        }
        let mut attendees = 0;
        for line in item.properties() {
            if line.is("ATTENDEE") {
                attendees += 1;
            } else if line.is("RDATE") || line.is("EXDATE") {
                dates += line.value().split(',').count();
            }
        }
        if attendees > MAX_ATTENDEES {
            return Err(InvalidObjectError::TooManyAttendees);
        }
        if dates > MAX_INSTANCES {
            return Err(InvalidObjectError::TooManyInstances);
        }
    }
    found.ok_or(InvalidObjectError::Empty)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::date_time::parse_date_time;

    fn object(kind: &str, lines: &str) -> String {
        format!("BEGIN:VCALENDAR\nBEGIN:{kind}\nUID:one\n{lines}\nEND:{kind}\nEND:VCALENDAR\n")
    }

    fn metadata_of(text: &str) -> Result<ObjectMetadata, InvalidObjectError> {
        extract_metadata(&Calendar::parse(text.as_bytes())?, &TimeZones::default())
    }

    #[test]
    fn range_covers_all_instances_with_a_day_of_margin() {
        let at = |text: &str| parse_date_time(text).unwrap().0;
        for (kind, lines, first, last) in [
            (
                "VEVENT",
                "DTSTART:20260101T100000Z\nDTEND:20260101T110000Z",
                "20251231T100000",
                "20260102T110000",
            ),
            ("VEVENT", "DTSTART;VALUE=DATE:20260101", "20251231", "20260103"),
            (
                "VEVENT",
                "DTSTART;TZID=Europe/Berlin:20260101T100000\nDURATION:PT1H\nRRULE:FREQ=WEEKLY;COUNT=3",
                "20251231T090000",
                "20260116T100000",
            ),
            (
                "VEVENT",
                "DTSTART:20260101T100000Z\nRRULE:FREQ=DAILY;UNTIL=20260105T100000Z\nRDATE:20270101T100000Z",
                "20251231T100000",
                "20270102T100000",
            ),
            ("VTODO", "DUE:20260101T100000Z", "20251231T100000", "20260102T100000"),
        ] {
            let facts = metadata_of(&object(kind, lines)).unwrap();
            assert_eq!((facts.first, facts.last), (at(first), at(last)), "{lines}");
        }
        let endless =
            metadata_of(&object("VEVENT", "DTSTART:20260101T100000Z\nRRULE:FREQ=DAILY")).unwrap();
        assert_eq!((endless.first, endless.last), (at("20251231T100000"), i64::MAX));
        assert_eq!(endless.flags, ObjectMetadata::RECURRING);
        let dateless = metadata_of(&object("VTODO", "SUMMARY:Some day")).unwrap();
        assert_eq!((dateless.first, dateless.last), (i64::MIN, i64::MAX));
    }

    #[test]
    fn range_covers_overrides_outside_the_rule() {
        let text = object(
            "VEVENT",
            "DTSTART:20260101T100000Z\nRRULE:FREQ=DAILY;COUNT=2\nEND:VEVENT\nBEGIN:VEVENT\nUID:one\n\
             RECURRENCE-ID:20260102T100000Z\nDTSTART:20280101T100000Z",
        );
        let facts = metadata_of(&text).unwrap();
        assert_eq!(facts.last, parse_date_time("20280102T100000").unwrap().0);
    }

    #[test]
    fn flags_reflect_component_properties() {
        for (kind, lines, flags) in [
            (
                "VEVENT",
                "TRANSP:TRANSPARENT\nCLASS:PRIVATE",
                ObjectMetadata::TRANSPARENT | ObjectMetadata::PRIVATE,
            ),
            (
                "VEVENT",
                "ATTENDEE:mailto:x@example.org\nSTATUS:cancelled",
                ObjectMetadata::MEETING | ObjectMetadata::CLOSED,
            ),
            (
                "VTODO",
                "STATUS:COMPLETED\nBEGIN:VALARM\nEND:VALARM",
                ObjectMetadata::CLOSED | ObjectMetadata::ALARM,
            ),
            ("VJOURNAL", "STATUS:DRAFT", 0),
        ] {
            assert_eq!(metadata_of(&object(kind, lines)).unwrap().flags, flags, "{lines}");
        }
    }

    #[test]
    fn invalid_objects_fail_with_the_matching_precondition() {
        let other = "END:VEVENT\nBEGIN:VEVENT\nUID:two";
        let task = "END:VEVENT\nBEGIN:VTODO\nUID:one\nEND:VTODO\nBEGIN:VEVENT\nUID:one";
        let attendees = "ATTENDEE:mailto:x@example.org\n".repeat(MAX_ATTENDEES + 1);
        let dates = format!("EXDATE:{}", "20260101T000000Z,".repeat(MAX_INSTANCES));
        for (text, expected, condition) in [
            (
                object("VEVENT", other),
                InvalidObjectError::MultipleObjects,
                "valid-calendar-object-resource",
            ),
            (
                object("VEVENT", task),
                InvalidObjectError::MultipleObjects,
                "valid-calendar-object-resource",
            ),
            (
                object("VEVENT", "").repeat(2),
                InvalidObjectError::MultipleObjects,
                "valid-calendar-object-resource",
            ),
            (
                object("VEVENT", "").replace("UID:one", ""),
                InvalidObjectError::MissingUid,
                "valid-calendar-object-resource",
            ),
            (object("VTIMEZONE", ""), InvalidObjectError::Empty, "valid-calendar-object-resource"),
            (
                object("VFREEBUSY", ""),
                InvalidObjectError::UnsupportedComponent("VFREEBUSY".into()),
                "supported-calendar-component",
            ),
            (
                object("VEVENT", &attendees),
                InvalidObjectError::TooManyAttendees,
                "max-attendees-per-instance",
            ),
            (object("VEVENT", &dates), InvalidObjectError::TooManyInstances, "max-instances"),
        ] {
            let error = metadata_of(&text).unwrap_err();
            assert_eq!(error, expected);
            assert_eq!(error.precondition(), condition);
            assert!(error.to_string().ends_with('.') && !error.to_string().contains('\n'));
        }
    }

    #[test]
    fn pathological_rules_are_bounded_quickly() {
        let start = cpu_time::ThreadTime::now();
        for (rule, is_endless) in [
            ("FREQ=SECONDLY", true),
            ("FREQ=SECONDLY;COUNT=4294967295", true),
            ("FREQ=SECONDLY;BYSETPOS=2;COUNT=5", false),
            ("FREQ=YEARLY;BYMONTH=2;BYMONTHDAY=30;COUNT=2", true),
            ("FREQ=DAILY;BYMONTH=2;BYMONTHDAY=30;COUNT=2", true),
            ("FREQ=DAILY;INTERVAL=4294967295;COUNT=40000", true),
            ("FREQ=YEARLY;INTERVAL=4294967295;COUNT=40000", true),
        ] {
            let lines = format!("DTSTART:16010101T000000Z\nRRULE:{rule}");
            let last = metadata_of(&object("VEVENT", &lines)).unwrap().last;
            assert_eq!(last == i64::MAX, is_endless, "{rule}");
        }
        assert!(start.elapsed().as_secs() < 5, "{:?}", start.elapsed());
    }
}
