//! Reads folders and objects from the store.

use std::sync::Arc;

use posthouse_directory::AccountId;
use posthouse_groupware::TimeZones;
use posthouse_memory::{charged, read_charged};
use posthouse_store::{MailboxId, Object, ObjectFolder, ObjectSelector};

use crate::{CalendarError, CalendarService, CollectionView, are_cheap, property};

fn content_bytes(objects: &[Object]) -> usize {
    objects.iter().filter_map(|object| object.content.as_ref()).map(|content| content.len()).sum()
}

impl CalendarService {
    /// Returns a user's views of their own folders, and creates the default ones on first access.
    pub async fn own_views(&self, owner: AccountId) -> Result<Vec<CollectionView>, CalendarError> {
        let mailbox = MailboxId(owner.0);
        let all = self.stores.mailbox(mailbox).object_folders_with_defaults(Some(mailbox)).await?;
        Ok(all.iter().map(|folder| CollectionView::for_owner(owner, folder, &all)).collect())
    }

    /// Returns the folders of a mailbox, including the viewer's personal properties.
    pub async fn folders(
        &self,
        owner: MailboxId,
        viewer: Option<MailboxId>,
    ) -> Result<Vec<ObjectFolder>, CalendarError> {
        Ok(self.stores.mailbox(owner).object_folders(viewer).await?)
    }

    /// Returns the object that has this name in the store, with its unredacted content, even if it
    /// is hidden from the viewer.
    pub async fn object_named(
        &self,
        view: &CollectionView,
        name: &str,
    ) -> Result<Option<Object>, CalendarError> {
        let selector = ObjectSelector::Names(vec![name.to_owned()]);
        let store = self.stores.mailbox(view.mailbox());
        let read = || store.objects(view.folder.id, selector.clone(), true);
        let mut found = read_charged(read, |found| content_bytes(found)).await?;
        self.mark_private_cards(view, &mut found).await?;
        Ok(self.with_current_addresses(found).await?.pop())
    }

    /// Returns the time zones for a calendar, with the calendar's own zone as the default.
    pub fn time_zones(&self, view: &CollectionView) -> TimeZones {
        let property_text = |name| property::text(&view.folder, name);
        let zones = |name| self.zones.with_default(property_text(name)?.trim());
        let own = zones(property::TIME_ZONE_ID).or_else(|| zones(property::TIME_ZONE));
        own.unwrap_or_else(|| self.zones.clone())
    }

    /// Calls `visit` for each object in a folder that is visible to the viewer, reading in batches.
    /// The objects include their content if `content` is set.
    pub async fn fold_objects<S: Send + 'static, E: From<CalendarError> + Send + 'static>(
        self: &Arc<Self>,
        view: &CollectionView,
        (which, content): (ObjectSelector, bool),
        mut state: S,
        visit: impl Fn(&Self, &mut S, Object) -> Result<(), E> + Clone + Send + 'static,
    ) -> Result<S, E> {
        let mut after = Some(String::new());
        while let Some(from) = after {
            let objects;
            (objects, after) = self.fetch_batch(view, (which.clone(), content), from).await?;
            let visit = visit.clone();
            let is_cheap = are_cheap(&objects);
            let all = move |service: &Self| {
                objects.into_iter().try_for_each(|object| visit(service, &mut state, object))?;
                Ok::<_, E>(state)
            };
            state = self.compute(is_cheap, all).await?;
        }
        Ok(state)
    }

    /// Returns one batch of visible objects and, if more remain, the name after which to continue.
    pub async fn fetch_batch(
        &self,
        view: &CollectionView,
        (selector, content): (ObjectSelector, bool),
        after: String,
    ) -> Result<(Vec<Object>, Option<String>), CalendarError> {
        let store = self.stores.mailbox(view.mailbox());
        // A page takes the place of the previous one.
        let read = || store.objects_page(view.folder.id, selector.clone(), after.clone(), content);
        let mut page =
            read_charged(read, |page| content_bytes(&page.objects).saturating_sub(charged()))
                .await?;
        let last = page.continues_after();
        self.mark_private_cards(view, &mut page.objects).await?;
        page.objects.retain(|object| view.is_visible(object));
        Ok((self.with_current_addresses(page.objects).await?, last))
    }
}
