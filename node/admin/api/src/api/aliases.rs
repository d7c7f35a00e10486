//! Alias endpoints.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{AccountInput, AliasInput, AliasPage, AliasView, DeadTarget};
use posthouse_directory::{Account, AccountKind, AliasInfo, DomainId, name};
use posthouse_retention::retained::FormerAddresses;
use uuid::Uuid;

use super::{
    accounts::{self, Page},
    users,
};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

/// Describes a target address that belongs to no account. Returns `None` if an account has the
/// address, or if its domain is not visible to the caller.
pub(super) fn dead_target(
    former: &FormerAddresses<'_>,
    caller: &Caller,
    address: String,
) -> Option<DeadTarget> {
    let end = former.undeliverable(&address).filter(|end| caller.can_see(end.domain))?;
    let (kept_mailbox, removed) = end.retained.map(|(id, at)| (id.0, at.0)).unzip();
    Some(DeadTarget { address, why: end.description().to_owned(), kept_mailbox, removed })
}

fn alias_view(context: &HttpContext, caller: &Caller, account: &Account) -> AliasView {
    alias_view_with(context, caller, &FormerAddresses::new(&context.directory), account)
}

fn alias_view_with(
    context: &HttpContext,
    caller: &Caller,
    former: &FormerAddresses<'_>,
    account: &Account,
) -> AliasView {
    let targets = match &account.kind {
        AccountKind::Alias(info) => info.targets.clone(),
        _ => Vec::new(),
    };
    let domain = accounts::domain_name(context, account.domain);
    let full = |target: &String| match target.contains('@') {
        true => target.clone(),
        false => format!("{target}@{domain}"),
    };
    let dead = targets.iter().filter_map(|target| dead_target(former, caller, full(target)));
    AliasView {
        account: accounts::account_view(context, account),
        dead_targets: dead.collect(),
        targets,
    }
}

fn kind(
    context: &HttpContext,
    caller: &Caller,
    domain: DomainId,
    (input, before): (&AliasInput, Option<&Account>),
) -> Result<AccountKind, Problem> {
    Ok(AccountKind::Alias(AliasInfo {
        targets: validate_targets(context, caller, domain, &input.targets, before)?,
    }))
}

/// Checks that the caller may use the targets and returns them in their stored form.
pub(super) fn validate_targets(
    context: &HttpContext,
    caller: &Caller,
    domain: DomainId,
    wanted: &[String],
    before: Option<&Account>,
) -> Result<Vec<String>, Problem> {
    let targets = accounts::normalise_addresses(context, domain, "targets", wanted)?;
    if targets.is_empty() {
        return Err(Problem::invalid("targets", "an alias needs at least one target"));
    }
    let old_targets = match before.map(|before| &before.kind) {
        Some(AccountKind::Alias(info)) => info.targets.as_slice(),
        _ => &[],
    };
    let mut new = targets.iter().filter(|target| !old_targets.contains(target));
    if new.any(|target| is_restricted_list_in_other_domain(context, caller, target)) {
        let text = "a target in another domain does not accept mail from all senders";
        return Err(Problem::forbidden(text));
    }
    Ok(targets)
}

/// Returns whether `address` is a list with sender restrictions in a domain that the caller does
/// not manage. An alias or forward to such a list would not enforce those restrictions.
pub(super) fn is_restricted_list_in_other_domain(
    context: &HttpContext,
    caller: &Caller,
    address: &str,
) -> bool {
    // If the restrictions are unreadable, the list's domain is unknown, so every caller who is
    // limited to one domain is refused.
    let Ok(closed) = context.directory.restricted_recipient(address, None) else {
        return caller.domain_scope().is_some();
    };
    let list = closed.and_then(|list| context.directory.account(list));
    list.is_some_and(|list| !caller.can_see(list.domain))
}

