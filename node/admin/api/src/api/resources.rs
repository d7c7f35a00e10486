//! Rooms and equipment. Those from an external directory are edited there, but their managers are
//! set locally.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::{account, removal, sites};
use posthouse_api_macros::operation;
use posthouse_api_types::{ManagersInput, ResourceInput, ResourcePage, ResourceView};
use posthouse_directory::{
    Account, AccountId, AccountKind, BookingPolicy, Change, ResourceInfo, ResourceKind,
};
use posthouse_groupware::booking::{DEFAULT_WINDOW_DAYS, MAX_ALLOWED_CONFLICTS, MAX_WINDOW_DAYS};
use uuid::Uuid;

use super::accounts::{self, Page};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
    validate,
};

/// The maximum number of managers of a resource, and of listed bookers.
const MAX_MANAGERS: usize = 100;

fn account_kind(
    input: &ResourceInput,
    context: &HttpContext,
    caller: &Caller,
    before: &[AccountId],
) -> Result<AccountKind, Problem> {
    let managers = match &input.managers {
        Some(wanted) => validate_principals(context, caller, "managers", before, wanted)?,
        None => before.to_vec(),
    };
    let kind = if input.room { ResourceKind::Room } else { ResourceKind::Equipment };
    let place = validate::line("place", &input.place)?;
    Ok(AccountKind::Resource(ResourceInfo { kind, capacity: input.capacity, place, managers }))
}

/// Returns the changes that set the room's booking policy. The list is empty if the policy is
/// unchanged.
fn booking_changes(
    input: &ResourceInput,
    context: &HttpContext,
    caller: &Caller,
    room: AccountId,
) -> Result<Vec<Change>, Problem> {
    let before = context.directory.booking_policy(room);
    let window_days = match input.window_days.map(i64::from) {
        None => before.window_days,
        Some(DEFAULT_WINDOW_DAYS) => None,
        Some(1..=MAX_WINDOW_DAYS) => input.window_days,
        Some(_) => {
            return Err(Problem::invalid(
                "window_days",
                format!("the booking window must be between 1 and {MAX_WINDOW_DAYS} days"),
            ));
        }
    };
    let known = before.bookers.as_deref().unwrap_or_default();
    let bookers = match (input.open_to_all.unwrap_or(before.bookers.is_none()), &input.bookers) {
        (true, _) => None,
        (false, Some(wanted)) => {
            Some(validate_principals(context, caller, "bookers", known, wanted)?)
        }
        (false, None) => Some(known.to_vec()),
    };
    let ask_managers = input.ask_managers.unwrap_or(before.ask_managers);
    let is_unavailable = input.unavailable.unwrap_or(before.is_unavailable);
    let reason = input.unavailable_reason.as_ref().unwrap_or(&before.unavailable_reason);
    let unavailable_reason = validate::line("unavailable_reason", reason)?;
    let max_conflicts = input.max_conflicts.unwrap_or(before.max_conflicts);
    if max_conflicts > MAX_ALLOWED_CONFLICTS {
        let text = format!("the number of conflicts must be between 0 and {MAX_ALLOWED_CONFLICTS}");
        return Err(Problem::invalid("max_conflicts", text));
    }
    let after = BookingPolicy {
        window_days,
        bookers,
        ask_managers,
        is_unavailable,
        unavailable_reason,
        max_conflicts,
    };
    let is_unreadable = context.directory.get::<BookingPolicy>(room).is_err();
    Ok((after != before || is_unreadable).then(|| after.set(room)).into_iter().collect())
}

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

/// Builds a new resource, and the changes that are stored together with it.
pub(super) fn plan_resource(
    context: &HttpContext,
    caller: &Caller,
    input: &ResourceInput,
) -> Result<(Account, Vec<Change>), Problem> {
    let kind = account_kind(input, context, caller, &[])?;
    let mut account = account::build(&context.admin(caller), None, &input.account, kind)?;
    // Names are stored in lower case, so the display name preserves the spelling that was entered.
    let entered = validate::line("name", &input.account.name)?;
    if account.display_name.is_empty() && entered != account.name {
        account.display_name = entered;
    }
    let admin = context.admin(caller);
    let store = sites::new_store(&admin, input.site.as_deref())?;
    let mut changes = vec![Change::SetStore { account: account.id, store }];
    changes.extend(sites::changes(&admin, &account, input.site.as_deref())?);
    changes.extend(booking_changes(input, context, caller, account.id)?);
    Ok((account, changes))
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
    let (account, changes) = plan_resource(&context, &caller, &input)?;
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
    let before = accounts::find_modifiable(&context, &caller, "resource", id)?;
    let kind = account_kind(&input, &context, &caller, managers_of(&before))?;
    let account = account::build(&context.admin(&caller), Some(&before), &input.account, kind)?;
    let mut changes = booking_changes(&input, &context, &caller, account.id)?;
    changes.extend(sites::changes(&context.admin(&caller), &account, input.site.as_deref())?);
    let account = account::replace_with(&context.admin(&caller), &before, account, changes).await?;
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
    let before = accounts::find_modifiable(&context, &caller, "resource", id)?;
    account::check_unchanged_since(&before, input.changed)?;
    let mut account = before.as_ref().clone();
    if let AccountKind::Resource(info) = &mut account.kind {
        info.managers = validate_principals(
            &context,
            &caller,
            "managers",
            managers_of(&before),
            &input.managers,
        )?;
    }
    account.changed = context.env.clock.now();
    let account = account::replace(&context.admin(&caller), &before, account).await?;
    Ok(Json(resource_view(&context, &caller, &account)))
}

fn managers_of(account: &Account) -> &[AccountId] {
    match &account.kind {
        AccountKind::Resource(info) => &info.managers,
        _ => &[],
    }
}

/// Validates a list of users and groups. Existing entries that are not visible to the caller are
/// kept.
pub(super) fn validate_principals(
    context: &HttpContext,
    caller: &Caller,
    field: &str,
    before: &[AccountId],
    ids: &[Uuid],
) -> Result<Vec<AccountId>, Problem> {
    if ids.len() > MAX_MANAGERS {
        return Err(Problem::invalid(
            field,
            format!("at most {MAX_MANAGERS} entries are allowed: use a group"),
        ));
    }
    let mut found = Vec::new();
    for id in ids {
        let is_eligible = |one: &Arc<Account>| {
            caller.can_see(one.domain)
                && matches!(one.kind, AccountKind::User(_) | AccountKind::Group(_))
        };
        let text = || Problem::invalid(field, format!("there is no user or group {id}"));
        let manager =
            context.directory.account(AccountId(*id)).filter(is_eligible).ok_or_else(text)?;
        if !found.contains(&manager.id) {
            found.push(manager.id);
        }
    }
    let hidden = |id: &AccountId| {
        context.directory.account(*id).is_some_and(|manager| !caller.can_see(manager.domain))
    };
    found.extend(before.iter().copied().filter(hidden));
    Ok(found)
}
