//! The reminders of a colleague who can edit a calendar but does not act for its owner.
//!
//! They are personal properties of the folder, one for each event, so the event keeps the owner's.
//! Only CalDAV shows them, because its clients edit the text that they were sent. They follow a copy
//! or a move by any protocol.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_directory::ShareAccess;
use posthouse_groupware::{Calendar, TimeZones, sharing};
use posthouse_store::{MailboxId, Object, ObjectSelector, Property};

use crate::{CalendarError, CalendarService, CollectionView, Transfer};

const PREFIX: &str = "alarms:";
/// Beyond this number, the reminders of deleted events are removed, and then the oldest ones.
const MAX_EVENTS: usize = Property::MAX / 2;

fn property_name(uid: &str) -> String {
    format!("{PREFIX}{}", &blake3::hash(uid.as_bytes()).to_hex()[..32])
}

impl CollectionView {
    pub fn has_personal_alarms(&self) -> bool {
        !self.is_address_book() && !self.manages_alarms() && self.allows(ShareAccess::Write)
    }

    /// Returns an iCalendar object with only the viewer's alarms for `object`.
    pub fn personal_alarms(&self, object: &Object) -> Option<&str> {
        let applies = self.has_personal_alarms() && !self.is_redacted(object);
        applies.then(|| self.folder.property(&property_name(&object.row.facts.ident)))?
    }

    /// Makes the viewer's other clients list the events again, because a personal alarm changes no
    /// modseq of its event.
    pub(crate) fn personal_alarms_suffix(&self) -> String {
        let own = self.folder.properties.iter().filter(|one| one.name.starts_with(PREFIX));
        let text = String::from_iter(
            own.flat_map(|one| [&*one.name, one.value.as_deref().unwrap_or_default()]),
        );
        if text.is_empty() {
            text
        } else {
            format!("p{}", &blake3::hash(text.as_bytes()).to_hex()[..16])
        }
    }

    /// Like [`Self::visible_content`], with the viewer's alarms.
    pub fn content_with_personal_alarms(&self, object: &Object, zones: &TimeZones) -> Bytes {
        let text = self.visible_content(object);
        let merged = self.personal_alarms(object).and_then(|alarms| {
            let (event, alarms) =
                (Calendar::parse(&text).ok()?, Calendar::parse(alarms.as_bytes()).ok()?);
            Some(sharing::with_owner_alarms(&event, &alarms, zones))
        });
        merged.map_or(text, Bytes::from)
    }
}

impl CalendarService {
    /// Records the alarms of the object that the viewer has just stored, if they are personal ones.
    pub async fn set_personal_alarms(
        self: &Arc<Self>,
        view: &CollectionView,
        sent: Bytes,
    ) -> Result<(), CalendarError> {
        if !view.has_personal_alarms() {
            return Ok(());
        }
        let read = move |_: &Self| {
            let event = Calendar::parse(&sent)?;
            Ok::<_, CalendarError>((event.uid().unwrap_or_default(), sharing::only_alarms(&event)))
        };
        let (uid, value) = self.compute(false, read).await?;
        self.store_personal_alarms(view, &uid, value).await
    }

    /// Lets the viewer's alarms follow an object that has moved to another folder of its owner.
    pub(crate) async fn move_personal_alarms(
        &self,
        transfer: Transfer<'_>,
    ) -> Result<(), CalendarError> {
        let Transfer { from, object, to, .. } = transfer;
        if !to.has_personal_alarms() {
            return Ok(());
        }
        let alarms = from.personal_alarms(object).map(str::to_owned);
        self.store_personal_alarms(to, &object.row.facts.ident, alarms).await
    }

    async fn store_personal_alarms(
        &self,
        view: &CollectionView,
        uid: &str,
        value: Option<String>,
    ) -> Result<(), CalendarError> {
        let (viewer, name) = (Some(MailboxId(view.viewer)), property_name(uid));
        if view.folder.property(&name) == value.as_deref() {
            return Ok(());
        }
        let mut changes = self.surplus_alarms(view).await?;
        changes.retain(|change| change.name != name);
        changes.push(Property { viewer, name, value });
        Ok(self.stores.mailbox(view.mailbox()).set_properties(view.folder.id, changes).await?)
    }

    /// Returns the removals that make room, beginning with the events that are gone or longest past.
    async fn surplus_alarms(&self, view: &CollectionView) -> Result<Vec<Property>, CalendarError> {
        let own = view.folder.properties.iter().filter(|one| one.name.starts_with(PREFIX));
        let mut own = Vec::from_iter(own.map(|one| Property { value: None, ..one.clone() }));
        if own.len() < MAX_EVENTS {
            return Ok(Vec::new());
        }
        let (mut ends, mut after) = (std::collections::HashMap::new(), Some(String::new()));
        while let Some(from) = after {
            let objects;
            (objects, after) = self.fetch_batch(view, (ObjectSelector::All, false), from).await?;
            let facts = objects.into_iter().map(|object| object.row.facts);
            ends.extend(facts.map(|facts| (property_name(&facts.ident), facts.last)));
        }
        own.sort_by_key(|one| ends.get(&one.name).copied());
        own.truncate(MAX_EVENTS / 10);
        Ok(own)
    }
}
