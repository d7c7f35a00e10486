//! Rooms and equipment, with their managers and booking policies.

use std::sync::Arc;

use posthouse_api_types::{ManagersInput, ResourceInput, validate};
use posthouse_directory::{
    Account, AccountId, AccountKind, BookingPolicy, Change, ResourceInfo, ResourceKind,
};
use posthouse_groupware::booking::{DEFAULT_WINDOW_DAYS, MAX_ALLOWED_CONFLICTS, MAX_WINDOW_DAYS};
use uuid::Uuid;

use crate::{AccountError, AdminContext, Draft, account, sites};

/// The maximum number of managers of a resource, and of listed bookers.
const MAX_MANAGERS: usize = 100;

fn account_kind(
    input: &ResourceInput,
    context: &AdminContext,
    before: &[AccountId],
) -> Result<AccountKind, AccountError> {
    let managers = match &input.managers {
        Some(wanted) => validate_principals(context, "managers", before, wanted)?,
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
    context: &AdminContext,
    room: AccountId,
) -> Result<Vec<Change>, AccountError> {
    let before = context.directory.booking_policy(room);
    let window_days = match input.window_days.map(i64::from) {
        None => before.window_days,
        Some(DEFAULT_WINDOW_DAYS) => None,
        Some(1..=MAX_WINDOW_DAYS) => input.window_days,
        Some(_) => {
            return Err(AccountError::invalid(
                "window_days",
                format!("the booking window must be between 1 and {MAX_WINDOW_DAYS} days"),
            ));
        }
    };
    let known = before.bookers.as_deref().unwrap_or_default();
    let bookers = match (input.open_to_all.unwrap_or(before.bookers.is_none()), &input.bookers) {
        (true, _) => None,
        (false, Some(wanted)) => Some(validate_principals(context, "bookers", known, wanted)?),
        (false, None) => Some(known.to_vec()),
    };
    let ask_managers = input.ask_managers.unwrap_or(before.ask_managers);
    let is_unavailable = input.unavailable.unwrap_or(before.is_unavailable);
    let reason = input.unavailable_reason.as_ref().unwrap_or(&before.unavailable_reason);
    let unavailable_reason = validate::line("unavailable_reason", reason)?;
    let max_conflicts = input.max_conflicts.unwrap_or(before.max_conflicts);
    if max_conflicts > MAX_ALLOWED_CONFLICTS {
        let text = format!("the number of conflicts must be between 0 and {MAX_ALLOWED_CONFLICTS}");
        return Err(AccountError::invalid("max_conflicts", text));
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

/// Builds a new resource, and the changes that are stored together with it.
pub fn plan(
    context: &AdminContext,
    input: &ResourceInput,
) -> Result<(Draft, Vec<Change>), AccountError> {
    let kind = account_kind(input, context, &[])?;
    let mut draft = account::build(context, None, &input.account, kind)?;
    let account = &mut draft.account;
    // Names are stored in lower case, so the display name preserves the spelling that was entered.
    let entered = validate::line("name", &input.account.name)?;
    if account.display_name.is_empty() && entered != account.name {
        account.display_name = entered;
    }
    let store = sites::new_store(context, input.site.as_deref())?;
    let mut changes = vec![Change::SetStore { account: account.id, store }];
    changes.extend(sites::changes(context, account, input.site.as_deref())?);
    changes.extend(booking_changes(input, context, account.id)?);
    Ok((draft, changes))
}

pub async fn update(
    context: &AdminContext,
    id: Uuid,
    input: &ResourceInput,
) -> Result<Arc<Account>, AccountError> {
    let before = account::find_modifiable(context, "resource", id)?;
    let kind = account_kind(input, context, managers_of(&before))?;
    let draft = account::build(context, Some(&before), &input.account, kind)?;
    let mut changes = booking_changes(input, context, before.id)?;
    changes.extend(sites::changes(context, &draft.account, input.site.as_deref())?);
    account::replace_with(context, &before, draft, changes).await
}

pub async fn set_managers(
    context: &AdminContext,
    id: Uuid,
    input: &ManagersInput,
) -> Result<Arc<Account>, AccountError> {
    let before = account::find_modifiable(context, "resource", id)?;
    account::check_unchanged_since(&before, input.changed)?;
    let mut account = before.as_ref().clone();
    if let AccountKind::Resource(info) = &mut account.kind {
        info.managers =
            validate_principals(context, "managers", managers_of(&before), &input.managers)?;
    }
    account.changed = context.env.clock.now();
    account::replace(context, &before, account).await
}

fn managers_of(account: &Account) -> &[AccountId] {
    match &account.kind {
        AccountKind::Resource(info) => &info.managers,
        _ => &[],
    }
}

/// Validates a list of users and groups. Existing entries that are not visible to the caller are
/// kept.
pub fn validate_principals(
    context: &AdminContext,
    field: &str,
    before: &[AccountId],
    ids: &[Uuid],
) -> Result<Vec<AccountId>, AccountError> {
    if ids.len() > MAX_MANAGERS {
        return Err(AccountError::invalid(
            field,
            format!("at most {MAX_MANAGERS} entries are allowed: use a group"),
        ));
    }
    let mut found = Vec::new();
    for id in ids {
        let is_eligible = |one: &Arc<Account>| {
            context.caller.can_see(one.domain)
                && matches!(one.kind, AccountKind::User(_) | AccountKind::Group(_))
        };
        let text = || AccountError::invalid(field, format!("there is no user or group {id}"));
        let manager =
            context.directory.account(AccountId(*id)).filter(is_eligible).ok_or_else(text)?;
        if !found.contains(&manager.id) {
            found.push(manager.id);
        }
    }
    let hidden = |id: &AccountId| {
        context
            .directory
            .account(*id)
            .is_some_and(|manager| !context.caller.can_see(manager.domain))
    };
    found.extend(before.iter().copied().filter(hidden));
    Ok(found)
}
