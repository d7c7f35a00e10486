//! Handles changes by an attendee: sends replies to the organizer, and rejects changes to the time
//! or the organizer.

use ical::tree::cst::IcalCst;

use super::{
    CalendarOwner, ItipMessage, ItipMethod, SchedulingError, SchedulingResult, is_server_scheduled,
    meeting::{Meeting, MeetingItem},
    object::{
        build_object, component_at, create_override, minimal_component, participant_lines,
        set_partstat,
    },
    receive::dtstamp,
    state,
};
use crate::content_line::{EditProperties, Property, set_parameter};

pub(super) fn on_store(
    old: Option<&Meeting<'_>>,
    new: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Result<SchedulingResult, SchedulingError> {
    let nothing = SchedulingResult::default();
    let Some(organizer) = new.organizer.clone() else { return Ok(nothing) };
    if let Some(old) = old {
        if old.organizer.as_ref().is_some_and(|before| *before != organizer) {
            return Err(SchedulingError::OrganizerChanged);
        }
        if new.items.iter().any(|item| is_rescheduled(old, item)) {
            return Err(SchedulingError::AttendeeRescheduled(organizer));
        }
    }
    let mut parts = Vec::new();
    for item in &new.items {
        let before = old
            .and_then(|old| old.counterpart(item.recurrence_id))
            .and_then(|old| partstat(old, owner));
        let now = partstat(item, owner);
        if now != before && now.as_deref().is_some_and(|now| now != "NEEDS-ACTION") {
            parts.push(minimal_component(item.part.0, owner.addresses, owner.stamp()));
        }
    }
    // An attendee who removes a future instance (by adding an EXDATE) declines that instance.
    if let (Some(before), Some(series)) = (old.and_then(Meeting::master), new.master()) {
        let excluded = series.timing.excluded.iter();
        let removed =
            excluded.filter(|id| **id >= owner.now && !before.timing.excluded.contains(id));
        for id in removed.take(MAX_DECLINED_INSTANCES) {
            let part = create_override(new.calendar, series.part.0, *id, owner.zones);
            parts.extend(part.map(|part| declined_component(&part, owner)));
        }
    }
    let only_replies = old.is_some_and(|old| is_first_reply(old, new, owner));
    let replacement = reconcile(old, new, owner);
    Ok(SchedulingResult { replacement, messages: build_reply(new, parts, owner), only_replies })
}

fn needs_action(item: &MeetingItem<'_>, owner: CalendarOwner<'_>) -> bool {
    partstat(item, owner).is_some_and(|status| status == "NEEDS-ACTION")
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
    if are_recorded && !new.items.iter().any(needs_change) {
        return None;
    }
    let mut changed = new.calendar.editable();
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
    let (Some(old), Some(master)) = (old, new.master()) else { return Vec::new() };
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

/// The maximum number of instances that one message declines.
const MAX_DECLINED_INSTANCES: usize = 100;

/// Declines a meeting that the attendee removes, unless the attendee never replied or has already
/// declined.
pub(super) fn on_remove(old: &Meeting<'_>, owner: CalendarOwner<'_>) -> Vec<ItipMessage> {
    let uncommitted = ["NEEDS-ACTION", "DECLINED"];
    let is_committed = |item: &&MeetingItem<'_>| {
        !item.is_cancelled
            && partstat(item, owner).is_some_and(|status| !uncommitted.contains(&&*status))
    };
    let committed = old.items.iter().filter(is_committed);
    // Declining the master component declines all instances, so the overrides are then omitted.
    let series = old.master().filter(is_committed);
    let parts = match series {
        Some(series) => vec![declined_component(series.part.0, owner)],
        None => committed.map(|item| declined_component(item.part.0, owner)).collect(),
    };
    build_reply(old, parts, owner)
}

/// Returns whether the attendee has changed the time that the organizer set for a component.
fn is_rescheduled(old: &Meeting<'_>, item: &MeetingItem<'_>) -> bool {
    match (old.counterpart(item.recurrence_id), item.recurrence_id) {
        (Some(series), Some(id)) if series.recurrence_id.is_none() => {
            item.timing.is_rescheduled(id, &series.timing)
        }
        (Some(before), _) => item.is_rescheduled(before),
        (None, _) => false,
    }
}

/// Returns the owner's PARTSTAT in upper case, or `None` if the owner is not an attendee.
fn partstat(item: &MeetingItem<'_>, owner: CalendarOwner<'_>) -> Option<String> {
    let line = item.attendee(owner.addresses)?;
    let status = line.parameter("PARTSTAT").map(|status| status.trim().to_ascii_uppercase());
    Some(status.filter(|status| !status.is_empty()).unwrap_or_else(|| "NEEDS-ACTION".into()))
}

fn declined_component<'c>(part: &IcalCst<'c>, owner: CalendarOwner<'_>) -> IcalCst<'c> {
    let mut part = minimal_component(part, owner.addresses, owner.stamp());
    for line in participant_lines(&mut part).filter(|line| Property(line).is("ATTENDEE")) {
        set_parameter(line, "PARTSTAT", "DECLINED");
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
    let attendee = meeting.items.iter().find_map(|item| item.attendee(owner.addresses));
    let (Some(to), Some(from)) =
        (&meeting.organizer, attendee.and_then(crate::calendar_user::email_address))
    else {
        return Vec::new();
    };
    if parts.is_empty()
        || !organizer.is_some_and(is_server_scheduled)
        || meeting.has_ended(owner.now)
    {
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
