//! iTIP scheduling (RFC 5546, RFC 6638): generates the messages that a change to an event requires,
//! and applies incoming messages.

mod add;
mod address;
pub mod agent;
mod attendee;
mod cancel;
mod comment;
mod counter;
mod ending;
mod forward;
mod meeting;
mod merge;
pub(crate) mod object;
mod organizer;
pub mod outgoing;
pub mod outlook;
mod partstat;
mod personal;
mod proposals;
mod receive;
mod refresh;
mod renew;
mod reply;
mod split;
mod state;
mod status;
pub mod suspension;
pub mod withdrawn;

#[cfg(test)]
mod tests;

pub use address::{with_attendee_address, with_member, with_participant_addresses};
pub use counter::{ProposalAction, ProposalError, original_start, proposal_message};
pub(crate) use ending::end_rules;
pub use forward::{ForwardError, forward_message};
pub use merge::{after_removal, cancel_sequence};
pub use outlook::{is_client_scheduled, with_server_scheduling};
pub use partstat::{ParticipationStatus, with_partstat};
pub use personal::with_privacy_of;
pub(crate) use proposals::recorded_proposals;
pub use proposals::{Proposal, with_declined_proposal};
pub use receive::{IgnoreReason, ReceiveResult, receive, receive_external};
pub use refresh::refresh_attendees;
pub use renew::{RenewedRequest, renew_declined_request};
pub(crate) use split::as_new_meeting;
pub use split::with_forced_invitations;
pub use state::{has_unsent_change, next_stamp, with_last_sent, with_unsent_change};
pub use status::{notified_attendees, with_schedule_status};

use crate::{
    calendar::Calendar,
    calendar_user,
    content_line::{Property, set_parameter},
    time_zone::TimeZones,
};
use meeting::Meeting;

/// The method of an iTIP message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItipMethod {
    /// An invitation or an update.
    Request,
    /// The event is cancelled, or the recipient is removed from it.
    Cancel,
    /// An attendee's participation status.
    Reply,
    /// An attendee proposes another time.
    Counter,
    /// The organizer declines a proposal.
    DeclineCounter,
}

impl ItipMethod {
    /// Returns the value of the METHOD property.
    pub fn name(self) -> &'static str {
        match self {
            Self::Request => "REQUEST",
            Self::Cancel => "CANCEL",
            Self::Reply => "REPLY",
            Self::Counter => "COUNTER",
            Self::DeclineCounter => "DECLINECOUNTER",
        }
    }

    /// Returns whether an attendee, rather than the organizer, sends messages with this method.
    pub fn is_from_attendee(self) -> bool {
        matches!(self, Self::Reply | Self::Counter)
    }
}

/// An iTIP message to be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ItipMessage {
    pub method: ItipMethod,
    /// Whether the recipients already know the event.
    pub is_update: bool,
    /// The address of the organizer, or of the replying attendee.
    pub from: String,
    /// The address of the delegate who acts on behalf of `from`, if any.
    pub sent_by: Option<String>,
    /// The recipient addresses.
    pub to: Vec<String>,
    /// The iCalendar object, including METHOD and time zones.
    pub object: Vec<u8>,
}

impl ItipMessage {
    /// Marks the message as sent by a delegate (SENT-BY, RFC 5545 §3.2.18).
    pub fn with_sent_by(self, delegate: &str) -> Self {
        let Ok(calendar) = Calendar::parse(&self.object) else { return self };
        let mut changed = calendar.editable();
        let name = if self.method.is_from_attendee() { "ATTENDEE" } else { "ORGANIZER" };
        for at in 0..changed.tree.items.len() {
            let part = object::component_at(&mut changed.tree, at);
            // A reply lists only the replying attendee.
            let lines = part.into_iter().flat_map(object::participant_lines);
            for line in lines.filter(|line| Property(line).is(name)) {
                set_parameter(line, "SENT-BY", &format!("mailto:{delegate}"));
            }
        }
        let object = changed.to_bytes();
        Self { sent_by: Some(delegate.to_owned()), object, ..self }
    }
}

/// The scheduling effects of storing an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SchedulingResult {
    /// The data to store in place of the request body, or `None` to store the body unchanged. If
    /// the data is replaced, the client must not be sent an ETag.
    pub replacement: Option<Vec<u8>>,
    /// The messages to send.
    pub messages: Vec<ItipMessage>,
    /// Whether the only change is an attendee's first reply. `Schedule-Tag` then stays the same, so
    /// that a client that has not seen the reply can still save the event. Such a save does not
    /// revert the reply.
    pub only_replies: bool,
}

