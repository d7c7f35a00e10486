//! The `expand-property` report (RFC 3253 §3.8).

use std::{collections::HashMap, sync::Arc};

use axum::response::Response;

use crate::{
    codec::{DavPath, ExpandedProperty, Multistatus, PropertyResult, PropertyValue},
    server::{
        DavContext, error::DavError, multistatus, proxies::is_proxy_property,
        resource::LoadedResource, viewer::Viewer,
    },
};

/// The resources that a report refers to, by href. Missing resources have no entry.
type Resources = HashMap<String, LoadedResource>;

/// The maximum number of references that one report follows. Nested lists multiply.
const MAX_REFERENCES: usize = 5_000;

impl DavContext {
    pub(super) async fn expand_property(
        self: &Arc<Self>,
        viewer: &Viewer,
        path: &DavPath,
        requested: &[ExpandedProperty],
        is_minimal: bool,
    ) -> Result<Response, DavError> {
        let mut viewer = viewer.clone();
        if requested.iter().any(|one| is_proxy_property(one.name.parts())) {
            self.load_proxy_for(&mut viewer).await?;
        }
        let viewer = &viewer;
        let href = path.to_string();
        let resources = self.load_referenced(viewer, &href, requested).await?;
        let results =
            self.expanded(viewer, &resources, &href, requested).ok_or(DavError::Status(404))?;
        let mut response = Multistatus::new(is_minimal);
        response.add_properties(&href, &results);
        Ok(multistatus(response.finish()))
    }

    /// Loads the resource at `href` and all resources that the requested properties refer to.
    async fn load_referenced(
        self: &Arc<Self>,
        viewer: &Viewer,
        href: &str,
        requested: &[ExpandedProperty],
    ) -> Result<Resources, DavError> {
        let (mut resources, mut pending) = (Resources::new(), vec![(href.to_owned(), requested)]);
        let mut references = 0;
        while let Some((href, requested)) = pending.pop() {
            references += 1;
            if references > MAX_REFERENCES {
                return Err(DavError::ResponseTooLarge);
            }
            let Ok(path) = DavPath::parse(&href) else { continue };
            let loaded = match resources.remove(&href) {
                Some(loaded) => loaded,
                None => match self.load_resource(viewer, &path).await {
                    Err(DavError::Status(404)) => continue,
                    outcome => outcome?,
                },
            };
            for ExpandedProperty { name, nested } in requested {
                let value = self.property_value(viewer, &loaded.as_resource(), name.parts());
                if let (
                    Some(PropertyValue::Hrefs(hrefs) | PropertyValue::Addresses(hrefs)),
                    false,
                ) = (value, nested.is_empty())
                {
                    pending.extend(hrefs.into_iter().map(|href| (href, nested.as_slice())));
                }
            }
            resources.insert(href, loaded);
        }
        Ok(resources)
    }

    /// Returns the expanded properties of a resource, or `None` if it does not exist.
    fn expanded<'a>(
        &self,
        viewer: &Viewer,
        resources: &'a Resources,
        href: &str,
        requested: &'a [ExpandedProperty],
    ) -> Option<Vec<PropertyResult<'a>>> {
        let resource = resources.get(href)?.as_resource();
        let results = requested.iter().map(|ExpandedProperty { name, nested }| {
            let value = match self.property_value(viewer, &resource, name.parts()) {
                Some(PropertyValue::Hrefs(hrefs) | PropertyValue::Addresses(hrefs))
                    if !nested.is_empty() =>
                {
                    let responses = hrefs.into_iter().map(|href| {
                        let results = self.expanded(viewer, resources, &href, nested);
                        (href, results)
                    });
                    Some(PropertyValue::Resources(responses.collect()))
                }
                value => value,
            };
            (name.parts(), value.ok_or(404))
        });
        Some(results.collect())
    }
}
