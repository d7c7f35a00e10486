//! Handles changes by an attendee: sends replies to the organizer, and rejects changes to the time
//! or the organizer.

use std::collections::BTreeSet;

use ical::tree::cst::{IcalCst, IcalItem};

use super::{
    CalendarOwner, ItipMessage, ItipMethod, SchedulingError, SchedulingResult, comment,
    is_server_scheduled,
    meeting::{Meeting, MeetingItem},
    object::{
        FORCE_SEND, build_object, component_at, minimal_component, push_override,
        remove_force_send, set_partstat,
    },
    personal::is_plain_copy,
    receive::dtstamp,
    refresh, state,
};
use crate::{
    calendar::Calendar,
    calendar_user::{NEEDS_ACTION, email_address},
    content_line::{Component, EditProperties, Property, escape_text},
    time_zone::ZoneTransfer,
};

const DECLINED: &str = "DECLINED";

pub(super) fn on_store(
    old: Option<&Meeting<'_>>,
    new: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Result<SchedulingResult, SchedulingError> {
    let Some(organizer) = new.organizer.clone() else { return Ok(SchedulingResult::default()) };
    let invitation = old.filter(|old| is_invited(old, owner));
    if let Some(old) = invitation {
        if old.organizer.as_ref() != Some(&organizer) {
            return Err(SchedulingError::OrganizerChanged);
        }
        let is_shortened = old.master().zip(new.master()).is_some_and(|(a, b)| a.is_rescheduled(b));
        if is_shortened || new.items.iter().any(|item| old.is_moved(item)) {
            return Err(SchedulingError::AttendeeRescheduled(organizer));
        }
    }
    let merged = invitation.and_then(|old| merge_overrides(old, new, owner));
    let calendar = merged.as_deref().and_then(|text| Calendar::parse(text).ok());
    let meeting = calendar.as_ref().map(|calendar| Meeting::new(calendar, owner.zones));
    let new = meeting.as_ref().unwrap_or(new);
    let only_replies = old.is_some_and(|old| is_first_reply(old, new, owner));
    let replacement = reconcile(old, new, owner).or_else(|| merged.clone());
    let messages = build_reply(new, reply_components(old, new, owner), owner);
    Ok(SchedulingResult { replacement, messages, only_replies })
}

/// Returns whether an object is the owner's copy of another user's meeting. Any other object is the
/// owner's to change, whoever it names as ORGANIZER (RFC 6638 §3.1).
pub(super) fn is_invited(meeting: &Meeting<'_>, owner: CalendarOwner<'_>) -> bool {
    meeting.organizer.is_some()
        && meeting.items.iter().any(|item| item.attendee(owner.addresses).is_some())
}

/// Returns `new` with the overrides that the client has not kept up to date, or `None` if no change
/// is needed.
fn merge_overrides(
    old: &Meeting<'_>,
    new: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    let mut changed = new.calendar.editable();
    let mut is_changed = refresh::keep_other_replies(old, new, &mut changed, owner);
    let Some((before, master)) = old.master().zip(new.master()) else {
        return is_changed.then(|| changed.to_bytes());
    };
    let (previous, status) = (partstat(before, owner), partstat(master, owner));
    let reply = status.filter(|status| Some(status) != previous.as_ref() && status != NEEDS_ACTION);
    let transfer = ZoneTransfer::new(old.calendar, new.calendar, owner.zones);
    for known in &old.items {
        let Some(id) = known.recurrence_id else { continue };
        match (new.find_override(id), &reply) {
            // An override that only holds the replies of others follows the reply for the series.
            (Some(item), Some(reply))
                if is_plain_copy(known, before, owner) && partstat(item, owner) == previous =>
            {
                set_partstat(component_at(&mut changed.tree, item.index)?, reply, owner);
                is_changed = true;
            }
            // Only the organizer can undo the move or the cancellation of an instance.
            (None, _) if (known.is_cancelled || new.is_moved(known)) && new.generates(id) => {
                let mut part = known.part.to_editable().into_static();
                transfer.rename(&mut part);
                is_changed |= push_override(&mut changed, part);
            }
            _ => {}
        }
    }
    transfer.define(&mut changed);
    is_changed.then(|| changed.to_bytes())
}

/// Returns the components of the REPLY for a change from `old` to `new`.
///
/// The organizer applies a reply for the series to its instances, so such a reply also lists every
/// instance for which the owner's status differs.
fn reply_components(
    old: Option<&Meeting<'_>>,
    new: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Vec<IcalCst<'static>> {
    let mut organizers = new.items.iter().filter_map(|item| item.part.property("ORGANIZER"));
    let is_forced = organizers.any(|line| line.has_parameter(FORCE_SEND, "REPLY"));
    let was_excluded = state::attendee_exdates(old.unwrap_or(new).calendar, owner.zones);
    let previous = |id: Option<i64>| match id {
        _ if is_forced => None,
        Some(id) if old.is_some() && was_excluded.contains(&id) => Some(DECLINED.to_owned()),
        _ => partstat(old?.governing(id)?, owner),
    };
    let series = new.master().filter(|master| !master.is_cancelled);
    let series = series.and_then(|master| Some((master, partstat(master, owner)?)));
    let series_note = comment::added((old, new), None, owner);
    let series = series.filter(|(_, is)| {
        is != NEEDS_ACTION && (series_note.is_some() || previous(None).as_ref() != Some(is))
    });
    let mut parts = Vec::new();
    if let Some((master, status)) = &series {
        parts.push(reply_component(master.part.0, status, series_note.as_deref(), owner));
    }

    let excluded = attendee_exdates(old, new, owner);
    let items = old.into_iter().flat_map(|old| &old.items).chain(&new.items);
    let exdates = excluded.iter().chain(&was_excluded).copied().filter(|id| *id >= owner.now);
    let ids: BTreeSet<i64> = items.filter_map(|item| item.recurrence_id).chain(exdates).collect();
    let instance_reply = |id: i64| {
        let current = new.governing(Some(id)).filter(|_| !new.excludes(id));
        // An attendee who removes an instance declines it.
        let is_removed = excluded.contains(&id) || (current.is_none() && new.master().is_none());
        let source = if is_removed { old.unwrap_or(new) } else { new };
        let item = if is_removed { source.governing(Some(id)) } else { current };
        let own = partstat(item.filter(|item| !item.is_cancelled)?, owner)?;
        let status = if is_removed { DECLINED.to_owned() } else { own };
        let is_changed = previous(Some(id)).as_ref() != Some(&status);
        let is_needed = match &series {
            Some((_, series_status)) => {
                let follows = previous(Some(id)) == previous(None);
                status != *series_status || (is_changed && !follows)
            }
            None => is_changed && (status != NEEDS_ACTION || new.find_override(id).is_none()),
        };
        let note = comment::added((old, new), Some(id), owner);
        let note = note.filter(|note| series_note.as_ref() != Some(note));
        let part =
            (is_needed || note.is_some()).then(|| source.instance_component(id, owner.zones))??;
        (!is_removed || id >= owner.now)
            .then(|| reply_component(&part, &status, note.as_deref(), owner))
    };
    parts.extend(ids.into_iter().filter_map(instance_reply).take(MAX_REPLY_INSTANCES));
    parts
}

fn needs_action(item: &MeetingItem<'_>, owner: CalendarOwner<'_>) -> bool {
    partstat(item, owner).is_some_and(|status| status == NEEDS_ACTION)
}

fn is_first_reply(old: &Meeting<'_>, new: &Meeting<'_>, owner: CalendarOwner<'_>) -> bool {
    let settings = |meeting: &Meeting<'_>| -> Vec<_> {
        let item_settings = |item: &MeetingItem<'_>| {
            let alarms: Vec<_> = item.part.components().map(|alarm| alarm.0.to_bytes()).collect();
            (item.recurrence_id, alarms, item.part.text("CATEGORIES").map(String::from))
        };
        meeting.items.iter().map(item_settings).collect()
    };
    old.items.iter().all(|item| needs_action(item, owner))
        && !new.items.iter().all(|item| needs_action(item, owner))
        && new.is_equivalent(old)
        && settings(old) == settings(new)
}