/// The reason why a change to a scheduling object is not allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SchedulingError {
    /// An attendee tried to change the time of a meeting. The value is the organizer's address.
    #[error("Only the organiser, {0}, can change the time of this event.")]
    AttendeeRescheduled(String),
    #[error("The organiser of an event cannot be changed.")]
    OrganizerChanged,
    /// The change would need too many distinct messages, or messages that are too large in total.
    #[error(
        "The occurrences of this event have more than {} different attendee combinations.",
        organizer::MAX_MESSAGES
    )]
    TooManyMessages,
}

impl SchedulingError {
    /// Returns the name of the failed precondition (RFC 6638 §3.2.4).
    pub fn precondition(&self) -> &'static str {
        match self {
            Self::AttendeeRescheduled(_) | Self::OrganizerChanged => {
                "allowed-attendee-scheduling-object-change"
            }
            Self::TooManyMessages => "allowed-organizer-scheduling-object-change",
        }
    }
}

/// The owner of the calendar, with the time context of the operation.
#[derive(Clone, Copy, Debug)]
pub struct CalendarOwner<'a> {
    /// All of the owner's addresses, including aliases, in lower case.
    pub addresses: &'a [String],
    /// The time zones, with that of the calendar as the default.
    pub zones: &'a TimeZones,
    /// The current time, in seconds since the Unix epoch.
    pub now: i64,
    /// The modification time of the stored object, or another upper bound for the DTSTAMP of earlier messages about it. See [`next_stamp`].
    pub previous_stamp: Option<i64>,
}

impl CalendarOwner<'_> {
    /// Returns the DTSTAMP of the messages that are generated now.
    fn stamp(&self) -> i64 {
        self.previous_stamp
            .map_or(self.now, |previous_stamp| self.now.max(previous_stamp.saturating_add(1)))
    }

    fn has_address(&self, address: Option<&String>) -> bool {
        address.is_some_and(|address| self.addresses.contains(address))
    }
}

