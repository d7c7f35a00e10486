//! Proxy authorisation: service accounts that may act as other users.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_auth::ProxyGrant;
use posthouse_directory::{AccountId, DomainId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{accounts, networks};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// A user or group that may act as other users.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProxyView {
    /// The ID of the user, or of the group whose members have the right.
    id: Uuid,
    /// The name of the user or group.
    name: String,
    /// `user` or `group`.
    kind: String,
    /// The allowed networks, separated by commas; empty for all networks.
    networks: String,
    /// The allowed services: `imap`, `pop3`, `smtp`, `ldap`. An empty list means all of them.
    services: Vec<String>,
    /// The users, and the groups whose members, the account may act as. If `domains` is also empty,
    /// it may act as any user.
    accounts: Vec<Uuid>,
    /// The names of `accounts` in the same order; an empty string for a removed account.
    account_names: Vec<String>,
    /// The domains whose users the account may act as.
    domains: Vec<Uuid>,
    /// The names of `domains` in the same order; an empty string for a removed domain.
    domain_names: Vec<String>,
}

/// The networks, services and users to which a proxy grant is restricted.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ProxyInput {
    /// Comma-separated networks, addresses and network groups such as `@office`; empty for all
    /// networks.
    #[serde(default)]
    networks: String,
    /// The allowed services: `imap`, `pop3`, `smtp`, `ldap`. An empty list means all of them.
    #[serde(default)]
    services: Vec<String>,
    /// The users, and the groups whose direct or nested members, the account may act as. If
    /// `domains` is also empty, it may act as any user.
    #[serde(default)]
    accounts: Vec<Uuid>,
    /// The domains whose users the account may act as.
    #[serde(default)]
    domains: Vec<Uuid>,
}

/// Lists the accounts that may act as other users.
#[utoipa::path(get, path = "/proxies", tag = "sign-on", responses((status = 200, body = [ProxyView])))]
pub(crate) async fn list_proxies(State(context): State<Arc<HttpContext>>) -> Json<Vec<ProxyView>> {
    let named = |id: &Uuid| context.directory.account(AccountId(*id)).map(|one| one.name.clone());
    let view = |(id, grant): (AccountId, ProxyGrant)| {
        let account = context.directory.account(id)?;
        let ProxyGrant { networks, services, accounts, domains } = grant;
        Some(ProxyView {
            id: id.0,
            name: account.name.clone(),
            kind: accounts::kind_name(&account.kind).to_owned(),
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
#[utoipa::path(put, path = "/proxies/{id}", tag = "sign-on", params(("id" = Uuid, Path)),
    request_body = ProxyInput, responses((status = 204, description = "Granted")))]
pub(crate) async fn grant_proxy(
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
#[utoipa::path(delete, path = "/proxies/{id}", tag = "sign-on", params(("id" = Uuid, Path)),
    responses((status = 204, description = "Taken back")))]
pub(crate) async fn revoke_proxy(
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
