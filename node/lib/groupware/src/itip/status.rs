//! Reports the delivery of messages in the stored object (RFC 6638 §3.2.9).

use std::collections::{HashMap, HashSet};

use super::{
    ItipMessage,
    object::{SCHEDULE_STATUS, components_mut, participant_lines},
};
use crate::{
    calendar::Calendar,
    calendar_user::email_address,
    content_line::{Property, set_parameter},
};

/// The message was sent, and its delivery is not confirmed.
pub(super) const SENT: &str = "1.1";
/// The address is not that of a calendar user.
const INVALID_USER: &str = "3.7";

/// Returns `new` with a SCHEDULE-STATUS for each recipient of `messages`, or `None` if no change is
/// needed. Other participants keep their status from `old`.
pub fn with_schedule_status(
    old: Option<&Calendar<'_>>,
    new: &Calendar<'_>,
    messages: &[ItipMessage],
    is_unknown: impl Fn(&str) -> bool,
) -> Option<Vec<u8>> {
    let lines = old.into_iter().flat_map(|old| old.items()).flat_map(|item| item.properties());
    let previous: HashMap<String, String> = lines
        .filter_map(|line| Some((line.parameter(SCHEDULE_STATUS)?, line)))
        .filter_map(|(status, line)| Some((email_address(line)?, status.into_owned())))
        .collect();
    let recipients: HashSet<&String> = messages.iter().flat_map(|message| &message.to).collect();
    let sent: HashMap<&String, &str> = recipients
        .into_iter()
        .map(|to| (to, if is_unknown(to) { INVALID_USER } else { SENT }))
        .collect();
    let (mut changed, mut is_changed) = (new.editable(), false);
    for line in components_mut(&mut changed.tree).flat_map(participant_lines) {
        let Some(address) = email_address(Property(line)) else { continue };
        let current = Property(line).parameter(SCHEDULE_STATUS).map(String::from);
        let kept = previous.get(&address).map(String::as_str).filter(|_| current.is_none());
        let status = sent.get(&address).copied().or(kept);
        if let Some(status) = status.filter(|status| current.as_deref() != Some(*status)) {
            set_parameter(line, SCHEDULE_STATUS, status);
            is_changed = true;
        }
    }
    is_changed.then(|| changed.to_bytes())
}

/// Returns the attendees, other than the organizer, who have a SCHEDULE-STATUS. Only the organizer's
/// copy of a meeting has any, because messages do not carry the parameter.
pub fn notified_attendees(calendar: &Calendar<'_>) -> Vec<String> {
    let organizer = super::organizer(calendar);
    let lines = calendar.items().flat_map(|item| item.properties_named("ATTENDEE"));
    lines
        .filter(|line| line.parameter(SCHEDULE_STATUS).is_some())
        .filter_map(email_address)
        .filter(|address| Some(address) != organizer.as_ref())
        .collect()
}
