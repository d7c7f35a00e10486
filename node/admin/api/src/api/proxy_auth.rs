//! Proxy authorisation: service accounts that may act as other users.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::account;
use posthouse_api_macros::operation;
use posthouse_api_types::{ProxyInput, ProxyView};
use posthouse_auth::ProxyGrant;
use posthouse_directory::{AccountId, DomainId};
use uuid::Uuid;

use super::{accounts, networks};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// Lists the accounts that may act as other users.
#[operation(GET "/proxies", Read, tag = "authentication")]
async fn list_proxies(State(context): State<Arc<HttpContext>>) -> Json<Vec<ProxyView>> {
    let named = |id: &Uuid| context.directory.account(AccountId(*id)).map(|one| one.name.clone());
    let view = |(id, grant): (AccountId, ProxyGrant)| {
        let account = context.directory.account(id)?;
        let ProxyGrant { networks, services, accounts, domains } = grant;
        Some(ProxyView {
            id: id.0,
            name: account.name.clone(),
            kind: account::kind_name(&account.kind).to_owned(),
            networks,
            services,
            account_names: accounts.iter().map(|id| named(id).unwrap_or_default()).collect(),
            accounts,
            domain_names: domains
                .iter()
                .map(|id| accounts::domain_name(&context, DomainId(*id)))
                .collect(),
            domains,
        })
    };
    Json(context.auth.proxies().into_iter().filter_map(view).collect())
}

/// Lets a user, or the members of a group, sign in as other users with a SASL authorization
/// identity. Every use is recorded in the audit log.
#[operation(PUT "/proxies/{id}", Full, tag = "authentication",
    responses((status = 204, description = "Granted")))]
async fn grant_proxy(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<ProxyInput>,
) -> Result<StatusCode, Problem> {
    let who = |id| {
        accounts::find(&context, &caller, "user", id)
            .or_else(|_| accounts::find(&context, &caller, "group", id))
    };
    let account = who(id)?;
    posthouse_accounts::dynamic_groups::check_none_among(&context.directory, "id", &[account.id])?;
    let ProxyInput { networks: from, services, accounts, domains } = input;
    let grant = ProxyGrant { networks: from, services, accounts, domains };
    if let Some((field, problem)) = grant.problem() {
        return Err(Problem::invalid(field, problem));
    }
    networks::check(&context, &grant.networks)?;
    for id in &grant.accounts {
        who(*id).map_err(|problem| problem.field("accounts"))?;
    }
    if grant.domains.iter().any(|id| accounts::domain_name(&context, DomainId(*id)).is_empty()) {
        return Err(Problem::not_found("domain").field("domains"));
    }
    context.auth.set_proxy(caller.actor, account.id, Some(&grant)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Revokes the right to act as other users.
#[operation(DELETE "/proxies/{id}", Full, tag = "authentication",
    responses((status = 204, description = "Revoked")))]
async fn revoke_proxy(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = AccountId(id);
    if !context.auth.proxies().iter().any(|(known, _)| *known == account) {
        return Err(Problem::not_found("service account"));
    }
    context.auth.set_proxy(caller.actor, account, None).await?;
    Ok(StatusCode::NO_CONTENT)
}
