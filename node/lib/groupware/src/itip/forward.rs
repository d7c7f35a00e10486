//! An attendee forwards an invitation to other people (RFC 5546 §3.2.2.6). No calendar changes: the
//! recipients reply to the organizer, who decides whether to add them.

use ical::tree::{
    cst::{IcalCst, IcalItem},
    line::IcalLine,
};

use super::{
    CalendarOwner, ItipMessage, ItipMethod,
    meeting::{Meeting, MeetingItem},
    object::{build_object, inherit_participants, remove_times, request_component},
    personal::is_attendee_setting,
    receive::dtstamp,
    state,
};
use crate::{
    calendar::Calendar,
    calendar_user::{NEEDS_ACTION, email_address, find_attendee},
    content_line::{Component, Property, set_parameter},
    date_time::{TimeReader, parse_date_time},
    recurrence::RecurrenceSet,
};

/// The property with which Outlook turns off *Allow Forwarding*.
const DO_NOT_FORWARD: &str = "X-MICROSOFT-DONOTFORWARDMEETING";

/// The reason why a meeting cannot be forwarded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForwardError {
    #[error("Only an attendee can forward a meeting. The organiser adds attendees instead.")]
    NotAttendee,
    #[error("The meeting has been cancelled.")]
    Cancelled,
    #[error("Single occurrences cannot be forwarded. Ask the organiser to invite the recipients.")]
    NoSeries,
    #[error("The organiser does not allow forwarding. Ask the organiser to invite the recipients.")]
    Prohibited,
    #[error("{0} is not a valid email address.")]
    InvalidAddress(String),
}

/// Builds the REQUEST with which the owner forwards a whole meeting to the addresses in `to`.
pub fn forward_message(
    stored: &Calendar<'_>,
    to: &[String],
    owner: CalendarOwner<'_>,
) -> Result<ItipMessage, ForwardError> {
    let meeting = Meeting::new(stored, owner.zones);
    let master = meeting.master().ok_or(ForwardError::NoSeries)?;
    let from = forwarding_attendee(&meeting, master, owner)?;
    let mut to = to.iter().map(|one| normalise_address(one)).collect::<Result<Vec<_>, _>>()?;
    to.sort();
    to.dedup();
    // An override that equals the series holds only the owner's settings and replies.
    let items = meeting.items.iter().filter(|item| !item.matches_master(master));
    let forwarded = |item: &MeetingItem<'_>| {
        // The organizer's DTSTAMP is kept, because recipients order later updates by it.
        let stamp = parse_date_time(&dtstamp(item.part)).map_or(owner.now, |(at, ..)| at);
        let part = inherit_participants(item.part.to_editable(), Some(master.part.0));
        let mut part = request_component(&part, stamp).into_static();
        remove_attendee_settings(&mut part, stored, owner);
        add_attendees(&mut part, &to);
        part
    };
    let method = ItipMethod::Request;
    let parts = items.map(forwarded).collect();
    let object = build_object(stored, method, parts, owner.zones, owner.now);
    Ok(ItipMessage { method, is_update: false, from, sent_by: None, to, object })
}

/// Returns the address under which the owner is invited, if the owner may forward the meeting.
fn forwarding_attendee(
    meeting: &Meeting<'_>,
    master: &MeetingItem<'_>,
    owner: CalendarOwner<'_>,
) -> Result<String, ForwardError> {
    if meeting.organizer.is_none() || owner.has_address(meeting.organizer.as_ref()) {
        return Err(ForwardError::NotAttendee);
    }
    if master.is_cancelled {
        return Err(ForwardError::Cancelled);
    }
    if master.part.has_value(DO_NOT_FORWARD, "TRUE") {
        return Err(ForwardError::Prohibited);
    }
    master.attendee(owner.addresses).and_then(email_address).ok_or(ForwardError::NotAttendee)
}

fn attendee_line(address: &str) -> IcalLine<'static> {
    IcalLine::text("ATTENDEE", format!("mailto:{address}"))
}

fn normalise_address(address: &str) -> Result<String, ForwardError> {
    let parsed = email_address(Property(&attendee_line(address)));
    let exact = parsed.filter(|parsed| *parsed == address.to_lowercase());
    exact.ok_or_else(|| ForwardError::InvalidAddress(address.to_owned()))
}

/// Removes the owner's categories and availability, and restores the instances that the owner has
/// deleted.
fn remove_attendee_settings(
    part: &mut IcalCst<'_>,
    stored: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) {
    part.items.retain(
        |item| !matches!(item, IcalItem::Prop(line) if is_attendee_setting(Property(line))),
    );
    if Component(part).property("EXDATE").is_none() {
        return;
    }
    let deleted = state::attendee_exdates(stored, owner.zones);
    let series = RecurrenceSet::new(stored, owner.zones);
    let reader = TimeReader::new(stored, owner.zones);
    remove_times(part, "EXDATE", &reader, |when| deleted.contains(&series.to_recurrence_id(when)));
}

/// Lists the recipients, because most clients let only an attendee reply.
fn add_attendees(part: &mut IcalCst<'_>, addresses: &[String]) {
    for address in addresses {
        if find_attendee(Component(part), std::slice::from_ref(address)).is_none() {
            let mut line = attendee_line(address);
            set_parameter(&mut line, "ROLE", "OPT-PARTICIPANT");
            set_parameter(&mut line, "PARTSTAT", NEEDS_ACTION);
            set_parameter(&mut line, "RSVP", "TRUE");
            part.push_line(line);
        }
    }
}
