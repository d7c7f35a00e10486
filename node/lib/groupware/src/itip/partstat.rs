//! Sets an attendee's participation status, for a user's RSVP or a resource's automatic reply.

use ical::tree::{cst::IcalItem, line::IcalLine};

use super::{
    CalendarOwner,
    meeting::Meeting,
    object::{component_at, create_override, participant_lines, set_reply_outstanding},
};
use crate::{
    attachment::omit_if_too_large,
    calendar::Calendar,
    calendar_user,
    content_line::{Component, Property, set_parameter},
};

/// An attendee's response to an invitation (PARTSTAT).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParticipationStatus {
    Accepted,
    Declined,
    Tentative,
}

/// Returns the object with the owner's participation status set, either for all instances or for
/// the one that `recurrence_id` identifies. Returns `None` if that instance cannot be resolved.
///
/// Storing the result in the attendee's calendar sends the reply. In the organizer's calendar, the
/// result itself records the reply.
pub fn with_partstat(
    calendar: &Calendar<'_>,
    owner: CalendarOwner<'_>,
    partstat: ParticipationStatus,
    recurrence_id: Option<i64>,
) -> Option<Vec<u8>> {
    let meeting = Meeting::new(calendar, owner.zones);
    let mut changed = calendar.editable();
    let indexes: Vec<usize> = match recurrence_id {
        None => meeting.items.iter().map(|item| item.index).collect(),
        Some(id) => match (meeting.find_override(id), meeting.master()) {
            (Some(item), _) => vec![item.index],
            (None, series) => {
                let mut part = create_override(calendar, series?.part.0, id, owner.zones)?;
                omit_if_too_large(&mut part, calendar);
                changed.tree.items.push(IcalItem::Component(Box::new(part)));
                vec![changed.tree.items.len() - 1]
            }
        },
    };
    let status = match partstat {
        ParticipationStatus::Accepted => "ACCEPTED",
        ParticipationStatus::Declined => "DECLINED",
        ParticipationStatus::Tentative => "TENTATIVE",
    };
    let is_listed = meeting.items.iter().any(|item| item.attendee(owner.addresses).is_some());
    for at in indexes {
        let Some(part) = component_at(&mut changed.tree, at) else { continue };
        if calendar_user::find_attendee(Component(part), owner.addresses).is_none() {
            if is_listed {
                continue;
            }
            // The owner is not listed because the invitation came through a mailing list, so add an
            // ATTENDEE property to carry the status.
            let address = owner.addresses.first()?;
            part.push_line(IcalLine::text("ATTENDEE", format!("mailto:{address}")));
        }
        for line in participant_lines(part) {
            let attendee = Property(line);
            if attendee.is("ATTENDEE") && calendar_user::has_any_address(attendee, owner.addresses)
            {
                set_parameter(line, "PARTSTAT", status);
                set_reply_outstanding(line, false);
            }
        }
    }
    Some(changed.to_bytes())
}
