//! The note that an attendee sends with a reply.
//!
//! A REPLY carries the note as COMMENT, and the organizer's copy records it in a parameter of the
//! ATTENDEE property. An attendee's client sets the same parameter to send a note. The attendee's
//! copy does not keep it, because it would be sent again with the next reply.

use super::{
    CalendarOwner,
    meeting::{Meeting, MeetingItem},
    object::{RESPONSE_COMMENT, attendee_lines, components_mut},
};
use crate::{
    calendar::Calendar,
    content_line::{Property, set_parameter},
};

/// The maximum number of characters of a note in the organizer's copy.
const MAX_RECORDED_CHARS: usize = 1_000;

fn from_parameter(item: &MeetingItem<'_>, addresses: &[String]) -> Option<String> {
    let comment = item.attendee(addresses)?.parameter(RESPONSE_COMMENT)?;
    Some(comment.trim().to_owned()).filter(|comment| !comment.is_empty())
}

/// Returns the note that the owner has added in `new` for the instance `id`.
pub(super) fn added(
    (old, new): (Option<&Meeting<'_>>, &Meeting<'_>),
    id: Option<i64>,
    owner: CalendarOwner<'_>,
) -> Option<String> {
    let read = |meeting: &Meeting<'_>| from_parameter(meeting.governing(id)?, owner.addresses);
    let previous = old.and_then(read);
    read(new).filter(|comment| previous.as_ref() != Some(comment))
}

/// Removes the owner's notes. Returns whether there were any.
pub(super) fn remove(calendar: &mut Calendar<'_>, owner: CalendarOwner<'_>) -> bool {
    let mut was_present = false;
    let lines = components_mut(&mut calendar.tree).flat_map(attendee_lines);
    for (_, line) in lines.filter(|(address, _)| owner.addresses.contains(address)) {
        was_present |= Property(line).parameter(RESPONSE_COMMENT).is_some();
        set_parameter(line, RESPONSE_COMMENT, "");
    }
    was_present
}

/// Returns the note in a reply to the stored component `known`, or an empty string.
pub(super) fn received(
    reply: &MeetingItem<'_>,
    known: &MeetingItem<'_>,
    sender: &[String],
) -> String {
    // A reply may repeat the COMMENT of the invitation.
    let own = known.part.text("COMMENT").unwrap_or_default();
    let comment = reply.part.text("COMMENT").filter(|comment| comment.trim() != own.trim());
    let comment = from_parameter(reply, sender).or(comment.map(String::from)).unwrap_or_default();
    comment.trim().chars().take(MAX_RECORDED_CHARS).collect()
}
