//! Relates the copy that Outlook makes of an invitation to the stored meeting.

use crate::{
    calendar::Calendar,
    content_line::{Component, EditProperties, escape_text},
    itip::{meeting::Meeting, object::components_mut},
    time_zone::TimeZones,
};

/// Returns an object with another UID in all its components.
pub fn with_uid(calendar: &Calendar<'_>, uid: &str) -> Vec<u8> {
    let mut changed = calendar.editable();
    for part in components_mut(&mut changed.tree) {
        if Component(part).property("UID").is_some() {
            part.set_property("UID", &escape_text(uid));
        }
    }
    changed.to_bytes()
}

/// Returns whether two meetings have the same organizer, subject and start, whatever their UIDs.
pub fn is_same_meeting(one: &Calendar<'_>, other: &Calendar<'_>, zones: &TimeZones) -> bool {
    let key = |calendar: &Calendar<'_>| {
        let meeting = Meeting::new(calendar, zones);
        let master = meeting.master()?;
        let subject = master.part.text("SUMMARY").unwrap_or_default().trim().to_owned();
        Some((meeting.organizer.clone()?, subject, master.timing.start?))
    };
    key(one).is_some_and(|one| Some(one) == key(other))
}