/// Restores the scheduling state that an attendee's client must not overwrite. Returns `None` if no
/// change is needed.
///
/// The organizer's SEQUENCE and DTSTAMP are kept because some clients advance them on every save,
/// which would make the organizer's next update look stale. A reply that the client has not seen is
/// kept because the organizer has already received it. The EXDATEs that the attendee has added are
/// recorded.
fn reconcile(
    old: Option<&Meeting<'_>>,
    new: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    let before = |item: &MeetingItem<'_>| Some(old?.counterpart(item.recurrence_id)?.sequence);
    let raised =
        |item: &&MeetingItem<'_>| before(item).is_some_and(|before| item.sequence > before);
    let unseen = |item: &MeetingItem<'_>| {
        let known = old?
            .counterpart(item.recurrence_id)
            .filter(|known| known.recurrence_id == item.recurrence_id)?;
        partstat(known, owner).filter(|_| needs_action(item, owner) && !needs_action(known, owner))
    };
    let original_stamp = |item: &MeetingItem<'_>| {
        let original = dtstamp(old?.counterpart(item.recurrence_id)?.part);
        (!original.is_empty() && dtstamp(item.part) > original).then_some(original)
    };
    let exdates = attendee_exdates(old, new, owner);
    let are_recorded = exdates == state::attendee_exdates(new.calendar, owner.zones);
    let needs_change = |item: &MeetingItem<'_>| {
        raised(&item) || unseen(item).is_some() || original_stamp(item).is_some()
    };
    let mut changed = new.calendar.editable();
    let was_forced = remove_force_send(&mut changed);
    let had_note = comment::remove(&mut changed, owner);
    let sender = state::sender(old.unwrap_or(new).calendar);
    let has_records = are_recorded && sender == state::sender(new.calendar);
    if has_records && !was_forced && !had_note && !new.items.iter().any(needs_change) {
        return None;
    }
    state::set_sender(&mut changed, sender.as_deref());
    for item in &new.items {
        if let (Some(part), Some(stamp)) =
            (component_at(&mut changed.tree, item.index), original_stamp(item))
        {
            part.set_property("DTSTAMP", &stamp);
        }
    }
    for (item, status) in new.items.iter().filter_map(|item| Some((item, unseen(item)?))) {
        let Some(part) = component_at(&mut changed.tree, item.index) else { continue };
        set_partstat(part, &status, owner);
    }
    for item in new.items.iter().filter(raised) {
        if let (Some(part), Some(before)) =
            (component_at(&mut changed.tree, item.index), before(item))
        {
            part.set_property("SEQUENCE", &before.to_string());
        }
    }
    let master = new.master().map(|master| master.part);
    state::set_attendee_exdates(&mut changed, master, &exdates, owner.zones);
    Some(changed.to_bytes())
}

