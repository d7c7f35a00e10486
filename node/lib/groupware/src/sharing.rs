//! Redacts objects for users other than their owner, and preserves the owner's alarms when those
//! users edit them.

use ical::tree::cst::{IcalCst, IcalItem};

use crate::{
    calendar::Calendar,
    calendar_user::{display_name, email_address, find_attendee},
    content_line::{Component, EditProperties, Property, escape_text},
    date_time::TimeReader,
    itip::ItipMethod,
    permitted::{DESCRIPTION, TIMES, TITLE_AND_PLACE, retain_for_attendees, retain_properties},
    recurrence::RecurrenceSet,
    time_zone::TimeZones,
};

/// What somebody who may not read a calendar sees of its events. A private event always shows only
/// its times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Excerpt {
    Times,
    /// The times and the organizer, whose name also serves as the title.
    Organizer,
    /// The times, the title and the place.
    Titles,
    /// Like [`Self::Titles`], with the description.
    Descriptions,
}

impl Excerpt {
    pub fn has_titles(self) -> bool {
        matches!(self, Self::Titles | Self::Descriptions)
    }

    fn properties(self) -> &'static [&'static [&'static str]] {
        match self {
            Self::Times | Self::Organizer => &[TIMES],
            Self::Titles => &[TIMES, TITLE_AND_PLACE],
            Self::Descriptions => &[TIMES, TITLE_AND_PLACE, DESCRIPTION],
        }
    }
}

/// Returns whether an object is private. One private instance makes the whole object private,
/// because the other instances would reveal its content.
pub fn is_private(calendar: &Calendar<'_>) -> bool {
    calendar.items().any(has_private_class)
}

/// Returns the private form of an object that `readpst` has converted, or `None` for any other. That
/// program omitted the privacy. The result has another PRODID, so its owner can make it public.
pub fn privatise_readpst(calendar: &Calendar<'_>) -> Option<Vec<u8>> {
    let is_converted = calendar.root().text("PRODID").is_some_and(|id| id.starts_with("LibPST"));
    if !is_converted || calendar.items().any(|item| item.property("CLASS").is_some()) {
        return None;
    }
    let mut changed = as_private(calendar);
    changed.tree.set_property("PRODID", crate::PRODID);
    Some(changed.to_bytes())
}

/// Returns an event, task or note with the class PRIVATE.
pub fn as_private<'a>(calendar: &Calendar<'a>) -> Calendar<'a> {
    let mut changed = calendar.editable();
    for item in &mut changed.tree.items {
        if let IcalItem::Component(part) = item
            && Component(part).is_item()
        {
            part.set_property("CLASS", "PRIVATE");
        }
    }
    changed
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
    let tree = reduce(calendar, |part| {
        retain_properties(part, &[TIMES]);
        part.set_property("SUMMARY", &escape_text(placeholder));
    });
    tree.to_bytes()
}

/// Returns an excerpt of an event, with `placeholder` in place of a title that it withholds. The
/// UID is replaced with `uid`, because clients derive UIDs from names and titles.
pub fn excerpt(calendar: &Calendar<'_>, excerpt: Excerpt, placeholder: &str, uid: &str) -> Vec<u8> {
    let excerpt = if is_private(calendar) { Excerpt::Times } else { excerpt };
    let organizer = calendar.items().find_map(|item| item.property("ORGANIZER"));
    let organizer = organizer.filter(|_| excerpt == Excerpt::Organizer);
    let organizer = organizer.and_then(|line| Some((display_name(line), email_address(line)?)));
    let mut tree = reduce(calendar, |part| {
        retain_properties(part, excerpt.properties());
        ["UID", "CLASS", "LAST-MODIFIED"].iter().for_each(|name| part.remove_property(name));
        if let Some((name, address)) = &organizer {
            part.set_property("SUMMARY", &escape_text(name));
            let address = format!("mailto:{address}");
            part.replace_property("ORGANIZER", &[("CN", name.as_str())], &address);
        } else if !excerpt.has_titles() {
            part.set_property("SUMMARY", &escape_text(placeholder));
        }
        part.set_property("UID", &escape_text(uid));
    });
    tree.replace_property("PRODID", &[], crate::PRODID);
    tree.to_bytes()
}

