//! Meeting messages: iTIP requests, cancellations and replies as Exchange presents them, the
//! identifier that links them to a meeting, and the response to an invitation.

use jiff::civil::Date;
pub use posthouse_groupware::global_object_id::{uid_of, unwrap_uid};
use posthouse_groupware::{
    Calendar,
    itip::{self, CalendarOwner, ParticipationStatus, ReceiveResult},
};

use crate::{
    appointment::{Appointment, AppointmentError, BusyStatus, Context, Event, Response, Role},
    merge::{clean, text},
};

/// The highest number of separate occurrences that one response covers. Each rewrites the object.
const MAX_ANSWERED_OCCURRENCES: usize = 100;

/// Returns the GlobalObjectId of a meeting, or of its occurrence that originally falls on a date.
pub fn global_object_id(uid: &str, occurrence: Option<Date>) -> Vec<u8> {
    let date = occurrence.map(|date| {
        let [high, low] = date.year().to_be_bytes();
        [high, low, date.month().unsigned_abs(), date.day().unsigned_abs()]
    });
    posthouse_groupware::global_object_id::from_uid(uid, date.unwrap_or_default())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    Invitation,
    /// A request for a meeting that has been rescheduled since the first invitation.
    Update,
    Cancellation,
    Response(ParticipationStatus),
}

/// An iTIP message about an event.
#[derive(Clone, Debug)]
pub struct MeetingMessage {
    pub kind: MessageKind,
    /// The meeting, with the busy status that applies after acceptance.
    pub appointment: Appointment,
    /// Whether the message states the times, which a cancellation or a response need not do.
    pub has_times: bool,
    /// The original start if the message concerns a single occurrence.
    pub occurrence: Option<i64>,
}

impl MeetingMessage {
    /// Returns `None` if `content` is not a request, a cancellation or a response for an event.
    pub fn read(content: &[u8], context: Context<'_>) -> Option<Self> {
        let calendar = Calendar::parse(content).ok()?;
        // The recipient's pending response must not count towards the busy status.
        let event = Event::new(&calendar, Context { owner_addresses: &[], ..context }).ok()?;
        let (mut appointment, item) = (event.appointment(), event.entry.base_component());
        let kind = match calendar.root().text("METHOD")?.trim().to_ascii_uppercase().as_str() {
            "REQUEST" if !event.has_start() => return None,
            "REQUEST" if item.text("SEQUENCE").is_none_or(|n| n.trim() == "0") => {
                MessageKind::Invitation
            }
            "REQUEST" => MessageKind::Update,
            "CANCEL" => MessageKind::Cancellation,
            "REPLY" => {
                MessageKind::Response(match appointment.details.attendees.first()?.response {
                    Response::Accepted => ParticipationStatus::Accepted,
                    Response::Tentative => ParticipationStatus::Tentative,
                    Response::Declined => ParticipationStatus::Declined,
                    Response::NotResponded => return None,
                })
            }
            _ => return None,
        };
        let intended = [
            ("FREE", BusyStatus::Free),
            ("BUSY", BusyStatus::Busy),
            ("OOF", BusyStatus::OutOfOffice),
        ];
        let intended = intended
            .iter()
            .find(|(name, _)| item.has_value("X-MICROSOFT-CDO-INTENDEDSTATUS", name));
        appointment.details.busy_status =
            intended.map_or(appointment.details.busy_status, |(_, status)| *status);
        let (has_times, occurrence) = (event.has_start(), event.own_original_start());
        (!appointment.uid.is_empty()).then_some(Self { kind, appointment, has_times, occurrence })
    }
}

