//! The reports on the global address list, whose cards come from the directory instead of a store.

use std::borrow::Cow;

use axum::response::Response;
use posthouse_groupware::{Card, card_matches};

use crate::{
    codec::{
        DavPath, FailedCondition, Home, Multistatus, PropertyValue, Report, RequestedProperties,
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

impl DavContext {
    /// Runs a report on the address list. `scope` restricts a query to one card.
    pub(super) fn report_address_list(
        &self,
        viewer: &Viewer,
        home: Home,
        book: &GlobalAddressList,
        scope: Option<&DirectoryCard>,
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
                let cards = scope.map_or(book.cards.as_slice(), std::slice::from_ref);
                let mut found = cards.iter().filter(is_match);
                found
                    .by_ref()
                    .take(max_results)
                    .try_for_each(|one| add("", Some(one), requested))?;
                if found.next().is_some() {
                    let href = DavPath::Collection(home, address_list::SLUG.to_owned()).to_string();
                    let more = FailedCondition::Named(dav::NUMBER_OF_MATCHES_WITHIN_LIMITS);
                    response.add_status(&href, 507, Some(&more));
                }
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
}
