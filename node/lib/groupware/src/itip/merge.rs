//! Merges the organizer's new version with the scheduling state of the stored one: replies and
//! SEQUENCE (RFC 6638 §3.2.8 and §3.2.10).

use std::collections::BTreeSet;

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

use super::{
    CalendarOwner,
    address::is_added_member,
    is_server_scheduled,
    meeting::{Meeting, MeetingItem},
    object::{
        REPLY_STAMP, RESPONSE_COMMENT, SCHEDULE_STATUS, attendee_lines, component_at, copy_reply,
        create_override, inherit_participants, push_override, remove_components,
        set_reply_outstanding,
    },
    personal::is_plain_copy,
};
use crate::{
    attachment::omit_if_too_large,
    calendar::Calendar,
    calendar_user::{NEEDS_ACTION, email_address, partstat},
    content_line::{EditProperties, Property, set_parameter},
};

/// The maximum number of reinstated instances for which one change requests new replies.
const MAX_REINSTATED: usize = 100;

/// Returns `new` with the overrides and attendees that the replies in `old` need, or `None` if it
/// has them.
///
/// The server creates an override to hold a reply for one instance. The organizer's client may not
/// have seen that override, and otherwise does not know that it must follow the master component.
pub(super) fn keep_replies(
    old: &Meeting<'_>,
    new: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    let (before, master) = (old.master()?, new.master()?);
    let mut changed = new.calendar.editable();
    let mut is_changed = false;
    let is_same =
        before.is_equivalent(master) && before.attendees().keys().eq(master.attendees().keys());
    let is_outdated = |item: &&MeetingItem<'_>| {
        let Some(id) = item.recurrence_id.filter(|id| !is_same || master.excludes(*id)) else {
            return false;
        };
        old.find_override(id).is_some_and(|known| is_plain_copy(known, before, owner))
            && is_plain_copy(item, before, owner)
    };
    let outdated: Vec<usize> = new.items.iter().filter(is_outdated).map(|one| one.index).collect();
    let is_missing =
        |id: &i64| new.find_override(*id).is_none_or(|item| outdated.contains(&item.index));
    let overridden = old.items.iter().filter_map(|item| item.recurrence_id);
    let reinstated = before.timing.excluded.iter().copied();
    let reinstated = reinstated.filter(|id| *id >= owner.now && !master.excludes(*id));
    let ids: BTreeSet<i64> = overridden.chain(reinstated.take(MAX_REINSTATED)).collect();
    let ids = ids.into_iter().filter(|id| is_missing(id) && new.generates(*id));
    for part in ids.filter_map(|id| reply_override((old, new), id, owner)).take(new.capacity()) {
        is_changed |= push_override(&mut changed, part);
    }
    // An override without attendees inherits them, but needs its own to ask for new replies.
    let is_bare = |item: &&MeetingItem<'_>| {
        item.recurrence_id.is_some()
            && item.part.property("ATTENDEE").is_none()
            && master.part.property("ATTENDEE").is_some()
            && old.needs_new_reply(item)
    };
    for item in new.items.iter().filter(is_bare).take(new.capacity()) {
        let part = inherit_participants(item.part.to_editable(), Some(master.part.0));
        *component_at(&mut changed.tree, item.index)? = part;
        is_changed = true;
    }
    for item in &new.items {
        if let (Some(part), Some(known)) =
            (component_at(&mut changed.tree, item.index), old.governing(item.recurrence_id))
        {
            is_changed |= keep_members(part, item, known);
        }
    }
    remove_components(&mut changed, &outdated);
    (is_changed || !outdated.is_empty()).then(|| changed.to_bytes())
}