/// Returns the EXDATEs of `new` that the attendee has added, now or earlier, in ascending order. Removing an instance that the organizer has
/// cancelled does not count, so that the organizer can reinstate it.
fn attendee_exdates(
    old: Option<&Meeting<'_>>,
    new: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Vec<i64> {
    // An object that is moved by DELETE and PUT brings its own record.
    let old = old.unwrap_or(new);
    let Some(master) = new.master() else { return Vec::new() };
    let Some(before) = old.master() else { return Vec::new() };
    let recorded = state::attendee_exdates(old.calendar, owner.zones);
    let is_added = |id: &i64| {
        before.timing.excluded.binary_search(id).is_err()
            && !old.find_override(*id).is_some_and(|item| item.is_cancelled)
    };
    let excluded = master.timing.excluded.iter().copied();
    let own = excluded.filter(|id| recorded.binary_search(id).is_ok() || is_added(id));
    own.take(state::MAX_ATTENDEE_EXDATES).collect()
}

/// The maximum number of instances in one reply.
const MAX_REPLY_INSTANCES: usize = 1_000;

/// Declines a meeting that the attendee removes, unless the attendee never replied or has already
/// declined.
pub(super) fn on_remove(old: &Meeting<'_>, owner: CalendarOwner<'_>) -> Vec<ItipMessage> {
    let uncommitted = [NEEDS_ACTION, DECLINED];
    let is_committed = |item: &&MeetingItem<'_>| {
        !item.is_cancelled
            && partstat(item, owner).is_some_and(|status| !uncommitted.contains(&&*status))
    };
    // Declining the master component also declines the overrides that have the same status.
    let series = old.master().filter(is_committed).and_then(|master| partstat(master, owner));
    let is_needed =
        |item: &&MeetingItem<'_>| item.recurrence_id.is_none() || partstat(item, owner) != series;
    let items = old.items.iter().filter(is_committed).filter(is_needed);
    build_reply(
        old,
        items.map(|item| reply_component(item.part.0, DECLINED, None, owner)).collect(),
        owner,
    )
}

/// Returns the owner's PARTSTAT in upper case, or `None` if the owner is not an attendee.
fn partstat(item: &MeetingItem<'_>, owner: CalendarOwner<'_>) -> Option<String> {
    item.partstat(owner.addresses)
}

/// Reduces a component to the form used in a REPLY, which has exactly one attendee.
fn reply_component(
    part: &IcalCst<'_>,
    status: &str,
    note: Option<&str>,
    owner: CalendarOwner<'_>,
) -> IcalCst<'static> {
    let mut part = minimal_component(part, owner.addresses, owner.stamp()).into_static();
    let mut is_first = true;
    part.items.retain(|item| match item {
        IcalItem::Prop(line) if Property(line).is("ATTENDEE") => std::mem::take(&mut is_first),
        _ => true,
    });
    set_partstat(&mut part, status, owner);
    if let Some(note) = note {
        part.replace_property("COMMENT", &[], &escape_text(note));
    }
    part
}

/// Builds the REPLY. No message is sent if the meeting is over or if the server is not the
/// scheduling agent.
fn build_reply(
    meeting: &Meeting<'_>,
    parts: Vec<IcalCst<'_>>,
    owner: CalendarOwner<'_>,
) -> Vec<ItipMessage> {
    let organizer = meeting.items.iter().find_map(|item| item.part.property("ORGANIZER"));
    let attendee = parts.first().and_then(|part| Component(part).property("ATTENDEE"));
    let (Some(to), Some(from)) = (&meeting.organizer, attendee.and_then(email_address)) else {
        return Vec::new();
    };
    if !organizer.is_some_and(is_server_scheduled) || meeting.has_ended(owner.now) {
        return Vec::new();
    }
    let object = build_object(meeting.calendar, ItipMethod::Reply, parts, owner.zones, owner.now);
    let to = vec![to.clone()];
    vec![ItipMessage {
        method: ItipMethod::Reply,
        is_update: true,
        from,
        sent_by: None,
        to,
        object,
    }]
}