/// Computes the scheduling effects of storing `new`, which replaces `old` if there is one.
pub fn on_store(
    old: Option<&Calendar<'_>>,
    new: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> Result<SchedulingResult, SchedulingError> {
    let Some(repaired_old) = old.and_then(|old| outlook::repair(old, owner)) else {
        return schedule_change(old, new, owner);
    };
    // Other clients send the add-in's parameters back as they found them.
    let repaired_new = with_server_scheduling(None, new, owner);
    let mut scheduled = match (Calendar::parse(&repaired_old), Calendar::parse(&repaired_new)) {
        (Ok(old), Ok(new)) => schedule_change(Some(&old), &new, owner)?,
        _ => return schedule_change(old, new, owner),
    };
    scheduled.replacement.get_or_insert(repaired_new);
    Ok(scheduled)
}

fn schedule_change(
    old: Option<&Calendar<'_>>,
    new: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> Result<SchedulingResult, SchedulingError> {
    let last_sent = old.and_then(state::last_sent);
    let owner = CalendarOwner { previous_stamp: owner.previous_stamp.max(last_sent), ..owner };
    let old = old.map(|old| Meeting::new(old, owner.zones));
    let new = Meeting::new(new, owner.zones);
    let before = old.as_ref().and_then(|old| old.organizer.as_ref());
    let after = new.organizer.as_ref();
    let mut scheduled = match (owner.has_address(before), owner.has_address(after)) {
        (false, true) if old.as_ref().is_some_and(|old| attendee::is_invited(old, owner)) => {
            Err(SchedulingError::OrganizerChanged)
        }
        // The attendees of an event that the owner takes over have no invitation from the owner.
        (false, true) if before.is_some() => organizer::on_store(None, &new, owner),
        (true, false) if after.is_some() => Err(SchedulingError::OrganizerChanged),
        (true, _) | (_, true) => organizer::on_store(old.as_ref(), &new, owner),
        _ if after.is_some() => attendee::on_store(old.as_ref(), &new, owner),
        _ => Ok(SchedulingResult::default()),
    }?;
    // Keep the record of the last sent DTSTAMP even if nothing is sent now. The record is a custom
    // property, which the client may have discarded.
    let last_sent = if scheduled.messages.is_empty() { last_sent } else { Some(owner.stamp()) };
    if let Some(stamp) = last_sent.filter(|stamp| *stamp > owner.now) {
        let changed = scheduled.replacement.as_deref().and_then(|text| Calendar::parse(text).ok());
        let recorded = with_last_sent(changed.as_ref().unwrap_or(new.calendar), stamp, owner.now);
        scheduled.replacement = recorded.or(scheduled.replacement);
    }
    Ok(scheduled)
}

/// Computes the scheduling effects of storing `new` as an update from the organizer that the owner's
/// client has applied. Returns `None` if `new` is no such update, because its SEQUENCE is not higher.
///
/// The server cannot apply every message from an external organizer itself, so the caller tries
/// this function when [`on_store`] refuses a change to such a meeting.
pub fn on_client_update(
    old: &Calendar<'_>,
    new: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> Option<SchedulingResult> {
    let (before, after) = (Meeting::new(old, owner.zones), Meeting::new(new, owner.zones));
    let is_newer = |item: &meeting::MeetingItem<'_>| {
        before.governing(item.recurrence_id).is_some_and(|known| item.sequence > known.sequence)
    };
    let is_update = !owner.has_address(before.organizer.as_ref())
        && !owner.has_address(after.organizer.as_ref())
        && after.items.iter().any(is_newer);
    let previous_stamp = owner.previous_stamp.max(state::last_sent(old));
    let owner = CalendarOwner { previous_stamp, ..owner };
    is_update.then(|| on_store(None, new, owner).ok()).flatten()
}

/// Returns the address of the organizer.
pub fn organizer(calendar: &Calendar<'_>) -> Option<String> {
    calendar.items().find_map(calendar_user::organizer)
}

/// Returns the messages to send when the owner removes an object. `send_reply` is false if the
/// client sent `Schedule-Reply: F`.
pub fn on_remove(
    old: &Calendar<'_>,
    owner: CalendarOwner<'_>,
    send_reply: bool,
) -> Result<Vec<ItipMessage>, SchedulingError> {
    let owner =
        CalendarOwner { previous_stamp: owner.previous_stamp.max(state::last_sent(old)), ..owner };
    let repaired = outlook::repair(old, owner);
    let repaired = repaired.as_deref().and_then(|text| Calendar::parse(text).ok());
    let old = Meeting::new(repaired.as_ref().unwrap_or(old), owner.zones);
    match &old.organizer {
        Some(organizer) if owner.addresses.contains(organizer) => organizer::on_remove(&old, owner),
        Some(_) if send_reply => Ok(attendee::on_remove(&old, owner)),
        _ => Ok(Vec::new()),
    }
}

/// Returns the address on whose behalf a message is sent: the attendee for a REPLY or a COUNTER,
/// and the organizer otherwise.
pub fn author(message: &Calendar<'_>) -> Option<String> {
    let is_method = |method: &str| message.root().has_value("METHOD", method);
    let name = if is_method("REPLY") || is_method("COUNTER") { "ATTENDEE" } else { "ORGANIZER" };
    message.items().find_map(|item| calendar_user::email_address(item.property(name)?))
}

/// Returns the recurrence IDs of the instances that a message concerns, or `None` if it concerns
/// the whole event. The recurrence IDs are resolved against `stored`.
pub fn recurrence_ids(
    message: &Calendar<'_>,
    stored: &Calendar<'_>,
    zones: &TimeZones,
) -> Option<Vec<i64>> {
    let meeting = Meeting::resolve(message, Some(stored), zones);
    match meeting.master() {
        Some(_) => None,
        None => Some(meeting.items.iter().filter_map(|item| item.recurrence_id).collect()),
    }
}

/// Returns the recurrence IDs of the overrides that the owner has declined.
pub fn declined_instances(calendar: &Calendar<'_>, owner: CalendarOwner<'_>) -> Vec<i64> {
    let meeting = Meeting::new(calendar, owner.zones);
    let declined = |item: &&meeting::MeetingItem<'_>| {
        item.attendee(owner.addresses)
            .is_some_and(|line| line.has_parameter("PARTSTAT", "DECLINED"))
    };
    meeting.items.iter().filter(declined).filter_map(|item| item.recurrence_id).collect()
}

/// Returns whether the server is the scheduling agent for an ORGANIZER or ATTENDEE property
/// (RFC 6638 §7.1).
fn is_server_scheduled(line: Property<'_>) -> bool {
    !line.has_parameter("SCHEDULE-AGENT", "CLIENT") && !line.has_parameter("SCHEDULE-AGENT", "NONE")
}

/// Returns the sorted, distinct addresses of all organizers and attendees.
pub fn participants(calendar: &Calendar<'_>) -> Vec<String> {
    let organizers = calendar.items().filter_map(|item| item.property("ORGANIZER"));
    let mut all: Vec<String> = organizers.filter_map(calendar_user::email_address).collect();
    all.extend(attendees(calendar));
    all.sort();
    all.dedup();
    all
}

/// Returns the sorted, distinct addresses of all attendees.
pub fn attendees(calendar: &Calendar<'_>) -> Vec<String> {
    let lines = calendar.items().flat_map(|item| item.properties_named("ATTENDEE"));
    let mut addresses: Vec<String> = lines.filter_map(calendar_user::email_address).collect();
    addresses.sort();
    addresses.dedup();
    addresses
}
