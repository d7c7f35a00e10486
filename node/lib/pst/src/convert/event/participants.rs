//! The organizer and the attendees of a meeting.

use posthouse_exchange::{
    appointment::{AppointmentPatch, Attendee, AttendeeKind, Person, Response},
    mapi::ItemField,
    message::Mailbox,
};

use super::IS_RECEIVED;
use crate::{
    address::{Party, PartyTags},
    convert::{
        Converter, Loss,
        header::{BCC, CC, TO, TYPE_MASK, author},
        shorten,
    },
    item::Item,
    tags,
};

/// The bits of a recipient's flags.
const IS_ORGANIZER: i32 = 0x02;
const IS_REMOVED_FROM_OCCURRENCE: i32 = 0x20;

fn response(status: Option<i32>) -> Response {
    match status {
        Some(2) => Response::Tentative,
        Some(3) => Response::Accepted,
        Some(4) => Response::Declined,
        _ => Response::NotResponded,
    }
}

impl Converter<'_> {
    pub(in crate::convert) fn person(&mut self, party: &Party) -> Option<Person> {
        self.mailbox(party).map(|Mailbox { name, address }| Person { name, address })
    }

    pub(in crate::convert) fn attendees(&mut self, item: &Item) -> Vec<Attendee> {
        let skipped = IS_ORGANIZER | IS_REMOVED_FROM_OCCURRENCE;
        let mut attendees = Vec::new();
        for row in
            item.recipients.iter().filter(|row| !row.has_bits(tags::RECIPIENT_FLAGS, skipped))
        {
            let party = Party::read(row, PartyTags::RECIPIENT, item.encoding);
            let Some(person) = self.person(&party) else {
                self.losses.push(Loss::NoAddress(shorten(&party.name)));
                continue;
            };
            let kind = match row.integer(tags::RECIPIENT_TYPE).unwrap_or(TO) & TYPE_MASK {
                CC => AttendeeKind::Optional,
                BCC => AttendeeKind::Resource,
                _ => AttendeeKind::Required,
            };
            let response = response(row.integer(tags::RECIPIENT_RESPONSE));
            attendees.push(Attendee { person, kind: Some(kind), response });
        }
        attendees
    }

    fn organizer(&mut self, item: &Item, is_received: bool) -> Option<Person> {
        let row =
            item.recipients.iter().find(|row| row.has_bits(tags::RECIPIENT_FLAGS, IS_ORGANIZER));
        let listed = row.map(|row| Party::read(row, PartyTags::RECIPIENT, item.encoding));
        let party = listed.filter(Party::has_address).unwrap_or_else(|| author(item));
        // With a placeholder as its organizer, the user could not change their own meeting.
        if let Some(own) = self.user.addresses.first().filter(|_| !is_received)
            && self.addresses.resolve(&party, self.user).is_none()
        {
            return Some(Person { name: party.name, address: own.clone() });
        }
        self.person(&party)
    }

    pub(super) fn add_participants(&mut self, item: &Item, patch: &mut AppointmentPatch) {
        let is_received = item.properties.has_bits(ItemField::AppointmentState, IS_RECEIVED);
        let mut attendees = self.attendees(item);
        let Some(organizer) = self.organizer(item, is_received) else {
            self.losses.extend((!attendees.is_empty()).then_some(Loss::Field("Attendees")));
            return;
        };
        if is_received {
            self.set_own_response(
                &mut attendees,
                response(item.properties.integer(ItemField::Response)),
            );
        }
        patch.organizer = Some(organizer);
        patch.details.attendees = Some(attendees);
    }

    /// Records the user's response. A user who was invited through a group is not listed yet.
    fn set_own_response(&self, attendees: &mut Vec<Attendee>, response: Response) {
        let own = &self.user.addresses;
        let is_own =
            |one: &&mut Attendee| own.iter().any(|it| it.eq_ignore_ascii_case(&one.person.address));
        if let Some(listed) = attendees.iter_mut().find(is_own) {
            listed.response = response;
        } else if let Some(address) = own.first() {
            let person = Person { name: String::new(), address: address.clone() };
            attendees.push(Attendee { person, kind: Some(AttendeeKind::Required), response });
        }
    }
}
