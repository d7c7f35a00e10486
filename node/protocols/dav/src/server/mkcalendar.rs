//! Handles MKCALENDAR (RFC 4791 §5.3.1) and extended MKCOL (RFC 5689), which create calendars and
//! address books.

use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_calendar::{FolderActor, NewFolder};
use posthouse_store::Property;

use super::{
    DavContext, DavRequest,
    address_list::is_address_list,
    error::DavError,
    proppatch::to_stored_property,
    view::{purpose, shared_folder_id},
};
use crate::codec::{
    CollectionType, DavPath, HomeKind, Mkcol,
    name::{CALDAV, DAV, cal, card},
    refused_properties,
};

impl DavContext {
    /// Handles MKCALENDAR and MKCOL.
    pub(super) async fn mkcol(
        &self,
        request: DavRequest,
        is_calendar: bool,
    ) -> Result<Response, DavError> {
        let DavPath::Collection(home, slug) = &request.path else {
            return Err(DavError::Status(403));
        };
        // The slugs of the global address list and of shared folders are reserved.
        if is_address_list(*home, slug) {
            return Err(DavError::Status(405));
        }
        if shared_folder_id(slug).is_some() || home.owner != request.viewer.id() {
            return Err(DavError::Status(403));
        }
        let mkcol = Mkcol::parse(&request.body, is_calendar)?;
        let is_allowed = match (mkcol.collection_type, home.kind) {
            (CollectionType::Calendar, HomeKind::Calendars)
            | (CollectionType::AddressBook, HomeKind::AddressBooks) => true,
            // A plain MKCOL creates the kind of collection that the home contains.
            (CollectionType::Plain, _) => !is_calendar,
            _ => false,
        };
        if !is_allowed {
            let name = match home.kind {
                HomeKind::Calendars => cal::CALENDAR_COLLECTION_LOCATION_OK,
                HomeKind::AddressBooks => card::ADDRESSBOOK_COLLECTION_LOCATION_OK,
            };
            return Err(crate::codec::RequestError::from(name).into());
        }
        if let Some(refusal) = self.refuse_invalid_properties(&mkcol, is_calendar) {
            return Ok(refusal);
        }
        let mut properties: Vec<Property> = mkcol
            .properties
            .iter()
            .map(|element| {
                let (name, value) = to_stored_property(element);
                Property { viewer: None, name, value: Some(value) }
            })
            .collect();
        if !properties.iter().any(|one| one.name == Property::NAME) {
            let (name, value) = (Property::NAME.to_owned(), Some(slug.clone()));
            properties.push(Property { viewer: None, name, value });
        }
        let mut components: Vec<String> =
            mkcol.components.iter().map(|name| name.to_ascii_uppercase()).collect();
        if home.kind == HomeKind::Calendars {
            if components.is_empty() {
                components = ["VEVENT", "VTODO", "VJOURNAL"].map(str::to_owned).to_vec();
            }
            let (name, value) = (Property::COMPONENTS.to_owned(), Some(components.join(",")));
            properties.push(Property { viewer: None, name, value });
        }
        let purpose = purpose(home.kind, &components)?;
        let account = &request.viewer.account;
        let folder = NewFolder { purpose, slug: slug.clone(), properties };
        self.add_folder(&FolderActor::user(account), account.id, folder).await?;
        Ok((StatusCode::CREATED, [(header::CACHE_CONTROL, "no-cache")]).into_response())
    }

    /// Returns the response to a request with a property that cannot be set. RFC 4791 suggests 207,
    /// but clients take that for success, so both methods use the 403 of RFC 5689.
    fn refuse_invalid_properties(&self, mkcol: &Mkcol, is_calendar: bool) -> Option<Response> {
        let checked =
            mkcol.properties.iter().map(|one| (one.name.parts(), self.violated_condition(one)));
        let checked: Vec<_> = checked.collect();
        let root =
            if is_calendar { (CALDAV, "mkcalendar-response") } else { (DAV, "mkcol-response") };
        let kind = [(header::CONTENT_TYPE, "application/xml; charset=utf-8")];
        let is_refused = checked.iter().any(|(_, condition)| condition.is_some());
        is_refused.then(|| {
            (StatusCode::FORBIDDEN, kind, refused_properties(root, &checked)).into_response()
        })
    }
}
