//! Cancels a meeting in its organizer's calendar in a way that can be undone.

use super::{cancel_sequence, object::components_mut};
use crate::{
    calendar::Calendar,
    content_line::{Component, EditProperties},
};

/// The status that a component had before its suspension. A CANCEL does not carry it.
const FORMER_STATUS: &str = "X-POSTHOUSE-FORMER-STATUS";

/// Returns the meeting with all its events cancelled, or `None` if they already are.
pub fn suspend(meeting: &Calendar<'_>) -> Option<Vec<u8>> {
    let takes_place =
        |part: Component<'_>| part.is("VEVENT") && !part.has_value("STATUS", "CANCELLED");
    meeting.items().find(|item| takes_place(*item))?;
    let mut changed = meeting.editable();
    for event in components_mut(&mut changed.tree).filter(|part| takes_place(Component(part))) {
        let is_tentative = Component(event).has_value("STATUS", "TENTATIVE");
        event.set_property(FORMER_STATUS, if is_tentative { "TENTATIVE" } else { "CONFIRMED" });
        event.set_property("STATUS", "CANCELLED");
    }
    Some(changed.to_bytes())
}

/// Undoes [`suspend`], with a SEQUENCE that outranks the cancellation. Returns `None` if the meeting
/// is not suspended.
pub fn resume(meeting: &Calendar<'_>) -> Option<Vec<u8>> {
    let is_suspended = |part: Component<'_>| part.property(FORMER_STATUS).is_some();
    meeting.items().find(|item| is_suspended(*item))?;
    let sequence = cancel_sequence(meeting).saturating_add(1).to_string();
    let mut changed = meeting.editable();
    for event in components_mut(&mut changed.tree).filter(|part| is_suspended(Component(part))) {
        let was_tentative = Component(event).has_value(FORMER_STATUS, "TENTATIVE");
        event.set_property("STATUS", if was_tentative { "TENTATIVE" } else { "CONFIRMED" });
        event.set_property("SEQUENCE", &sequence);
        event.remove_property(FORMER_STATUS);
    }
    Some(changed.to_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resuming_restores_only_what_was_suspended() {
        for (status, expected) in [
            ("", Some("CONFIRMED")),
            ("STATUS:TENTATIVE\r\n", Some("TENTATIVE")),
            ("STATUS:CANCELLED\r\n", None),
        ] {
            let text = format!(
                "BEGIN:VCALENDAR\r\nBEGIN:VEVENT\r\nUID:1\r\nSEQUENCE:3\r\n{status}END:VEVENT\r\n\
                 END:VCALENDAR\r\n"
            );
            let original = Calendar::parse(text.as_bytes()).unwrap();
            assert_eq!(resume(&original), None);
            let suspended = suspend(&original);
            assert_eq!(suspended.is_some(), expected.is_some(), "{status}");
            let Some((suspended, expected)) = suspended.zip(expected) else { continue };
            let suspended = Calendar::parse(&suspended).unwrap();
            assert_eq!(suspend(&suspended), None);
            let resumed = resume(&suspended).unwrap();
            let resumed = Calendar::parse(&resumed).unwrap();
            let event = resumed.items().next().unwrap();
            assert!(event.has_value("STATUS", expected) && event.integer("SEQUENCE") > 4);
            assert_eq!(resume(&resumed), None);
        }
    }
}
