//! Handles changes by an attendee: sends replies to the organizer, and rejects changes to the time
//! or the organizer.

use ical::tree::cst::IcalCst;

use super::{
    Method, Outgoing, Owner, Refused, Scheduled, is_ours,
    meeting::{Item, Meeting},
    object::{exception, object, part_at, people_lines, recognised},
    receive::{say, stamp},
    state,
};
use crate::lines::{Edit, Property, put_parameter};

pub(super) fn stored(
    old: Option<&Meeting<'_>>,
    new: &Meeting<'_>,
    owner: Owner<'_>,
) -> Result<Scheduled, Refused> {
    let nothing = Scheduled::default();
    let Some(organizer) = new.organizer.clone() else { return Ok(nothing) };
    if let Some(old) = old {
        if old.organizer.as_ref().is_some_and(|before| *before != organizer) {
            return Err(Refused::OtherOrganizer);
        }
        if new.items.iter().any(|item| is_moved(old, item)) {
            return Err(Refused::NotYours(organizer));
        }
    }
    let mut parts = Vec::new();
    for item in &new.items {
        let before =
            old.and_then(|old| old.counterpart(item.id)).and_then(|old| answer(old, owner));
        let now = answer(item, owner);
        if now != before && now.as_deref().is_some_and(|now| now != "NEEDS-ACTION") {
            parts.push(recognised(item.part.0, owner.addresses, owner.stamp()));
        }
    }
    // Removing an instance declines it.
    if let (Some(before), Some(series)) = (old.and_then(Meeting::series), new.series()) {
        let excluded = series.timing.excluded.iter();
        let removed =
            excluded.filter(|id| **id >= owner.now && !before.timing.excluded.contains(id));
        for id in removed.take(MAX_DECLINED) {
            let part = exception(new.calendar, series.part.0, *id, owner.zones);
            parts.extend(part.map(|part| declined(&part, owner)));
        }
    }
    let only_answers = old.is_some_and(|old| is_first_answer(old, new, owner));
    let instead = mend(old, new, owner);
    Ok(Scheduled { instead, messages: reply(new, parts, owner), only_answers })
}

fn is_open(item: &Item<'_>, owner: Owner<'_>) -> bool {
    answer(item, owner).is_some_and(|answer| answer == "NEEDS-ACTION")
}

fn is_first_answer(old: &Meeting<'_>, new: &Meeting<'_>, owner: Owner<'_>) -> bool {
    let own = |meeting: &Meeting<'_>| -> Vec<_> {
        let of = |item: &Item<'_>| {
            let alarms: Vec<_> = item.part.components().map(|alarm| alarm.0.to_bytes()).collect();
            (item.id, alarms, item.part.text("CATEGORIES").map(String::from))
        };
        meeting.items.iter().map(of).collect()
    };
    old.items.iter().all(|item| is_open(item, owner))
        && !new.items.iter().all(|item| is_open(item, owner))
        && new.is_like(old)
        && own(old) == own(new)
}

/// Restores the scheduling state that an attendee's client must not overwrite. Returns `None` if no
/// change is needed.
///
/// The organizer's SEQUENCE and DTSTAMP are kept because some clients advance them on every save,
/// which would make the organizer's next update look stale. A reply that the client has not seen is
/// kept because the organizer has already received it. The EXDATEs that the attendee has added are
/// recorded.
fn mend(old: Option<&Meeting<'_>>, new: &Meeting<'_>, owner: Owner<'_>) -> Option<Vec<u8>> {
    let before = |item: &Item<'_>| Some(old?.counterpart(item.id)?.sequence);
    let raised = |item: &&Item<'_>| before(item).is_some_and(|before| item.sequence > before);
    let unseen = |item: &Item<'_>| {
        let known = old?.counterpart(item.id).filter(|known| known.id == item.id)?;
        answer(known, owner).filter(|_| is_open(item, owner) && !is_open(known, owner))
    };
    let original_stamp = |item: &Item<'_>| {
        let original = stamp(old?.counterpart(item.id)?.part);
        (!original.is_empty() && stamp(item.part) > original).then_some(original)
    };
    let exdates = attendee_exdates(old, new, owner);
    let are_recorded = exdates == state::attendee_exdates(new.calendar, owner.zones);
    let needs_change =
        |item: &Item<'_>| raised(&item) || unseen(item).is_some() || original_stamp(item).is_some();
    if are_recorded && !new.items.iter().any(needs_change) {
        return None;
    }
    let mut changed = new.calendar.editable();
    for item in &new.items {
        if let (Some(part), Some(stamp)) =
            (part_at(&mut changed.tree, item.at), original_stamp(item))
        {
            part.put("DTSTAMP", &stamp);
        }
    }
    for (item, answer) in new.items.iter().filter_map(|item| Some((item, unseen(item)?))) {
        let Some(part) = part_at(&mut changed.tree, item.at) else { continue };
        say(part, &answer, owner);
    }
    for item in new.items.iter().filter(raised) {
        if let (Some(part), Some(before)) = (part_at(&mut changed.tree, item.at), before(item)) {
            part.put("SEQUENCE", &before.to_string());
        }
    }
    let master = new.series().map(|master| master.part);
    state::set_attendee_exdates(&mut changed, master, &exdates, owner.zones);
    Some(changed.to_bytes())
}

