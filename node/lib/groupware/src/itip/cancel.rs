//! Applies a CANCEL to an attendee's copy (RFC 5546 §3.2.5).

use ical::tree::cst::IcalCst;

use super::{
    CalendarOwner, IgnoreReason,
    ending::{end_rules, rules_reach},
    meeting::{Meeting, MeetingItem},
    object::{component_at, push_override, remove_times},
    personal::keep_private,
    receive::{dtstamp, is_derived, version_key},
    state,
};
use crate::{
    calendar::Calendar, content_line::EditProperties, date_time::TimeReader,
    recurrence::RecurrenceSet, time_zone::TimeZones,
};

pub(super) fn apply_cancel(
    message: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    owner: CalendarOwner<'_>,
) -> Result<Vec<u8>, IgnoreReason> {
    let stored = stored.ok_or(IgnoreReason::UnknownEvent)?;
    let mut changed = stored.calendar.editable();
    let mut ignored = Some(IgnoreReason::Outdated);
    for item in message.items.iter().filter(|item| !is_stale(item, stored)) {
        if removes_only_others(item, stored, owner) {
            ignored = ignored.and(Some(IgnoreReason::Unchanged));
            continue;
        }
        ignored = None;
        for known in stored.items.iter().filter(|known| covers(item, known)) {
            if let Some(part) = component_at(&mut changed.tree, known.index) {
                mark_cancelled(part, item);
            }
        }
        let Some(id) = item.recurrence_id else { continue };
        if item.is_range() {
            end_series(&mut changed, stored, id, owner.zones);
        }
        if stored.find_override(id).is_none() {
            let part = stored.instance_component(id, owner.zones);
            let mut part = part.ok_or(IgnoreReason::UnknownEvent)?.into_static();
            // A copy of the files of the series could exceed the size limit or the quota.
            part.remove_property("ATTACH");
            mark_cancelled(&mut part, item);
            if !push_override(&mut changed, part) {
                return Err(IgnoreReason::TooManyOverrides);
            }
        }
    }
    // An instance that the attendee had excluded is now excluded by the organizer, who can
    // reinstate it.
    let mut declined = state::attendee_exdates(stored.calendar, owner.zones);
    if declined.iter().any(|id| message.find_override(*id).is_some()) {
        declined.retain(|id| message.find_override(*id).is_none());
        let master = stored.master().map(|master| master.part);
        state::set_attendee_exdates(&mut changed, master, &declined, owner.zones);
    }
    keep_private(&mut changed.tree, message.calendar);
    ignored.map_or_else(|| Ok(changed.to_bytes()), Err)
}

/// Returns whether the stored version is newer than the cancellation `item`.
fn is_stale(item: &MeetingItem<'_>, stored: &Meeting<'_>) -> bool {
    let known = item.recurrence_id.and_then(|id| stored.find_override(id));
    // Exchange keeps a separate SEQUENCE for each instance, so only DTSTAMP can order an instance
    // against the master component.
    let numbered = known.filter(|known| !is_derived(known, stored.master()));
    match (item.recurrence_id, numbered, stored.master()) {
        (Some(_), None, Some(series)) => {
            !dtstamp(item.part).is_empty() && dtstamp(item.part) < dtstamp(series.part)
        }
        (_, known, series) => {
            known.or(series).is_some_and(|known| match dtstamp(item.part).is_empty() {
                true => item.sequence < known.sequence,
                false => version_key(item) < version_key(known),
            })
        }
    }
}

/// Returns whether `item` only removes other attendees. Such a CANCEL lists them and has no STATUS.
fn removes_only_others(
    item: &MeetingItem<'_>,
    stored: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> bool {
    // An owner who is invited through a group is removed with that group.
    let own = stored.governing(item.recurrence_id).and_then(|old| old.attendee(owner.addresses));
    !item.is_cancelled
        && item.part.property("ATTENDEE").is_some()
        && item.attendee(owner.addresses).is_none()
        && own.is_some_and(|line| line.parameter("MEMBER").is_none())
}

/// Returns whether the cancellation `item` applies to the stored component `known`.
fn covers(item: &MeetingItem<'_>, known: &MeetingItem<'_>) -> bool {
    let sent = dtstamp(item.part);
    // An attendee who is removed from a series can stay invited to single instances.
    let is_newer =
        !sent.is_empty() && known.sequence > item.sequence && dtstamp(known.part) >= sent;
    let is_in_range = item.recurrence_id.is_none()
        || (item.is_range() && known.recurrence_id > item.recurrence_id);
    known.recurrence_id == item.recurrence_id || (is_in_range && !is_newer)
}

/// Makes the instance `id` the last one of the series.
fn end_series(changed: &mut Calendar<'_>, stored: &Meeting<'_>, id: i64, zones: &TimeZones) {
    let reader = TimeReader::new(stored.calendar, zones);
    let Some(master) = stored.master() else { return };
    let Some(part) = component_at(&mut changed.tree, master.index) else { return };
    let set = RecurrenceSet::new(stored.calendar, zones);
    remove_times(part, "RDATE", &reader, |when| set.to_recurrence_id(when) > id);
    if rules_reach(master.part, &reader, id) {
        end_rules(part, &reader, id);
    }
}

/// Marks a component as cancelled. The component stays in the calendar so that the user can still
/// find it.
fn mark_cancelled(part: &mut IcalCst<'_>, message: &MeetingItem<'_>) {
    part.set_property("STATUS", "CANCELLED");
    part.set_property("TRANSP", "TRANSPARENT");
    part.set_property("SEQUENCE", &message.sequence.to_string());
    if !dtstamp(message.part).is_empty() {
        part.set_property("DTSTAMP", &dtstamp(message.part));
    }
}
