//! Proposals of a new time: COUNTER and DECLINECOUNTER (RFC 5546 §3.2.7 and §3.2.8). Neither
//! message changes an event. The organizer accepts a proposal by rescheduling the event.

use ical::tree::cst::{IcalCst, IcalItem};

use super::{
    CalendarOwner, ItipMessage, ItipMethod,
    meeting::Meeting,
    object::{DateTimeFormat, build_object, inherit_participants, minimal_component},
};
use crate::{
    calendar::Calendar,
    calendar_user::{email_address, find_attendee},
    content_line::{Component, EditProperties, Property, escape_text},
    date_time::TimeReader,
    filter::TimeRange,
    time_zone::TimeZones,
};

/// The properties in which Outlook states the time that a proposal would replace.
const ORIGINAL_START: &str = "X-MS-OLK-ORIGINALSTART";
const ORIGINAL_END: &str = "X-MS-OLK-ORIGINALEND";

/// A step in the negotiation of a meeting's time.
#[derive(Clone, Debug)]
pub enum ProposalAction {
    /// The owner, who is an attendee, proposes a time. The comment may be empty.
    Propose { time: TimeRange, comment: String },
    /// The owner, who is the organizer, declines the proposal of the attendee with this address.
    Decline { attendee: String },
}

/// The reason why a [`ProposalAction`] is not allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposalError {
    #[error("The event does not exist or has been cancelled.")]
    NoEvent,
    #[error("Only an attendee of the event can propose a new time.")]
    NotAttendee,
    #[error("Only the organiser can decline a proposal.")]
    NotOrganizer,
    #[error("A new time can be proposed only for a single occurrence of a series.")]
    WholeSeries,
}

/// Builds the message for `action`, which concerns the event or its instance `recurrence_id`.
pub fn proposal_message(
    stored: &Calendar<'_>,
    recurrence_id: Option<i64>,
    action: &ProposalAction,
    owner: CalendarOwner<'_>,
) -> Result<ItipMessage, ProposalError> {
    let meeting = Meeting::new(stored, owner.zones);
    let item = meeting.governing(recurrence_id).or(meeting.items.first());
    let item = item.filter(|item| !item.is_cancelled).ok_or(ProposalError::NoEvent)?;
    let part = match recurrence_id {
        Some(id) => meeting.instance_component(id, owner.zones).ok_or(ProposalError::NoEvent)?,
        None => item.part.to_editable(),
    };
    let part = inherit_participants(part, meeting.master().map(|master| master.part.0));
    let organizer = meeting.organizer.clone().ok_or(ProposalError::NotAttendee)?;
    let attendee = match (action, owner.addresses.contains(&organizer)) {
        (ProposalAction::Propose { .. }, true) => return Err(ProposalError::NotAttendee),
        (ProposalAction::Decline { .. }, false) => return Err(ProposalError::NotOrganizer),
        (ProposalAction::Propose { .. }, false) => owner.addresses,
        (ProposalAction::Decline { attendee }, true) => std::slice::from_ref(attendee),
    };
    let attendee = find_attendee(Component(&part), attendee).and_then(email_address);
    let attendee = attendee.ok_or(ProposalError::NotAttendee)?;
    let mut part = minimal_component(&part, std::slice::from_ref(&attendee), owner.stamp());
    part.remove_property("COMMENT");
    part.set_property("SEQUENCE", &item.sequence.to_string());
    let (method, from, to) = match action {
        ProposalAction::Propose { .. }
            if recurrence_id.is_none() && item.timing.starts.len() > 1 =>
        {
            return Err(ProposalError::WholeSeries);
        }
        ProposalAction::Propose { time, comment } => {
            set_proposed_time(&mut part, *time, &TimeReader::new(stored, owner.zones))?;
            if !comment.trim().is_empty() {
                part.set_property("COMMENT", &escape_text(comment.trim()));
            }
            (ItipMethod::Counter, attendee, organizer)
        }
        ProposalAction::Decline { .. } => (ItipMethod::DeclineCounter, organizer, attendee),
    };
    let object = build_object(stored, method, vec![part], owner.zones, owner.now);
    Ok(ItipMessage { method, is_update: true, from, sent_by: None, to: vec![to], object })
}

/// Writes `time` in the event's own time zone, and keeps the current time as the original one.
fn set_proposed_time(
    part: &mut IcalCst<'_>,
    time: TimeRange,
    reader: &TimeReader<'_>,
) -> Result<(), ProposalError> {
    let format = DateTimeFormat::new(Component(part), reader).ok_or(ProposalError::NoEvent)?;
    for item in &mut part.items {
        let IcalItem::Prop(line) = item else { continue };
        if Property(line).is("DTSTART") {
            line.name = ORIGINAL_START.into();
        } else if Property(line).is("DTEND") {
            line.name = ORIGINAL_END.into();
        }
    }
    part.remove_property("DURATION");
    for (name, instant) in [("DTSTART", time.from), ("DTEND", time.to)] {
        part.push_line(format.line(name, format.local(instant, reader.zones)));
    }
    Ok(())
}

/// Returns the start that a COUNTER proposes to replace, if the message states it.
pub fn original_start(message: &Calendar<'_>, zones: &TimeZones) -> Option<i64> {
    let reader = TimeReader::new(message, zones);
    let start = reader.time(message.items().next()?, ORIGINAL_START)?;
    Some(reader.to_utc(&start))
}