/// Returns the EXDATEs of `new` that the attendee has added, now or earlier, in ascending order. Removing an instance that the organizer has
/// cancelled does not count, so that the organizer can reinstate it.
fn attendee_exdates(old: Option<&Meeting<'_>>, new: &Meeting<'_>, owner: Owner<'_>) -> Vec<i64> {
    let (Some(old), Some(master)) = (old, new.series()) else { return Vec::new() };
    let Some(before) = old.series() else { return Vec::new() };
    let recorded = state::attendee_exdates(old.calendar, owner.zones);
    let is_added = |id: &i64| {
        before.timing.excluded.binary_search(id).is_err()
            && !old.exception(*id).is_some_and(|item| item.is_cancelled)
    };
    let excluded = master.timing.excluded.iter().copied();
    let own = excluded.filter(|id| recorded.binary_search(id).is_ok() || is_added(id));
    own.take(state::MAX_EXCLUDED).collect()
}

/// The maximum number of instances that one message declines.
const MAX_DECLINED: usize = 100;

/// Declines a meeting that the attendee removes, unless the attendee never replied or has already
/// declined.
pub(super) fn removed(old: &Meeting<'_>, owner: Owner<'_>) -> Vec<Outgoing> {
    let open = ["NEEDS-ACTION", "DECLINED"];
    let is_promised = |item: &&Item<'_>| {
        !item.is_cancelled && answer(item, owner).is_some_and(|answer| !open.contains(&&*answer))
    };
    let promised = old.items.iter().filter(is_promised);
    // The master component covers all instances.
    let series = old.series().filter(is_promised);
    let parts = match series {
        Some(series) => vec![declined(series.part.0, owner)],
        None => promised.map(|item| declined(item.part.0, owner)).collect(),
    };
    reply(old, parts, owner)
}

/// Returns whether the attendee has changed the time that the organizer set for a component.
fn is_moved(old: &Meeting<'_>, item: &Item<'_>) -> bool {
    match (old.counterpart(item.id), item.id) {
        (Some(series), Some(id)) if series.id.is_none() => item.timing.is_moved(id, &series.timing),
        (Some(before), _) => item.moves(before),
        (None, _) => false,
    }
}

/// Returns the owner's PARTSTAT in upper case, or `None` if the owner is not an attendee.
fn answer(item: &Item<'_>, owner: Owner<'_>) -> Option<String> {
    let line = item.guest(owner.addresses)?;
    let status = line.parameter("PARTSTAT").map(|status| status.trim().to_ascii_uppercase());
    Some(status.filter(|status| !status.is_empty()).unwrap_or_else(|| "NEEDS-ACTION".into()))
}

fn declined<'c>(part: &IcalCst<'c>, owner: Owner<'_>) -> IcalCst<'c> {
    let mut part = recognised(part, owner.addresses, owner.stamp());
    for line in people_lines(&mut part).filter(|line| Property(line).is("ATTENDEE")) {
        put_parameter(line, "PARTSTAT", "DECLINED");
    }
    part
}

/// Builds the REPLY. No message is sent if the meeting is over or if the server is not the
/// scheduling agent.
fn reply(meeting: &Meeting<'_>, parts: Vec<IcalCst<'_>>, owner: Owner<'_>) -> Vec<Outgoing> {
    let organizer = meeting.items.iter().find_map(|item| item.part.first("ORGANIZER"));
    let guest = meeting.items.iter().find_map(|item| item.guest(owner.addresses));
    let (Some(to), Some(from)) = (&meeting.organizer, guest.and_then(crate::people::address))
    else {
        return Vec::new();
    };
    if parts.is_empty() || !organizer.is_some_and(is_ours) || meeting.is_over(owner.now) {
        return Vec::new();
    }
    let object = object(meeting.calendar, Method::Reply, parts, owner.zones, owner.now);
    let to = vec![to.clone()];
    vec![Outgoing { method: Method::Reply, is_update: true, from, by: None, to, object }]
}
