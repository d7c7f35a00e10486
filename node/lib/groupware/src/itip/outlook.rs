//! Scheduling with Outlook for Windows and its add-in CalDav Synchronizer.
//!
//! In RFC 6638 §7.1, `SCHEDULE-AGENT=CLIENT` takes a participant out of the server's scheduling
//! until it is removed. The add-in sets it on every save, and means only that Outlook has sent the
//! messages for this change.

mod identity;
mod mailed_update;
mod rooms;
mod unmapped;

use std::collections::HashSet;

pub use identity::{is_same_meeting, with_uid};
pub use mailed_update::with_mailed_update;
pub use rooms::{added_rooms, with_room_replies};
pub use unmapped::with_unmapped;

use super::{
    CalendarOwner,
    object::{SCHEDULE_STATUS, components_mut, participant_lines},
    status::SENT,
};
use crate::{
    calendar::Calendar,
    calendar_user::{email_address, find_attendee},
    content_line::{Property, set_parameter},
};

const SCHEDULE_AGENT: &str = "SCHEDULE-AGENT";
/// The start of the PRODID that the add-in's iCalendar library writes.
const PRODID_PREFIX: &str = "-//ddaysoftware.com//";
/// The start of the PRODID in the messages that Outlook itself composes.
const OUTLOOK_PRODID_PREFIX: &str = "-//Microsoft Corporation//Outlook";

/// Returns whether Outlook has composed an iTIP message.
pub fn is_from_outlook(message: &Calendar<'_>) -> bool {
    message.root().text("PRODID").is_some_and(|id| id.starts_with(OUTLOOK_PRODID_PREFIX))
}

/// Returns whether the attendee with these addresses declines a whole meeting.
pub fn is_declined(meeting: &Calendar<'_>, addresses: &[String]) -> bool {
    let master = meeting.items().find(|item| item.property("RECURRENCE-ID").is_none());
    let own = master.and_then(|master| find_attendee(master, addresses));
    own.is_some_and(|line| line.has_parameter("PARTSTAT", "DECLINED"))
}

/// Returns whether the ORGANIZER has `SCHEDULE-AGENT=CLIENT`. The add-in sets it there in the
/// copies of the organizer and of the attendees.
pub fn is_client_scheduled(calendar: &Calendar<'_>) -> bool {
    let mut organizers = calendar.items().filter_map(|item| item.property("ORGANIZER"));
    organizers.any(|line| line.has_parameter(SCHEDULE_AGENT, "CLIENT"))
}

/// Returns `new` without `SCHEDULE-AGENT=CLIENT`. A participant who has `NONE` in `old` keeps that
/// value, which the add-in overwrites.
pub fn with_server_scheduling(
    old: Option<&Calendar<'_>>,
    new: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> Vec<u8> {
    let old_lines = old.into_iter().flat_map(|old| old.items()).flat_map(|item| item.properties());
    let unscheduled: HashSet<String> = old_lines
        .filter(|line| line.has_parameter(SCHEDULE_AGENT, "NONE"))
        .filter_map(email_address)
        .collect();
    let is_organizer = owner.has_address(super::organizer(new).as_ref());
    let mut changed = new.editable();
    for line in components_mut(&mut changed.tree).flat_map(participant_lines) {
        let address = email_address(Property(line));
        if address.as_ref().is_some_and(|address| unscheduled.contains(address)) {
            set_parameter(line, SCHEDULE_AGENT, "NONE");
        } else if Property(line).has_parameter(SCHEDULE_AGENT, "CLIENT") {
            set_parameter(line, SCHEDULE_AGENT, "");
            // Without a status, EWS clients would show the meeting as not yet sent.
            let is_invited = is_organizer && !owner.has_address(address.as_ref());
            if is_invited && Property(line).parameter(SCHEDULE_STATUS).is_none() {
                set_parameter(line, SCHEDULE_STATUS, SENT);
            }
        }
    }
    changed.to_bytes()
}

/// Returns a stored meeting without the add-in's parameters, or `None` if it has none. Such a
/// meeting was imported, or was saved through a node that runs an earlier release.
pub(super) fn repair(stored: &Calendar<'_>, owner: CalendarOwner<'_>) -> Option<Vec<u8>> {
    let is_from_add_in = stored.root().text("PRODID")?.starts_with(PRODID_PREFIX);
    (is_from_add_in && is_client_scheduled(stored))
        .then(|| with_server_scheduling(None, stored, owner))
}
