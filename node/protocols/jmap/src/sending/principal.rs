//! Principals (RFC 9670): the users, groups and rooms that the global address list shows.

use std::sync::Arc;

use posthouse_directory::{
    AccountId, AccountView, KindView, PersonQuery, ResourceKind, Share, Sight, name::search_form,
};
use serde_json::{Value, json};

use super::listing;
use crate::{
    codec::{Changes, Get, MethodError, Object, Query, Set, SetError, limits},
    serve::{Account, Answer, Call, Context, Viewer},
};

const PROPERTIES: [&str; 8] =
    ["id", "type", "name", "description", "email", "timeZone", "capabilities", "accounts"];
const CALENDARS: &str = "urn:ietf:params:jmap:calendars";

/// Returns the state string, which changes with every change to the directory.
fn state(context: &Context) -> String {
    context.directory.status().applied.to_string()
}

fn sight(context: &Context, viewer: &Viewer) -> Sight {
    context.directory.sight(viewer.identity.account.domain)
}

fn sees(sight: Sight, view: &AccountView<'_>) -> bool {
    view.is_shown() && sight.only.is_none_or(|only| only == view.domain)
}

/// Returns the properties that filters are evaluated against.
fn outline(view: &AccountView<'_>) -> Value {
    let kind = match &view.kind {
        KindView::User(_) => "individual",
        KindView::Group(_) => "group",
        KindView::Resource(room) if room.kind == ResourceKind::Room => "location",
        KindView::Resource(_) => "resource",
        KindView::Contact(_) | KindView::Alias(_) => "other",
    };
    let name = if view.display_name.is_empty() { view.name } else { view.display_name };
    let email = Some(view.mail()).filter(|mail| !mail.is_empty());
    json!({ "id": Account::id_of(view.id), "type": kind, "name": name, "email": email })
}

fn whole(context: &Context, viewer: &Viewer, view: &AccountView<'_>) -> Value {
    let mut record = outline(view);
    let id = Account::id_of(view.id);
    let account = context.account(viewer, &id);
    let description = match &view.kind {
        KindView::Resource(room) => room.place,
        _ => view.person().title,
    };
    record["description"] = json!(Some(description).filter(|text| !text.is_empty()));
    record["timeZone"] = Value::Null;
    record["capabilities"] = json!({ CALENDARS: {
        "accountId": account.as_ref().map(Account::id),
        "mayGetAvailability": matches!(view.kind, KindView::User(_) | KindView::Resource(_)),
        "mayShareWith": view.id != viewer.id() && matches!(view.kind, KindView::User(_) | KindView::Group(_)),
        "calendarAddress": record["email"].as_str().map(|mail| format!("mailto:{mail}")),
    }});
    record["accounts"] =
        json!(account.map(|account| json!({ id: context.described(viewer, &account) })));
    record
}

/// Returns the principal that stands for all users of one domain or of all domains.
fn everybody(context: &Context, sight: Sight, who: AccountId) -> Option<Value> {
    let name = match context.directory.domains().iter().find(|one| Share::domain(one.id) == who) {
        Some(domain) if sight.only.is_none_or(|only| only == domain.id) => {
            format!("@{}", domain.name)
        }
        None if who == Share::EVERYBODY => context.directory.sharee_name(who)?,
        _ => return None,
    };
    Some(json!({
        "id": Account::id_of(who), "type": "group", "name": name, "description": null, "email": null,
        "timeZone": null, "capabilities": {}, "accounts": null,
    }))
}

pub(super) async fn get(call: &mut Call, arguments: Object) -> Answer {
    let (context, viewer) = (&call.context, &call.viewer);
    let (directory, get) = (&context.directory, Get::read(&arguments)?);
    get.check(&PROPERTIES)?;
    let sight = sight(context, viewer);
    let mut ids: Vec<_> = get.ids.iter().flatten().filter_map(|id| Account::owner_of(id)).collect();
    if get.ids.is_none() {
        directory.people(&PersonQuery::default(), &mut |_, view| {
            ids.extend(sees(sight, &view).then_some(view.id));
            ids.len() <= limits::GET
        });
    }
    if ids.len() > limits::GET {
        return Err(MethodError::new("requestTooLarge", "there are too many: name their ids"));
    }
    let shares = directory.shares_of(viewer.id());
    let is_partner = |id: AccountId| {
        id == viewer.id()
            || shares.iter().any(|share| share.who == id)
            || directory.opened(viewer.id(), id).is_some()
    };
    let record = |id: AccountId| {
        let Some(entry) = directory.entry(id) else { return everybody(context, sight, id) };
        let view = entry.view();
        (sees(sight, &view) || is_partner(id)).then(|| whole(context, viewer, &view))
    };
    Ok(get.answer(&state(context), ids.into_iter().filter_map(record)))
}

