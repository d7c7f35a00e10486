//! Handles PROPPATCH (RFC 4918 §9.2) for calendars and address books.

use axum::response::Response;
use posthouse_directory::ShareAccess;
use posthouse_store::{ObjectChange, Property, Request};

use super::{
    DavContext, DavRequest, address_list::is_address_list, error::DavError, multistatus,
    view::CollectionView,
};
use crate::codec::{
    DavPath, Element, Multistatus, PropertyChange, PropertyValue, Proppatch, XmlName,
    name::{apple, cal, card, cs, dav},
};

/// The properties that each viewer sets separately, even on another user's calendar.
const PER_USER_PROPERTIES: &[(&str, &str)] = &[
    apple::CALENDAR_COLOR,
    apple::CALENDAR_ORDER,
    cal::SCHEDULE_CALENDAR_TRANSP,
    cal::DEFAULT_ALARM_DATE,
    cal::DEFAULT_ALARM_DATETIME,
];

/// Returns whether a property is computed by the server and cannot be set.
pub(super) fn is_protected(name: &XmlName) -> bool {
    [
        dav::GET_ETAG,
        dav::GET_CONTENT_LENGTH,
        dav::GET_LAST_MODIFIED,
        dav::CREATION_DATE,
        dav::RESOURCE_TYPE,
        dav::SYNC_TOKEN,
        dav::OWNER,
        dav::ACL,
        dav::CURRENT_USER_PRINCIPAL,
        dav::CURRENT_USER_PRIVILEGE_SET,
        dav::SUPPORTED_REPORT_SET,
        dav::QUOTA_USED_BYTES,
        dav::QUOTA_AVAILABLE_BYTES,
        cs::GET_CTAG,
        cal::SUPPORTED_CALENDAR_DATA,
        cal::SUPPORTED_CALENDAR_COMPONENT_SET,
        cal::MAX_RESOURCE_SIZE,
        card::SUPPORTED_ADDRESS_DATA,
        card::MAX_RESOURCE_SIZE,
    ]
    .contains(&name.parts())
}

/// Converts a property to its stored form: text for the display name, and the client's XML for all
/// others.
pub(super) fn to_stored_property(element: &Element) -> (String, String) {
    match element.name == dav::DISPLAY_NAME {
        true => (Property::NAME.to_owned(), element.text().into_owned()),
        false => (element.name.to_string(), element.to_xml()),
    }
}

impl DavContext {
    /// Handles PROPPATCH. The changes are applied atomically.
    pub(super) async fn proppatch(&self, request: DavRequest) -> Result<Response, DavError> {
        let Proppatch(changes) = Proppatch::parse(&request.body)?;
        let view = match &request.path {
            DavPath::Collection(home, slug) if is_address_list(*home, slug) => None,
            DavPath::Collection(home, slug) => {
                Some(self.find_collection(&request.viewer, *home, slug).await?)
            }
            // Changes to these resources are reported as successful but are not stored, because
            // macOS sets arbitrary properties on them and stops if that fails.
            DavPath::Home(_) | DavPath::Principal(_) | DavPath::Inbox(_) | DavPath::Outbox(_) => {
                None
            }
            _ => return Err(DavError::Status(403)),
        };
        let name = |change: &PropertyChange| match change {
            PropertyChange::Set(element) => element.name.clone(),
            PropertyChange::Remove(name) => name.clone(),
        };
        let names: Vec<XmlName> = changes.iter().map(name).collect();
        let is_refused = names.iter().any(is_protected);
        if let Some(view) = view.filter(|_| !is_refused) {
            self.apply_property_changes(&request, &view, changes).await?;
        }
        let mut response = Multistatus::new(request.headers.minimal);
        let results: Vec<_> = names
            .iter()
            .map(|name| {
                let outcome = match (is_refused, is_protected(name)) {
                    (false, _) => Ok(PropertyValue::Empty),
                    (true, true) => Err(403),
                    // The other changes are valid, but the request is atomic, so they get 424
                    // Failed Dependency.
                    (true, false) => Err(424),
                };
                (name.parts(), outcome)
            })
            .collect();
        response.add_properties(&request.path.to_string(), &results);
        Ok(multistatus(response.finish()))
    }

    async fn apply_property_changes(
        &self,
        request: &DavRequest,
        view: &CollectionView,
        changes: Vec<PropertyChange>,
    ) -> Result<(), DavError> {
        let has_full_access = view.access.is_none_or(|access| access >= ShareAccess::Own);
        let viewer = |name: &XmlName| {
            let is_per_user = !has_full_access
                || view.access.is_some() && PER_USER_PROPERTIES.contains(&name.parts());
            is_per_user.then(|| request.viewer.mailbox())
        };
        let properties = changes.into_iter().map(|change| match change {
            PropertyChange::Set(element) => {
                let (name, value) = to_stored_property(&element);
                Property { viewer: viewer(&element.name), name, value: Some(value) }
            }
            PropertyChange::Remove(name) => {
                let viewer = viewer(&name);
                let name = match name == dav::DISPLAY_NAME {
                    true => Property::NAME.to_owned(),
                    false => name.to_string(),
                };
                Property { viewer, name, value: None }
            }
        });
        let (folder, properties) = (view.folder.id, properties.collect());
        let change = ObjectChange::SetProperties { folder, properties };
        self.request(Request::ChangeObjects { mailbox: view.mailbox(), change }).await?;
        Ok(())
    }
}
