//! Validates calendar objects and extracts the metadata that the store indexes.

use posthouse_mime::{Facts, ObjectKind};

use crate::{
    calendar::{Calendar, Invalid, MAX_ATTENDEES, MAX_COMPONENTS, MAX_DATES},
    lines::Component,
    series::Series,
    when::DAY,
    zones::Zones,
};

/// Returns the object kind for a component name.
pub fn kind(name: &str) -> Option<ObjectKind> {
    let kinds = [
        ("VEVENT", ObjectKind::Event),
        ("VTODO", ObjectKind::Task),
        ("VJOURNAL", ObjectKind::Note),
    ];
    kinds.iter().find(|(known, _)| known.eq_ignore_ascii_case(name.trim())).map(|(_, kind)| *kind)
}

/// Validates an object and returns its metadata. The object must contain one event, task or note,
/// with its overrides (RFC 4791 §4.1).
pub fn facts(calendar: &Calendar<'_>, zones: &Zones) -> Result<Facts, Invalid> {
    let (kind, ident) = identity(calendar)?;
    let items = || calendar.items().filter(|item| !is_private_kind(*item));
    let flag = |holds: bool, flag: u32| if holds { flag } else { 0 };
    let is_over = |item: Component<'_>| match kind {
        ObjectKind::Task => {
            ["COMPLETED", "CANCELLED"].iter().any(|status| item.says("STATUS", status))
                || item.text("COMPLETED").is_some()
        }
        _ => item.says("STATUS", "CANCELLED"),
    };
    let is_private = |item: Component<'_>| {
        ["PRIVATE", "CONFIDENTIAL"].iter().any(|class| item.says("CLASS", class))
    };
    let series = Series::new(calendar, zones);
    let (first, last) = match series.bounds() {
        Some((first, last)) => (first.saturating_sub(DAY), last.saturating_add(DAY)),
        None => (i64::MIN, i64::MAX),
    };
    let has_alarm = |item: Component<'_>| item.components().any(|part| part.is("VALARM"));
    let flags = flag(series.repeats(), Facts::RECURRING)
        | flag(items().all(|item| item.says("TRANSP", "TRANSPARENT")), Facts::TRANSPARENT)
        | flag(items().any(is_private), Facts::PRIVATE)
        | flag(items().any(|item| item.first("ATTENDEE").is_some()), Facts::MEETING)
        | flag(items().any(has_alarm), Facts::ALARM)
        | flag(items().all(is_over), Facts::OVER);
    Ok(Facts { ident, kind, first, last, flags })
}

/// Returns whether a component is a client-specific `X-` extension.
fn is_private_kind(item: Component<'_>) -> bool {
    item.name().trim().get(..2).is_some_and(|start| start.eq_ignore_ascii_case("X-"))
}

