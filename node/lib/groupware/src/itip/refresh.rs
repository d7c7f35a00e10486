//! Keeps the other attendees in an attendee's copy up to date (RFC 6638 §4.2).

use std::collections::BTreeMap;

use ical::tree::cst::{IcalCst, IcalItem};

use super::{
    CalendarOwner, IgnoreReason, ReceiveResult, is_server_scheduled,
    meeting::{Meeting, MeetingItem},
    object::{ADDED_MEMBER, REPLY_STAMP, attendee_lines, component_at, copy_reply, push_override},
};
use crate::{
    attachment::omit_if_too_large,
    calendar::Calendar,
    calendar_user::{NEEDS_ACTION, email_address, find_attendee, partstat},
    content_line::{Component, Property},
    permitted::{PARTICIPANT_PARAMETERS, retain_parameters},
};

/// Gives `stored`, the owner's copy of a meeting, the other attendees and their replies from the
/// organizer's copy. The caller must have read `source` from the calendar of its organizer.
pub fn refresh_attendees(
    source: &Calendar<'_>,
    stored: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> ReceiveResult {
    let (source, target) = (
        Meeting::resolve(source, Some(stored), owner.zones),
        Meeting::resolve(stored, Some(source), owner.zones),
    );
    if source.organizer != target.organizer || owner.has_address(source.organizer.as_ref()) {
        return ReceiveResult::Ignored(IgnoreReason::NotTheOrganizer);
    }
    let mut changed = stored.editable();
    if !update_components(&source, &target, &mut changed, owner, replace_attendees) {
        return ReceiveResult::Ignored(IgnoreReason::Unchanged);
    }
    let only_replies = super::attendees(&changed) == super::attendees(stored);
    ReceiveResult::Store { object: changed.to_bytes(), only_replies }
}

/// Restores in `changed`, the editable form of `new`, the replies of other attendees that the
/// owner's client has not seen. Returns whether there were any.
pub(super) fn keep_other_replies(
    old: &Meeting<'_>,
    new: &Meeting<'_>,
    changed: &mut Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> bool {
    update_components(old, new, changed, owner, restore_replies)
}

/// Updates a component from its counterpart in another copy, and returns whether it has changed.
type Update = fn(&mut IcalCst<'_>, &MeetingItem<'_>, CalendarOwner<'_>) -> bool;

/// Applies `update` to each instance that takes place at the same time in both copies. `changed` is
/// the editable form of `target`.
fn update_components(
    source: &Meeting<'_>,
    target: &Meeting<'_>,
    changed: &mut Calendar<'_>,
    owner: CalendarOwner<'_>,
    update: Update,
) -> bool {
    let mut is_changed = false;
    for item in target.items.iter().filter(|item| !item.is_cancelled && !source.is_moved(item)) {
        if let (Some(part), Some(from)) =
            (component_at(&mut changed.tree, item.index), source.governing(item.recurrence_id))
        {
            is_changed |= update(part, from, owner);
        }
    }
    let (Some(series), Some(master)) = (source.master(), target.master()) else {
        return is_changed;
    };
    // An override that exists only for its attendees is never sent, so it is created here.
    for from in
        source.items.iter().filter(|from| from.matches_master(series)).take(target.capacity())
    {
        let Some(id) = from.recurrence_id.filter(|id| target.find_override(*id).is_none()) else {
            continue;
        };
        if master.is_cancelled || target.is_moved(from) || !target.generates(id) {
            continue;
        }
        let Some(mut part) = target.instance_component(id, owner.zones) else { continue };
        update(&mut part, series, owner);
        if update(&mut part, from, owner) {
            omit_if_too_large(&mut part, changed);
            is_changed |= push_override(changed, part.into_static());
        }
    }
    is_changed
}

/// Returns the status of each attendee other than the owner.
fn other_statuses(part: Component<'_>, owner: CalendarOwner<'_>) -> BTreeMap<String, String> {
    let lines = part.properties_named("ATTENDEE");
    let all = lines.filter_map(|line| Some((email_address(line)?, partstat(line))));
    all.filter(|(address, _)| !owner.addresses.contains(address)).collect()
}

fn replace_attendees(
    part: &mut IcalCst<'_>,
    from: &MeetingItem<'_>,
    owner: CalendarOwner<'_>,
) -> bool {
    let listed = from.attendees();
    let group = find_attendee(Component(part), owner.addresses)
        .and_then(|line| line.parameter("MEMBER"))
        .and_then(|group| listed.get(group.trim_start_matches("mailto:")).copied());
    let is_invited = from.attendee(owner.addresses).or(group).is_some_and(is_server_scheduled);
    if !is_invited || other_statuses(Component(part), owner) == other_statuses(from.part, owner) {
        return false;
    }
    let is_other = |line: Property<'_>| {
        line.is("ATTENDEE") && email_address(line).is_some_and(|to| !owner.addresses.contains(&to))
    };
    part.items.retain(|item| !matches!(item, IcalItem::Prop(line) if is_other(Property(line))));
    for item in from.part.to_editable().into_static().items {
        if let IcalItem::Prop(mut line) = item
            && is_other(Property(&line))
        {
            retain_parameters(&mut line, &[PARTICIPANT_PARAMETERS, &[REPLY_STAMP, ADDED_MEMBER]]);
            part.push_line(line);
        }
    }
    true
}

fn restore_replies(
    part: &mut IcalCst<'_>,
    from: &MeetingItem<'_>,
    owner: CalendarOwner<'_>,
) -> bool {
    let (known, mut is_changed) = (from.attendees(), false);
    for (address, line) in attendee_lines(part) {
        let Some(reply) = known.get(&address).copied() else { continue };
        let sent = partstat(Property(line));
        // A reply that has arrived with an update from the organizer has no stamp.
        let is_unseen = reply.parameter(REPLY_STAMP).is_some() || sent == NEEDS_ACTION;
        if !owner.addresses.contains(&address) && is_unseen && partstat(reply) != sent {
            copy_reply(line, reply);
            is_changed = true;
        }
    }
    is_changed
}
