//! Redacts objects in shared calendars, and preserves the owner's alarms when other users edit
//! them.

use ical::tree::cst::{IcalCst, IcalItem};

use crate::{
    calendar::Calendar,
    lines::{Component, Edit, Property, escaped},
    people::guest,
    series::Series,
    when::Reader,
    zones::Zones,
};

/// The properties that reveal when a private event takes place, and nothing else about it.
const TOLD: [&str; 20] = [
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
    let says = |item: Component<'_>| {
        ["PRIVATE", "CONFIDENTIAL"].iter().any(|class| item.says("CLASS", class))
    };
    calendar.items().any(says)
}

/// Returns an object for a user who may not read private events. A private object keeps only its
/// times and gets `placeholder`, such as "Busy", as its summary. Any other object is returned
/// unchanged.
pub fn redacted(calendar: &Calendar<'_>, word: &str) -> Vec<u8> {
    if !is_private(calendar) {
        return calendar.to_bytes();
    }
    times(calendar, word).to_bytes()
}

/// Returns an object for a user who has only free/busy access. The UID is replaced with `uid`,
/// because clients derive UIDs from names and titles.
pub fn only_times(calendar: &Calendar<'_>, word: &str, uid: &str) -> Vec<u8> {
    let mut tree = times(calendar, word);
    tree.put_whole("PRODID", &[], crate::PRODUCT);
    tree.items.retain(|item| match item {
        IcalItem::Component(part) => {
            ["VEVENT", "VTIMEZONE"].iter().any(|is| Component(part).is(is))
        }
        _ => true,
    });
    for part in parts(&mut tree).filter(|part| Component(part).is("VEVENT")) {
        ["UID", "CLASS", "LAST-MODIFIED"].iter().for_each(|name| part.drop(name));
        part.put("UID", &escaped(uid));
    }
    tree.to_bytes()
}

/// Marks as transparent the components that the user with `addresses` has declined.
pub fn free_if_declined<'c>(calendar: &Calendar<'c>, addresses: &[String]) -> Calendar<'c> {
    let mut calendar = calendar.editable();
    for part in parts(&mut calendar.tree) {
        if guest(Component(part), addresses).is_some_and(|line| line.has("PARTSTAT", "DECLINED")) {
            part.put("TRANSP", "TRANSPARENT");
            part.drop("X-MICROSOFT-CDO-BUSYSTATUS");
        }
    }
    calendar
}

fn times<'c>(calendar: &Calendar<'c>, word: &str) -> IcalCst<'c> {
    let mut tree = calendar.editable().tree;
    tell_only(&mut tree);
    tree.drop("UID");
    for part in parts(&mut tree).filter(|part| !Component(part).is("VTIMEZONE")) {
        tell_only(part);
        part.items.retain(|item| matches!(item, IcalItem::Prop(_)));
        part.put("SUMMARY", &escaped(word));
    }
    tree
}

fn tell_only(part: &mut IcalCst<'_>) {
    part.items.retain(|item| match item {
        IcalItem::Prop(line) => TOLD.iter().any(|name| Property(line).is(name)),
        IcalItem::Component(_) => true,
        IcalItem::Opaque(_) => false,
    });
}

/// Removes the alarms, which only the owner should receive.
pub fn without_alarms(calendar: &Calendar<'_>) -> Vec<u8> {
    let mut calendar = calendar.editable();
    parts(&mut calendar.tree).for_each(drop_alarms);
    calendar.to_bytes()
}

/// Returns the data to store after a user other than the owner has edited an object: with the
/// owner's alarms, and without the editor's.
pub fn with_own_alarms(new: &Calendar<'_>, stored: &Calendar<'_>, zones: &Zones) -> Vec<u8> {
    let (series, reader) = (Series::new(stored, zones), Reader::new(stored, zones));
    let (new_series, new_reader) = (Series::new(new, zones), Reader::new(new, zones));
    let known: Vec<_> = stored.items().map(|item| (series.named(item, &reader), item)).collect();
    let mut changed = new.editable();
    for (part, item) in parts(&mut changed.tree).zip(new.components()) {
        drop_alarms(part);
        if item.is("VTIMEZONE") {
            continue;
        }
        let id = new_series.named(item, &new_reader);
        let same = known.iter().find(|(known, _)| *known == id);
        // A new override inherits the alarms of the master component.
        let same = same.or_else(|| known.iter().find(|(known, _)| known.is_none()));
        let alarms = same.into_iter().flat_map(|(_, item)| item.components());
        for alarm in alarms.filter(|part| part.is("VALARM")) {
            part.push_component(alarm.copy());
        }
    }
    changed.to_bytes()
}

fn drop_alarms(part: &mut IcalCst<'_>) {
    part.items.retain(|item| match item {
        IcalItem::Component(inner) => !Component(inner).is("VALARM"),
        _ => true,
    });
}

fn parts<'t, 'c>(tree: &'t mut IcalCst<'c>) -> impl Iterator<Item = &'t mut IcalCst<'c>> {
    tree.items.iter_mut().filter_map(|item| match item {
        IcalItem::Component(part) => Some(&mut **part),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{busy, filter::Span};

    fn event(lines: &str) -> String {
        format!(
            "BEGIN:VCALENDAR\r\nX-WR-CALNAME:Secret\r\nBEGIN:VEVENT\r\nUID:1\r\nSUMMARY:Secret\r\n\
             DTSTART:20260602T100000Z\r\nDURATION:PT1H\r\n{lines}END:VEVENT\r\nEND:VCALENDAR\r\n"
        )
    }

    const ALARM: &str = "BEGIN:VALARM\r\nDESCRIPTION:Secret\r\nEND:VALARM\r\n";

    #[test]
    fn a_private_event_is_busy_and_says_nothing() {
        let open = event(ALARM);
        let calendar = Calendar::parse(open.as_bytes()).unwrap();
        assert_eq!(redacted(&calendar, "Busy"), open.as_bytes());
        let private = event(&format!(
            "CLASS:PRIVATE\r\nX-NOTE:Secret\r\nSecret\r\nRRULE:FREQ=DAILY\r\n{ALARM}"
        ));
        let calendar = Calendar::parse(private.as_bytes()).unwrap();
        let seen = String::from_utf8(redacted(&calendar, "Busy")).unwrap();
        assert!(!seen.contains("Secret") && seen.contains("SUMMARY:Busy\r\n"), "{seen}");
        let seen = Calendar::parse(seen.as_bytes()).unwrap();
        let span = Span { from: 1_780_272_000, to: 1_780_272_000 + 7 * 86_400 };
        let times = |calendar| busy::of(calendar, &Zones::default(), span, &[]);
        assert_eq!(times(&seen), times(&calendar));
        assert_eq!(times(&seen).len(), 6);
    }

    #[test]
    fn alarms_are_the_owners() {
        let exception = "END:VEVENT\r\nBEGIN:VEVENT\r\nUID:1\r\nRECURRENCE-ID:20260603T100000Z\r\n";
        let (mine, theirs) = (event(ALARM), ALARM.replace("Secret", "Theirs"));
        let stored = Calendar::parse(mine.as_bytes()).unwrap();
        let seen = String::from_utf8(without_alarms(&stored)).unwrap();
        assert_eq!(seen, event(""));
        let sent = event(&format!("LOCATION:Here\r\n{theirs}{exception}"));
        let sent = Calendar::parse(sent.as_bytes()).unwrap();
        let text = String::from_utf8(with_own_alarms(&sent, &stored, &Zones::default())).unwrap();
        assert_eq!(text, event(&format!("LOCATION:Here\r\n{ALARM}{exception}{ALARM}")));
    }
}
