//! Attendees who are invited under another address: as a member of a group, or by an alias.

use std::collections::BTreeMap;

use ical::tree::line::IcalLine;

use super::object::{ADDED_MEMBER, attendee_lines, components_mut, participant_lines};
use crate::{
    calendar::Calendar,
    calendar_user::{NEEDS_ACTION, email_address, find_attendee, has_any_address},
    content_line::{Component, Property, set_parameter},
};

/// Lists a member of `group` as an attendee of each component that invites the group but not the
/// member (RFC 5545 §3.2.11). The member then has a participation status of their own.
pub fn with_member(calendar: &Calendar<'_>, member: &str, group: &str) -> Vec<u8> {
    let mut changed = calendar.editable();
    for part in components_mut(&mut changed.tree) {
        let lists = |address: &str| find_attendee(Component(part), &[address.to_owned()]).is_some();
        if lists(group) && !lists(member) {
            let mut line = IcalLine::text("ATTENDEE", format!("mailto:{member}"));
            set_parameter(&mut line, "MEMBER", &format!("mailto:{group}"));
            set_parameter(&mut line, "PARTSTAT", NEEDS_ACTION);
            set_parameter(&mut line, "RSVP", "TRUE");
            set_parameter(&mut line, ADDED_MEMBER, "TRUE");
            part.push_line(line);
        }
    }
    changed.to_bytes()
}

/// Returns a message in which the attendee with one of `addresses` has the address `invited`.
pub fn with_attendee_address(
    message: &Calendar<'_>,
    addresses: &[String],
    invited: &str,
) -> Vec<u8> {
    let mut changed = message.editable();
    for (_, line) in components_mut(&mut changed.tree).flat_map(attendee_lines) {
        if has_any_address(Property(line), addresses) {
            line.value = IcalLine::text("", format!("mailto:{invited}")).value;
        }
    }
    changed.to_bytes()
}

/// Replaces the addresses of organizers and attendees, and of the groups through which attendees
/// are invited. Returns `None` if no participant changes.
pub fn with_participant_addresses(
    calendar: &Calendar<'_>,
    replacement: impl Fn(&str) -> Option<String>,
) -> Option<Vec<u8>> {
    let mut changed = calendar.editable();
    let mut is_changed = false;
    for line in components_mut(&mut changed.tree).flat_map(participant_lines) {
        if let Some(new) = email_address(Property(line)).and_then(|old| replacement(&old)) {
            line.value = IcalLine::text("", format!("mailto:{new}")).value;
            set_parameter(line, "EMAIL", "");
            is_changed = true;
        }
        let group = Property(line).parameter("MEMBER").map(|group| group.to_lowercase());
        if let Some(new) = group.and_then(|old| replacement(old.strip_prefix("mailto:")?)) {
            set_parameter(line, "MEMBER", &format!("mailto:{new}"));
        }
    }
    is_changed.then(|| changed.to_bytes())
}

/// Returns whether the server has added an attendee to record the reply of a member of a group that
/// is among the `listed` attendees.
pub(super) fn is_added_member(line: Property<'_>, listed: &BTreeMap<String, Property<'_>>) -> bool {
    let is_listed = |group: &str| listed.contains_key(group.trim_start_matches("mailto:"));
    line.parameter(ADDED_MEMBER).is_some()
        && line.parameter("MEMBER").is_some_and(|group| is_listed(&group.to_lowercase()))
}
