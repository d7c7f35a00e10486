//! The attendees whom an organizer's client has removed without a message, and who are to receive
//! their cancellation with the next messages about the meeting.

use std::collections::{BTreeSet, HashSet};

use ical::tree::line::IcalLine;

use super::{
    CalendarOwner, ItipMessage, SchedulingError, attendees, notified_attendees,
    object::components_mut, on_remove,
};
use crate::{
    MAX_ATTENDEES,
    calendar::Calendar,
    calendar_user::email_address,
    content_line::{Component, EditProperties},
};

/// A property of the VCALENDAR component, so that no message carries it.
const WITHDRAWN: &str = "X-POSTHOUSE-WITHDRAWN-ATTENDEE";

fn marked(meeting: &Calendar<'_>) -> BTreeSet<String> {
    let lines = meeting.root().properties_named(WITHDRAWN);
    lines.filter_map(email_address).take(MAX_ATTENDEES).collect()
}

fn without_attendees_of(mut all: BTreeSet<String>, meeting: &Calendar<'_>) -> BTreeSet<String> {
    let present: HashSet<String> = attendees(meeting).into_iter().collect();
    all.retain(|address| !present.contains(address));
    all
}

/// Returns `new` with a record of the invited attendees of `old` that it lacks.
pub fn record(old: &Calendar<'_>, new: &Calendar<'_>) -> Vec<u8> {
    let mut invited = marked(old);
    invited.extend(notified_attendees(old));
    let mut changed = new.editable();
    changed.tree.remove_property(WITHDRAWN);
    for address in without_attendees_of(invited, new) {
        changed.tree.push_line(IcalLine::text(WITHDRAWN, format!("mailto:{address}")));
    }
    changed.to_bytes()
}

/// Returns a meeting without the record, or `None` if it has none.
pub fn cleared(meeting: &Calendar<'_>) -> Option<Vec<u8>> {
    meeting.root().property(WITHDRAWN)?;
    let mut changed = meeting.editable();
    changed.tree.remove_property(WITHDRAWN);
    Some(changed.to_bytes())
}

/// Returns the cancellations for the recorded attendees of `old`, unless `new` lists them again.
pub fn cancellations(
    old: &Calendar<'_>,
    new: Option<&Calendar<'_>>,
    owner: CalendarOwner<'_>,
) -> Result<Vec<ItipMessage>, SchedulingError> {
    let withdrawn = without_attendees_of(marked(old), new.unwrap_or(old));
    if withdrawn.is_empty() {
        return Ok(Vec::new());
    }
    let mut meeting = old.editable();
    // Cancelling the series cancels all its instances, so one component is enough.
    let has_series = old.items().any(|item| item.property("RECURRENCE-ID").is_none());
    let mut is_listed = false;
    for event in components_mut(&mut meeting.tree).filter(|part| Component(part).is("VEVENT")) {
        event.remove_property("ATTENDEE");
        if is_listed || has_series && Component(event).property("RECURRENCE-ID").is_some() {
            continue;
        }
        is_listed = true;
        for address in &withdrawn {
            event.push_line(IcalLine::text("ATTENDEE", format!("mailto:{address}")));
        }
    }
    on_remove(&meeting, owner, false)
}
