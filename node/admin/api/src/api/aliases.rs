//! Alias endpoints.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::{account, aliases};
use posthouse_api_macros::operation;
use posthouse_api_types::{AliasInput, AliasPage, AliasView, UnresolvedTarget};
use posthouse_directory::{Account, AccountKind};
use posthouse_retention::retained::FormerAddresses;
use uuid::Uuid;

use super::accounts::{self, Page};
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
) -> Option<UnresolvedTarget> {
    let end = former.undeliverable(&address).filter(|end| caller.can_see(end.domain))?;
    let (kept_mailbox, removed) = end.retained.map(|(id, at)| (id.0, at.0)).unzip();
    Some(UnresolvedTarget { address, why: end.description().to_owned(), kept_mailbox, removed })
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
    let account = aliases::create(&context.admin(&caller), &input).await?;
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
    let account = aliases::update(&context.admin(&caller), id, &input).await?;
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
    account::remove(&context.admin(&caller), &account).await?;
    Ok(StatusCode::NO_CONTENT)
}
