//! Handles REPORT: queries, multiget, collection synchronisation and principal reports.

use std::{borrow::Cow, collections::BTreeSet, sync::Arc};

use axum::{
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_calendar::are_cheap;
use posthouse_groupware::{
    Calendar, CalendarDataOptions, Card, ComponentSelection, TimeZones, VCardVersion,
    candidate_range, card_matches, filter::ComponentFilter, filter::TimeRange, matches,
    render_calendar_data,
};
use posthouse_store::{Object, ObjectSelector, Request, Response as StoreResponse};

use super::{
    DavContext, DavRequest,
    address_list::{self, DirectoryCard, GlobalAddressList},
    error::DavError,
    multistatus,
    objects::DATA_PROPERTIES,
    principals::Principal,
    properties::DavResource,
    propfind::is_address_list,
    view::{CollectionView, DavCollection},
    viewer::Viewer,
};
use crate::codec::{
    DavPath, ExpandedProperty, FailedCondition, Home, HomeKind, Multistatus, PropertyValue,
    Propfind, QueryTimeZone, RecurrenceMode, Report, RequestedProperties,
    name::{cal, card, cs, dav},
    principal_search_property_set,
};

/// The longest range of a `free-busy-query`, in seconds.
const MAX_FREE_BUSY_RANGE: i64 = 3 * 366 * 86_400;

/// The maximum size of a response, in bytes.
const MAX_RESPONSE_SIZE: usize = 64 << 20;
/// The amount of object data after which a sync response is truncated. The client then requests the
/// rest.
const MAX_SYNC_BYTES: usize = 16 << 20;

/// Builds the multi-status response for the objects of one folder.
pub(super) struct ResponseBuilder {
    pub(super) viewer: Viewer,
    pub(super) view: CollectionView,
    pub(super) requested: RequestedProperties,
    pub(super) zones: TimeZones,
    pub(super) response: Multistatus,
}

/// Fails if the response exceeds [`MAX_RESPONSE_SIZE`].
pub(super) fn check_response_size(response: &Multistatus) -> Result<(), DavError> {
    if response.len() > MAX_RESPONSE_SIZE { Err(DavError::ResponseTooLarge) } else { Ok(()) }
}

/// Returns whether the response needs the content of the objects.
fn wants_data(requested: &RequestedProperties) -> bool {
    let names = match &requested.properties {
        Propfind::Properties(names) | Propfind::All(names) => names,
        Propfind::Names => return false,
    };
    names.iter().any(|name| DATA_PROPERTIES.contains(&name.parts()))
}

fn calendar_data_options(requested: &RequestedProperties) -> CalendarDataOptions {
    let (mut expand, mut limit) = (None, None);
    match requested.calendar_data.recurrence {
        RecurrenceMode::Unchanged => {}
        RecurrenceMode::Expanded(span) => expand = Some(span),
        RecurrenceMode::Limited(span) => limit = Some(span),
    }
    CalendarDataOptions { expand, limit, selection: requested.calendar_data.selection.clone() }
}

fn card_selection(requested: &RequestedProperties) -> Option<ComponentSelection> {
    let properties = requested.address_data.properties.clone()?;
    Some(ComponentSelection {
        name: "VCARD".to_owned(),
        properties: Some(properties),
        components: None,
    })
}

impl ResponseBuilder {
    /// Adds an object to the response. `text` is its content as the viewer may see it.
    pub(super) fn add_object(
        &mut self,
        context: &DavContext,
        object: &Object,
        text: Option<&[u8]>,
    ) -> Result<(), DavError> {
        let href = self.view.object_href(&object.row.name);
        let resource = DavResource::Object(&self.view, object);
        let mut results =
            context.property_results(&self.viewer, &resource, &self.requested.properties);
        if let Some(text) = text {
            for (name, value) in
                results.iter_mut().filter(|(name, _)| DATA_PROPERTIES.contains(name))
            {
                *value = match *name {
                    cal::CALENDAR_DATA => Ok(PropertyValue::Text(self.calendar_data(text))),
                    _ => Ok(PropertyValue::Text(Cow::Owned(address_data(&self.requested, text)))),
                };
            }
        }
        self.response.add_properties(&href, &results);
        check_response_size(&self.response)
    }

    /// Adds an object, with its content if that was fetched.
    fn add_fetched_object(
        context: &DavContext,
        builder: &mut Self,
        object: Object,
    ) -> Result<(), DavError> {
        let text = object.content.is_some().then(|| builder.view.visible_content(&object));
        builder.add_object(context, &object, text.as_deref())
    }

    fn calendar_data<'t>(&self, text: &'t [u8]) -> Cow<'t, str> {
        let options = calendar_data_options(&self.requested);
        if options != CalendarDataOptions::default()
            && let Ok(calendar) = Calendar::parse(text)
        {
            let written = render_calendar_data(&calendar, &self.zones, &options);
            return Cow::Owned(String::from_utf8_lossy(&written).into_owned());
        }
        String::from_utf8_lossy(text)
    }
}

