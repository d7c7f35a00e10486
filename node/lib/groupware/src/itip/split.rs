//! Turns the later part of a series into a meeting of its own.

use ical::tree::cst::IcalItem;

use super::{
    merge::reset_reply,
    object::{FORCE_SEND, REPLY_STAMP, SCHEDULE_STATUS, attendee_lines, components_mut},
};
use crate::{
    calendar::Calendar,
    content_line::{Component, EditProperties, Property, escape_text, set_parameter},
    date_time::format_utc,
};

/// Returns an object under another UID, without the responses and the scheduling state.
pub(crate) fn as_new_meeting(calendar: &Calendar<'_>, uid: &str, now: i64) -> Vec<u8> {
    let organizer = super::organizer(calendar);
    let mut changed = calendar.editable();
    changed.tree.items.retain(|item| {
        !matches!(item, IcalItem::Prop(line) if Property(line).name().starts_with("X-POSTHOUSE-"))
    });
    for part in components_mut(&mut changed.tree) {
        if !Component(part).is_item() {
            continue;
        }
        part.set_property("UID", &escape_text(uid));
        part.set_property("DTSTAMP", &format_utc(now));
        part.remove_property("SEQUENCE");
        // An event without an organizer only lists its participants.
        let Some(organizer) = &organizer else { continue };
        for (_, line) in attendee_lines(part).filter(|(address, _)| address != organizer) {
            reset_reply(line, None);
            set_parameter(line, SCHEDULE_STATUS, "");
            set_parameter(line, REPLY_STAMP, "");
            if Property(line).has_parameter("SCHEDULE-AGENT", "CLIENT") {
                set_parameter(line, "SCHEDULE-AGENT", "");
            }
        }
    }
    changed.to_bytes()
}

/// Returns a meeting in the form that sends its invitations when it is stored again. Returns `None`
/// if the object is no meeting, or if they have been sent.
pub fn with_forced_invitations(calendar: &Calendar<'_>) -> Option<Vec<u8>> {
    super::organizer(calendar)?;
    if super::notified_attendees(calendar).into_iter().next().is_some() {
        return None;
    }
    let mut changed = calendar.editable();
    for (_, line) in components_mut(&mut changed.tree).flat_map(attendee_lines) {
        set_parameter(line, FORCE_SEND, "REQUEST");
    }
    Some(changed.to_bytes())
}
