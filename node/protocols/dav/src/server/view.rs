//! Resolves the calendars and address books that a viewer sees, both owned and shared.

pub(super) use posthouse_calendar::CollectionView;
use posthouse_calendar::{CalendarError, SHARED_PREFIX};
use posthouse_directory::ShareAccess;
use posthouse_store::{DEFAULT_OBJECT_FOLDERS, FolderUse, Object, ObjectFolder, Refusal};

use super::{DavContext, error::DavError, viewer::Viewer};
use crate::codec::{
    DavPath, FailedCondition, Home, HomeKind, RequestError,
    name::{cal, card, dav},
};

/// DAV-specific operations on a [`CollectionView`].
pub(super) trait DavCollection {
    fn home_kind(&self) -> HomeKind;
    /// Returns whether the folder appears in the viewer's home although it belongs to another
    /// account. Otherwise it is in its owner's home, which the owner's proxies can also see.
    fn is_mounted(&self) -> bool;
    fn href(&self) -> String;
    /// Returns the href of the object that has this name in the store.
    fn object_href(&self, name: &str) -> String;
    /// Returns the supported component types.
    fn components(&self) -> Vec<String>;
    /// Fails with `need-privileges` unless the viewer has at least this access.
    fn require(&self, access: ShareAccess) -> Result<(), DavError>;
    /// Fails if the object is a private event of another user.
    fn require_modifiable(&self, object: &Object) -> Result<(), DavError>;
    /// Converts a service error, adding the hrefs that it refers to.
    fn to_dav_error(&self, error: CalendarError) -> DavError;
}

impl DavCollection for CollectionView {
    fn require_modifiable(&self, object: &Object) -> Result<(), DavError> {
        self.check_modifiable(object).map_err(|error| self.to_dav_error(error))
    }

    fn to_dav_error(&self, error: CalendarError) -> DavError {
        let missing = |href, privilege| FailedCondition::NeedPrivileges(vec![(href, privilege)]);
        match error {
            CalendarError::AccessDenied(access) => {
                let privilege = match access {
                    ShareAccess::Own => dav::WRITE_PROPERTIES,
                    ShareAccess::Write => dav::WRITE_CONTENT,
                    ShareAccess::Read | ShareAccess::Busy => dav::READ,
                };
                missing(self.href(), privilege).into()
            }
            CalendarError::Private(name) => {
                missing(self.object_href(&name), dav::WRITE_CONTENT).into()
            }
            CalendarError::NotDelegate => missing(self.href(), cal::SCHEDULE_SEND).into(),
            CalendarError::SendDenied(error) => {
                let missing =
                    missing(DavPath::Principal(self.viewer).to_string(), cal::SCHEDULE_SEND);
                DavError::RejectedWithReason(RequestError::FailedCondition(missing), error)
            }
            CalendarError::Refused(Refusal::UidConflict(other)) => {
                let conflict = match self.home_kind() {
                    HomeKind::Calendars => cal::NO_UID_CONFLICT,
                    HomeKind::AddressBooks => card::NO_UID_CONFLICT,
                };
                FailedCondition::WithHrefs(conflict, vec![self.object_href(&other)]).into()
            }
            other => other.into(),
        }
    }

    fn home_kind(&self) -> HomeKind {
        home_kind(self.folder.purpose)
    }

    fn is_mounted(&self) -> bool {
        self.access.is_some() && self.slug != self.folder.slug
    }

    fn href(&self) -> String {
        DavPath::Collection(home(self), self.slug.clone()).to_string()
    }

    fn object_href(&self, name: &str) -> String {
        DavPath::Object(home(self), self.slug.clone(), self.visible_name(name)).to_string()
    }

    fn components(&self) -> Vec<String> {
        self.folder.components().into_iter().map(str::to_owned).collect()
    }

    fn require(&self, access: ShareAccess) -> Result<(), DavError> {
        self.check_access(access).map_err(|error| self.to_dav_error(error))
    }
}

fn home(view: &CollectionView) -> Home {
    let owner = if view.is_mounted() { view.viewer } else { view.owner.0 };
    Home { kind: view.home_kind(), owner }
}

pub(super) fn home_kind(purpose: FolderUse) -> HomeKind {
    if purpose == FolderUse::Contacts { HomeKind::AddressBooks } else { HomeKind::Calendars }
}