/// Returns an object that its owner passes on by mail, with the properties of an invitation.
pub fn for_recipients(calendar: &Calendar<'_>, method: Option<ItipMethod>) -> Vec<u8> {
    let mut tree = reduce(calendar, retain_for_attendees);
    method.into_iter().for_each(|method| tree.set_property("METHOD", method.name()));
    tree.to_bytes()
}

/// Returns the time zones and the items of an object, each item as `redact` leaves it.
fn reduce<'c>(calendar: &Calendar<'c>, redact: impl Fn(&mut IcalCst<'c>)) -> IcalCst<'c> {
    let mut tree = calendar.editable().tree;
    tree.items.retain_mut(|item| match item {
        IcalItem::Prop(line) => ["VERSION", "PRODID"].iter().any(|name| Property(line).is(name)),
        IcalItem::Component(part) if Component(part).is_item() => {
            redact(part);
            true
        }
        IcalItem::Component(part) => Component(part).is("VTIMEZONE"),
        IcalItem::Opaque(_) => false,
    });
    tree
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

/// Removes the alarms, which only the owner should receive.
pub fn without_alarms(calendar: &Calendar<'_>) -> Vec<u8> {
    let mut calendar = calendar.editable();
    components_mut(&mut calendar.tree).for_each(remove_alarms);
    calendar.to_bytes()
}

/// Returns the alarms with what [`with_owner_alarms`] needs to place them, or `None` if there are none.
pub fn only_alarms(calendar: &Calendar<'_>) -> Option<String> {
    calendar.items().flat_map(|item| item.components()).find(|part| part.is("VALARM"))?;
    let mut calendar = calendar.editable();
    for part in components_mut(&mut calendar.tree).filter(|part| Component(part).is_item()) {
        let names = ["UID", "DTSTART", "DUE", "RRULE", "RECURRENCE-ID"];
        part.items.retain(|item| match item {
            IcalItem::Prop(line) => names.iter().any(|name| Property(line).is(name)),
            IcalItem::Component(inner) => Component(inner).is("VALARM"),
            _ => false,
        });
    }
    String::from_utf8(calendar.to_bytes()).ok()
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
    fn each_excerpt_has_only_its_own_properties() {
        const MARKERS: [&str; 10] = [
            "Secret", "Hall", "Agenda", "Anna", "anna@", "ben@", "Debtor", "plan", "Mine", "UID:1",
        ];
        let lines = "LOCATION:Hall\r\nDESCRIPTION:Agenda\r\nCATEGORIES:Debtor\r\nX-NOTE:Mine\r\n\
             ORGANIZER;CN=Anna;X-NOTE=Mine:mailto:anna@x.test\r\nATTENDEE:mailto:ben@x.test\r\n\
             ATTACH:https://x.test/plan\r\n";
        for (kind, expected) in [
            (Excerpt::Times, &[][..]),
            (Excerpt::Organizer, &["Anna", "anna@"]),
            (Excerpt::Titles, &["Secret", "Hall"]),
            (Excerpt::Descriptions, &["Secret", "Hall", "Agenda"]),
        ] {
            for (class, expected) in [("PUBLIC", expected), ("PRIVATE", &[])] {
                let stored = event(&format!("CLASS:{class}\r\n{lines}{ALARM}"));
                let stored = Calendar::parse(stored.as_bytes()).unwrap();
                let seen = String::from_utf8(excerpt(&stored, kind, "Busy", "x")).unwrap();
                let found = Vec::from_iter(MARKERS.into_iter().filter(|one| seen.contains(one)));
                assert_eq!(found, expected, "{kind:?} {seen}");
                assert_eq!(seen.contains("SUMMARY:Busy"), expected.is_empty(), "{seen}");
                assert!(seen.contains("DTSTART:20260602T100000Z") && !seen.contains("VALARM"));
            }
        }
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
