//! Completes a mailed update of a series. Android sends only the master component, which makes the
//! recipients discard the moved and the cancelled instances.

use crate::{
    calendar::Calendar,
    date_time::parse_date_time,
    itip::{
        CalendarOwner,
        meeting::{Meeting, MeetingItem},
        object::{
            add_exdates, component_at, inherit_participants, push_override, request_component,
        },
    },
    time_zone::ZoneTransfer,
};

/// Returns a REQUEST with the exceptions of the stored series, or `None` if it needs none. A message
/// that states an exception is complete, and one that changes the times ends all exceptions.
pub(super) fn complete(
    request: &Calendar<'_>,
    stored: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    let sent = Meeting::new(request, owner.zones);
    let known = Meeting::new(stored, owner.zones);
    let ([master], Some(series)) = (&sent.items[..], known.master()) else { return None };
    let has_exceptions = known.items.len() > 1 || !series.timing.excluded.is_empty();
    if !has_exceptions
        || master.recurrence_id.is_some()
        || !master.timing.excluded.is_empty()
        || master.is_rescheduled(series)
    {
        return None;
    }
    let stamp = master.part.text("DTSTAMP").and_then(|text| parse_date_time(&text));
    let stamp = stamp.map_or(owner.now, |(at, ..)| at);
    let mut changed = request.editable();
    let excluded = series.timing.excluded.iter().copied();
    add_exdates(request, component_at(&mut changed.tree, master.index)?, excluded, owner.zones);
    // All recipients get the same message, which must not disclose an instance to those it excludes.
    let invited = series.attendees();
    let is_for_all = |item: &&MeetingItem<'_>| {
        let own = known.attendees_of(item);
        invited.keys().all(|address| own.contains_key(address) || owner.addresses.contains(address))
    };
    let transfer = ZoneTransfer::new(stored, request, owner.zones);
    for item in known.items.iter().filter(|item| item.recurrence_id.is_some()).filter(is_for_all) {
        let mut part = inherit_participants(item.part.to_editable(), Some(series.part.0));
        transfer.rename(&mut part);
        push_override(&mut changed, request_component(&part, stamp).into_static());
    }
    transfer.define(&mut changed);
    owner.zones.add_missing_vtimezones(&mut changed.tree, owner.now);
    Some(changed.to_bytes())
}