/// Returns the aliases that redirect a user's addresses to `recipient`. They are not stored yet.
pub(super) fn plan_redirection(
    context: &HttpContext,
    caller: &Caller,
    user: &Account,
    recipient: &Account,
) -> Result<Vec<Account>, Problem> {
    let target = context.directory.address_of(recipient).ok_or_else(|| {
        Problem::invalid("mail_to", "the recipient has no address to which an alias could deliver")
    })?;
    let mut planned: Vec<Account> = Vec::new();
    for address in context.directory.addresses_of(user.id) {
        let Some((local, host)) = name::split(&address) else { continue };
        let Some(domain) = context.directory.domain_by_name(&host) else { continue };
        let is_planned =
            planned.iter().any(|alias| alias.domain == domain.id && alias.name == local);
        if is_planned || has_alias_or_group(context, domain.id, &local, &address) {
            continue;
        }
        if name::pattern(&local).is_none()
            || name::is_wildcard(&local)
            || !caller.can_see(domain.id)
        {
            let text = format!("you cannot create an alias for the address {address}");
            return Err(Problem::invalid("keep_addresses", text)
                .remedy("Remove this address from the user, or do not keep the addresses."));
        }
        let input = AccountInput { domain: Some(domain.id.0), ..AccountInput::named(local) };
        let kind = AccountKind::Alias(AliasInfo { targets: vec![target.clone()] });
        planned.push(accounts::build(context, caller, None, &input, kind)?);
    }
    Ok(planned)
}

/// Returns whether an address already reaches other recipients. A new alias would add a target to
/// an existing alias, and would take the mail away from a group.
fn has_alias_or_group(context: &HttpContext, domain: DomainId, local: &str, address: &str) -> bool {
    let named = context.directory.entries_by_name(domain, local);
    let owners = context.directory.accounts_by_address(address);
    named
        .iter()
        .filter_map(|entry| entry.account())
        .any(|account| matches!(account.kind, AccountKind::Alias(_)))
        || owners.iter().any(|account| matches!(account.kind, AccountKind::Group(_)))
}

/// Lists aliases.
#[operation(GET "/aliases", SeeAccounts, tag = "aliases")]
async fn list_aliases(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(page): Params<Page>,
) -> Json<AliasPage> {
    let (found, total) = accounts::list(&context, &caller, "alias", &page);
    let former = FormerAddresses::new(&context.directory);
    let items = found.iter().map(|one| alias_view_with(&context, &caller, &former, one)).collect();
    Json(AliasPage { items, total })
}

/// Returns an alias.
#[operation(GET "/aliases/{id}", SeeAccounts, tag = "aliases")]
async fn get_alias(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<AliasView>, Problem> {
    let account = accounts::find(&context, &caller, "alias", id)?;
    Ok(Json(alias_view(&context, &caller, &account)))
}

/// Creates an alias.
#[operation(POST "/aliases", ChangeAccounts, tag = "aliases",
    responses((status = 201, body = AliasView)))]
async fn create_alias(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<AliasInput>,
) -> Result<(StatusCode, Json<AliasView>), Problem> {
    let domain = users::domain_of(&context, &caller, input.account.domain)?;
    let kind = kind(&context, &caller, domain, (&input, None))?;
    let account = accounts::build(&context, &caller, None, &input.account, kind)?;
    let account = accounts::put(&context, &caller, account).await?;
    Ok((StatusCode::CREATED, Json(alias_view(&context, &caller, &account))))
}

/// Updates an alias.
#[operation(PUT "/aliases/{id}", ChangeAccounts, tag = "aliases")]
async fn update_alias(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<AliasInput>,
) -> Result<Json<AliasView>, Problem> {
    let before = accounts::find_modifiable(&context, &caller, "alias", id)?;
    let kind = kind(&context, &caller, before.domain, (&input, Some(&before)))?;
    let account = accounts::build(&context, &caller, Some(&before), &input.account, kind)?;
    let account = accounts::replace(&context, &caller, &before, account).await?;
    Ok(Json(alias_view(&context, &caller, &account)))
}

/// Removes an alias.
#[operation(DELETE "/aliases/{id}", ChangeAccounts, tag = "aliases",
    responses((status = 204, description = "Removed")))]
async fn remove_alias(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "alias", id)?;
    accounts::remove(&context, &caller, &account).await?;
    Ok(StatusCode::NO_CONTENT)
}
