//! Principals (RFC 9670): the users, groups and rooms that the global address list shows.

use std::sync::Arc;

use posthouse_directory::{
    AccountId, AccountKindView, AccountView, PersonQuery, ResourceKind, Share, ShareeScope,
    name::search_form,
};
use serde_json::{Value, json};

use super::memory_query;
use crate::{
    codec::{
        ChangesRequest, GetRequest, MethodError, Object, QueryRequest, SetError, SetRequest, limits,
    },
    server::{JmapAccount, JmapContext, MethodCall, MethodResult, Viewer},
};

const PROPERTIES: [&str; 9] = [
    "id",
    "type",
    "name",
    "description",
    "email",
    "timeZone",
    "capabilities",
    "accounts",
    "capacity",
];
const CALENDARS: &str = "urn:ietf:params:jmap:calendars";

/// Returns the state string, which changes with every change to the directory.
fn state(context: &JmapContext) -> String {
    context.directory.status().applied.to_string()
}

fn visibility(context: &JmapContext, viewer: &Viewer) -> ShareeScope {
    context.directory.sharee_scope(viewer.identity.account.domain)
}

fn is_visible(visibility: ShareeScope, view: &AccountView<'_>) -> bool {
    view.is_in_address_book() && visibility.only_domain.is_none_or(|only| only == view.domain)
}

/// Returns the properties that filters are evaluated against.
fn summary_record(view: &AccountView<'_>) -> Value {
    let kind = match &view.kind {
        AccountKindView::User(_) => "individual",
        AccountKindView::Group(_) => "group",
        AccountKindView::Resource(room) if room.kind == ResourceKind::Room => "location",
        AccountKindView::Resource(_) => "resource",
        AccountKindView::Contact(_) | AccountKindView::Alias(_) => "other",
    };
    let name = if view.display_name.is_empty() { view.name } else { view.display_name };
    let email = Some(view.primary_address()).filter(|mail| !mail.is_empty());
    json!({ "id": JmapAccount::format_id(view.id), "type": kind, "name": name, "email": email })
}

fn full_record(context: &JmapContext, viewer: &Viewer, view: &AccountView<'_>) -> Value {
    let mut record = summary_record(view);
    let id = JmapAccount::format_id(view.id);
    let account = context.account(viewer, &id);
    let description = match &view.kind {
        AccountKindView::Resource(room) => room.place,
        _ => view.person().title,
    };
    record["description"] = json!(Some(description).filter(|text| !text.is_empty()));
    record["timeZone"] = Value::Null;
    record["capacity"] = match &view.kind {
        AccountKindView::Resource(room) => json!(room.capacity),
        _ => Value::Null,
    };
    record["capabilities"] = json!({ CALENDARS: {
        "accountId": account.as_ref().map(JmapAccount::id),
        "mayGetAvailability": matches!(view.kind, AccountKindView::User(_) | AccountKindView::Resource(_)),
        "mayShareWith": view.id != viewer.id() && matches!(view.kind, AccountKindView::User(_) | AccountKindView::Group(_)),
        "calendarAddress": record["email"].as_str().map(|mail| format!("mailto:{mail}")),
    }});
    record["accounts"] =
        json!(account.map(|account| json!({ id: context.account_object(viewer, &account) })));
    record
}

/// Returns the principal that stands for all users of one domain or of all domains.
fn all_users_record(
    context: &JmapContext,
    visibility: ShareeScope,
    who: AccountId,
) -> Option<Value> {
    let name = match context.directory.domains().iter().find(|one| Share::domain(one.id) == who) {
        Some(domain) if visibility.only_domain.is_none_or(|only| only == domain.id) => {
            format!("@{}", domain.name)
        }
        None if who == Share::EVERYBODY => context.directory.sharee_name(who)?,
        _ => return None,
    };
    Some(json!({
        "id": JmapAccount::format_id(who), "type": "group", "name": name, "description": null, "email": null,
        "timeZone": null, "capabilities": {}, "accounts": null, "capacity": null,
    }))
}

