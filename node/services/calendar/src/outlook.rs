//! Stores what Outlook for Windows saves through the add-in CalDav Synchronizer. Outlook sends its
//! scheduling mail by SMTP, before or after that.

mod mail;

use std::{collections::BTreeMap, future::ready, sync::Arc};

use bytes::Bytes;
use posthouse_directory::{Account, AccountKind, ShareAccess};
use posthouse_groupware::{
    Calendar, extract_metadata, global_object_id,
    itip::{self, outlook},
};
use posthouse_store::{Object, ObjectMetadata, ObjectSelector, Precondition, Refusal};

pub use self::mail::OutlookMail;
use crate::{
    CalendarError, CalendarService, CollectionView, NewContent, OnCollision, PutResult,
    SchedulingAgent, Transfer, Update, WriteTarget, are_cheap, is_cheap_data,
};

/// The maximum length of an object's name, in bytes. The add-in makes longer ones from long UIDs.
const MAX_NAME_LEN: usize = 255;
/// The maximum number of rooms whose calendars are read for one save.
const MAX_ROOM_LOOKUPS: usize = 20;

/// An object that the add-in has stored for the first time.
pub struct CreatedObject {
    /// The resource name, which can differ from the requested one.
    pub name: String,
    pub result: PutResult,
}

impl CalendarService {
    /// Stores an item that the add-in takes for new.
    ///
    /// Outlook makes its own copy of an invitation, which the server has already filed. That copy
    /// is merged into the stored meeting, which then gets another name. The add-in may also have
    /// downloaded the meeting. It removes that duplicate once the former name is gone, whereas
    /// deleting one of two items with the same URL would delete the meeting.
    pub async fn create_from_outlook(
        self: &Arc<Self>,
        viewer: &Arc<Account>,
        view: &CollectionView,
        name: &str,
        text: Bytes,
    ) -> Result<CreatedObject, CalendarError> {
        view.check_access(ShareAccess::Write)?;
        let (uid, stored) = self.identify(view, &text).await?;
        let is_taken = stored.as_ref().is_some_and(|object| object.row.name == name);
        let name = match is_taken || name.len() > MAX_NAME_LEN {
            true => view.new_object_name(),
            false => name.to_owned(),
        };
        let sent = text.clone();
        let set_uid = move |_: &Self| {
            let calendar = Calendar::parse(&sent)?;
            let is_other = calendar.uid().is_some_and(|own| own.trim() != uid);
            Ok::<_, CalendarError>(
                is_other.then(|| Bytes::from(outlook::with_uid(&calendar, &uid))),
            )
        };
        let renamed = self.compute(is_cheap_data(&text), set_uid).await?;
        let edit = |current: Option<Object>| {
            let content = NewContent::new(renamed.as_ref().unwrap_or(&text).clone(), true);
            let content = NewContent { agent: SchedulingAgent::Outlook, ..content };
            ready(match current.is_some() == stored.is_some() {
                true => Ok((Update::Store(content), ())),
                false => Err(CalendarError::Refused(Refusal::PreconditionFailed)),
            })
        };
        let new_target = || WriteTarget::named(name.clone(), None);
        let target = stored.clone().map_or_else(new_target, WriteTarget::existing);
        let (result, ()) = self.write(viewer, view, target, edit).await?;
        if let Some(object) = &stored {
            let on_collision = OnCollision::Refuse;
            let transfer = Transfer { from: view, object, to: view, name: &name, on_collision };
            self.move_to(transfer, Precondition::None).await?;
        }
        let body = result.body.filter(|_| renamed.is_none());
        Ok(CreatedObject { name, result: PutResult { body, is_new: true, ..result } })
    }

    /// Returns the UID that a new item is to have, and the stored meeting of which it is a copy.
    async fn identify(
        self: &Arc<Self>,
        view: &CollectionView,
        text: &Bytes,
    ) -> Result<(String, Option<Object>), CalendarError> {
        let sent = text.clone();
        let owner = view.owner;
        let zones = self.time_zones(view);
        let read = move |service: &Self| {
            let calendar = Calendar::parse(&sent)?;
            let own = service.addresses_in(owner, &[&calendar]);
            let is_invitation = itip::organizer(&calendar).is_some_and(|one| !own.contains(&one));
            Ok::<_, CalendarError>((extract_metadata(&calendar, &zones)?, is_invitation))
        };
        let (facts, is_invitation) = self.compute(is_cheap_data(text), read).await?;
        if facts.flags & ObjectMetadata::MEETING == 0 {
            return Ok((facts.ident, None));
        }
        let uid = global_object_id::unwrap_uid(&facts.ident);
        let mut stored = self.object_with_uid(view, &uid).await?;
        // Without the option "Use GlobalAppointmentID", the add-in invents a UID.
        if stored.is_none() && is_invitation && global_object_id::decode(&facts.ident).is_none() {
            stored = self.find_same_meeting(view, text, facts.first).await?;
        }
        Ok((stored.as_ref().map_or(uid, |object| object.row.facts.ident.clone()), stored))
    }

