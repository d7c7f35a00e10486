//! Loads the resource that a path identifies.

use std::sync::Arc;

use posthouse_store::{FolderUse, Object};

use super::{
    DavContext,
    address_list::{DirectoryCard, GlobalAddressList, is_address_list},
    error::DavError,
    principals::Principal,
    properties::DavResource,
    proxies::ProxyGroup,
    view::{CollectionView, DavCollection},
    viewer::Viewer,
};
use crate::codec::{DavPath, Home};

/// The data from which the properties of a resource are computed. [`DavResource`] borrows it.
pub(super) enum LoadedResource {
    Root,
    Principals,
    Principal(Principal),
    ProxyGroup(ProxyGroup),
    Home(Home),
    /// The scheduling inbox, with the collections of its owner.
    Inbox(Vec<CollectionView>),
    Outbox,
    Folder(Box<CollectionView>),
    Object(Box<CollectionView>, Box<Object>),
    AddressList(Arc<GlobalAddressList>),
    AddressListCard(DirectoryCard),
}

impl LoadedResource {
    pub(super) fn as_resource(&self) -> DavResource<'_> {
        match self {
            Self::Root => DavResource::Root,
            Self::Principals => DavResource::Principals,
            Self::Principal(principal) => DavResource::Principal(principal),
            Self::ProxyGroup(group) => DavResource::ProxyGroup(group),
            Self::Home(home) => DavResource::Home(*home),
            Self::Inbox(views) => DavResource::Inbox(default_calendar(views)),
            Self::Outbox => DavResource::Outbox,
            Self::Folder(view) => DavResource::Folder(view),
            Self::Object(view, object) => DavResource::Object(view, object),
            Self::AddressList(book) => DavResource::AddressList(&book.token),
            Self::AddressListCard(card) => DavResource::AddressListCard(card),
        }
    }
}

/// Returns the calendar that receives the invitations of a home's owner.
pub(super) fn default_calendar(views: &[CollectionView]) -> Option<&CollectionView> {
    let is_own_calendar =
        |view: &CollectionView| !view.is_mounted() && view.folder.purpose == FolderUse::Calendar;
    views.iter().find(|view| view.is_default && is_own_calendar(view))
}

impl DavContext {
    /// Loads a resource. A resource that the viewer may not see is reported as missing.
    pub(super) async fn load_resource(
        self: &Arc<Self>,
        viewer: &Viewer,
        path: &DavPath,
    ) -> Result<LoadedResource, DavError> {
        let missing = || DavError::Status(404);
        self.check_home(viewer, path).await?;
        Ok(match path {
            DavPath::Root => LoadedResource::Root,
            DavPath::Principals => LoadedResource::Principals,
            DavPath::Principal(id) => {
                let listed = self.find_principal(viewer, *id);
                let principal = listed.or_else(|| self.find_folder_owner(viewer, *id));
                LoadedResource::Principal(self.with_aliases(viewer, principal.ok_or_else(missing)?))
            }
            DavPath::ProxyGroup(owner, access) => {
                LoadedResource::ProxyGroup(self.proxy_group(viewer, *owner, *access).await?)
            }
            DavPath::Home(home) => LoadedResource::Home(*home),
            DavPath::Inbox(owner) if *owner != viewer.id() => {
                LoadedResource::Inbox(self.proxied_collections(viewer, *owner).await?)
            }
            DavPath::Inbox(_) => LoadedResource::Inbox(self.own_collections(viewer).await?),
            DavPath::InboxItem(..) => return Err(missing()),
            DavPath::Outbox(_) => LoadedResource::Outbox,
            DavPath::Collection(home, slug) if is_address_list(*home, slug) => {
                LoadedResource::AddressList(self.address_list(&viewer.account).await?)
            }
            DavPath::Collection(home, slug) => {
                LoadedResource::Folder(Box::new(self.find_collection(viewer, *home, slug).await?))
            }
            DavPath::Object(home, slug, name) if is_address_list(*home, slug) => {
                LoadedResource::AddressListCard(self.address_list_card(viewer, name)?)
            }
            DavPath::Object(home, slug, name) => {
                let view = self.find_collection(viewer, *home, slug).await?;
                let object = self.fetch_object(&view, name).await?.ok_or_else(missing)?;
                LoadedResource::Object(Box::new(view), Box::new(object))
            }
        })
    }
}
