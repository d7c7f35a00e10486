//! Rooms and equipment. Those from an external directory are edited there, but their managers are
//! set locally.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::{account, removal, resources, sites};
use posthouse_api_macros::operation;
use posthouse_api_types::{ManagersInput, ResourceInput, ResourcePage, ResourceView};
use posthouse_directory::{Account, AccountId, AccountKind, ResourceInfo, ResourceKind};
use posthouse_groupware::booking::DEFAULT_WINDOW_DAYS;
use uuid::Uuid;

use super::accounts::{self, Page};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

fn resource_view(context: &HttpContext, caller: &Caller, account: &Account) -> ResourceView {
    let none = ResourceInfo::default();
    let info = match &account.kind {
        AccountKind::Resource(info) => info,
        _ => &none,
    };
    let seen = |ids: &[AccountId]| -> (Vec<Uuid>, Vec<String>) {
        let all = ids.iter().filter_map(|id| context.directory.account(*id));
        all.filter(|one| caller.can_see(one.domain)).map(|one| (one.id.0, one.name.clone())).unzip()
    };
    let terms = context.directory.booking_policy(account.id);
    let (managers, manager_names) = seen(&info.managers);
    let (bookers, booker_names) = seen(terms.bookers.as_deref().unwrap_or_default());
    ResourceView {
        account: accounts::account_view(context, account),
        room: info.kind == ResourceKind::Room,
        capacity: info.capacity,
        place: info.place.clone(),
        managers,
        manager_names,
        window_days: terms.window_days.unwrap_or(DEFAULT_WINDOW_DAYS as u32),
        open_to_all: terms.bookers.is_none(),
        bookers,
        booker_names,
        ask_managers: terms.ask_managers,
        unavailable: terms.is_unavailable,
        unavailable_reason: terms.unavailable_reason,
        max_conflicts: terms.max_conflicts,
        site: sites::view(&context.directory, account),
    }
}

/// Lists resources.
#[operation(GET "/resources", SeeAccounts, tag = "resources")]
async fn list_resources(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(page): Params<Page>,
) -> Json<ResourcePage> {
    let (found, total) = accounts::list(&context, &caller, "resource", &page);
    let items = found.iter().map(|account| resource_view(&context, &caller, account)).collect();
    Json(ResourcePage { items, total })
}

/// Returns a resource.
#[operation(GET "/resources/{id}", SeeAccounts, tag = "resources")]
async fn get_resource(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<ResourceView>, Problem> {
    let account = accounts::find(&context, &caller, "resource", id)?;
    Ok(Json(resource_view(&context, &caller, &account)))
}

/// Creates a room or a piece of equipment. It receives mail only if it has an address and a
/// manager.
#[operation(POST "/resources", ChangeAccounts, tag = "resources",
    responses((status = 201, body = ResourceView)))]
async fn create_resource(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ResourceInput>,
) -> Result<(StatusCode, Json<ResourceView>), Problem> {
    let (account, changes) = resources::plan(&context.admin(&caller), &input)?;
    let account = account::put_with(&context.admin(&caller), account, changes).await?;
    Ok((StatusCode::CREATED, Json(resource_view(&context, &caller, &account))))
}

/// Updates a resource. For one from an external directory, only the managers, bookers, addresses,
/// description, site and address book visibility can be changed.
#[operation(PUT "/resources/{id}", ChangeAccounts, tag = "resources")]
async fn update_resource(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ResourceInput>,
) -> Result<Json<ResourceView>, Problem> {
    let account = resources::update(&context.admin(&caller), id, &input).await?;
    Ok(Json(resource_view(&context, &caller, &account)))
}

/// Removes a resource. One from an external directory is recreated by the next full sync.
#[operation(DELETE "/resources/{id}", ChangeAccounts, tag = "resources",
    responses((status = 204, description = "Removed")))]
async fn remove_resource(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "resource", id)?;
    // A mailbox that contains bookings is retained, like that of a removed user. If the store does
    // not respond, the search for orphaned mailboxes finds the mailbox later.
    match posthouse_retention::retained::usage(&context.stores, account.id).await {
        Ok(usage) if usage.items > 0 => {
            removal::remove_and_retain(&context.admin(&caller), &account).await?
        }
        _ => account::remove(&context.admin(&caller), &account).await?,
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Sets the managers of a resource.
#[operation(PUT "/resources/{id}/managers", ChangeAccounts, tag = "resources")]
async fn set_managers(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ManagersInput>,
) -> Result<Json<ResourceView>, Problem> {
    let account = resources::set_managers(&context.admin(&caller), id, &input).await?;
    Ok(Json(resource_view(&context, &caller, &account)))
}
