//! Conflict checks for direct writes to a resource's calendar, so that a manual booking cannot
//! double-book the resource either.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_directory::Directory;
use posthouse_groupware::{
    Calendar, address,
    booking::{self, Answer, Room},
};
use posthouse_store::{Facts, ObjectKind, Which};

use crate::{Fault, Place, Planner, folders::is_room};

/// Returns whether the organizer of a booking is a local address that does not exist any more.
/// Resources ignore such bookings.
pub fn is_left_over(directory: &Directory, booked: &Calendar<'_>) -> bool {
    let organizer = booked.items().find_map(|item| address(item.first("ORGANIZER")?));
    organizer.is_some_and(|organizer| {
        let host = organizer.rsplit_once('@').map_or("", |(_, host)| host);
        directory.domain_named(host).is_some()
            && directory.holder_of(&organizer).is_none()
            && directory.resolve(&organizer).targets.is_empty()
    })
}

impl Planner {
    /// Returns whether the folder belongs to a room or another resource.
    pub fn is_of_room(&self, place: &Place) -> bool {
        place.access.is_some()
            && self.directory.account(place.owner).is_some_and(|one| is_room(&one))
    }

    /// Rejects an event that conflicts with another booking of the resource. The result is valid
    /// only while the calendar is in the state that `view` records.
    pub async fn check_booking(
        self: &Arc<Self>,
        place: &Place,
        (name, text, facts): (&str, &Bytes, &Facts),
    ) -> Result<(), Fault> {
        if facts.kind != ObjectKind::Event {
            return Ok(());
        }
        let which = Which::Span { from: facts.first.max(self.now()), to: facts.last };
        let state = (name.to_owned(), Vec::new());
        let others = self.objects(place, (which, true), state, |_, (name, others), object| {
            others.extend(object.content.filter(|_| object.row.name != *name));
            Ok::<_, Fault>(())
        });
        let (others, text) = (others.await?.1, text.clone());
        let (owner, zones) = (place.owner, self.zones_of(place));
        let check = move |context: &Self| {
            let wanted = Calendar::parse(&text)?;
            let mut addresses = context.addresses(owner);
            addresses.extend(context.addresses_in(owner, &[&wanted]));
            let room = Room { addresses: &addresses, zones: &zones, now: context.now() };
            let others = others.iter().filter_map(|text| Calendar::parse(text).ok());
            let others = others.filter(|other| !is_left_over(&context.directory, other));
            match room.answer(&wanted, others, booking::MAX_WINDOW_DAYS) {
                why @ (Answer::Taken { .. } | Answer::TooMany) => {
                    Err(Fault::Taken(why.to_string()))
                }
                // The booking window does not apply to those who manage the resource.
                Answer::Accepted | Answer::TooFar { .. } | Answer::Over => Ok(()),
            }
        };
        self.work(false, check).await
    }
}
