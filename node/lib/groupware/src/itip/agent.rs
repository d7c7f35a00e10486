//! External senders who act in the organizer's place, such as booking services; see
//! [`receive_external`](super::receive_external).

use super::{meeting::Meeting, receive::is_from_organizer, state};
use crate::{calendar::Calendar, time_zone::TimeZones};

/// Returns whether an external sender may act in the organizer's place.
pub(super) fn is_from_agent(
    meeting: &Meeting<'_>,
    stored: Option<&Meeting<'_>>,
    sender: &str,
) -> bool {
    let organizer_parameter = |meeting: &Meeting<'_>, name: &str| {
        let line = meeting.items.iter().find_map(|item| item.part.property("ORGANIZER"))?;
        Some(line.parameter(name)?.trim().to_lowercase())
    };
    let Some(stored) = stored else {
        // A SENT-BY that did not hold up is a false claim of delegation.
        return meeting.organizer.is_some() && organizer_parameter(meeting, "SENT-BY").is_none();
    };
    let known = [
        stored.organizer.clone(),
        state::sender(stored.calendar),
        organizer_parameter(stored, "EMAIL"),
    ];
    meeting.organizer.is_some() && known.iter().flatten().any(|address| address == sender)
}

/// Returns whether `sender` cannot change `stored` with `message`, and `stored` does not record who
/// sent its invitation. That is the case if a client has added the event.
pub fn is_unrecorded(
    message: &Calendar<'_>,
    stored: &Calendar<'_>,
    sender: &str,
    zones: &TimeZones,
) -> bool {
    let sent = Meeting::new(message, zones);
    let known = Meeting::new(stored, zones);
    state::sender(stored).is_none()
        && !is_from_organizer(&sent, Some(&known), sender)
        && !is_from_agent(&sent, Some(&known), sender)
}

/// Returns `stored` with the record that `sender` may update it, or `None` if it cannot have been
/// made from `invitation`. The caller must know that the invitation is older than the event.
pub fn with_sender_of(
    invitation: &Calendar<'_>,
    stored: &Calendar<'_>,
    sender: &str,
    zones: &TimeZones,
) -> Option<Vec<u8>> {
    let sent = Meeting::resolve(invitation, Some(stored), zones);
    let known = Meeting::new(stored, zones);
    // The user may have applied later updates in a client.
    let has_same_times = sent.items.iter().any(|item| {
        let own = known.counterpart(item.recurrence_id);
        own.is_some_and(|own| own.sequence > item.sequence || !own.is_rescheduled(item))
    });
    let is_source = invitation.root().has_value("METHOD", "REQUEST")
        && invitation.uid() == stored.uid()
        && sent.organizer == known.organizer
        && has_same_times
        && is_from_agent(&sent, None, sender);
    is_source.then(|| {
        let mut changed = stored.editable();
        state::set_sender(&mut changed, Some(sender));
        changed.to_bytes()
    })
}
