//! The `addressbook-query` report (RFC 6352 §8.6).

use std::sync::Arc;

use posthouse_groupware::{Card, CardMatcher, filter::CardFilter};
use posthouse_store::ObjectSelector;

use crate::{
    codec::{FailedCondition, Multistatus, name::dav},
    server::{
        DavContext,
        error::DavError,
        response_builder::ResponseBuilder,
        view::{CollectionView, DavCollection},
    },
};

impl DavContext {
    pub(super) async fn addressbook_query(
        self: &Arc<Self>,
        view: &CollectionView,
        scope: Option<ObjectSelector>,
        builder: ResponseBuilder,
        filter: CardFilter,
        limit: Option<u32>,
    ) -> Result<Multistatus, DavError> {
        let max_results = limit.map_or(usize::MAX, |limit| limit as usize);
        let filter = CardMatcher::new(filter, self.directory.default_country());
        let (all, state) = ((scope.unwrap_or(ObjectSelector::All), true), (builder, filter, 0));
        let found = self.fold_objects(view, all, state, move |context, state, object| {
            let (builder, filter, count) = state;
            let text = object.content.as_deref().unwrap_or_default();
            if Card::parse(text).is_ok_and(|card| filter.matches(&card)) {
                *count += 1;
                if *count <= max_results {
                    builder.add_object(context, &object, Some(text))?;
                }
            }
            Ok(())
        });
        let (ResponseBuilder { mut response, .. }, _, count) = found.await?;
        if count > max_results {
            let more = FailedCondition::Named(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS);
            response.add_status(&view.href(), 507, Some(&more));
        }
        Ok(response)
    }
}