fn owner(context: Context<'_>) -> CalendarOwner<'_> {
    let Context { zones, now, owner_addresses: addresses, .. } = context;
    CalendarOwner { addresses, zones, now, previous_stamp: None }
}

/// Returns the owner's copy of a meeting with a response to all of it, or to the occurrence with
/// this original start.
pub fn respond(
    stored: &[u8],
    response: ParticipationStatus,
    occurrence: Option<i64>,
    context: Context<'_>,
) -> Result<Vec<u8>, AppointmentError> {
    let calendar = Calendar::parse(stored)?;
    let event = Event::new(&calendar, context)?;
    if event.role() != Role::Attendee
        || event.entry.base_component().has_value("STATUS", "CANCELLED")
    {
        return Err(AppointmentError::NotInvited);
    }
    let recurrence_id = occurrence.filter(|_| event.entry.is_recurring()).map(|start| {
        let found =
            event.entry.instance(event.key(start)).ok_or(AppointmentError::NoSuchOccurrence);
        found.map(|one| one.instance.recurrence_id)
    });
    itip::with_partstat(&calendar, owner(context), response, recurrence_id.transpose()?)
        .ok_or(AppointmentError::NoSuchOccurrence)
}

/// Returns the owner's copy of a meeting with a response to an invitation.
///
/// The invitation becomes that copy if there is none. It never changes an existing one: delivery
/// has already applied it if its sender was authenticated.
pub fn respond_to_invitation(
    invitation: &[u8],
    stored: Option<&[u8]>,
    response: ParticipationStatus,
    context: Context<'_>,
) -> Result<Vec<u8>, AppointmentError> {
    let message = Calendar::parse(invitation)?;
    let organizer =
        itip::organizer(&message).filter(|_| message.root().has_value("METHOD", "REQUEST"));
    let organizer = organizer.ok_or(AppointmentError::NotInvited)?;
    let Some(stored) = stored else {
        return match itip::receive(&message, None, &organizer, owner(context)) {
            ReceiveResult::Store { object, .. } => respond(&object, response, None, context),
            ReceiveResult::Ignored(_) => Err(AppointmentError::NotInvited),
        };
    };
    let calendar = Calendar::parse(stored)?;
    if itip::organizer(&calendar) != Some(organizer) {
        return Err(AppointmentError::NotInvited);
    }
    let Some(ids) = itip::recurrence_ids(&message, &calendar, context.zones) else {
        return respond(stored, response, None, context);
    };
    let event = Event::new(&calendar, context)?;
    if ids.len() > MAX_ANSWERED_OCCURRENCES {
        return Err(AppointmentError::TooManyExceptions);
    }
    ids.into_iter().try_fold(stored.to_vec(), |content, id| {
        respond(&content, response, Some(event.original_start(event.entry.to_key(id))), context)
    })
}

/// Returns the owner's copy of a meeting with a note for the organizer, which the calendar service
/// moves into the reply.
pub fn with_comment(
    stored: &[u8],
    comment: &str,
    occurrence: Option<i64>,
    context: Context<'_>,
) -> Result<Vec<u8>, AppointmentError> {
    let calendar = Calendar::parse(stored)?;
    let event = Event::new(&calendar, context)?;
    let entry = &event.entry;
    let instance = occurrence.and_then(|start| entry.instance(event.key(start)));
    let mut record = instance.map_or_else(|| entry.to_json(), |one| entry.instance_to_json(one));
    for one in record["participants"].as_object_mut().into_iter().flat_map(|all| all.values_mut()) {
        if context.is_owner(text(&one["calendarAddress"]).trim_start_matches("mailto:")) {
            one["participationComment"] = clean(comment).into();
        }
    }
    Ok(match instance {
        Some(instance) => entry.update_instance(instance, &record, context.now)?,
        None => entry.update(&record, context.now)?,
    })
}

/// Returns a meeting for which the calendar service invites all attendees, even if nothing has
/// changed for them (RFC 6638 §7.2).
pub fn with_forced_invitations(stored: &[u8]) -> Vec<u8> {
    let (mut changed, mut is_in_alarm) = (Vec::new(), false);
    for line in stored.split_inclusive(|byte| *byte == b'\n') {
        is_in_alarm =
            line.starts_with(b"BEGIN:VALARM") || is_in_alarm && !line.starts_with(b"END:VALARM");
        match line.strip_prefix(b"ATTENDEE").filter(|_| !is_in_alarm) {
            Some(rest) => {
                changed.extend(b"ATTENDEE;SCHEDULE-FORCE-SEND=REQUEST".iter().chain(rest))
            }
            None => changed.extend(line),
        }
    }
    changed
}

#[cfg(test)]
mod tests;
