//! Applies an update that Outlook has mailed to the organizer's own copy.
//!
//! The add-in stores the change some seconds later, and a room replies sooner. Its reply would be
//! recorded for the old time, and the add-in would resolve the conflict by undoing the change.

use ical::tree::cst::{IcalCst, IcalItem};

use super::{
    rooms::is_room,
    unmapped::{insert_line, is_outdated},
};
use crate::{
    calendar::Calendar,
    calendar_user::email_address,
    content_line::{Component, Property},
    itip::{
        CalendarOwner, is_server_scheduled,
        meeting::{Meeting, MeetingItem},
        object::{component_at, push_override, remove_components},
        receive::version_key,
    },
    time_zone::ZoneTransfer,
};

/// The properties that are taken from the message.
const MAILED: [&str; 9] = [
    "DTSTART",
    "DTEND",
    "DURATION",
    "RRULE",
    "EXDATE",
    "SUMMARY",
    "LOCATION",
    "DESCRIPTION",
    "SEQUENCE",
];

/// Returns the organizer's copy with the update, or `None` if it has the same or a later version.
///
/// An update that changes only the attendees is left to the add-in, because Outlook can address it
/// to the added ones alone.
pub fn with_mailed_update(
    message: &Calendar<'_>,
    stored: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    let mailed = Meeting::resolve(message, Some(stored), owner.zones);
    let known = Meeting::new(stored, owner.zones);
    if !owner.has_address(known.organizer.as_ref()) || !owner.has_address(mailed.organizer.as_ref())
    {
        return None;
    }
    let updates = mailed.items.iter().filter_map(|item| {
        let before = known.governing(item.recurrence_id)?;
        let is_later = version_key(item) >= version_key(before);
        (is_later && differs(item, before)).then_some((item, before))
    });
    let mut updates = updates.take(known.capacity().max(1)).peekable();
    updates.peek()?;
    let mut changed = stored.editable();
    let transfer = ZoneTransfer::new(message, stored, owner.zones);
    let mut discarded = Vec::new();
    for (item, before) in updates {
        let mut index = before.index;
        match item.recurrence_id {
            Some(id) if before.recurrence_id != Some(id) => {
                index = changed.tree.items.len();
                let part = known.instance_component(id, owner.zones)?.into_static();
                push_override(&mut changed, part).then_some(())?;
            }
            // Outlook discards the exceptions of a series that moves.
            None if known.is_moved(item) => {
                let is_discarded = |other: &&MeetingItem<'_>| {
                    other.recurrence_id.is_some_and(|id| mailed.find_override(id).is_none())
                };
                discarded.extend(known.items.iter().filter(is_discarded).map(|other| other.index));
            }
            _ => {}
        }
        apply(component_at(&mut changed.tree, index)?, (item, &transfer), before, owner);
    }
    remove_components(&mut changed, &discarded);
    transfer.define(&mut changed);
    Some(changed.to_bytes())
}

fn differs(item: &MeetingItem<'_>, before: &MeetingItem<'_>) -> bool {
    let is_moved = match item.recurrence_id {
        Some(id) if before.recurrence_id != Some(id) => {
            item.timing.is_rescheduled(id, &before.timing)
        }
        _ => item.is_rescheduled(before),
    };
    let is_edited = |name: &str| {
        let old = before.part.text(name).unwrap_or_default();
        let new = item.part.text(name).unwrap_or_default();
        !old.split_whitespace().eq(new.split_whitespace())
    };
    is_moved || ["SUMMARY", "LOCATION", "DESCRIPTION"].into_iter().any(is_edited)
}

/// Updates `part`, the editable form of `before`, from the mailed `item`.
fn apply(
    part: &mut IcalCst<'_>,
    (item, transfer): (&MeetingItem<'_>, &ZoneTransfer<'_>),
    before: &MeetingItem<'_>,
    owner: CalendarOwner<'_>,
) {
    let is_mailed = |line: Property<'_>| MAILED.iter().any(|name| line.is(name));
    let invited = item.attendees();
    // Rooms receive blind copies, so the message need not name them.
    let is_removed = |line: Property<'_>| {
        line.is("ATTENDEE")
            && is_server_scheduled(line)
            && !is_room(line)
            && email_address(line)
                .is_some_and(|one| !invited.contains_key(&one) && !owner.addresses.contains(&one))
    };
    part.items.retain(|one| match one {
        IcalItem::Prop(line) => {
            let line = Property(line);
            !is_mailed(line)
                && !is_removed(line)
                && !is_outdated(line.name(), before.part, item.part)
        }
        IcalItem::Component(inner) => {
            !is_outdated(&Component(inner).name(), before.part, item.part)
        }
        _ => true,
    });
    let listed = before.attendees();
    let is_added = |line: Property<'_>| {
        line.is("ATTENDEE") && email_address(line).is_some_and(|one| !listed.contains_key(&one))
    };
    let mut mailed = item.part.to_editable().into_static();
    transfer.rename(&mut mailed);
    for one in mailed.items {
        if let IcalItem::Prop(line) = one
            && (is_mailed(Property(&line)) || is_added(Property(&line)))
        {
            insert_line(part, line);
        }
    }
}
