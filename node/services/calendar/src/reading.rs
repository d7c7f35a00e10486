//! Reads folders and objects from the store.

use std::sync::Arc;

use posthouse_groupware::Zones;
use posthouse_store::{MailboxId, Object, ObjectFolder, Request, Response, Which};

use crate::{Fault, Place, Planner, are_light, property};

impl Planner {
    /// Sends a request to a mailbox's store, and converts a refusal into an error.
    pub async fn ask(&self, request: Request) -> Result<Response, Fault> {
        match self.stores.request(request).await? {
            Response::Refused(refusal) => Err(refusal.into()),
            answer => Ok(answer),
        }
    }

    /// Returns the folders of a mailbox, including the viewer's personal properties.
    pub async fn folders(
        &self,
        owner: MailboxId,
        viewer: Option<MailboxId>,
    ) -> Result<Vec<ObjectFolder>, Fault> {
        match self.ask(Request::ObjectFolders { mailbox: owner, viewer }).await? {
            Response::ObjectFolders(folders) => Ok(folders),
            other => Err(Fault::Later(format!("{other:?}"))),
        }
    }

    /// Returns the time zones for a calendar, with the calendar's own zone as the default.
    pub fn zones_of(&self, place: &Place) -> Zones {
        let said = |name| property::text(&place.folder, name);
        let named = said(property::ZONE_NAME).or_else(|| said(property::ZONE));
        named.and_then(|zone| self.zones.at(&zone)).unwrap_or_else(|| self.zones.clone())
    }

    /// Calls `visit` for each object in a folder that is visible to the viewer, reading in batches.
    /// The objects include their content if `content` is set.
    pub async fn objects<S: Send + 'static, E: From<Fault> + Send + 'static>(
        self: &Arc<Self>,
        place: &Place,
        (which, content): (Which, bool),
        mut state: S,
        each: impl Fn(&Self, &mut S, Object) -> Result<(), E> + Clone + Send + 'static,
    ) -> Result<S, E> {
        let mut after = Some(String::new());
        while let Some(from) = after {
            let objects;
            (objects, after) = self.portion(place, (which.clone(), content), from).await?;
            let each = each.clone();
            let is_light = are_light(&objects);
            let all = move |context: &Self| {
                objects.into_iter().try_for_each(|object| each(context, &mut state, object))?;
                Ok::<_, E>(state)
            };
            state = self.work(is_light, all).await?;
        }
        Ok(state)
    }

    /// Returns one batch of visible objects and, if more remain, the name after which to continue.
    pub async fn portion(
        &self,
        place: &Place,
        (which, content): (Which, bool),
        after: String,
    ) -> Result<(Vec<Object>, Option<String>), Fault> {
        let (mailbox, folder) = (place.mailbox(), place.folder.id);
        let request = Request::Objects { mailbox, folder, which, after, content };
        let Response::Objects { mut objects, more } = self.ask(request).await? else {
            return Err(Fault::Later("another answer than was asked for".to_owned()));
        };
        let last = objects.last().filter(|_| more).map(|last| last.row.name.clone());
        objects.retain(|object| place.shows(object));
        Ok((objects, last))
    }
}
