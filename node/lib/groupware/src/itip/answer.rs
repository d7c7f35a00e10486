//! Somebody answers an invitation: with a button, or as a room does.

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

/// What a guest says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// I come.
    Accepted,
    /// I do not.
    Declined,
    /// Perhaps.
    Tentative,
}

/// An object in which the owner of these addresses has answered: for all dates, or for the one that RECURRENCE-ID names by this moment.
/// `None` if there is no such date. Storing it as a guest sends the answer; in the organiser's calendar it is the answer.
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
            // invited as one of a list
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
