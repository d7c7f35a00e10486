//! `ContactCard/query`, including the global address list. The search runs on the calendar
//! service's cached card listings.

use posthouse_calendar::CalendarError;
use posthouse_groupware::js::{CardField, CardSearchText, SearchTerms};
use serde_json::Value;

use super::{
    filter::{Filter, parse_folder_ids},
    kind::{GAL_ID, RecordId, RecordKind, folder_id, gal_card_id},
};
use crate::{
    codec::{MethodError, Object, QueryRequest},
    server::{MethodCall, MethodResult},
};

enum CardCondition {
    InAddressBook(Vec<String>),
    Uid(String),
    Member(String),
    Kind(String),
    Text(Option<CardField>, SearchTerms),
}

fn parse_condition(call: &MethodCall, name: &str, value: &Value) -> Option<CardCondition> {
    let uid = || Some(value.as_str()?.trim_start_matches("urn:uuid:").to_owned());
    let field = match name {
        "inAddressBook" => return parse_folder_ids(call, value).map(CardCondition::InAddressBook),
        "uid" => return uid().map(CardCondition::Uid),
        "hasMember" => return uid().map(CardCondition::Member),
        "kind" => return Some(CardCondition::Kind(value.as_str()?.to_owned())),
        "text" => None,
        "name" | "name/given" | "name/surname" | "nickname" => Some(CardField::Name),
        "email" => Some(CardField::Email),
        "phone" => Some(CardField::Phone),
        "organization" => Some(CardField::Organization),
        "note" | "address" => Some(CardField::Note),
        _ => return None,
    };
    let country = call.context.directory.default_country();
    Some(CardCondition::Text(field, SearchTerms::with_numbers(value.as_str()?, country)))
}

fn card_matches(filter: &Filter<CardCondition>, folder: &str, card: &CardSearchText) -> bool {
    filter.matches(&|condition| match condition {
        CardCondition::InAddressBook(ids) => ids.iter().any(|id| id == folder),
        CardCondition::Uid(uid) => card.uid == *uid,
        CardCondition::Member(uid) => card.members.contains(uid),
        CardCondition::Kind(kind) => card.kind == *kind,
        CardCondition::Text(field, terms) => card.matches(*field, terms),
    })
}

pub(super) async fn query(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let (QueryRequest { filter, sort, window }, service) =
        (QueryRequest::parse(&arguments)?, &call.context.calendar_service);
    let filter = Filter::parse(filter.as_ref(), &|name, value| parse_condition(call, name, value))?;
    if sort
        .iter()
        .any(|by| !by.is_ascending() || !["name", "name/given"].contains(&by.property.as_str()))
    {
        return Err(MethodError::new("unsupportedSort", "cards can be sorted only by name"));
    }
    let views = call.folder_views(RecordKind::Card).await?;
    let state = call.record_state(&views, RecordKind::Card).await?.to_string();
    let is_searched = |id: &str| {
        let excludes = |needed: &&CardCondition| matches!(needed, CardCondition::InAddressBook(ids) if !ids.iter().any(|one| one == id));
        !filter.required_conditions().iter().any(excludes)
    };
    let mut lists = Vec::new();
    for view in &views {
        let id = folder_id(view.folder.id);
        if view.folder.exists > 0 && is_searched(&id) {
            lists.push((id, service.card_index(view).await?));
        }
    }
    let book = match call.has_gal(RecordKind::Card) && is_searched(GAL_ID) {
        true => Some(service.address_list(&call.viewer.identity.account).await?),
        false => None,
    };
    let is_light = lists.iter().map(|(_, list)| list.len()).sum::<usize>()
        + book.as_ref().map_or(0, |book| book.cards.len())
        < 1_000;
    let search = move |_: &_| {
        // Autocompletion needs only the first few matches, so the search stops early unless the
        // query has an anchor, a negative position or a request for the total.
        let first = usize::try_from(window.position.unwrap_or(0)).ok();
        let first = first.filter(|_| window.anchor.is_none() && !window.wants_total());
        let max = first.map_or(usize::MAX, |first| first.saturating_add(window.max_ids()));
        let mut found: Vec<(&str, String)> = Vec::new();
        for (folder, list) in &lists {
            let own = list.iter().filter(|(_, card)| card_matches(&filter, folder, card)).take(max);
            found.extend(
                own.map(|(id, card)| (card.sort_key(), RecordId::from_object(*id).to_string())),
            );
        }
        let colleagues = book.iter().flat_map(|book| book.sorted_cards());
        let colleagues =
            colleagues.filter(|card| card_matches(&filter, GAL_ID, &card.search_text)).take(max);
        found.extend(colleagues.map(|card| (card.search_text.sort_key(), gal_card_id(card.id))));
        found.sort_by_key(|(shown, _)| *shown);
        Ok::<_, CalendarError>(
            window.paginate(&state, &found.into_iter().map(|(_, id)| id).collect::<Vec<_>>()),
        )
    };
    service.compute(is_light, search).await?
}
