//! Asking the store.

use std::sync::Arc;

use posthouse_groupware::Zones;
use posthouse_store::{MailboxId, Object, ObjectFolder, Request, Response, Which};

use crate::{Fault, Place, Planner, are_light, property};

impl Planner {
    /// Asks the store of a mailbox.
    pub async fn ask(&self, request: Request) -> Result<Response, Fault> {
        match self.stores.request(request).await? {
            Response::Refused(refusal) => Err(refusal.into()),
            answer => Ok(answer),
        }
    }

    /// Somebody's folders, with what a viewer has said of them.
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

    /// The zones for a calendar: its own one counts where an event names none.
    pub fn zones_of(&self, place: &Place) -> Zones {
        let said = |name| property::text(&place.folder, name);
        let named = said(property::ZONE_NAME).or_else(|| said(property::ZONE));
        named.and_then(|zone| self.zones.at(&zone)).unwrap_or_else(|| self.zones.clone())
    }

    /// Goes through objects of a folder that the viewer knows of, portion by portion, with their bytes if `content`.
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

    /// Some of them, and the name after which there are more.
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
