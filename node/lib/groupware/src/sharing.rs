//! Redacts objects in shared calendars, and preserves the owner's alarms when other users edit
//! them.

use ical::tree::cst::{IcalCst, IcalItem};

use crate::{
    calendar::Calendar,
    calendar_user::find_attendee,
    content_line::{Component, EditProperties, Property, escape_text},
    date_time::TimeReader,
    recurrence::RecurrenceSet,
    time_zone::TimeZones,
};

/// The properties that reveal when a private event takes place, and nothing else about it.
const DISCLOSED_PROPERTIES: [&str; 20] = [
    "VERSION",
    "PRODID",
    "UID",
    "DTSTAMP",
    "DTSTART",
    "DTEND",
    "DUE",
    "DURATION",
    "RRULE",
    "RDATE",
    "EXDATE",
    "EXRULE",
    "RECURRENCE-ID",
    "SEQUENCE",
    "STATUS",
    "TRANSP",
    "CLASS",
    "LAST-MODIFIED",
    "X-MICROSOFT-CDO-BUSYSTATUS",
    "X-MICROSOFT-CDO-ALLDAYEVENT",
];

/// Returns whether an object is private. One private instance makes the whole object private,
/// because the other instances would reveal its content.
pub fn is_private(calendar: &Calendar<'_>) -> bool {
    calendar.items().any(has_private_class)
}

pub(crate) fn has_private_class(item: Component<'_>) -> bool {
    ["PRIVATE", "CONFIDENTIAL"].iter().any(|class| item.has_value("CLASS", class))
}

/// Returns an object for a user who may not read private events. A private object keeps only its
/// times and gets `placeholder`, such as "Busy", as its summary. Any other object is returned
/// unchanged.
pub fn redact_private(calendar: &Calendar<'_>, placeholder: &str) -> Vec<u8> {
    if !is_private(calendar) {
        return calendar.to_bytes();
    }
    redact(calendar, placeholder).to_bytes()
}

/// Returns an object for a user who has only free/busy access. The UID is replaced with `uid`,
/// because clients derive UIDs from names and titles.
pub fn redact_to_busy(calendar: &Calendar<'_>, placeholder: &str, uid: &str) -> Vec<u8> {
    let mut tree = redact(calendar, placeholder);
    tree.replace_property("PRODID", &[], crate::PRODID);
    tree.items.retain(|item| match item {
        IcalItem::Component(part) => {
            ["VEVENT", "VTIMEZONE"].iter().any(|is| Component(part).is(is))
        }
        _ => true,
    });
    for part in components_mut(&mut tree).filter(|part| Component(part).is("VEVENT")) {
        ["UID", "CLASS", "LAST-MODIFIED"].iter().for_each(|name| part.remove_property(name));
        part.set_property("UID", &escape_text(uid));
    }
    tree.to_bytes()
}

/// Marks as transparent the components that the user with `addresses` has declined.
pub fn free_if_declined<'c>(calendar: &Calendar<'c>, addresses: &[String]) -> Calendar<'c> {
    let mut calendar = calendar.editable();
    for part in components_mut(&mut calendar.tree) {
        if find_attendee(Component(part), addresses)
            .is_some_and(|line| line.has_parameter("PARTSTAT", "DECLINED"))
        {
            part.set_property("TRANSP", "TRANSPARENT");
            part.remove_property("X-MICROSOFT-CDO-BUSYSTATUS");
        }
    }
    calendar
}

fn redact<'c>(calendar: &Calendar<'c>, placeholder: &str) -> IcalCst<'c> {
    let mut tree = calendar.editable().tree;
    retain_disclosed(&mut tree);
    tree.remove_property("UID");
    for part in components_mut(&mut tree).filter(|part| !Component(part).is("VTIMEZONE")) {
        retain_disclosed(part);
        part.items.retain(|item| matches!(item, IcalItem::Prop(_)));
        part.set_property("SUMMARY", &escape_text(placeholder));
    }
    tree
}

fn retain_disclosed(part: &mut IcalCst<'_>) {
    part.items.retain(|item| match item {
        IcalItem::Prop(line) => DISCLOSED_PROPERTIES.iter().any(|name| Property(line).is(name)),
        IcalItem::Component(_) => true,
        IcalItem::Opaque(_) => false,
    });
}

/// Removes the alarms, which only the owner should receive.
pub fn without_alarms(calendar: &Calendar<'_>) -> Vec<u8> {
    let mut calendar = calendar.editable();
    components_mut(&mut calendar.tree).for_each(remove_alarms);
    calendar.to_bytes()
}

