//! Subscriptions to rooms, colleagues' calendars and shared folders, by their ids.

use posthouse_directory::{Account, AccountId, Actor, Share};
use posthouse_store::{MailboxId, Refusal};

use crate::{CalendarError, CalendarService, granted_access};

impl CalendarService {
    /// Returns whether the user can see the room in the address book and may book it.
    pub fn is_bookable(&self, user: &Account, room: AccountId) -> bool {
        let only = self.directory.sharee_scope(user.domain).only_domain;
        let is_visible = self.directory.entry(room).is_some_and(|entry| {
            let room = entry.view();
            room.is_in_address_book() && only.is_none_or(|only| only == room.domain)
        });
        is_visible && self.directory.may_book(user.id, room)
    }

    /// Shows or hides a shared folder of any kind, or for [`Share::ALL`] the calendar of a room or
    /// the default calendar of a colleague.
    pub async fn set_subscribed_by_id(
        &self,
        user: &Account,
        actor: Actor,
        (owner, folder): (AccountId, u64),
        is_subscribed: bool,
    ) -> Result<(), CalendarError> {
        // Shared folders are subscribed by default, and rooms are not. Store only deviations from
        // these defaults, and only for folders that exist.
        let (setting, is_allowed) = match (folder, is_subscribed) {
            (Share::ALL, true) => {
                let opened = self.directory.mailbox_access(user.id, owner);
                let is_colleague = opened.is_some_and(|one| one.reads_default_calendar());
                (Some(true), is_colleague || self.is_bookable(user, owner))
            }
            (Share::ALL, false) | (_, true) => (None, true),
            (_, false) => (Some(false), self.is_shared_folder(user.id, owner, folder).await?),
        };
        if !is_allowed {
            return Err(Refusal::NoSuchFolder.into());
        }
        Ok(self.directory.change(actor, Share::subscribe(user.id, owner, folder, setting)).await?)
    }

    async fn is_shared_folder(
        &self,
        user: AccountId,
        owner: AccountId,
        id: u64,
    ) -> Result<bool, CalendarError> {
        let opened = self.directory.mailbox_access(user, owner);
        let opened = opened.filter(|one| one.access(id).is_some() || one.reads_default_calendar());
        let Some(opened) = opened else { return Ok(false) };
        let store = self.stores.mailbox(MailboxId(owner.0));
        if let Some(folder) = store.object_folders(None).await?.iter().find(|one| one.id.0 == id) {
            return Ok(granted_access(&opened, folder).is_some());
        }
        if opened.access(id).is_none() {
            return Ok(false);
        }
        Ok(store.folders().await?.iter().any(|folder| folder.id.0 == id && folder.is_present()))
    }
}
