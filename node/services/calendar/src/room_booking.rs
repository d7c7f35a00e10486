//! Conflict checks for direct writes to a resource's calendar, so that a manual booking cannot
//! double-book the resource either.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_directory::Directory;
use posthouse_groupware::{
    Calendar,
    booking::{self, BookingDecision, Room},
    email_address,
};
use posthouse_store::{
    BodyHash, ObjectKind, ObjectMetadata, ObjectSelector, Precondition, Refusal,
};

use crate::{CalendarError, CalendarService, CollectionView, folders::is_resource};

/// Returns whether the organizer of a booking has been removed. Resources ignore such bookings.
/// An unknown address is no proof of that, because it may have been an alias.
pub fn is_orphaned_booking(directory: &Directory, booked: &Calendar<'_>) -> bool {
    let organizer = booked.items().find_map(|item| email_address(item.property("ORGANIZER")?));
    organizer.is_some_and(|organizer| {
        let host = organizer.rsplit_once('@').map_or("", |(_, host)| host);
        directory.names_removed_account(&organizer)
            && directory.domain_by_name(host).is_some()
            && directory.address_owner(&organizer).is_none()
            && directory.resolve(&organizer).targets.is_empty()
    })
}

impl CalendarService {
    /// Returns whether the folder belongs to a room or another resource.
    pub(crate) fn is_resource_calendar(&self, view: &CollectionView) -> bool {
        view.access.is_some()
            && self.directory.account(view.owner).is_some_and(|one| is_resource(&one))
    }

    /// Returns the precondition that nothing in the calendar changes from now on. A write has only
    /// one precondition, so this also checks that the object `name` still has the content
    /// `replaced`.
    pub(crate) async fn booking_precondition(
        &self,
        view: &CollectionView,
        name: &str,
        replaced: Option<BodyHash>,
    ) -> Result<Precondition, CalendarError> {
        // The modseq in `view` predates the earlier writes of the same request.
        let folders = self.folders(view.mailbox(), None).await?;
        let folder = folders.iter().find(|folder| folder.id == view.folder.id);
        let modseq = folder.ok_or(Refusal::NoSuchFolder)?.modseq;
        match self.object_named(view, name).await?.map(|object| object.body) == replaced {
            true => Ok(Precondition::Folder(modseq)),
            false => Err(Refusal::PreconditionFailed.into()),
        }
    }

    /// Rejects an event that conflicts with another booking of the resource. The caller must first
    /// obtain the [`Self::booking_precondition`], because a concurrent booking would invalidate the
    /// check.
    pub(crate) async fn check_booking(
        self: &Arc<Self>,
        view: &CollectionView,
        (name, text, facts): (&str, &Bytes, &ObjectMetadata),
    ) -> Result<(), CalendarError> {
        if facts.kind != ObjectKind::Event {
            return Ok(());
        }
        let which = ObjectSelector::TimeRange { from: facts.first.max(self.now()), to: facts.last };
        // An object with the same UID is replaced by the write, or makes it fail.
        let state = ((name.to_owned(), facts.ident.clone()), Vec::new());
        let others = self.fold_objects(view, (which, true), state, |_, (own, others), object| {
            let is_other = object.row.name != own.0 && object.row.facts.ident != own.1;
            others.extend(object.content.filter(|_| is_other));
            Ok::<_, CalendarError>(())
        });
        let (others, text) = (others.await?.1, text.clone());
        let (owner, zones) = (view.owner, self.time_zones(view));
        let check = move |service: &Self| {
            let requested = Calendar::parse(&text)?;
            let mut addresses = service.addresses(owner);
            addresses.extend(service.addresses_in(owner, &[&requested]));
            let account = service.directory.account(owner);
            let name = account.as_ref().map_or("The room", |one| one.display_name_or_login());
            let room = Room { name, addresses: &addresses, zones: &zones, now: service.now() };
            let others = others.iter().filter_map(|text| Calendar::parse(text).ok());
            let others = others.filter(|other| !is_orphaned_booking(&service.directory, other));
            match room.decide(&requested, others, booking::MAX_WINDOW_DAYS) {
                decision @ (BookingDecision::Conflict { .. }
                | BookingDecision::TooManyInstances) => {
                    Err(CalendarError::BookingConflict(decision.to_string()))
                }
                // The booking window does not apply to those who manage the resource.
                BookingDecision::Accepted
                | BookingDecision::OutsideWindow { .. }
                | BookingDecision::InPast => Ok(()),
            }
        };
        self.compute(false, check).await
    }
}