/// Returns a card in the requested vCard version and with the requested properties.
fn address_data(requested: &RequestedProperties, text: &[u8]) -> String {
    let version = match requested.address_data.version {
        Some(3) => Some(VCardVersion::V3),
        Some(4) => Some(VCardVersion::V4),
        _ => None,
    };
    let in_version = version.and_then(|version| {
        let card = Card::parse(text).ok()?;
        (card.version() != Some(version)).then(|| card.to_version(version))
    });
    let text = in_version.as_deref().unwrap_or(text);
    let written = card_selection(requested)
        .and_then(|selection| Some(Card::parse(text).ok()?.render_selection(&selection)));
    String::from_utf8_lossy(written.as_deref().unwrap_or(text)).into_owned()
}

impl DavContext {
    pub(super) fn response_builder(
        &self,
        viewer: &Viewer,
        view: &CollectionView,
        requested: RequestedProperties,
        is_minimal: bool,
    ) -> ResponseBuilder {
        let (zones, response) = (self.time_zones(view), Multistatus::new(is_minimal));
        ResponseBuilder { viewer: viewer.clone(), view: view.clone(), requested, zones, response }
    }

    pub(super) async fn report(
        self: &Arc<Self>,
        request: DavRequest,
    ) -> Result<Response, DavError> {
        let report = self.parse_body(&request.body, Report::parse).await?;
        let is_minimal = request.headers.minimal;
        let viewer = &request.viewer;
        match (&report, &request.path) {
            (Report::PrincipalPropertySearch { requested, searches, any_of, .. }, _) => {
                let (viewer, requested) = (viewer.clone(), requested.properties.clone());
                let (searches, any_of) = (searches.clone(), *any_of);
                let search = move |context: &Self| {
                    let mut response = Multistatus::new(is_minimal);
                    for principal in context.search_principals(&viewer, &searches, any_of) {
                        let results = context.property_results(
                            &viewer,
                            &DavResource::Principal(&principal),
                            &requested,
                        );
                        response.add_properties(
                            &DavPath::Principal(principal.id).to_string(),
                            &results,
                        );
                    }
                    Ok(multistatus(response.finish()))
                };
                self.compute(false, search).await
            }
            (Report::PrincipalSearchPropertySet, _) => {
                let body = principal_search_property_set(&[
                    (dav::DISPLAY_NAME, "Name"),
                    (cal::CALENDAR_USER_ADDRESS_SET, "Address"),
                    (cs::EMAIL_ADDRESS_SET, "Address"),
                ]);
                let kind = [(header::CONTENT_TYPE, "application/xml; charset=utf-8")];
                Ok((StatusCode::OK, kind, body).into_response())
            }
            (
                Report::PrincipalMatch { requested, .. } | Report::AclPrincipalPropSet(requested),
                _,
            ) => {
                let me = self.find_principal(viewer, viewer.id()).ok_or(DavError::Status(404))?;
                let mut response = Multistatus::new(is_minimal);
                let results = self.property_results(
                    viewer,
                    &DavResource::Principal(&me),
                    &requested.properties,
                );
                response.add_properties(&viewer.principal(), &results);
                Ok(multistatus(response.finish()))
            }
            (Report::ExpandProperty(requested), path) => {
                self.expand_property(viewer, path, requested, is_minimal)
            }
            (_, DavPath::Collection(home, slug)) if is_address_list(*home, slug) => {
                let (book, viewer, home) =
                    (self.address_list(&viewer.account).await?, viewer.clone(), *home);
                let is_cheap = matches!(&report, Report::SyncCollection { token: Some(token), .. } if *token == book.token);
                let all = move |context: &Self| {
                    context.report_address_list(&viewer, (home, &book), &report, is_minimal)
                };
                self.compute(is_cheap, all).await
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
            ) => self.multiget(viewer, path, (requested, hrefs), is_minimal).await,
            (_, DavPath::Collection(home, slug)) => {
                let view = self.find_collection(viewer, *home, slug).await?;
                self.report_folder(viewer, &view, report, is_minimal).await
            }
            _ => Err(FailedCondition::Named(dav::SUPPORTED_REPORT).into()),
        }
    }

