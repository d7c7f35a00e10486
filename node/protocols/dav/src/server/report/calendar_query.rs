//! The `calendar-query` report (RFC 4791 §7.8).

use std::sync::Arc;

use posthouse_groupware::{Calendar, candidate_range, filter::ComponentFilter, matches};
use posthouse_store::ObjectSelector;

use crate::{
    codec::{FailedCondition, Multistatus, QueryTimeZone, name::cal},
    server::{
        DavContext, error::DavError, response_builder::ResponseBuilder, view::CollectionView,
    },
};

impl DavContext {
    pub(super) async fn calendar_query(
        self: &Arc<Self>,
        view: &CollectionView,
        scope: Option<ObjectSelector>,
        mut builder: ResponseBuilder,
        filter: ComponentFilter,
        zone: Option<QueryTimeZone>,
    ) -> Result<Multistatus, DavError> {
        match zone {
            Some(QueryTimeZone::Definition(zone)) if !self.is_valid_zone_definition(&zone) => {
                return Err(FailedCondition::Named(cal::VALID_CALENDAR_DATA).into());
            }
            Some(QueryTimeZone::Id(zone)) if !self.is_valid_zone_name(&zone) => {
                return Err(FailedCondition::Named(cal::VALID_TIMEZONE).into());
            }
            Some(QueryTimeZone::Definition(zone) | QueryTimeZone::Id(zone)) => {
                builder.zones = builder.zones.with_default(&zone).unwrap_or(builder.zones);
            }
            None => {}
        }
        let span = candidate_range(&filter);
        let which = scope.unwrap_or(match (span.from, span.to) {
            (i64::MIN, i64::MAX) => ObjectSelector::All,
            (from, to) => ObjectSelector::TimeRange { from, to },
        });
        let found =
            self.fold_objects(view, (which, true), (builder, filter), |context, state, object| {
                let (builder, filter) = state;
                // Filters are evaluated on the redacted content, so that a match reveals nothing
                // hidden.
                let text = builder.view.content_with_personal_alarms(&object, &builder.zones);
                match Calendar::parse(&text).is_ok_and(|one| matches(&one, &builder.zones, filter))
                {
                    true => builder.add_object(context, &object, Some(&text)),
                    false => Ok(()),
                }
            });
        Ok(found.await?.0.response)
    }
}
