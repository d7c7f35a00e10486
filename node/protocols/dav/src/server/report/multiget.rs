//! The `calendar-multiget` and `addressbook-multiget` reports (RFC 4791 §7.9, RFC 6352 §8.7).

use std::{collections::BTreeSet, sync::Arc};

use axum::response::Response;
use posthouse_store::ObjectSelector;

use crate::{
    codec::{DavPath, FailedCondition, RequestedProperties, name::dav},
    server::{
        DavContext,
        error::DavError,
        multistatus,
        response_builder::{ResponseBuilder, wants_data},
        viewer::Viewer,
    },
};

impl DavContext {
    pub(super) async fn multiget(
        self: &Arc<Self>,
        viewer: &Viewer,
        path: &DavPath,
        requested: &RequestedProperties,
        hrefs: &[String],
        is_minimal: bool,
    ) -> Result<Response, DavError> {
        let (home, slug) = match path {
            DavPath::Collection(home, slug) | DavPath::Object(home, slug, _) => (*home, slug),
            _ => return Err(FailedCondition::Named(dav::SUPPORTED_REPORT).into()),
        };
        let view = self.find_collection(viewer, home, slug).await?;
        let named = |href: &String| match DavPath::parse(href) {
            Ok(DavPath::Object(of, in_slug, name)) if (of, &in_slug) == (home, slug) => Some(name),
            _ => None,
        };
        let names: Vec<Option<String>> = hrefs.iter().map(named).collect();
        let all: BTreeSet<String> = names.iter().flatten().cloned().collect();
        let stored = self.stored_names(&view, all.into_iter().collect()).await?;
        let mut state =
            (self.response_builder(viewer, &view, requested.clone(), is_minimal), BTreeSet::new());
        for batch in stored.chunks(ObjectSelector::MAX_KEYS) {
            let which = (ObjectSelector::Names(batch.to_vec()), wants_data(requested));
            let added =
                self.fold_objects(&view, which, state, |context, (builder, found), object| {
                    found.insert(builder.view.visible_name(&object.row.name));
                    ResponseBuilder::add_fetched_object(context, builder, object)
                });
            state = added.await?;
        }
        let (ResponseBuilder { mut response, .. }, found) = state;
        for (href, name) in hrefs.iter().zip(names) {
            if name.is_none_or(|name| !found.contains(&name)) {
                // The href is echoed as the client wrote it, so that the client can match it.
                response.add_status(href, 404, None);
            }
        }
        Ok(multistatus(response.finish()))
    }
}