/// Builds an override for the instance `id` from the new master component, if the replies for that
/// instance differ from those for the series.
fn reply_override(
    (old, new): (&Meeting<'_>, &Meeting<'_>),
    id: i64,
    owner: CalendarOwner<'_>,
) -> Option<IcalCst<'static>> {
    let (before, master, known) = (old.master()?, new.master()?, old.governing(Some(id))?);
    let (series_replies, replies) = (before.attendees(), old.attendees_of(known));
    let is_void =
        known.is_cancelled || old.excludes(id) || known.timing.is_rescheduled(id, &master.timing);
    let differs = |(address, line): (&String, &Property<'_>)| {
        let status = replies.get(address).filter(|_| !is_void).map(|line| partstat(*line));
        !owner.addresses.contains(address)
            && status.unwrap_or_else(|| NEEDS_ACTION.into()) != partstat(*line)
    };
    let has_member_reply = replies.iter().any(|(address, line)| {
        !is_void && is_added_member(*line, &replies) && !series_replies.contains_key(address)
    });
    // An attendee who has deleted the instance learns only from an override that it has moved.
    let has_void_refusal = is_void && replies.values().any(|line| partstat(*line) == "DECLINED");
    // If the series needs new replies too, a void reply for the instance is no exception.
    if (is_void && old.is_moved(master))
        || !(has_member_reply || has_void_refusal || series_replies.iter().any(differs))
    {
        return None;
    }
    let mut part = create_override(new.calendar, master.part.0, id, owner.zones)?.into_static();
    omit_if_too_large(&mut part, new.calendar);
    for (address, line) in attendee_lines(&mut part) {
        if let Some(reply) = replies.get(&address).filter(|_| !owner.addresses.contains(&address)) {
            copy_reply(line, *reply);
        }
    }
    keep_members(&mut part, master, known);
    Some(part)
}

/// Restores the group members whose replies the client has not seen. `part` is the editable form of
/// `item`. Returns whether any were missing.
fn keep_members(part: &mut IcalCst<'_>, item: &MeetingItem<'_>, known: &MeetingItem<'_>) -> bool {
    let listed = item.attendees();
    let is_missing = |line: Property<'_>| {
        is_added_member(line, &listed)
            && email_address(line).is_some_and(|address| !listed.contains_key(&address))
    };
    if !known.part.properties().any(is_missing) {
        return false;
    }
    for item in known.part.to_editable().into_static().items {
        if let IcalItem::Prop(line) = item
            && is_missing(Property(&line))
        {
            part.push_line(line);
        }
    }
    true
}

/// Increments SEQUENCE if the time, location or recurrence rule has changed, resets PARTSTAT where
/// a new reply is needed, and preserves replies that the client has not seen. `changed` is the
/// editable form of `new`. Returns whether it was modified.
pub(super) fn reconcile(
    old: Option<&Meeting<'_>>,
    new: &Meeting<'_>,
    changed: &mut Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> bool {
    if old.is_none() && new.has_ended(owner.now) {
        return false;
    }
    let mut is_changed = false;
    for item in &new.items {
        let Some(part) = component_at(&mut changed.tree, item.index) else { continue };
        let sequence = old.and_then(|old| minimum_sequence(old, new, item));
        if let Some(sequence) = sequence.filter(|sequence| item.sequence < *sequence) {
            part.set_property("SEQUENCE", &sequence.to_string());
            is_changed = true;
        }
        let before = old.and_then(|old| old.governing(item.recurrence_id));
        let previous =
            old.zip(before).map(|(old, item)| old.attendees_of(item)).unwrap_or_default();
        let needs_new_reply = old.is_some_and(|old| old.needs_new_reply(item));
        for (address, line) in attendee_lines(part) {
            is_changed |= match previous.get(&address) {
                _ if owner.addresses.contains(&address) => false,
                Some(previous) if needs_new_reply => reset_reply(line, Some(*previous)),
                Some(previous) => keep_reply(line, *previous),
                // An attendee who is only now invited has not replied (RFC 6638 §3.2.1).
                None => {
                    is_server_scheduled(Property(line))
                        && !new.has_ended(owner.now)
                        && reset_reply(line, None)
                }
            };
        }
    }
    is_changed
}

/// Returns the lowest SEQUENCE that `item` may have. Attendees treat an update with a lower one as
/// stale.
fn minimum_sequence(old: &Meeting<'_>, new: &Meeting<'_>, item: &MeetingItem<'_>) -> Option<i64> {
    let before = old.governing(item.recurrence_id)?;
    // A removed attendee receives a CANCEL with the next SEQUENCE, and could not be invited again
    // with a lower one.
    let is_significant = old.needs_new_reply(item)
        || (item.recurrence_id.is_none() && item.is_rescheduled(before))
        || item.location != before.location
        || !removed_attendees(before, item).is_empty();
    let own = before.sequence.saturating_add(i64::from(is_significant));
    let (Some(old_master), Some(master)) = (old.master(), new.master()) else { return Some(own) };
    // An attendee who stays only in this override also receives a CANCEL for the series, which the
    // override must outrank.
    let outranks_cancel = item.recurrence_id.is_some() && {
        let listed = item.attendees();
        removed_attendees(old_master, master).iter().any(|one| listed.contains_key(one))
    };
    Some(if outranks_cancel { own.max(old_master.sequence.saturating_add(2)) } else { own })
}

/// Returns the attendees that the server schedules in `before` but not in `after`.
fn removed_attendees(before: &MeetingItem<'_>, after: &MeetingItem<'_>) -> Vec<String> {
    let scheduled = |item: &MeetingItem<'_>| -> BTreeSet<String> {
        let all = item.attendees();
        all.into_iter().filter(|(_, line)| is_server_scheduled(*line)).map(|one| one.0).collect()
    };
    scheduled(before).difference(&scheduled(after)).cloned().collect()
}

