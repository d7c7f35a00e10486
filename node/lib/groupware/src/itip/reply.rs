//! Applies a REPLY to the organizer's copy (RFC 5546 §3.2.3).

use ical::tree::cst::IcalItem;

use super::{
    CalendarOwner, IgnoreReason, comment,
    meeting::{Meeting, MeetingItem},
    object::{
        REPLY_STAMP, RESPONSE_COMMENT, SCHEDULE_STATUS, attendee_lines, component_at,
        inherit_participants, push_override, set_reply_outstanding,
    },
    receive::dtstamp,
};
use crate::{
    attachment::omit_if_too_large,
    calendar::Calendar,
    calendar_user::{NEEDS_ACTION, partstat},
    content_line::{Property, set_parameter},
};

/// The PARTSTAT values that are accepted in a reply.
const REPLY_STATUSES: [&str; 6] =
    ["ACCEPTED", "DECLINED", "TENTATIVE", "DELEGATED", "COMPLETED", "IN-PROCESS"];

pub(super) fn apply_reply(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    sender: &str,
    owner: CalendarOwner<'_>,
) -> Result<Vec<u8>, IgnoreReason> {
    let stored = stored.ok_or(IgnoreReason::UnknownEvent)?;
    // Exchange omits ORGANIZER from replies, so the UID and the attendee must suffice.
    if !owner.has_address(stored.organizer.as_ref()) {
        return Err(IgnoreReason::NotTheOrganizer);
    }
    let sender = [sender.to_owned()];
    let mut changed = stored.calendar.editable();
    let mut ignored = Some(IgnoreReason::NotInvited);
    for item in &message.items {
        let Some(known) = stored.governing(item.recurrence_id) else { continue };
        let invited = stored.attendees_of(known).get(&sender[0]).copied();
        let (Some(status), Some(invited)) = (item.partstat(&sender), invited) else {
            continue;
        };
        // An instance can be left open although the series has a reply.
        let is_left_open = status == NEEDS_ACTION && item.recurrence_id.is_some();
        if !REPLY_STATUSES.contains(&&*status) && !is_left_open {
            continue;
        }
        if is_outdated(item, (stored, known), invited) {
            ignored = ignored.and(Some(IgnoreReason::Outdated));
            continue;
        }
        let index = match item.recurrence_id.filter(|id| known.recurrence_id != Some(*id)) {
            Some(id) if !stored.generates(id) => {
                ignored = ignored.and(Some(IgnoreReason::UnknownEvent));
                continue;
            }
            Some(id) => add_override(&mut changed, stored, (id, item.is_range()), owner)?,
            None => known.index,
        };
        if let Some(part) = component_at(&mut changed.tree, index) {
            *part = inherit_participants(part.clone(), stored.master().map(|series| series.part.0));
        }
        let previous = partstat(invited);
        // A reply for a series or a range also applies to the overrides in it that have no
        // differing reply of their own.
        let follows = |other: &&MeetingItem<'_>| {
            (item.recurrence_id.is_none() || item.is_range())
                && other.recurrence_id > item.recurrence_id
                && other.recurrence_id.is_some_and(|id| message.find_override(id).is_none())
                && other.attendee(&sender).is_some_and(|line| {
                    [NEEDS_ACTION, &previous].contains(&&*partstat(line))
                        && !has_later_reply(line, item)
                })
        };
        let version = reply_version(item, invited, &status);
        let note = comment::received(item, known, &sender);
        for at in stored.items.iter().filter(follows).map(|other| other.index).chain([index]) {
            let lines = component_at(&mut changed.tree, at).into_iter().flat_map(attendee_lines);
            for (_, line) in lines.filter(|(address, _)| sender.contains(address)) {
                // A reply that only repeats the status keeps the earlier note.
                if !note.is_empty() || partstat(Property(line)) != status {
                    set_parameter(line, RESPONSE_COMMENT, &note);
                }
                set_parameter(line, "PARTSTAT", &status);
                set_reply_outstanding(line, is_left_open);
                set_parameter(line, SCHEDULE_STATUS, "2.0");
                set_parameter(line, REPLY_STAMP, &version);
            }
        }
        ignored = None;
    }
    ignored.map_or_else(|| Ok(changed.to_bytes()), Err)
}

/// Adds an override to hold the reply for the instance `id`, and returns its index.
fn add_override(
    changed: &mut Calendar<'_>,
    stored: &Meeting<'_>,
    (id, is_range): (i64, bool),
    owner: CalendarOwner<'_>,
) -> Result<usize, IgnoreReason> {
    let part = stored.instance_component(id, owner.zones);
    let mut part = part.ok_or(IgnoreReason::UnknownEvent)?.into_static();
    omit_if_too_large(&mut part, changed);
    for item in part.items.iter_mut().filter(|_| is_range) {
        if let IcalItem::Prop(line) = item
            && Property(line).is("RECURRENCE-ID")
        {
            set_parameter(line, "RANGE", "THISANDFUTURE");
        }
    }
    let index = changed.tree.items.len();
    push_override(changed, part).then_some(index).ok_or(IgnoreReason::TooManyOverrides)
}

/// Returns whether the recorded reply of an attendee was written after `reply`.
fn has_later_reply(attendee: Property<'_>, reply: &MeetingItem<'_>) -> bool {
    let recorded = attendee.parameter(REPLY_STAMP).unwrap_or_default();
    dtstamp(reply.part).as_str() < recorded.split('-').next().unwrap_or_default()
}

/// Returns the value of [`REPLY_STAMP`] for a reply: its DTSTAMP, with a suffix if it changes a
/// reply from the same second. The value must change whenever the status does, because it shows
/// whether the organizer's client has seen the reply.
fn reply_version(reply: &MeetingItem<'_>, stored_attendee: Property<'_>, status: &str) -> String {
    let (stamp, recorded) =
        (dtstamp(reply.part), stored_attendee.parameter(REPLY_STAMP).unwrap_or_default());
    if stamp.is_empty() || !recorded.starts_with(&stamp) {
        stamp
    } else if stored_attendee.has_parameter("PARTSTAT", status) {
        recorded.into_owned()
    } else {
        format!("{stamp}-{status}")
    }
}

/// Returns whether the attendee has sent a newer reply, or this reply refers to the event before it
/// was rescheduled.
fn is_outdated(
    reply: &MeetingItem<'_>,
    (stored, known): (&Meeting<'_>, &MeetingItem<'_>),
    stored_attendee: Property<'_>,
) -> bool {
    let start = reply.timing.start;
    let is_other_time = match reply.recurrence_id {
        Some(id) if known.recurrence_id != Some(id) => {
            start.is_some_and(|(at, _)| at != stored.start_of(id))
        }
        _ => start.is_some() && start != known.timing.start,
    };
    // The stored timestamp counts only if it belongs to the same component, so that a later reply
    // for the series does not make a reply for one instance outdated.
    let is_superseded =
        reply.recurrence_id == known.recurrence_id && has_later_reply(stored_attendee, reply);
    // Some clients increment SEQUENCE on every save, so a lower SEQUENCE makes the reply outdated
    // only if the start time differs too.
    is_superseded || (reply.sequence < known.sequence && is_other_time)
}