/// Returns the data to store after a user other than the owner has edited an object: with the
/// owner's alarms, and without the editor's.
pub fn with_owner_alarms(new: &Calendar<'_>, stored: &Calendar<'_>, zones: &TimeZones) -> Vec<u8> {
    let (series, reader) = (RecurrenceSet::new(stored, zones), TimeReader::new(stored, zones));
    let (new_series, new_reader) = (RecurrenceSet::new(new, zones), TimeReader::new(new, zones));
    let known: Vec<_> =
        stored.items().map(|item| (series.recurrence_id_of(item, &reader), item)).collect();
    let mut changed = new.editable();
    for (part, item) in components_mut(&mut changed.tree).zip(new.components()) {
        remove_alarms(part);
        if !item.is_item() {
            continue;
        }
        let id = new_series.recurrence_id_of(item, &new_reader);
        let same = known.iter().find(|(known, _)| *known == id);
        // A new override inherits the alarms of the master component.
        let same = same.or_else(|| known.iter().find(|(known, _)| known.is_none()));
        let alarms = same.into_iter().flat_map(|(_, item)| item.components());
        for alarm in alarms.filter(|part| part.is("VALARM")) {
            part.push_component(alarm.to_editable());
        }
    }
    changed.to_bytes()
}

pub(crate) fn remove_alarms(part: &mut IcalCst<'_>) {
    part.items.retain(|item| match item {
        IcalItem::Component(inner) => !Component(inner).is("VALARM"),
        _ => true,
    });
}

fn components_mut<'t, 'c>(tree: &'t mut IcalCst<'c>) -> impl Iterator<Item = &'t mut IcalCst<'c>> {
    tree.items.iter_mut().filter_map(|item| match item {
        IcalItem::Component(part) => Some(&mut **part),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{filter::TimeRange, free_busy};

    fn event(lines: &str) -> String {
        format!(
            "BEGIN:VCALENDAR\r\nX-WR-CALNAME:Secret\r\nBEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Secret\r\n\
             DTSTART:20260602T100000Z\r\nDURATION:PT1H\r\n{lines}END:VEVENT\r\nEND:VCALENDAR\r\n"
        )
    }

    const ALARM: &str = "BEGIN:VALARM\r\nDESCRIPTION:Secret\r\nEND:VALARM\r\n";

    #[test]
    fn private_event_is_redacted_to_busy() {
        let open = event(ALARM);
        let calendar = Calendar::parse(open.as_bytes()).unwrap();
        assert_eq!(redact_private(&calendar, "Busy"), open.as_bytes());
        let private = event(&format!(
            "CLASS:PRIVATE\r\nX-NOTE:Secret\r\nSecret\r\nRRULE:FREQ=DAILY\r\n{ALARM}"
        ));
        let calendar = Calendar::parse(private.as_bytes()).unwrap();
        let seen = String::from_utf8(redact_private(&calendar, "Busy")).unwrap();
        assert!(!seen.contains("Secret") && seen.contains("SUMMARY:Busy\r\n"), "{seen}");
        let seen = Calendar::parse(seen.as_bytes()).unwrap();
        let span = TimeRange { from: 1_780_272_000, to: 1_780_272_000 + 7 * 86_400 };
        let times = |calendar| free_busy::periods(calendar, &TimeZones::default(), span, &[]);
        assert_eq!(times(&seen), times(&calendar));
        assert_eq!(times(&seen).len(), 6);
    }

    #[test]
    fn alarms_belong_to_the_owner() {
        let exception = "END:VEVENT\r\nBEGIN:VEVENT\r\nUID:1\r\nRECURRENCE-ID:20260603T100000Z\r\n";
        let (mine, theirs) = (event(ALARM), ALARM.replace("Secret", "Theirs"));
        let stored = Calendar::parse(mine.as_bytes()).unwrap();
        let seen = String::from_utf8(without_alarms(&stored)).unwrap();
        assert_eq!(seen, event(""));
        let sent = event(&format!("LOCATION:Here\r\n{theirs}{exception}"));
        let sent = Calendar::parse(sent.as_bytes()).unwrap();
        let text =
            String::from_utf8(with_owner_alarms(&sent, &stored, &TimeZones::default())).unwrap();
        assert_eq!(text, event(&format!("LOCATION:Here\r\n{ALARM}{exception}{ALARM}")));
    }
}
