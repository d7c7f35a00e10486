//! Handles PROPFIND.

use std::sync::Arc;

use axum::response::Response;
use posthouse_store::{CallError, Object, ObjectSelector, QuotaUsage};

use super::{
    DavContext, DavRequest,
    address_list::{self, GlobalAddressList},
    error::DavError,
    multistatus,
    properties::DavResource,
    proxies::is_proxy_property,
    resource::{LoadedResource, default_calendar},
    response_builder::{ResponseBuilder, check_response_size},
    view::CollectionView,
    viewer::Viewer,
};
use crate::codec::{
    DavPath, Depth, FailedCondition, Home, HomeKind, Multistatus, Propfind, ProxyAccess,
    RequestedProperties, name::dav,
};

impl DavContext {
    /// Loads the usage and quota of the viewer's mailbox, if a quota property is requested.
    async fn load_quota(&self, viewer: &mut Viewer, requested: &Propfind) -> Result<(), DavError> {
        let (Propfind::Properties(names) | Propfind::All(names)) = requested else { return Ok(()) };
        let quota = [dav::QUOTA_USED_BYTES, dav::QUOTA_AVAILABLE_BYTES];
        if names.iter().any(|name| quota.contains(&name.parts())) {
            match self.stores.mailbox(viewer.mailbox()).quota().await {
                Ok(QuotaUsage { usage, quota }) => viewer.quota = Some((usage.bytes, quota.bytes)),
                // Principals and other accounts' folders do not need the viewer's mailbox.
                Err(CallError::Refused(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    pub(super) async fn propfind(
        self: &Arc<Self>,
        request: DavRequest,
    ) -> Result<Response, DavError> {
        let DavRequest { mut viewer, path, original_uri, headers, body, .. } = request;
        let requested = self.parse_body(&body, Propfind::parse).await?;
        self.load_quota(&mut viewer, &requested).await?;
        if let DavPath::Inbox(owner) | DavPath::Home(Home { kind: HomeKind::Calendars, owner }) =
            path
        {
            self.check_home(&viewer, &path).await?;
            viewer.availability = self.requested_availability(owner, &requested).await?;
        }
        let is_own_principal = path == DavPath::Principal(viewer.id());
        if let Propfind::Properties(names) | Propfind::All(names) = &requested
            && is_own_principal
            && names.iter().any(|name| is_proxy_property(name.parts()))
        {
            self.load_proxy_for(&mut viewer).await?;
        }
        // Only a home has more than one level below it, and listing all of it costs too much.
        if headers.depth == Some(Depth::Infinity) && matches!(path, DavPath::Home(_)) {
            return Err(FailedCondition::Named(dav::PROPFIND_FINITE_DEPTH).into());
        }
        // A missing `Depth` means 1, because clients that omit it expect a list of collections.
        let with_members = !matches!(headers.depth, Some(Depth::Zero));
        let mut response = Multistatus::new(headers.minimal);
        let mut add = |path: &DavPath, resource: &DavResource<'_>| {
            let href =
                original_uri.as_ref().map_or_else(|| path.to_string(), |uri| uri.path().to_owned());
            response.add_properties(&href, &self.property_results(&viewer, resource, &requested));
        };
        let resource = self.load_resource(&viewer, &path).await?;
        add(&path, &resource.as_resource());
        match resource {
            LoadedResource::Principal(_)
                if is_own_principal && headers.depth == Some(Depth::One) =>
            {
                for access in ProxyAccess::ALL {
                    let group = self.proxy_group(&viewer, viewer.id(), access).await?;
                    add(&group.path(), &DavResource::ProxyGroup(&group));
                }
            }
            LoadedResource::Home(home) if with_members => {
                self.list_home(&viewer, home, &mut add).await?;
            }
            LoadedResource::AddressList(book) if with_members => {
                let home = viewer.home(HomeKind::AddressBooks);
                response = self.list_address_list(viewer, home, book, requested, response).await?;
            }
            LoadedResource::Folder(view) if with_members => {
                response = self.list_objects(&viewer, &view, requested, response).await?;
            }
            _ => {}
        }
        Ok(multistatus(response.finish()))
    }

    async fn list_objects(
        self: &Arc<Self>,
        viewer: &Viewer,
        view: &CollectionView,
        requested: Propfind,
        response: Multistatus,
    ) -> Result<Multistatus, DavError> {
        let requested = RequestedProperties::new(requested);
        let builder =
            ResponseBuilder { response, ..self.response_builder(viewer, view, requested, false) };
        let add = |context: &Self, builder: &mut ResponseBuilder, object: Object| {
            builder.add_object(context, &object, None)
        };
        Ok(self.fold_objects(view, (ObjectSelector::All, false), builder, add).await?.response)
    }

    async fn list_address_list(
        self: &Arc<Self>,
        viewer: Viewer,
        home: Home,
        book: Arc<GlobalAddressList>,
        requested: Propfind,
        mut response: Multistatus,
    ) -> Result<Multistatus, DavError> {
        let all = move |context: &Self| {
            for card in &book.cards {
                let results = context.property_results(
                    &viewer,
                    &DavResource::AddressListCard(card),
                    &requested,
                );
                response.add_properties(&address_list::href(home, &card.name), &results);
                check_response_size(&response)?;
            }
            Ok(response)
        };
        self.compute(false, all).await
    }

    async fn list_home(
        self: &Arc<Self>,
        viewer: &Viewer,
        home: Home,
        add: &mut impl FnMut(&DavPath, &DavResource<'_>),
    ) -> Result<(), DavError> {
        let views = self.list_collections(viewer, home).await?;
        for view in &views {
            add(&DavPath::Collection(home, view.slug.clone()), &DavResource::Folder(view));
        }
        match home.kind {
            HomeKind::Calendars => {
                add(&DavPath::Inbox(home.owner), &DavResource::Inbox(default_calendar(&views)));
                add(&DavPath::Outbox(home.owner), &DavResource::Outbox);
            }
            HomeKind::AddressBooks => {
                let book = self.address_list(&viewer.account).await?;
                let path = DavPath::Collection(home, address_list::SLUG.to_owned());
                add(&path, &DavResource::AddressList(&book.token));
            }
        }
        Ok(())
    }
}