/// Asks an attendee to reply again. Returns whether the line was modified.
pub(super) fn reset_reply(line: &mut IcalLine<'_>, previous: Option<Property<'_>>) -> bool {
    let has_replied = partstat(Property(line)) != NEEDS_ACTION;
    if has_replied {
        set_parameter(line, "PARTSTAT", NEEDS_ACTION);
        set_reply_outstanding(line, true);
        set_parameter(line, RESPONSE_COMMENT, "");
    }
    // A changed stamp keeps a client that still has the old reply from storing it again.
    let stamp = previous.and_then(|previous| previous.parameter(REPLY_STAMP));
    if let Some(stamp) = &stamp {
        let time = stamp.split('-').next().unwrap_or_default();
        set_parameter(line, REPLY_STAMP, &format!("{time}-RESET"));
    }
    has_replied || stamp.is_some()
}

/// Restores a reply that the client has not seen. Returns whether the line was modified.
fn keep_reply(line: &mut IcalLine<'_>, previous: Property<'_>) -> bool {
    let stamp = previous.parameter(REPLY_STAMP);
    let is_unseen = stamp.is_some() && stamp != Property(line).parameter(REPLY_STAMP);
    let is_reverted =
        partstat(Property(line)) == NEEDS_ACTION && partstat(previous) != NEEDS_ACTION;
    if is_unseen || is_reverted {
        copy_reply(line, previous);
    }
    is_unseen || is_reverted
}

/// Returns the SEQUENCE of the CANCEL that is sent when the organizer removes `calendar`.
pub fn cancel_sequence(calendar: &Calendar<'_>) -> i64 {
    let sequences = calendar.items().map(|item| item.integer("SEQUENCE"));
    sequences.max().unwrap_or(0).saturating_add(1)
}

/// Raises the SEQUENCE of a meeting that its organizer stores again after removing it, so that the
/// invitation outranks the cancellation. Returns `None` if no change is needed.
///
/// `cancelled` is the [`cancel_sequence`] of the removed object, if the caller knows it. Otherwise
/// a delivery status in the new object shows that it has been stored before.
pub fn after_removal(
    new: &Calendar<'_>,
    cancelled: Option<i64>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    let meeting = Meeting::new(new, owner.zones);
    if !owner.has_address(meeting.organizer.as_ref()) || meeting.has_ended(owner.now) {
        return None;
    }
    let mut lines = new.items().flat_map(|item| item.properties_named("ATTENDEE"));
    let was_stored = lines.any(|line| line.parameter(SCHEDULE_STATUS).is_some());
    let cancelled = cancelled.or_else(|| was_stored.then(|| cancel_sequence(new)))?;
    let mut changed = new.editable();
    for item in meeting.items.iter().filter(|item| item.sequence <= cancelled) {
        let part = component_at(&mut changed.tree, item.index)?;
        part.set_property("SEQUENCE", &cancelled.saturating_add(1).to_string());
    }
    Some(changed.to_bytes())
}