    async fn report_folder(
        self: &Arc<Self>,
        viewer: &Viewer,
        view: &CollectionView,
        report: Report,
        is_minimal: bool,
    ) -> Result<Response, DavError> {
        let builder = |requested| self.response_builder(viewer, view, requested, is_minimal);
        let response = match report {
            Report::CalendarQuery { requested, filter, zone }
                if view.home_kind() == HomeKind::Calendars =>
            {
                let mut builder = builder(requested);
                if let Some(QueryTimeZone::Definition(zone) | QueryTimeZone::Id(zone)) = zone {
                    builder.zones = builder.zones.with_default(&zone).unwrap_or(builder.zones);
                }
                self.calendar_query(view, builder, filter).await?
            }
            Report::AddressbookQuery { requested, filter, limit }
                if view.home_kind() == HomeKind::AddressBooks =>
            {
                let max_results = limit.map_or(usize::MAX, |limit| limit as usize);
                let (all, state) = ((ObjectSelector::All, true), (builder(requested), filter, 0));
                let found = self.fold_objects(view, all, state, move |context, state, object| {
                    let (builder, filter, count) = state;
                    let text = object.content.as_deref().unwrap_or_default();
                    if Card::parse(text).is_ok_and(|card| card_matches(&card, filter)) {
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
                response
            }
            Report::SyncCollection { requested, token, limit, .. } => {
                self.sync_collection(view, builder(requested), token.as_deref(), limit).await?
            }
            Report::FreeBusyQuery(span) if view.home_kind() == HomeKind::Calendars => {
                let span = TimeRange {
                    to: span.to.min(span.from.saturating_add(MAX_FREE_BUSY_RANGE)),
                    ..span
                };
                let text = self.render_free_busy(&self.calendar_free_busy(view, span).await?, span);
                let kind = [(header::CONTENT_TYPE, "text/calendar; charset=utf-8")];
                return Ok((kind, text).into_response());
            }
            _ => return Err(FailedCondition::Named(dav::SUPPORTED_REPORT).into()),
        };
        Ok(multistatus(response.finish()))
    }

    async fn calendar_query(
        self: &Arc<Self>,
        view: &CollectionView,
        builder: ResponseBuilder,
        filter: ComponentFilter,
    ) -> Result<Multistatus, DavError> {
        let span = candidate_range(&filter);
        let which = match (span.from, span.to) {
            (i64::MIN, i64::MAX) => ObjectSelector::All,
            (from, to) => ObjectSelector::TimeRange { from, to },
        };
        let found =
            self.fold_objects(view, (which, true), (builder, filter), |context, state, object| {
                let (builder, filter) = state;
                // Filters are evaluated on the redacted content, so that a match reveals nothing
                // hidden.
                let text = builder.view.visible_content(&object);
                match Calendar::parse(&text).is_ok_and(|one| matches(&one, &builder.zones, filter))
                {
                    true => builder.add_object(context, &object, Some(&text)),
                    false => Ok(()),
                }
            });
        Ok(found.await?.0.response)
    }

    async fn multiget(
        self: &Arc<Self>,
        viewer: &Viewer,
        path: &DavPath,
        (requested, hrefs): (&RequestedProperties, &[String]),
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

    async fn sync_collection(
        self: &Arc<Self>,
        view: &CollectionView,
        mut builder: ResponseBuilder,
        token: Option<&str>,
        limit: Option<u32>,
    ) -> Result<Multistatus, DavError> {
        let invalid = || DavError::from(FailedCondition::Named(dav::VALID_SYNC_TOKEN));
        let mut since = match token {
            None => 0,
            Some(token) => {
                let modseq = token.strip_prefix(&view.sync_token_prefix()).ok_or_else(invalid)?;
                modseq.parse::<u64>().ok().filter(|modseq| *modseq > 0).ok_or_else(invalid)?
            }
        };
        let with_data = wants_data(&builder.requested);
        let (max_results, mut sent) = (limit.map_or(usize::MAX, |limit| limit.max(1) as usize), 0);
        // A poll without changes, which is the common case, needs no further store request.
        let mut has_more = token.is_none() || since != view.folder.modseq;
        while has_more {
            if sent >= max_results || builder.response.len() > MAX_SYNC_BYTES {
                let cut = FailedCondition::Named(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS);
                builder.response.add_status(&view.href(), 507, Some(&cut));
                break;
            }
            let limit = u32::try_from(max_results - sent).unwrap_or(u32::MAX);
            let (mailbox, folder) = (view.mailbox(), view.folder.id);
            let request = Request::ObjectChanges { mailbox, folder, since, limit };
            let StoreResponse::ObjectChanges { mut changed, mut removed, modseq, more } =
                self.request(request).await?
            else {
                return Err(DavError::Transient("another answer than was asked for".to_owned()));
            };
            let cut = with_data.then(|| truncation_modseq(&changed, view.folder.horizon)).flatten();
            (since, has_more) = (cut.unwrap_or(modseq), more || cut.is_some());
            changed.retain(|object| object.row.modseq <= since);
            let (shown, hidden): (Vec<_>, Vec<_>) =
                changed.into_iter().partition(|one| view.is_visible(one));
            removed.extend(hidden.into_iter().filter(|_| token.is_some()).map(|one| one.row.name));
            sent += shown.len() + removed.len();
            if with_data {
                for batch in shown.chunks(ObjectSelector::MAX_KEYS) {
                    let names = batch.iter().map(|object| object.row.name.clone()).collect();
                    let which = (ObjectSelector::Names(names), true);
                    builder = self
                        .fold_objects(view, which, builder, ResponseBuilder::add_fetched_object)
                        .await?;
                }
            } else {
                let is_cheap = are_cheap(&shown);
                let all = move |context: &Self| {
                    shown
                        .iter()
                        .try_for_each(|object| builder.add_object(context, object, None))?;
                    Ok(builder)
                };
                builder = self.compute(is_cheap, all).await?;
            }
            for name in &removed {
                builder.response.add_status(&view.object_href(name), 404, None);
            }
            // The response ends at the truncation point, because later removals would otherwise be
            // reported twice.
            sent = if cut.is_some() { max_results } else { sent };
        }
        builder.response.add_sync_token(&format!("{}{since}", view.sync_token_prefix()));
        Ok(builder.response)
    }

    fn report_address_list(
        &self,
        viewer: &Viewer,
        (home, book): (Home, &GlobalAddressList),
        report: &Report,
        is_minimal: bool,
    ) -> Result<Response, DavError> {
        let mut response = Multistatus::new(is_minimal);
        let mut add = |href: &str, one: Option<&DirectoryCard>, requested: &RequestedProperties| {
            let Some(one) = one else {
                response.add_status(href, 404, None);
                return Ok(());
            };
            let mut results = self.property_results(
                viewer,
                &DavResource::AddressListCard(one),
                &requested.properties,
            );
            for (_, value) in results.iter_mut().filter(|(name, _)| *name == card::ADDRESS_DATA) {
                *value = Ok(PropertyValue::Text(Cow::Owned(address_data(
                    requested,
                    one.text.as_bytes(),
                ))));
            }
            response.add_properties(&address_list::href(home, &one.name), &results);
            check_response_size(&response)
        };
        match report {
            Report::AddressbookQuery { requested, filter, limit } => {
                let is_match = |one: &&DirectoryCard| {
                    Card::parse(one.text.as_bytes()).is_ok_and(|card| card_matches(&card, filter))
                };
                let max_results = limit.map_or(usize::MAX, |limit| limit as usize);
                let mut found = book.cards.iter().filter(is_match).take(max_results);
                found.try_for_each(|one| add("", Some(one), requested))?;
            }
            Report::AddressbookMultiget { requested, hrefs } => {
                for href in hrefs {
                    let card = match DavPath::parse(href) {
                        Ok(DavPath::Object(_, _, name)) => book.card(&name),
                        _ => None,
                    };
                    add(href, card, requested)?;
                }
            }
            Report::SyncCollection { requested, token, .. } => {
                let names = match token {
                    // An unknown token makes the client start a full sync.
                    Some(token) => book
                        .changes_since(token)
                        .ok_or(FailedCondition::Named(dav::VALID_SYNC_TOKEN))?,
                    None => book.cards.iter().map(|one| one.name.as_str()).collect(),
                };
                for name in names {
                    add(&address_list::href(home, name), book.card(name), requested)?;
                }
                response.add_sync_token(&book.token);
            }
            _ => return Err(FailedCondition::Named(dav::SUPPORTED_REPORT).into()),
        }
        Ok(multistatus(response.finish()))
    }

    /// Handles `expand-property`. Only one level is expanded, which is what clients request.
    fn expand_property(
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

/// Returns the modseq at which a list of changes exceeds [`MAX_SYNC_BYTES`], or `None` if no
/// truncation is needed. The modseq is never below `horizon`, because the client could not resume
/// from there.
fn truncation_modseq(changed: &[Object], horizon: u64) -> Option<u64> {
    let mut bytes = 0;
    let full = changed.iter().find(|object| {
        bytes += object.size as usize;
        bytes > MAX_SYNC_BYTES && object.row.modseq >= horizon
    });
    full.map(|object| object.row.modseq).filter(|at| changed.iter().any(|one| one.row.modseq > *at))
}
