//! Restores what the add-in cannot map. It rebuilds an event or a task at every save, and takes
//! only the UID from the stored version.

use std::collections::BTreeMap;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

use super::{SCHEDULE_AGENT, rooms::is_room};
use crate::{
    calendar::{Calendar, InvalidObjectError, MAX_SIZE},
    calendar_user::email_address,
    content_line::{Component, Property, set_parameter},
    itip::{
        meeting::{Meeting, MeetingItem},
        object::{REPLY_STAMP, attendee_lines, component_at},
    },
    time_zone::{TimeZones, ZoneTransfer},
};

/// The properties that a save removes by omitting them: those that the add-in maps for events and
/// tasks alike, and those that only restate them.
const MAPPED: [&str; 16] = [
    "LAST-MODIFIED",
    "RECURRENCE-ID",
    "DTSTART",
    "DTEND",
    "DUE",
    "DURATION",
    "RRULE",
    "EXDATE",
    "SUMMARY",
    "DESCRIPTION",
    "PRIORITY",
    "CLASS",
    "CATEGORIES",
    "COMPLETED",
    "PERCENT-COMPLETE",
    "X-MICROSOFT-CDO-ALLDAYEVENT",
];

/// Properties and components that elaborate on a property, and are wrong once that has changed.
const DERIVED: [(&str, &str); 5] = [
    ("X-ALT-DESC", "DESCRIPTION"),
    ("STYLED-DESCRIPTION", "DESCRIPTION"),
    ("GEO", "LOCATION"),
    ("VLOCATION", "LOCATION"),
    ("X-APPLE-STRUCTURED-LOCATION", "LOCATION"),
];

/// Returns `new` with the data of `stored` that the add-in has dropped. A new override receives
/// that of the series. `addresses` are those of the calendar's owner.
pub fn with_unmapped(
    new: &Calendar<'_>,
    stored: &Calendar<'_>,
    addresses: &[String],
    zones: &TimeZones,
) -> Result<Vec<u8>, InvalidObjectError> {
    let sent = Meeting::new(new, zones);
    let known = Meeting::new(stored, zones);
    let mut changed = new.editable();
    let mut size = 0;
    for item in &sent.items {
        let Some(before) = known.counterpart(item.recurrence_id) else { continue };
        let Some(part) = component_at(&mut changed.tree, item.index) else { continue };
        let items = before.part.to_editable().into_static().items;
        restore_attendees(part, &items, known.organizer.as_deref());
        let mut has_seen_reminder = false;
        for one in items {
            match one {
                IcalItem::Prop(line) if is_kept(Property(&line), before, item, addresses) => {
                    insert_line(part, line);
                }
                IcalItem::Component(inner) if is_reminder(Component(&inner)) => {
                    // Outlook shows the first reminder. Turning it off also removes the others.
                    if has_seen_reminder && item.part.components().any(is_reminder) {
                        part.items.push(IcalItem::Component(inner));
                    }
                    has_seen_reminder = true;
                }
                IcalItem::Component(inner)
                    if !is_outdated(&Component(&inner).name(), before.part, item.part) =>
                {
                    part.items.push(IcalItem::Component(inner));
                }
                _ => {}
            }
        }
        size += part.to_bytes().len();
        if size > MAX_SIZE {
            return Err(InvalidObjectError::TooLarge);
        }
    }
    ZoneTransfer::from_source(stored).define(&mut changed);
    Ok(changed.to_bytes())
}

/// Inserts a property before the nested components, as RFC 5545 §3.6.1 requires.
pub(super) fn insert_line(part: &mut IcalCst<'_>, line: IcalLine<'static>) {
    let end = part.items.iter().position(|item| matches!(item, IcalItem::Component(_)));
    part.items.insert(end.unwrap_or(part.items.len()), IcalItem::Prop(line));
}

fn is_reminder(part: Component<'_>) -> bool {
    part.is("VALARM") && part.has_value("ACTION", "DISPLAY")
}

/// Returns whether a property of the stored component `before` is added to `sent`.
fn is_kept(
    line: Property<'_>,
    before: &MeetingItem<'_>,
    sent: &MeetingItem<'_>,
    addresses: &[String],
) -> bool {
    let name = line.name().to_ascii_uppercase();
    if MAPPED.contains(&name.as_str()) || sent.part.property(&name).is_some() {
        return false;
    }
    match name.as_str() {
        "LOCATION" => sent.part.is("VTODO"),
        // The mapping of participants can be turned off. Outlook then sees no meeting.
        "ORGANIZER" | "ATTENDEE" => sent.part.property("ORGANIZER").is_none(),
        "RDATE" | "EXRULE" => sent.recurrence_id.is_none(),
        // The add-in writes a meeting that its organizer has cancelled as declined.
        "STATUS" if before.is_cancelled => sent.partstat(addresses).as_deref() == Some("DECLINED"),
        _ => !is_outdated(&name, before.part, sent.part),
    }
}

/// Returns whether `name` elaborates on a property that differs between the two versions. Outlook
/// changes white space.
pub(super) fn is_outdated(name: &str, before: Component<'_>, after: Component<'_>) -> bool {
    let source = DERIVED.iter().find(|(derived, _)| derived.eq_ignore_ascii_case(name));
    let Some(&(_, source)) = source else { return false };
    let old = before.text(source).unwrap_or_default();
    let new = after.text(source).unwrap_or_default();
    let is_mapped = source != "LOCATION" || after.is("VEVENT");
    is_mapped && !old.split_whitespace().eq(new.split_whitespace())
}

/// Restores the parameters of attendees, and the organizer's own ATTENDEE, which the add-in omits.
fn restore_attendees(
    part: &mut IcalCst<'_>,
    stored: &[IcalItem<'static>],
    organizer: Option<&str>,
) {
    let mut known: BTreeMap<String, &IcalLine<'static>> = BTreeMap::new();
    for item in stored {
        if let IcalItem::Prop(line) = item
            && Property(line).is("ATTENDEE")
            && let Some(address) = email_address(Property(line))
        {
            known.insert(address, line);
        }
    }
    for (address, line) in attendee_lines(part) {
        if let Some(before) = known.remove(&address) {
            *line = merge_attendee(before.clone(), Property(line));
        }
    }
    let has_attendees = Component(part).property("ATTENDEE").is_some();
    if let Some(own) = organizer.and_then(|address| known.remove(address)).filter(|_| has_attendees)
    {
        insert_line(part, own.clone());
    }
}

/// Returns a stored attendee with the changes that Outlook can make.
fn merge_attendee(mut line: IcalLine<'static>, sent: Property<'_>) -> IcalLine<'static> {
    if is_room(sent) {
        return line;
    }
    let role = Property(&line).parameter("ROLE").map(|role| role.to_ascii_uppercase());
    let role_in_outlook = match role.as_deref() {
        None | Some("OPT-PARTICIPANT" | "NON-PARTICIPANT") => "OPT-PARTICIPANT",
        Some("CHAIR") => "CHAIR",
        Some(_) => "REQ-PARTICIPANT",
    };
    let is_changed = |name: &&str| *name != "ROLE" || !sent.has_parameter(name, role_in_outlook);
    for name in ["PARTSTAT", "ROLE", SCHEDULE_AGENT].into_iter().filter(is_changed) {
        if let Some(value) = sent.parameter(name) {
            set_parameter(&mut line, name, &value);
        }
    }
    // The stamp would claim that Outlook has seen the recorded reply.
    set_parameter(&mut line, REPLY_STAMP, "");
    line
}