/// Returns whether the slug is that of a default folder, which every user has.
fn is_default_folder(kind: HomeKind, slug: &str) -> bool {
    DEFAULT_OBJECT_FOLDERS
        .iter()
        .any(|(purpose, default_slug, _)| home_kind(*purpose) == kind && *default_slug == slug)
}

impl DavContext {
    /// Returns the viewer's own calendars and address books.
    pub(super) async fn own_collections(
        &self,
        viewer: &Viewer,
    ) -> Result<Vec<CollectionView>, DavError> {
        Ok(self.own_views(viewer.account.id).await?)
    }

    /// Returns the collections that the viewer sees in a home. The viewer's own come first, because
    /// macOS uses the first address book.
    pub(super) async fn list_collections(
        &self,
        viewer: &Viewer,
        Home { kind, owner }: Home,
    ) -> Result<Vec<CollectionView>, DavError> {
        if owner != viewer.id() {
            return self.proxied_collections(viewer, owner).await;
        }
        let mut views = self.own_collections(viewer).await?;
        views.retain(|view| view.home_kind() == kind);
        views.sort_by_key(|view| {
            (!view.is_default, view.folder.purpose != FolderUse::Calendar, view.folder.id)
        });
        views
            .extend(self.mounts(viewer).await?.into_iter().filter(|view| view.home_kind() == kind));
        Ok(views)
    }

    /// Resolves the collection into which a request writes. If it is missing, the status is 409
    /// Conflict (RFC 4918 §9.7.1, §9.8.5).
    pub(super) async fn find_destination(
        &self,
        viewer: &Viewer,
        home: Home,
        slug: &str,
    ) -> Result<CollectionView, DavError> {
        match self.find_collection(viewer, home, slug).await {
            Err(DavError::Status(404)) => Err(DavError::Status(409)),
            outcome => outcome,
        }
    }

    /// Resolves a collection by its path. A folder to which the viewer has no access is reported as
    /// missing.
    pub(super) async fn find_collection(
        &self,
        viewer: &Viewer,
        home: Home,
        slug: &str,
    ) -> Result<CollectionView, DavError> {
        if home.owner != viewer.id() {
            let mut views = self.proxied_collections(viewer, home.owner).await?.into_iter();
            let view = views.find(|view| view.home_kind() == home.kind && view.slug == slug);
            return view.ok_or(DavError::Status(404));
        }
        if let Some(folder_id) = shared_folder_id(slug) {
            let view = self.mount(viewer, folder_id).await?;
            return view.filter(|view| view.home_kind() == home.kind).ok_or(DavError::Status(404));
        }
        let own = viewer.mailbox();
        let folders = self.folders(own, Some(own)).await?;
        let is_match =
            |one: &&ObjectFolder| home_kind(one.purpose) == home.kind && one.slug == slug;
        match folders.iter().find(is_match) {
            Some(folder) => Ok(CollectionView::for_owner(viewer.account.id, folder, &folders)),
            // A client may request a default folder by a path that it remembers from before the
            // mailbox was migrated, so the full list of collections is searched too.
            None if is_default_folder(home.kind, slug) => {
                let all = self.own_collections(viewer).await?;
                let is_match =
                    |view: &CollectionView| view.home_kind() == home.kind && view.slug == slug;
                all.into_iter().find(is_match).ok_or(DavError::Status(404))
            }
            None => Err(DavError::Status(404)),
        }
    }
}

/// Parses the ID of a shared folder from its slug.
pub(super) fn shared_folder_id(slug: &str) -> Option<u64> {
    slug.strip_prefix(SHARED_PREFIX)?.parse().ok()
}

/// Derives the purpose of a new folder from its supported component types.
pub(super) fn purpose(kind: HomeKind, components: &[String]) -> Result<FolderUse, DavError> {
    if kind == HomeKind::AddressBooks {
        return Ok(FolderUse::Contacts);
    }
    let known = ["VEVENT", "VTODO", "VJOURNAL"];
    if components.iter().any(|one| !known.contains(&one.as_str())) {
        return Err(FailedCondition::Named(cal::SUPPORTED_CALENDAR_COMPONENT).into());
    }
    Ok(match components {
        [only] if only == "VTODO" => FolderUse::Tasks,
        [only] if only == "VJOURNAL" => FolderUse::Notes,
        _ => FolderUse::Calendar,
    })
}
