//! The principal reports (RFC 3744 §9).

use std::sync::Arc;

use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};

use crate::{
    codec::{
        DavPath, Multistatus, PropertySearch, RequestedProperties,
        name::{cal, cs, dav},
        principal_search_property_set,
    },
    server::{DavContext, error::DavError, multistatus, properties::DavResource, viewer::Viewer},
};

impl DavContext {
    pub(super) async fn principal_property_search(
        self: &Arc<Self>,
        viewer: &Viewer,
        requested: &RequestedProperties,
        searches: &[PropertySearch],
        any_of: bool,
        is_minimal: bool,
    ) -> Result<Response, DavError> {
        let (viewer, requested) = (viewer.clone(), requested.properties.clone());
        let searches = searches.to_vec();
        let search = move |context: &Self| {
            let mut response = Multistatus::new(is_minimal);
            for principal in context.search_principals(&viewer, &searches, any_of) {
                let results = context.property_results(
                    &viewer,
                    &DavResource::Principal(&principal),
                    &requested,
                );
                response.add_properties(&DavPath::Principal(principal.id).to_string(), &results);
            }
            Ok(multistatus(response.finish()))
        };
        self.compute(false, search).await
    }

    /// Handles `principal-match` and `acl-principal-prop-set`, which both return only the viewer.
    pub(super) fn own_principal_report(
        &self,
        viewer: &Viewer,
        requested: &RequestedProperties,
        is_minimal: bool,
    ) -> Result<Response, DavError> {
        let me = self.find_principal(viewer, viewer.id()).ok_or(DavError::Status(404))?;
        let mut response = Multistatus::new(is_minimal);
        let results =
            self.property_results(viewer, &DavResource::Principal(&me), &requested.properties);
        response.add_properties(&viewer.principal(), &results);
        Ok(multistatus(response.finish()))
    }
}

/// Handles `principal-search-property-set`.
pub(super) fn searchable_properties() -> Response {
    let body = principal_search_property_set(&[
        (dav::DISPLAY_NAME, "Name"),
        (cal::CALENDAR_USER_ADDRESS_SET, "Address"),
        (cs::EMAIL_ADDRESS_SET, "Address"),
    ]);
    let kind = [(header::CONTENT_TYPE, "application/xml; charset=utf-8")];
    (StatusCode::OK, kind, body).into_response()
}
