//! Reconciles the iTIP messages that a client mails itself with its user's copy of the meeting.
//!
//! Such a client does not know the SEQUENCE that the server has stored, and recipients ignore a
//! message whose SEQUENCE is too low (RFC 5546 §2.1.5). The client may store its change before or
//! after it sends the message.

mod exceptions;

use super::{
    CalendarOwner, ParticipationStatus,
    meeting::{Meeting, MeetingItem},
    object::{FORCE_SEND, component_at, components_mut, participant_lines},
    personal::{keep_stricter_class, remove_personal},
    receive::dtstamp,
    state, with_partstat,
};
use crate::{
    attachment,
    calendar::Calendar,
    content_line::{EditProperties, Property, escape_text, set_parameter},
    date_time::format_utc,
    global_object_id::unwrap_uid,
};

/// The maximum number of instances whose replies are recorded. Each rewrites the object.
const MAX_RECORDED_INSTANCES: usize = 100;
/// Marks an attendee's copy with a response for which the server has sent no reply.
const UNSENT_REPLY: &str = "X-POSTHOUSE-UNSENT-REPLY";

/// What is known about the meeting that a message concerns.
#[derive(Clone, Copy)]
pub enum SendersCopy<'a> {
    Stored(&'a Calendar<'a>),
    /// The meeting has been removed. The value is its [`cancel_sequence`](super::cancel_sequence).
    Removed(i64),
    Unknown,
}

fn has_method(message: &Calendar<'_>, method: &str) -> bool {
    message.root().has_value("METHOD", method)
}

/// Returns the message as it must be sent, or `None` if it is correct.
pub fn correct(
    message: &Calendar<'_>,
    copy: SendersCopy<'_>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    if !owner.has_address(super::author(message).as_ref()) {
        return None;
    }
    let stored = if let SendersCopy::Stored(stored) = copy { Some(stored) } else { None };
    let organised = stored.filter(|stored| owner.has_address(super::organizer(stored).as_ref()));
    let unchanged = message.editable().to_bytes();
    let completed = (organised.filter(|_| has_method(message, "REQUEST")))
        .and_then(|stored| exceptions::complete(message, stored, owner));
    let completed = completed.as_deref().and_then(|text| Calendar::parse(text).ok());
    let message = completed.as_ref().unwrap_or(message);
    let meeting = Meeting::resolve(message, stored, owner.zones);
    let known = stored.map(|stored| Meeting::resolve(stored, Some(message), owner.zones));
    let sent_uid = message.uid()?;
    let uid = unwrap_uid(&sent_uid);
    let last_stamp = stored.and_then(state::last_sent).max(owner.previous_stamp).map(format_utc);
    let mut changed = message.editable();
    for item in &meeting.items {
        let part = component_at(&mut changed.tree, item.index)?;
        if uid != sent_uid {
            part.set_property("UID", &escape_text(&uid));
        }
        remove_personal(part);
        // Android calls every meeting public.
        let governing = known.as_ref().and_then(|known| known.governing(item.recurrence_id));
        if let Some(governing) = governing.filter(|_| organised.is_some()) {
            keep_stricter_class(part, governing.part);
        }
        let minimum = match copy {
            SendersCopy::Removed(sequence) => has_method(message, "CANCEL").then_some(sequence),
            _ => known.as_ref().and_then(|known| minimum_sequence(message, item, known, owner)),
        };
        let Some(minimum) = minimum else { continue };
        if item.sequence < minimum {
            part.set_property("SEQUENCE", &minimum.to_string());
        }
        if Some(dtstamp(item.part)) < last_stamp {
            part.set_property("DTSTAMP", &format_utc(state::next_stamp(stored, owner)));
        }
    }
    let text = stored.and_then(|stored| with_files(&changed, stored, owner));
    Some(text.unwrap_or_else(|| changed.to_bytes())).filter(|text| *text != unchanged)
}

/// Returns the lowest SEQUENCE for a component of a message, or `None` if the component does not
/// describe the stored meeting.
fn minimum_sequence(
    message: &Calendar<'_>,
    item: &MeetingItem<'_>,
    stored: &Meeting<'_>,
    owner: CalendarOwner<'_>,
) -> Option<i64> {
    let known = stored.governing(item.recurrence_id)?;
    let is_organizer = owner.has_address(stored.organizer.as_ref());
    // The stored SEQUENCE increases only when the client stores its change.
    let is_pending = if is_organizer && has_method(message, "REQUEST") {
        !has_stored_start(item, stored)
    } else if is_organizer && has_method(message, "CANCEL") {
        let invited = stored.attendees_of(known);
        let mut cancelled = item.attendees();
        cancelled.retain(|address, _| !owner.addresses.contains(address));
        cancelled.is_empty() || cancelled.keys().any(|address| invited.contains_key(address))
    } else if !is_organizer && has_method(message, "REPLY") && has_stored_start(item, stored) {
        false
    } else {
        return None;
    };
    Some(known.sequence.saturating_add(i64::from(is_pending)))
}