pub(super) async fn get(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let (context, viewer) = (&call.context, &call.viewer);
    let (directory, get) = (&context.directory, GetRequest::parse(&arguments)?);
    get.check_properties(&PROPERTIES)?;
    let visibility = visibility(context, viewer);
    let mut ids: Vec<_> =
        get.ids.iter().flatten().filter_map(|id| JmapAccount::parse_id(id)).collect();
    if get.ids.is_none() {
        directory.search_people(&PersonQuery::default(), &mut |_, view| {
            ids.extend(is_visible(visibility, &view).then_some(view.id));
            ids.len() <= limits::MAX_OBJECTS_IN_GET
        });
    }
    if ids.len() > limits::MAX_OBJECTS_IN_GET {
        return Err(MethodError::new("requestTooLarge", "too many principals: specify their ids"));
    }
    let shares = directory.shares_of(viewer.id());
    let is_sharing_partner = |id: AccountId| {
        id == viewer.id()
            || shares.iter().any(|share| share.grantee == id)
            || directory.mailbox_access(viewer.id(), id).is_some()
    };
    let record = |id: AccountId| {
        let Some(entry) = directory.entry(id) else {
            return all_users_record(context, visibility, id);
        };
        let view = entry.view();
        (is_visible(visibility, &view) || is_sharing_partner(id))
            .then(|| full_record(context, viewer, &view))
    };
    Ok(get.response(&state(context), ids.into_iter().filter_map(record)))
}

pub(super) async fn changes(call: &mut MethodCall, arguments: Object) -> MethodResult {
    ChangesRequest::parse(&arguments)?.unchanged_response(&state(&call.context))
}

pub(super) async fn set(call: &mut MethodCall, arguments: Object) -> MethodResult {
    reject_all_changes(
        &arguments,
        &state(&call.context),
        &SetError::forbidden("principals are read-only"),
    )
}

fn reject_all_changes(arguments: &Object, state: &str, error: &SetError) -> MethodResult {
    let set = SetRequest::parse(arguments)?;
    let mut response = set.begin_response(state)?;
    set.create.keys().for_each(|name| response.created(name, Err(SetError::forbidden(""))));
    set.update.keys().for_each(|id| response.updated(id, Err(error.clone())));
    set.destroy.iter().for_each(|id| response.destroyed(id, Err(error.clone())));
    Ok(response.finish(state))
}

fn evaluate_condition(name: &str, value: &Value, record: &Value) -> Option<bool> {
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
        "accountIds" => memory_query::is_in_list(&record["id"], value),
        _ => None,
    }
}

pub(super) async fn query(call: &mut MethodCall, arguments: Object) -> MethodResult {
    let query = QueryRequest::parse(&arguments)?;
    memory_query::validate(&query, evaluate_condition, &["name"])?;
    let (context, visibility) = (call.context.clone(), visibility(&call.context, &call.viewer));
    let found = call.context.env.blocking(move || search(&context, visibility, &query)).await;
    found.map_err(|error| MethodError::new("serverUnavailable", error))?
}

fn search(
    context: &Arc<JmapContext>,
    visibility: ShareeScope,
    query: &QueryRequest,
) -> MethodResult {
    // The longest search word preselects candidates through the directory's index of names and
    // addresses.
    let texts = ["text", "name", "email"].map(|name| query.filter.as_ref()?.get(name)?.as_str());
    let words = texts.into_iter().flatten().flat_map(str::split_whitespace);
    let contains_any = words.max_by_key(|word| word.len()).map(str::to_owned).into_iter().collect();
    let mut found = Vec::new();
    context.directory.search_people(
        &PersonQuery { contains_any, ..PersonQuery::default() },
        &mut |_, view| {
            if is_visible(visibility, &view) {
                let mut record = summary_record(&view);
                record["addresses"] = json!(view.addresses().collect::<Vec<_>>().join(" "));
                if memory_query::matches_filter(query, evaluate_condition, &record) {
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
    let ids: Vec<_> = found.into_iter().map(|(_, id)| JmapAccount::format_id(id)).collect();
    query.window.paginate(&state(context), &ids)
}

/// ShareNotification methods. The server creates no notifications, which RFC 9670 §3 permits.
pub(super) mod notifications {
    use super::*;

    const STATE: &str = "0";

    pub(in super::super) async fn get(_: &mut MethodCall, arguments: Object) -> MethodResult {
        Ok(GetRequest::parse(&arguments)?.response(STATE, []))
    }

    pub(in super::super) async fn changes(_: &mut MethodCall, arguments: Object) -> MethodResult {
        ChangesRequest::parse(&arguments)?.unchanged_response(STATE)
    }

    pub(in super::super) async fn set(_: &mut MethodCall, arguments: Object) -> MethodResult {
        reject_all_changes(&arguments, STATE, &SetError::not_found())
    }

    pub(in super::super) async fn query(_: &mut MethodCall, arguments: Object) -> MethodResult {
        QueryRequest::parse(&arguments)?.window.paginate(STATE, &[])
    }
}
