//! Reads folders and objects from the store.

use std::sync::Arc;

use posthouse_groupware::TimeZones;
use posthouse_store::{MailboxId, Object, ObjectFolder, ObjectSelector, Request, Response};

use crate::{CalendarError, CalendarService, CollectionView, are_cheap, property};

impl CalendarService {
    /// Sends a request to a mailbox's store, and converts a refusal into an error.
    pub async fn request(&self, request: Request) -> Result<Response, CalendarError> {
        match self.stores.request(request).await? {
            Response::Refused(refusal) => Err(refusal.into()),
            response => Ok(response),
        }
    }

    /// Returns the folders of a mailbox, including the viewer's personal properties.
    pub async fn folders(
        &self,
        owner: MailboxId,
        viewer: Option<MailboxId>,
    ) -> Result<Vec<ObjectFolder>, CalendarError> {
        match self.request(Request::ObjectFolders { mailbox: owner, viewer }).await? {
            Response::ObjectFolders(folders) => Ok(folders),
            other => Err(CalendarError::Transient(format!("{other:?}"))),
        }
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
        let (mailbox, folder) = (view.mailbox(), view.folder.id);
        let request = Request::Objects { mailbox, folder, selector, after, content };
        let Response::Objects { mut objects, more } = self.request(request).await? else {
            return Err(CalendarError::Transient("unexpected response from the store".to_owned()));
        };
        let last = objects.last().filter(|_| more).map(|last| last.row.name.clone());
        objects.retain(|object| view.is_visible(object));
        Ok((objects, last))
    }
}