    /// Returns the object with this UID in a folder, with its content.
    pub async fn object_with_uid(
        &self,
        view: &CollectionView,
        uid: &str,
    ) -> Result<Option<Object>, CalendarError> {
        let which = (ObjectSelector::Uid(uid.to_owned()), true);
        Ok(self.fetch_batch(view, which, String::new()).await?.0.pop())
    }

    async fn find_same_meeting(
        self: &Arc<Self>,
        view: &CollectionView,
        text: &Bytes,
        start: i64,
    ) -> Result<Option<Object>, CalendarError> {
        let which = ObjectSelector::TimeRange { from: start, to: start.saturating_add(1) };
        let mut candidates = self.fetch_batch(view, (which, true), String::new()).await?.0;
        candidates.retain(|object| !view.is_redacted(object));
        let sent = text.clone();
        let zones = self.time_zones(view);
        let find = move |_: &Self| {
            let sent = Calendar::parse(&sent)?;
            let is_same = |object: &Object| {
                let stored = object.content.as_deref().and_then(|text| Calendar::parse(text).ok());
                stored.is_some_and(|stored| outlook::is_same_meeting(&sent, &stored, &zones))
            };
            Ok::<_, CalendarError>(candidates.into_iter().find(is_same))
        };
        self.compute(false, find).await
    }

    /// Completes an object from the add-in with what it cannot map, and with the replies of rooms
    /// that have arrived before it. Returns `None` if nothing is missing.
    pub(crate) async fn complete_from_outlook(
        self: &Arc<Self>,
        view: &CollectionView,
        stored: Option<&Object>,
        sent: Bytes,
    ) -> Result<Option<Bytes>, CalendarError> {
        let is_cheap = is_cheap_data(&sent) && are_cheap(stored);
        let stored = stored.and_then(|object| object.content.clone());
        let text = sent.clone();
        let owner = view.owner;
        let zones = self.time_zones(view);
        let restore = move |service: &Self| {
            let new = Calendar::parse(&text)?;
            let old = stored.as_deref().and_then(|text| Calendar::parse(text).ok());
            let own = service.addresses_in(owner, &[&new]);
            let restored = old.as_ref().map(|old| outlook::with_unmapped(&new, old, &own, &zones));
            let restored = restored.transpose()?.map_or_else(|| text.clone(), Bytes::from);
            let rooms = outlook::added_rooms(old.as_ref(), &new);
            Ok::<_, CalendarError>((restored, new.uid().unwrap_or_default(), rooms))
        };
        let (text, uid, rooms) = self.compute(is_cheap, restore).await?;
        if rooms.is_empty() {
            return Ok((text != sent).then_some(text));
        }
        let mut bookings = BTreeMap::new();
        for room in rooms.into_iter().take(MAX_ROOM_LOOKUPS) {
            let booking = self.booking(&room, &uid).await?;
            bookings.insert(room, booking);
        }
        let set_replies = move |_: &Self| {
            let parsed = bookings.iter().map(|(room, text)| {
                (room.clone(), text.as_deref().and_then(|text| Calendar::parse(text).ok()))
            });
            let text = outlook::with_room_replies(&Calendar::parse(&text)?, &parsed.collect());
            Ok::<_, CalendarError>(Some(Bytes::from(text)))
        };
        self.compute(false, set_replies).await
    }

    /// Returns the copy of a meeting in the calendar of the room that has this address.
    async fn booking(&self, address: &str, uid: &str) -> Result<Option<Bytes>, CalendarError> {
        let holder = self.directory.address_owner(address);
        let Some(room) = holder.filter(|one| matches!(one.kind, AccountKind::Resource(_))) else {
            return Ok(None);
        };
        Ok(self.find_own_event(&room, uid).await?.and_then(|(_, object)| object.content))
    }

    pub(crate) async fn find_own_event(
        &self,
        owner: &Account,
        uid: &str,
    ) -> Result<Option<(CollectionView, Object)>, CalendarError> {
        let views = match self.own_views(owner.id).await {
            Err(CalendarError::Refused(Refusal::NoSuchMailbox(_))) => return Ok(None),
            views => views?,
        };
        for view in views.into_iter().filter(|view| view.folder.is_ordinary_calendar()) {
            if let Some(object) = self.object_with_uid(&view, uid).await? {
                return Ok(Some((view, object)));
            }
        }
        Ok(None)
    }
}
