//! Reads the properties that a client writes as a patch of the item model.

use posthouse_ews_types::{calendar, times::RequestZones};
use posthouse_exchange::appointment::{Appointment, AppointmentPatch};

use crate::{edit::Edit, error::Result, messages::compose::parse_attachment, xml::Element};

#[rustfmt::skip]
pub(super) const STORED: &[&str] = &[
    "MimeContent", "ItemClass", "Subject", "Sensitivity", "Body", "Categories", "ReminderIsSet",
    "ReminderMinutesBeforeStart", "UID", "Start", "End", "IsAllDayEvent", "LegacyFreeBusyStatus",
    "Location", "EnhancedLocation", "IsResponseRequested", "Organizer", "RequiredAttendees",
    "OptionalAttendees", "Resources", "Recurrence", "MeetingTimeZone", "StartTimeZone",
    "EndTimeZone", "Attachments", "Importance", "ReminderNextTime", "IsOnlineMeeting",
    "ConferenceType", "MeetingWorkspaceUrl", "NetShowUrl",
];

/// Returns the patch for an item, or for a new one if `old` is `None`.
pub(super) fn patch(
    edit: &Edit<'_>,
    zones: &RequestZones,
    old: Option<&Appointment>,
    now: i64,
) -> Result<AppointmentPatch> {
    let mut patch = calendar::patch(edit, zones, old, now)?;
    let files = edit.value("Attachments").into_iter().flat_map(Element::children);
    patch.details.attachments.added = files.map(parse_attachment).collect::<Result<_>>()?;
    Ok(patch)
}