pub(super) async fn changes(call: &mut Call, arguments: Object) -> Answer {
    Changes::read(&arguments)?.none_but(&state(&call.context))
}

pub(super) async fn set(call: &mut Call, arguments: Object) -> Answer {
    refuse_all(
        &arguments,
        &state(&call.context),
        &SetError::forbidden("the directory decides this"),
    )
}

fn refuse_all(arguments: &Object, state: &str, error: &SetError) -> Answer {
    let set = Set::read(arguments)?;
    let mut answer = set.begin(state)?;
    set.create.keys().for_each(|name| answer.created(name, Err(SetError::forbidden(""))));
    set.update.keys().for_each(|id| answer.updated(id, Err(error.clone())));
    set.destroy.iter().for_each(|id| answer.destroyed(id, Err(error.clone())));
    Ok(answer.end(state))
}

fn condition(name: &str, value: &Value, record: &Value) -> Option<bool> {
    let has = |name: &str, word: &str| {
        record[name].as_str().is_some_and(|text| search_form(text).contains(&search_form(word)))
    };
    match name {
        "name" => Some(has("name", value.as_str()?)),
        "email" => Some(has("addresses", value.as_str()?)),
        "text" => {
            let mut words = value.as_str()?.split_whitespace().take(10);
            Some(words.all(|word| has("name", word) || has("addresses", word)))
        }
        "type" => Some(record[name] == value.as_str()?),
        "timeZone" => value.as_str().map(|_| false),
        "accountIds" => listing::among(&record["id"], value),
        _ => None,
    }
}

pub(super) async fn query(call: &mut Call, arguments: Object) -> Answer {
    let query = Query::read(&arguments)?;
    listing::check(&query, condition, &["name"])?;
    let (context, sight) = (call.context.clone(), sight(&call.context, &call.viewer));
    let found = call.context.env.blocking(move || find(&context, sight, &query)).await;
    found.map_err(|why| MethodError::new("serverUnavailable", why))?
}

fn find(context: &Arc<Context>, sight: Sight, query: &Query) -> Answer {
    // The longest search word preselects candidates through the directory's index of names and
    // addresses.
    let texts = ["text", "name", "email"].map(|name| query.filter.as_ref()?.get(name)?.as_str());
    let words = texts.into_iter().flatten().flat_map(str::split_whitespace);
    let contains_any = words.max_by_key(|word| word.len()).map(str::to_owned).into_iter().collect();
    let mut found = Vec::new();
    context.directory.people(
        &PersonQuery { contains_any, ..PersonQuery::default() },
        &mut |_, view| {
            if sees(sight, &view) {
                let mut record = outline(&view);
                record["addresses"] = json!(view.addresses().collect::<Vec<_>>().join(" "));
                if listing::is_wanted(query, condition, &record) {
                    found.push((search_form(record["name"].as_str().unwrap_or_default()), view.id));
                }
            }
            true
        },
    );
    found.sort_unstable();
    if query.sort.first().is_some_and(|key| !key.is_ascending()) {
        found.reverse();
    }
    let ids: Vec<_> = found.into_iter().map(|(_, id)| Account::id_of(id)).collect();
    query.window.cut(&state(context), &ids)
}

/// ShareNotification methods. The server creates no notifications, which RFC 9670 §3 permits.
pub(super) mod notifications {
    use super::*;

    const STATE: &str = "0";

    pub(in super::super) async fn get(_: &mut Call, arguments: Object) -> Answer {
        Ok(Get::read(&arguments)?.answer(STATE, []))
    }

    pub(in super::super) async fn changes(_: &mut Call, arguments: Object) -> Answer {
        Changes::read(&arguments)?.none_but(STATE)
    }

    pub(in super::super) async fn set(_: &mut Call, arguments: Object) -> Answer {
        refuse_all(&arguments, STATE, &SetError::not_found())
    }

    pub(in super::super) async fn query(_: &mut Call, arguments: Object) -> Answer {
        Query::read(&arguments)?.window.cut(STATE, &[])
    }
}
