//! Handles PROPFIND.

use std::{collections::HashSet, sync::Arc};

use axum::response::Response;
use posthouse_directory::AccountId;
use posthouse_store::{Object, Request, Response as Answer, Which};

use super::{
    Call, Context,
    company::{self, CompanyCard},
    fault::Fault,
    multistatus,
    place::Place,
    properties::Resource,
    report::{Telling, within_limit},
    viewer::Viewer,
};
use crate::codec::{Depth, Home, Multistatus, Path, Propfind, Shelf, Wanted, name::dav};

impl Context {
    /// Calls `visit` for each object in a folder that is visible to the viewer, reading in batches.
    /// The objects include their content if `which` requests it.
    pub(super) async fn objects<S: Send + 'static>(
        self: &Arc<Self>,
        place: &Place,
        which: (Which, bool),
        state: S,
        each: impl Fn(&Self, &mut S, Object) -> Result<(), Fault> + Clone + Send + 'static,
    ) -> Result<S, Fault> {
        let context = self.clone();
        self.planner
            .objects(place, which, state, move |_, state, object| each(&context, state, object))
            .await
    }

    /// Maps the resource names that the viewer sees to the names in the store.
    pub(super) async fn stored_names(
        self: &Arc<Self>,
        place: &Place,
        names: Vec<String>,
    ) -> Result<Vec<String>, Fault> {
        if place.veil.is_none() {
            return Ok(names);
        }
        let state = (place.clone(), names.into_iter().collect::<HashSet<_>>(), Vec::new());
        let found = self.objects(place, (Which::All, false), state, |_, state, object| {
            let (place, wanted, found) = state;
            if wanted.contains(&place.name_of(&object.row.name)) {
                found.push(object.row.name);
            }
            Ok(())
        });
        Ok(found.await?.2)
    }

    /// Returns the object with the resource name that the viewer sees.
    pub(super) async fn object(
        self: &Arc<Self>,
        place: &Place,
        name: &str,
    ) -> Result<Option<Object>, Fault> {
        let which = Which::Names(self.stored_names(place, vec![name.to_owned()]).await?);
        Ok(self.portion(place, (which, true), String::new()).await?.0.pop())
    }

    /// Loads the usage and quota of the viewer's mailbox, if a quota property is requested.
    async fn weigh(&self, viewer: &mut Viewer, wanted: &Propfind) -> Result<(), Fault> {
        let (Propfind::Properties(names) | Propfind::All(names)) = wanted else { return Ok(()) };
        let quota = [dav::QUOTA_USED_BYTES, dav::QUOTA_AVAILABLE_BYTES];
        if names.iter().any(|name| quota.contains(&name.parts()))
            && let Answer::Quota { usage, quota } =
                self.stores.request(Request::Quota { mailbox: viewer.mailbox() }).await?
        {
            viewer.quota = Some((usage.bytes, quota.bytes));
        }
        Ok(())
    }

    pub(super) async fn find(self: &Arc<Self>, call: Call) -> Result<Response, Fault> {
        let Call { mut viewer, path, asked, headers, body, .. } = call;
        let wanted = self.parsed(&body, Propfind::parse).await?;
        self.weigh(&mut viewer, &wanted).await?;
        // `Depth: infinity` is treated as depth 1. Such a request usually targets a single folder.
        let deep = !matches!(headers.depth, Some(Depth::Zero));
        let mut answer = Multistatus::new(headers.minimal);
        let mut tell = |path: &Path, resource: &Resource<'_>| {
            let href = asked.as_ref().map_or_else(|| path.to_string(), |uri| uri.path().to_owned());
            answer.properties(&href, &self.answers(&viewer, resource, &wanted));
        };
        match &path {
            Path::Root => tell(&path, &Resource::Root),
            Path::Principals => tell(&path, &Resource::Principals),
            Path::Principal(id) => {
                let who = self.somebody(&viewer, *id).ok_or(Fault::Status(404))?;
                tell(&path, &Resource::Principal(&who));
            }
            Path::Home(home) => {
                tell(&path, &Resource::Home(*home));
                if deep {
                    self.tell_home(&viewer, *home, &mut tell).await?;
                }
            }
            Path::Inbox(_) | Path::Outbox(_) => {
                let is_inbox = matches!(path, Path::Inbox(_));
                tell(&path, &if is_inbox { Resource::Inbox } else { Resource::Outbox });
            }
            Path::Invitation(..) => return Err(Fault::Status(404)),
            Path::Collection(home, slug) if is_company(*home, slug) => {
                let book = self.company(&viewer.account).await?;
                tell(&path, &Resource::Company(&book.token));
                if deep {
                    let home = *home;
                    let all = move |context: &Self| {
                        for card in &book.cards {
                            let answers =
                                context.answers(&viewer, &Resource::CompanyCard(card), &wanted);
                            answer.properties(&company::href(home, &card.name), &answers);
                            within_limit(&answer)?;
                        }
                        Ok(answer)
                    };
                    answer = self.work(false, all).await?;
                }
            }
            Path::Collection(home, slug) => {
                let place = self.place(&viewer, *home, slug).await?;
                tell(&path, &Resource::Folder(&place));
                if deep {
                    let wanted = Wanted::of(wanted);
                    let telling =
                        Telling { answer, ..self.telling(&viewer, &place, wanted, false) };
                    let tell = |context: &Self, telling: &mut Telling, object: Object| {
                        telling.tell(context, &object, None)
                    };
                    answer = self.objects(&place, (Which::All, false), telling, tell).await?.answer;
                }
            }
            Path::Object(home, slug, name) if is_company(*home, slug) => {
                let card = self.company_card(&viewer, name)?;
                tell(&path, &Resource::CompanyCard(&card));
            }
            Path::Object(home, slug, name) => {
                let place = self.place(&viewer, *home, slug).await?;
                let object = self.object(&place, name).await?.ok_or(Fault::Status(404))?;
                tell(&path, &Resource::Object(&place, &object));
            }
        }
        Ok(multistatus(answer.finish()))
    }

    async fn tell_home(
        self: &Arc<Self>,
        viewer: &Viewer,
        home: Home,
        tell: &mut impl FnMut(&Path, &Resource<'_>),
    ) -> Result<(), Fault> {
        for place in self.places(viewer, home.shelf).await? {
            tell(&Path::Collection(home, place.slug.clone()), &Resource::Folder(&place));
        }
        match home.shelf {
            Shelf::Calendars => {
                tell(&Path::Inbox(home.owner), &Resource::Inbox);
                tell(&Path::Outbox(home.owner), &Resource::Outbox);
            }
            Shelf::Cards => {
                let book = self.company(&viewer.account).await?;
                let path = Path::Collection(home, company::SLUG.to_owned());
                tell(&path, &Resource::Company(&book.token));
            }
        }
        Ok(())
    }

    pub(super) fn company_card(&self, viewer: &Viewer, name: &str) -> Result<CompanyCard, Fault> {
        let id = name.strip_suffix(".vcf").and_then(|id| id.parse().ok());
        let found = id.and_then(|id| self.colleague(&viewer.account, AccountId(id)));
        found.filter(|card| card.name == name).ok_or(Fault::Status(404))
    }
}

/// Returns whether a collection is the global address list.
pub(super) fn is_company(home: Home, slug: &str) -> bool {
    home.shelf == Shelf::Cards && slug == company::SLUG
}
