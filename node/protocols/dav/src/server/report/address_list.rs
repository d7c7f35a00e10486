//! The reports on the global address list, whose cards come from the directory instead of a store.

use std::{borrow::Cow, collections::HashMap, sync::Arc};

use axum::response::Response;
use posthouse_directory::AccountId;
use posthouse_groupware::{Card, CardMatcher};

use crate::{
    codec::{
        DavPath, FailedCondition, Home, Multistatus, PropertyValue, Propfind, Report,
        RequestedProperties,
        name::{card, dav},
    },
    server::{
        DavContext,
        address_list::{self, DirectoryCard, GlobalAddressList},
        error::DavError,
        multistatus,
        properties::DavResource,
        response_builder::{address_data, check_response_size},
        viewer::Viewer,
    },
};

/// The number of cards whose certificates are held in memory at a time.
const BATCH_CARDS: usize = 1_000;

/// A report on the address list, and what it has selected.
struct ListReport {
    viewer: Viewer,
    home: Home,
    book: Arc<GlobalAddressList>,
    report: Report,
    /// The cards by name, each with its href if the client has given one.
    selected: Vec<(String, Option<String>)>,
    /// Whether a query has more matches than its limit.
    is_truncated: bool,
}

impl DavContext {
    /// Runs a report on the address list. `scope` restricts a query to one card.
    pub(super) async fn report_address_list(
        self: &Arc<Self>,
        viewer: &Viewer,
        home: Home,
        scope: Option<DirectoryCard>,
        report: Report,
        is_minimal: bool,
    ) -> Result<Response, DavError> {
        let (book, viewer) = (self.address_list(&viewer.account).await?, viewer.clone());
        let is_cheap = match &report {
            Report::SyncCollection { token, .. } => token.as_ref() == Some(&book.token),
            _ => false,
        };
        let mut list =
            ListReport { viewer, home, book, report, selected: Vec::new(), is_truncated: false };
        let select = move |context: &Self| list.select(context, scope.as_ref()).map(|()| list);
        let list = Arc::new(self.compute(is_cheap, select).await?);
        let mut response = Multistatus::new(is_minimal);
        for start in (0..list.selected.len()).step_by(BATCH_CARDS) {
            let mut certificates = HashMap::new();
            for account in list.accounts_with_certificates(start)? {
                certificates.insert(account, self.certificates(account).await?);
            }
            let list = list.clone();
            let add = move |context: &Self| {
                list.add_batch(context, start, &certificates, &mut response).map(|()| response)
            };
            response = self.compute(false, add).await?;
        }
        if list.is_truncated {
            let href = DavPath::Collection(home, address_list::SLUG.to_owned()).to_string();
            let more = FailedCondition::Named(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS);
            response.add_status(&href, 507, Some(&more));
        }
        if matches!(list.report, Report::SyncCollection { .. }) {
            response.add_sync_token(&list.book.token);
        }
        Ok(multistatus(response.finish()))
    }
}

impl ListReport {
    fn select(
        &mut self,
        context: &DavContext,
        scope: Option<&DirectoryCard>,
    ) -> Result<(), DavError> {
        let by_name = |name: &str| (name.to_owned(), None);
        self.selected = match &self.report {
            Report::AddressbookQuery { filter, limit, .. } => {
                let filter = CardMatcher::new(filter.clone(), context.directory.default_country());
                let is_match = |one: &&DirectoryCard| {
                    Card::parse(one.text.as_bytes()).is_ok_and(|card| filter.matches(&card))
                };
                let max_results = limit.map_or(usize::MAX, |limit| limit as usize);
                let cards = scope.map_or(self.book.cards.as_slice(), std::slice::from_ref);
                let mut found = cards.iter().filter(is_match).map(|one| by_name(&one.name));
                let selected = found.by_ref().take(max_results).collect();
                self.is_truncated = found.next().is_some();
                selected
            }
            Report::AddressbookMultiget { hrefs, .. } => {
                let name = |href| match DavPath::parse(href) {
                    Ok(DavPath::Object(_, _, name)) => name,
                    _ => String::new(),
                };
                hrefs.iter().map(|href| (name(href), Some(href.clone()))).collect()
            }
            Report::SyncCollection { token: Some(token), .. } => {
                // An unknown token makes the client start a full sync.
                let unknown = FailedCondition::Named(dav::VALID_SYNC_TOKEN);
                self.book.changes_since(token).ok_or(unknown)?.into_iter().map(by_name).collect()
            }
            Report::SyncCollection { token: None, .. } => {
                self.book.cards.iter().map(|one| by_name(&one.name)).collect()
            }
            _ => return Err(FailedCondition::Named(dav::SUPPORTED_REPORT).into()),
        };
        Ok(())
    }

    fn requested(&self) -> Result<&RequestedProperties, DavError> {
        match &self.report {
            Report::AddressbookQuery { requested, .. }
            | Report::AddressbookMultiget { requested, .. }
            | Report::SyncCollection { requested, .. } => Ok(requested),
            _ => Err(FailedCondition::Named(dav::SUPPORTED_REPORT).into()),
        }
    }

    fn batch(&self, start: usize) -> impl Iterator<Item = &(String, Option<String>)> {
        self.selected.iter().skip(start).take(BATCH_CARDS)
    }

    /// Returns the accounts whose certificates the response to a batch contains.
    fn accounts_with_certificates(&self, start: usize) -> Result<Vec<AccountId>, DavError> {
        let wants_data = match &self.requested()?.properties {
            Propfind::Properties(names) | Propfind::All(names) => {
                names.iter().any(|name| *name == card::ADDRESS_DATA)
            }
            Propfind::Names => false,
        };
        let cards =
            self.batch(start).filter(|_| wants_data).filter_map(|one| self.book.card(&one.0));
        Ok(cards.filter(|card| card.has_certificates()).map(|card| card.id).collect())
    }

    fn add_batch(
        &self,
        context: &DavContext,
        start: usize,
        certificates: &HashMap<AccountId, Vec<Vec<u8>>>,
        response: &mut Multistatus,
    ) -> Result<(), DavError> {
        let requested = self.requested()?;
        for (name, given_href) in self.batch(start) {
            let href = address_list::href(self.home, name);
            let Some(one) = self.book.card(name) else {
                response.add_status(given_href.as_ref().unwrap_or(&href), 404, None);
                continue;
            };
            let resource = DavResource::AddressListCard(one);
            let mut results =
                context.property_results(&self.viewer, &resource, &requested.properties);
            for (_, value) in results.iter_mut().filter(|(name, _)| *name == card::ADDRESS_DATA) {
                let text = one.text_with(certificates.get(&one.id).map_or(&[], Vec::as_slice));
                let data = address_data(requested, text.as_bytes());
                *value = Ok(PropertyValue::Text(Cow::Owned(data)));
            }
            response.add_properties(&href, &results);
            check_response_size(response)?;
        }
        Ok(())
    }
}
