//! `ContactCard/query`, including the global address list. The search runs on the calendar
//! service's cached card listings.

use posthouse_calendar::Fault;
use posthouse_groupware::js::{Field, Sought, Words};
use serde_json::Value;

use super::{
    filter::{Filter, folders},
    kind::{COMPANY, Id, Kind, colleague_id, folder_id},
};
use crate::{
    codec::{MethodError, Object, Query},
    serve::{Answer, Call},
};

enum Condition {
    In(Vec<String>),
    Uid(String),
    Member(String),
    Kind(String),
    Words(Option<Field>, Sought),
}

fn condition(call: &Call, name: &str, value: &Value) -> Option<Condition> {
    let uid = || Some(value.as_str()?.trim_start_matches("urn:uuid:").to_owned());
    let field = match name {
        "inAddressBook" => return folders(call, value).map(Condition::In),
        "uid" => return uid().map(Condition::Uid),
        "hasMember" => return uid().map(Condition::Member),
        "kind" => return Some(Condition::Kind(value.as_str()?.to_owned())),
        "text" => None,
        "name" | "name/given" | "name/surname" | "nickname" => Some(Field::Name),
        "email" => Some(Field::Email),
        "phone" => Some(Field::Phone),
        "organization" => Some(Field::Organization),
        "note" | "address" => Some(Field::Note),
        _ => return None,
    };
    Some(Condition::Words(field, Sought::new(value.as_str()?)))
}

fn fits(filter: &Filter<Condition>, folder: &str, card: &Words) -> bool {
    filter.holds(&|condition| match condition {
        Condition::In(ids) => ids.iter().any(|id| id == folder),
        Condition::Uid(uid) => card.uid == *uid,
        Condition::Member(uid) => card.members.contains(uid),
        Condition::Kind(kind) => card.kind == *kind,
        Condition::Words(field, sought) => card.has(*field, sought),
    })
}

pub(super) async fn query(call: &mut Call, arguments: Object) -> Answer {
    let (Query { filter, sort, window }, planner) =
        (Query::read(&arguments)?, &call.context.planner);
    let filter = Filter::read(filter.as_ref(), &|name, value| condition(call, name, value))?;
    if sort
        .iter()
        .any(|by| !by.is_ascending() || !["name", "name/given"].contains(&by.property.as_str()))
    {
        return Err(MethodError::new("unsupportedSort", "cards are in the order of their names"));
    }
    let places = call.places(Kind::Card).await?;
    let state = call.state(&places, Kind::Card).await?.to_string();
    let is_asked = |id: &str| {
        let leaves_out = |needed: &&Condition| matches!(needed, Condition::In(ids) if !ids.iter().any(|one| one == id));
        !filter.needed().iter().any(leaves_out)
    };
    let mut lists = Vec::new();
    for place in &places {
        let id = folder_id(place.folder.id);
        if place.folder.exists > 0 && is_asked(&id) {
            lists.push((id, planner.listed(place).await?));
        }
    }
    let book = match call.has_company(Kind::Card) && is_asked(COMPANY) {
        true => Some(planner.company(&call.viewer.identity.account).await?),
        false => None,
    };
    let is_light = lists.iter().map(|(_, list)| list.len()).sum::<usize>()
        + book.as_ref().map_or(0, |book| book.cards.len())
        < 1_000;
    let search = move |_: &_| {
        // Autocompletion needs only the first few matches, so the search stops early where the
        // window allows it.
        let first = usize::try_from(window.position.unwrap_or(0)).ok();
        let first = first.filter(|_| window.anchor.is_none() && !window.wants_total());
        let most = first.map_or(usize::MAX, |first| first.saturating_add(window.most()));
        let mut found: Vec<(&str, String)> = Vec::new();
        for (folder, list) in &lists {
            let own = list.iter().filter(|(_, card)| fits(&filter, folder, card)).take(most);
            found.extend(own.map(|(id, card)| (card.shown(), Id::whole(*id).to_string())));
        }
        let colleagues = book.iter().flat_map(|book| book.in_order());
        let colleagues = colleagues.filter(|card| fits(&filter, COMPANY, &card.words)).take(most);
        found.extend(colleagues.map(|card| (card.words.shown(), colleague_id(card.id))));
        found.sort_by_key(|(shown, _)| *shown);
        Ok::<_, Fault>(window.cut(&state, &found.into_iter().map(|(_, id)| id).collect::<Vec<_>>()))
    };
    planner.work(is_light, search).await?
}