/// Returns whether a component of a message states no other start than the stored one.
fn has_stored_start(item: &MeetingItem<'_>, stored: &Meeting<'_>) -> bool {
    let expected = match item.recurrence_id {
        Some(id) if stored.find_override(id).is_none() => Some(stored.start_of(id)),
        id => stored.counterpart(id).and_then(|known| known.timing.start).map(|(at, _)| at),
    };
    item.timing.start.is_none_or(|(at, _)| Some(at) == expected)
}

/// Returns a REQUEST with the files of the stored meeting, unless it has files of its own.
fn with_files(
    message: &Calendar<'_>,
    stored: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    let lacks_files = has_method(message, "REQUEST")
        && owner.has_address(super::organizer(stored).as_ref())
        && message.items().all(|item| item.property("ATTACH").is_none());
    lacks_files.then(|| attachment::restore(message, stored, owner.zones).ok().flatten())?
}

/// Returns the attendee's copy with the responses in a REPLY, or `None` if it has them. A reply to
/// an earlier time does not count, as it does not for the organizer.
pub fn record_reply(
    reply: &Calendar<'_>,
    stored: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    if !has_method(reply, "REPLY") || owner.has_address(Some(&super::organizer(stored)?)) {
        return None;
    }
    let meeting = Meeting::resolve(reply, Some(stored), owner.zones);
    let mut items: Vec<_> = meeting.items.iter().take(MAX_RECORDED_INSTANCES).collect();
    // A response to the series replaces those to its instances, so it comes first.
    items.sort_by_key(|item| item.recurrence_id);
    items.into_iter().fold(None, |changed: Option<Vec<u8>>, item| {
        let current = changed.as_deref().and_then(|text| Calendar::parse(text).ok());
        with_response(current.as_ref().unwrap_or(stored), item, owner).or_else(|| changed.clone())
    })
}

fn with_response(
    stored: &Calendar<'_>,
    reply: &MeetingItem<'_>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    let meeting = Meeting::new(stored, owner.zones);
    let id = reply.recurrence_id;
    let known = meeting.governing(id).filter(|known| !known.is_cancelled)?;
    let partstat = reply.partstat(owner.addresses)?;
    let status = match partstat.as_str() {
        "ACCEPTED" => ParticipationStatus::Accepted,
        "TENTATIVE" => ParticipationStatus::Tentative,
        "DECLINED" => ParticipationStatus::Declined,
        _ => return None,
    };
    let exists = id.is_none_or(|id| meeting.find_override(id).is_some() || meeting.generates(id));
    let is_new = known.partstat(owner.addresses) != Some(partstat);
    (exists && is_new && has_stored_start(reply, &meeting))
        .then(|| with_partstat(stored, owner, status, id))?
}

/// Returns the organizer's copy with the SEQUENCE of a REQUEST, or `None` if its own is not lower.
pub fn record_sequence(
    request: &Calendar<'_>,
    stored: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> Option<Vec<u8>> {
    if !has_method(request, "REQUEST") || !owner.has_address(super::organizer(stored).as_ref()) {
        return None;
    }
    let meeting = Meeting::resolve(stored, Some(request), owner.zones);
    let mut changed = stored.editable();
    let mut is_changed = false;
    for item in &Meeting::resolve(request, Some(stored), owner.zones).items {
        // A new override inherits the SEQUENCE of the master component.
        if let Some(known) = meeting.counterpart(item.recurrence_id)
            && known.sequence < item.sequence
        {
            let part = component_at(&mut changed.tree, known.index)?;
            part.set_property("SEQUENCE", &item.sequence.to_string());
            is_changed = true;
        }
    }
    is_changed.then(|| changed.to_bytes())
}

/// Returns an attendee's copy with a record that the server has sent no reply for its response.
pub fn with_unsent_reply(copy: &Calendar<'_>) -> Vec<u8> {
    let mut changed = copy.editable();
    changed.tree.set_property(UNSENT_REPLY, "TRUE");
    changed.to_bytes()
}

/// Returns a copy that is marked by [`with_unsent_reply`] in the form that makes the server send
/// the reply, even if the response is the same. Returns `None` for any other copy.
pub fn with_overdue_reply(copy: &Calendar<'_>) -> Option<Vec<u8>> {
    copy.root().property(UNSENT_REPLY)?;
    let mut changed = copy.editable();
    changed.tree.remove_property(UNSENT_REPLY);
    for line in components_mut(&mut changed.tree).flat_map(participant_lines) {
        if Property(line).is("ORGANIZER") {
            set_parameter(line, FORCE_SEND, "REPLY");
        }
    }
    Some(changed.to_bytes())
}
