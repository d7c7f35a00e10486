//! Handles REPORT (RFC 3253 §3.6): selects the report that applies to the requested resource.

mod address_list;
mod addressbook_query;
mod calendar_query;
mod expand_property;
mod free_busy_query;
mod multiget;
mod principals;
mod sync_collection;

use std::sync::Arc;

use axum::response::Response;
use posthouse_store::ObjectSelector;

use super::{
    DavContext, DavRequest,
    address_list::is_address_list,
    error::DavError,
    multistatus,
    view::{CollectionView, DavCollection},
    viewer::Viewer,
};
use crate::codec::{DavPath, FailedCondition, HomeKind, Multistatus, Report, name::dav};

impl DavContext {
    pub(super) async fn report(
        self: &Arc<Self>,
        request: DavRequest,
    ) -> Result<Response, DavError> {
        let report = self.parse_body(&request.body, Report::parse).await?;
        let is_minimal = request.headers.minimal;
        let viewer = &request.viewer;
        match (&report, &request.path) {
            (Report::PrincipalPropertySearch { requested, searches, any_of, .. }, _) => {
                self.principal_property_search(viewer, requested, searches, *any_of, is_minimal)
                    .await
            }
            (Report::PrincipalSearchPropertySet, _) => Ok(principals::searchable_properties()),
            (
                Report::PrincipalMatch { requested, .. } | Report::AclPrincipalPropSet(requested),
                _,
            ) => self.own_principal_report(viewer, requested, is_minimal),
            (Report::ExpandProperty(requested), path) => {
                self.expand_property(viewer, path, requested, is_minimal).await
            }
            (Report::SyncCollection { .. } | Report::FreeBusyQuery(_), DavPath::Object(..)) => {
                Err(FailedCondition::Named(dav::SUPPORTED_REPORT).into())
            }
            (_, DavPath::Collection(home, slug) | DavPath::Object(home, slug, _))
                if is_address_list(*home, slug) =>
            {
                let card = match &request.path {
                    DavPath::Object(_, _, name) => Some(self.address_list_card(viewer, name)?),
                    _ => None,
                };
                self.report_address_list(viewer, *home, card, report, is_minimal).await
            }
            (Report::SyncCollection { .. }, DavPath::Inbox(_)) => {
                let mut response = Multistatus::new(is_minimal);
                response.add_sync_token("urn:posthouse:inbox:0");
                Ok(multistatus(response.finish()))
            }
            // The scheduling inbox is always empty.
            (Report::CalendarQuery { .. } | Report::CalendarMultiget { .. }, DavPath::Inbox(_)) => {
                Ok(multistatus(Multistatus::new(is_minimal).finish()))
            }
            (
                Report::CalendarMultiget { requested, hrefs }
                | Report::AddressbookMultiget { requested, hrefs },
                path,
            ) => self.multiget(viewer, path, requested, hrefs, is_minimal).await,
            (_, DavPath::Collection(home, slug)) => {
                let view = self.find_collection(viewer, *home, slug).await?;
                self.report_folder(viewer, &view, None, report, is_minimal).await
            }
            (_, DavPath::Object(home, slug, name)) => {
                let view = self.find_collection(viewer, *home, slug).await?;
                let object = self.fetch_object(&view, name).await?.ok_or(DavError::Status(404))?;
                let scope = Some(ObjectSelector::Names(vec![object.row.name]));
                self.report_folder(viewer, &view, scope, report, is_minimal).await
            }
            _ => Err(FailedCondition::Named(dav::SUPPORTED_REPORT).into()),
        }
    }

    /// Runs a report on a folder. `scope` restricts a query to some of its objects.
    async fn report_folder(
        self: &Arc<Self>,
        viewer: &Viewer,
        view: &CollectionView,
        scope: Option<ObjectSelector>,
        report: Report,
        is_minimal: bool,
    ) -> Result<Response, DavError> {
        let builder = |requested| self.response_builder(viewer, view, requested, is_minimal);
        let response = match report {
            Report::CalendarQuery { requested, filter, zone }
                if view.home_kind() == HomeKind::Calendars =>
            {
                self.calendar_query(view, scope, builder(requested), filter, zone).await?
            }
            Report::AddressbookQuery { requested, filter, limit }
                if view.home_kind() == HomeKind::AddressBooks =>
            {
                self.addressbook_query(view, scope, builder(requested), filter, limit).await?
            }
            Report::SyncCollection { requested, token, limit, .. } => {
                self.sync_collection(view, builder(requested), token.as_deref(), limit).await?
            }
            Report::FreeBusyQuery(span) if view.home_kind() == HomeKind::Calendars => {
                return self.free_busy_query(view, span).await;
            }
            _ => return Err(FailedCondition::Named(dav::SUPPORTED_REPORT).into()),
        };
        Ok(multistatus(response.finish()))
    }
}
