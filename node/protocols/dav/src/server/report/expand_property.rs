//! The `expand-property` report (RFC 3253 §3.8).

use axum::response::Response;

use crate::{
    codec::{DavPath, ExpandedProperty, Multistatus, PropertyValue, Propfind},
    server::{
        DavContext, error::DavError, multistatus, principals::Principal, properties::DavResource,
        viewer::Viewer,
    },
};

impl DavContext {
    /// Handles `expand-property`. Only one level is expanded, which is what clients request.
    pub(super) fn expand_property(
        &self,
        viewer: &Viewer,
        path: &DavPath,
        requested: &[ExpandedProperty],
        is_minimal: bool,
    ) -> Result<Response, DavError> {
        let principal = match path {
            DavPath::Principal(id) => {
                self.find_principal(viewer, *id).ok_or(DavError::Status(404))?
            }
            _ => self.find_principal(viewer, viewer.id()).ok_or(DavError::Status(404))?,
        };
        let names = Propfind::Properties(requested.iter().map(|one| one.name.clone()).collect());
        let mut results =
            self.property_results(viewer, &DavResource::Principal(&principal), &names);
        let inner: Vec<Propfind> = requested
            .iter()
            .map(|one| {
                Propfind::Properties(one.nested.iter().map(|one| one.name.clone()).collect())
            })
            .collect();
        // The referenced principals must outlive the results that borrow from them.
        let named: Vec<Vec<(String, Principal)>> = results
            .iter()
            .map(|(_, value)| {
                let Ok(PropertyValue::Hrefs(hrefs)) = value else { return Vec::new() };
                let followed = hrefs.iter().filter_map(|href| match DavPath::parse(href) {
                    Ok(DavPath::Principal(id)) => {
                        Some((href.clone(), self.find_principal(viewer, id)?))
                    }
                    _ => None,
                });
                followed.collect()
            })
            .collect();
        for (((_, value), (one, inner)), named) in
            results.iter_mut().zip(requested.iter().zip(&inner)).zip(&named)
        {
            if one.nested.is_empty() || !matches!(value, Ok(PropertyValue::Hrefs(_))) {
                continue;
            }
            let followed = named.iter().map(|(href, principal)| {
                (
                    href.clone(),
                    self.property_results(viewer, &DavResource::Principal(principal), inner),
                )
            });
            *value = Ok(PropertyValue::Resources(followed.collect()));
        }
        let mut response = Multistatus::new(is_minimal);
        response.add_properties(&path.to_string(), &results);
        Ok(multistatus(response.finish()))
    }
}
