//! Resolves the calendars and address books that a viewer sees, both owned and shared.

pub(super) use posthouse_calendar::Place;
use posthouse_calendar::{Fault as Why, SHARED};
use posthouse_directory::Access;
use posthouse_store::{FolderUse, Object, ObjectFolder, Refusal, USUAL_FOLDERS};

use super::{Context, fault::Fault, viewer::Viewer};
use crate::codec::{
    Condition, Home, Path, Refused, Shelf,
    name::{cal, card, dav},
};

/// DAV-specific operations on a [`CollectionView`].
pub(super) trait Addressed {
    fn shelf(&self) -> Shelf;
    fn href(&self) -> String;
    /// Returns the href of the object that has this name in the store.
    fn object(&self, name: &str) -> String;
    /// Returns the supported component types.
    fn components(&self) -> Vec<String>;
    /// Fails with `need-privileges` unless the viewer has at least this access.
    fn need(&self, access: Access) -> Result<(), Fault>;
    /// Fails if the object is a private event of another user.
    fn may_change(&self, object: &Object) -> Result<(), Fault>;
    /// Converts a service error, adding the hrefs that it refers to.
    fn refusal(&self, why: Why) -> Fault;
}

impl Addressed for Place {
    fn may_change(&self, object: &Object) -> Result<(), Fault> {
        self.check_change(object).map_err(|why| self.refusal(why))
    }

    fn refusal(&self, why: Why) -> Fault {
        let missing = |href, privilege| Condition::NeedPrivileges(vec![(href, privilege)]);
        match why {
            Why::Private(name) => missing(self.object(&name), dav::WRITE_CONTENT).into(),
            Why::NoDeputy => missing(self.href(), cal::SCHEDULE_SEND).into(),
            Why::MayNotWrite(why) => {
                let missing = missing(Path::Principal(self.viewer).to_string(), cal::SCHEDULE_SEND);
                Fault::Because(Refused::Condition(missing), why)
            }
            Why::Refused(Refusal::SameIdent(other)) => {
                let conflict = match self.shelf() {
                    Shelf::Calendars => cal::NO_UID_CONFLICT,
                    Shelf::Cards => card::NO_UID_CONFLICT,
                };
                Condition::At(conflict, vec![self.object(&other)]).into()
            }
            other => other.into(),
        }
    }

    fn shelf(&self) -> Shelf {
        shelf(self.folder.purpose)
    }

    fn href(&self) -> String {
        Path::Collection(home(self), self.slug.clone()).to_string()
    }

    fn object(&self, name: &str) -> String {
        Path::Object(home(self), self.slug.clone(), self.name_of(name)).to_string()
    }

    fn components(&self) -> Vec<String> {
        self.folder.components().into_iter().map(str::to_owned).collect()
    }

    fn need(&self, access: Access) -> Result<(), Fault> {
        if self.allows(access) {
            return Ok(());
        }
        let missing = match access {
            Access::Own => dav::WRITE_PROPERTIES,
            Access::Write => dav::WRITE_CONTENT,
            Access::Read | Access::Busy => dav::READ,
        };
        Err(Condition::NeedPrivileges(vec![(self.href(), missing)]).into())
    }
}

fn home(place: &Place) -> Home {
    Home { shelf: place.shelf(), owner: place.viewer }
}

pub(super) fn shelf(purpose: FolderUse) -> Shelf {
    if purpose == FolderUse::Contacts { Shelf::Cards } else { Shelf::Calendars }
}

/// Returns whether the slug is that of a default folder, which every user has.
fn is_usual(of: Shelf, slug: &str) -> bool {
    USUAL_FOLDERS.iter().any(|(purpose, usual, _)| shelf(*purpose) == of && *usual == slug)
}

impl Context {
    /// Returns all collections of one kind that the viewer sees. The viewer's own come first,
    /// because macOS uses the first address book.
    pub(super) async fn places(&self, viewer: &Viewer, of: Shelf) -> Result<Vec<Place>, Fault> {
        let own = viewer.mailbox();
        let folders = self.stores.object_folders(own, Some(own)).await??;
        let wanted = folders.iter().filter(|folder| shelf(folder.purpose) == of);
        let mut places: Vec<Place> =
            wanted.map(|folder| Place::own(viewer.account.id, folder, &folders)).collect();
        places.sort_by_key(|place| {
            (
                !is_usual(of, &place.slug),
                place.folder.purpose != FolderUse::Calendar,
                place.folder.id,
            )
        });
        places.extend(self.mounts(viewer).await.into_iter().filter(|place| place.shelf() == of));
        Ok(places)
    }

    /// Resolves a collection by its path. A folder to which the viewer has no access is reported as
    /// missing.
    pub(super) async fn place(
        &self,
        viewer: &Viewer,
        home: Home,
        slug: &str,
    ) -> Result<Place, Fault> {
        if home.owner != viewer.id() {
            return Err(Fault::Status(404));
        }
        if let Some(number) = shared_number(slug) {
            let place = self.mount(viewer, number).await?;
            return place.filter(|place| place.shelf() == home.shelf).ok_or(Fault::Status(404));
        }
        let own = viewer.mailbox();
        let folders = self.folders(own, Some(own)).await?;
        let is_it = |one: &&ObjectFolder| shelf(one.purpose) == home.shelf && one.slug == slug;
        match folders.iter().find(is_it) {
            Some(folder) => Ok(Place::own(viewer.account.id, folder, &folders)),
            // Clients remember paths from before the mailbox was migrated.
            None if is_usual(home.shelf, slug) => {
                let all = self.places(viewer, home.shelf).await?;
                all.into_iter().find(|place| place.slug == slug).ok_or(Fault::Status(404))
            }
            None => Err(Fault::Status(404)),
        }
    }
}

/// Parses the ID of a shared folder from its slug.
pub(super) fn shared_number(slug: &str) -> Option<u64> {
    slug.strip_prefix(SHARED)?.parse().ok()
}

/// Derives the purpose of a new folder from its supported component types.
pub(super) fn purpose(shelf: Shelf, components: &[String]) -> Result<FolderUse, Fault> {
    if shelf == Shelf::Cards {
        return Ok(FolderUse::Contacts);
    }
    let known = ["VEVENT", "VTODO", "VJOURNAL"];
    if components.iter().any(|one| !known.contains(&one.as_str())) {
        return Err(Condition::Named(cal::SUPPORTED_CALENDAR_COMPONENT).into());
    }
    Ok(match components {
        [only] if only == "VTODO" => FolderUse::Tasks,
        [only] if only == "VJOURNAL" => FolderUse::Notes,
        _ => FolderUse::Calendar,
    })
}
