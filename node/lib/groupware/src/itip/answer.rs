//! Sets an attendee's participation status, for a user's RSVP or a resource's automatic reply.

use ical::tree::{cst::IcalItem, line::IcalLine};

use super::{
    Owner,
    meeting::Meeting,
    object::{exception, part_at, people_lines},
};
use crate::{
    calendar::Calendar,
    lines::{Component, Property, put_parameter},
    people,
};

/// An attendee's response to an invitation (PARTSTAT).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    Accepted,
    Declined,
    Tentative,
}

/// Returns the object with the owner's participation status set, either for all instances or for
/// the one that `recurrence_id` identifies. Returns `None` if that instance cannot be resolved.
///
/// Storing the result in the attendee's calendar sends the reply. In the organizer's calendar, the
/// result itself records the reply.
pub fn answered(
    calendar: &Calendar<'_>,
    owner: Owner<'_>,
    answer: Answer,
    date: Option<i64>,
) -> Option<Vec<u8>> {
    let meeting = Meeting::new(calendar, owner.zones);
    let mut changed = calendar.editable();
    let places: Vec<usize> = match date {
        None => meeting.items.iter().map(|item| item.at).collect(),
        Some(id) => match (meeting.exception(id), meeting.series()) {
            (Some(item), _) => vec![item.at],
            (None, series) => {
                let part = exception(calendar, series?.part.0, id, owner.zones)?;
                changed.tree.items.push(IcalItem::Component(Box::new(part)));
                vec![changed.tree.items.len() - 1]
            }
        },
    };
    let status = match answer {
        Answer::Accepted => "ACCEPTED",
        Answer::Declined => "DECLINED",
        Answer::Tentative => "TENTATIVE",
    };
    let is_named = meeting.items.iter().any(|item| item.guest(owner.addresses).is_some());
    for at in places {
        let Some(part) = part_at(&mut changed.tree, at) else { continue };
        if people::guest(Component(part), owner.addresses).is_none() {
            if is_named {
                continue;
            }
            // The owner was invited through a mailing list.
            let address = owner.addresses.first()?;
            part.push_line(IcalLine::text("ATTENDEE", format!("mailto:{address}")));
        }
        for line in people_lines(part) {
            let guest = Property(line);
            if guest.is("ATTENDEE") && people::is_one_of(guest, owner.addresses) {
                put_parameter(line, "PARTSTAT", status);
                put_parameter(line, "RSVP", "");
            }
        }
    }
    Some(changed.to_bytes())
}
