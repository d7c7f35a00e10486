//! Corrects the status of rooms, which the add-in writes as ACCEPTED whatever they have replied.

use std::collections::{BTreeMap, BTreeSet};

use super::{SCHEDULE_AGENT, is_client_scheduled};
use crate::{
    calendar::Calendar,
    calendar_user::{NEEDS_ACTION, email_address, find_attendee, partstat},
    content_line::{Property, set_parameter},
    itip::{
        attendees,
        object::{attendee_lines, components_mut},
    },
};

pub(super) fn is_room(line: Property<'_>) -> bool {
    line.has_parameter("CUTYPE", "RESOURCE") || line.has_parameter("CUTYPE", "ROOM")
}

/// Returns the addresses of the rooms that Outlook has invited to `new`, and that `old` lacks.
pub fn added_rooms(old: Option<&Calendar<'_>>, new: &Calendar<'_>) -> BTreeSet<String> {
    if !is_client_scheduled(new) {
        return BTreeSet::new();
    }
    let known = old.map(attendees).unwrap_or_default();
    let lines = new.items().flat_map(|item| item.properties_named("ATTENDEE"));
    let rooms = lines.filter(|line| is_room(*line)).filter_map(email_address);
    rooms.filter(|room| known.binary_search(room).is_err()).collect()
}

/// Gives each room the status that it has in its own copy of the meeting, if it has a copy.
pub fn with_room_replies(
    new: &Calendar<'_>,
    bookings: &BTreeMap<String, Option<Calendar<'_>>>,
) -> Vec<u8> {
    let mut changed = new.editable();
    for (address, line) in components_mut(&mut changed.tree).flat_map(attendee_lines) {
        let Some(booking) = bookings.get(&address) else { continue };
        let mut items = booking.iter().flat_map(|booking| booking.items());
        let reply = items.find_map(|item| find_attendee(item, std::slice::from_ref(&address)));
        let status = reply.map_or_else(|| NEEDS_ACTION.to_owned(), partstat);
        set_parameter(line, "PARTSTAT", &status);
        // Otherwise the room would count as not yet invited, and its status would be reset.
        set_parameter(line, SCHEDULE_AGENT, "CLIENT");
    }
    changed.to_bytes()
}