/// Returns the kind and UID that all components must share, and enforces the per-object limits.
fn identity(calendar: &Calendar<'_>) -> Result<(ObjectKind, String), Invalid> {
    if calendar.has_more() {
        return Err(Invalid::Several);
    }
    let (mut found, mut dates) = (None, 0);
    for (index, item) in calendar.components().enumerate() {
        if index > MAX_COMPONENTS {
            return Err(Invalid::TooManyDates);
        }
        if item.is("VTIMEZONE") || is_private_kind(item) {
            continue;
        }
        let name = item.name();
        let kind = kind(&name)
            .ok_or_else(|| Invalid::Unsupported(name.trim().chars().take(40).collect()))?;
        let uid = item.text("UID").ok_or(Invalid::NoUid)?.trim().to_owned();
        if found.get_or_insert_with(|| (kind, uid.clone())) != &(kind, uid) {
            return Err(Invalid::Several);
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
            return Err(Invalid::TooManyAttendees);
        }
        if dates > MAX_DATES {
            return Err(Invalid::TooManyDates);
        }
    }
    found.ok_or(Invalid::Empty)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::when::read;

    fn object(kind: &str, lines: &str) -> String {
        format!("BEGIN:VCALENDAR\nBEGIN:{kind}\nUID:one\n{lines}\nEND:{kind}\nEND:VCALENDAR\n")
    }

    fn known(text: &str) -> Result<Facts, Invalid> {
        facts(&Calendar::parse(text.as_bytes())?, &Zones::default())
    }

    #[test]
    fn the_span_holds_all_dates_and_a_day_more() {
        let at = |text: &str| read(text).unwrap().0;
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
            let facts = known(&object(kind, lines)).unwrap();
            assert_eq!((facts.first, facts.last), (at(first), at(last)), "{lines}");
        }
        let endless =
            known(&object("VEVENT", "DTSTART:20260101T100000Z\nRRULE:FREQ=DAILY")).unwrap();
        assert_eq!((endless.first, endless.last), (at("20251231T100000"), i64::MAX));
        assert_eq!(endless.flags, Facts::RECURRING);
        let dateless = known(&object("VTODO", "SUMMARY:Some day")).unwrap();
        assert_eq!((dateless.first, dateless.last), (i64::MIN, i64::MAX));
    }

    #[test]
    fn an_exception_may_lie_outside_of_the_rule() {
        let text = object(
            "VEVENT",
            "DTSTART:20260101T100000Z\nRRULE:FREQ=DAILY;COUNT=2\nEND:VEVENT\nBEGIN:VEVENT\nUID:one\n\
             RECURRENCE-ID:20260102T100000Z\nDTSTART:20280101T100000Z",
        );
        let facts = known(&text).unwrap();
        assert_eq!(facts.last, read("20280102T100000").unwrap().0);
    }

    #[test]
    fn flags_say_what_lists_need() {
        for (kind, lines, flags) in [
            ("VEVENT", "TRANSP:TRANSPARENT\nCLASS:PRIVATE", Facts::TRANSPARENT | Facts::PRIVATE),
            (
                "VEVENT",
                "ATTENDEE:mailto:x@example.org\nSTATUS:cancelled",
                Facts::MEETING | Facts::OVER,
            ),
            ("VTODO", "STATUS:COMPLETED\nBEGIN:VALARM\nEND:VALARM", Facts::OVER | Facts::ALARM),
            ("VJOURNAL", "STATUS:DRAFT", 0),
        ] {
            assert_eq!(known(&object(kind, lines)).unwrap().flags, flags, "{lines}");
        }
    }

    #[test]
    fn what_a_calendar_cannot_keep_is_refused_with_the_reason() {
        let other = "END:VEVENT\nBEGIN:VEVENT\nUID:two";
        let task = "END:VEVENT\nBEGIN:VTODO\nUID:one\nEND:VTODO\nBEGIN:VEVENT\nUID:one";
        let attendees = "ATTENDEE:mailto:x@example.org\n".repeat(MAX_ATTENDEES + 1);
        let dates = format!("EXDATE:{}", "20260101T000000Z,".repeat(MAX_DATES));
        for (text, expected, condition) in [
            (object("VEVENT", other), Invalid::Several, "valid-calendar-object-resource"),
            (object("VEVENT", task), Invalid::Several, "valid-calendar-object-resource"),
            (object("VEVENT", "").repeat(2), Invalid::Several, "valid-calendar-object-resource"),
            (
                object("VEVENT", "").replace("UID:one", ""),
                Invalid::NoUid,
                "valid-calendar-object-resource",
            ),
            (object("VTIMEZONE", ""), Invalid::Empty, "valid-calendar-object-resource"),
            (
                object("VFREEBUSY", ""),
                Invalid::Unsupported("VFREEBUSY".into()),
                "supported-calendar-component",
            ),
            (object("VEVENT", &attendees), Invalid::TooManyAttendees, "max-attendees-per-instance"),
            (object("VEVENT", &dates), Invalid::TooManyDates, "max-instances"),
        ] {
            let error = known(&text).unwrap_err();
            assert_eq!(error, expected);
            assert_eq!(error.condition(), condition);
            assert!(error.to_string().ends_with('.') && !error.to_string().contains('\n'));
        }
    }

    #[test]
    fn senseless_rules_are_answered_at_once() {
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
            let last = known(&object("VEVENT", &lines)).unwrap().last;
            assert_eq!(last == i64::MAX, is_endless, "{rule}");
        }
        assert!(start.elapsed().as_secs() < 5, "{:?}", start.elapsed());
    }
}
