//! Endpoints that list, create and revoke API tokens.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{ApiTokenInput, ApiTokenView, CreatedApiToken};
use posthouse_auth::{ApiToken, NewApiToken, NewApiTokenError};
use posthouse_directory::AccountId;
use uuid::Uuid;

use super::{accounts, credentials::check_not_reset};
use crate::{Caller, HttpContext, Input, Permission, Problem, problem::PathParams};

fn view(context: &HttpContext, token: ApiToken) -> ApiTokenView {
    let owner = context.directory.account(token.owner);
    ApiTokenView {
        id: token.id.0,
        name: token.name,
        owner: token.owner.0,
        owner_name: owner
            .map(|owner| accounts::qualified_name(context, &owner))
            .unwrap_or_default(),
        role: token.role.into(),
        effective_rights: token.rights.into(),
        networks: token.networks,
        created: token.created.0,
        expires: token.expires.0,
        last_used: token.last_use.as_ref().map(|last| last.at.0),
        last_address: token.last_use.map(|last| last.address.to_string()),
    }
}

impl From<NewApiTokenError> for Problem {
    fn from(error: NewApiTokenError) -> Self {
        let field = match error {
            NewApiTokenError::Change(error) => return error.into(),
            NewApiTokenError::Name | NewApiTokenError::NameTaken | NewApiTokenError::TooMany => {
                "name"
            }
            NewApiTokenError::Role => "role",
            NewApiTokenError::Networks => "networks",
            NewApiTokenError::Validity => "valid_days",
        };
        Self::invalid(field, error.to_string())
    }
}

/// Returns all tokens if the caller has the permission `for_all`, and the caller's own otherwise.
fn accessible(context: &HttpContext, caller: &Caller, for_all: Permission) -> Vec<ApiToken> {
    match &caller.account {
        Some(own) if !for_all.is_granted_by(caller.rights) => context.auth.api_tokens(own.id),
        _ => context.auth.all_api_tokens(),
    }
}

/// Only the local command line, which has no account, creates tokens in another user's name.
fn owner(
    context: &HttpContext,
    caller: &Caller,
    named: Option<Uuid>,
) -> Result<AccountId, Problem> {
    match (&caller.account, named) {
        (Some(own), _) if named.is_none_or(|id| id == own.id.0) => Ok(own.id),
        (Some(_), _) => Err(Problem::invalid("owner", "you can create tokens only for yourself")),
        (None, Some(id)) => Ok(accounts::find(context, caller, "user", id)?.id),
        (None, None) => Err(Problem::invalid("owner", "the owner of the token is required")),
    }
}

/// Lists API tokens, newest first. Read-only and full administrators see those of all owners, and
/// other callers their own.
#[operation(GET "/api-tokens", SeeAccounts, tag = "credentials")]
async fn list_api_tokens(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Json<Vec<ApiTokenView>> {
    let tokens = accessible(&context, &caller, Permission::Read);
    Json(tokens.into_iter().map(|token| view(&context, token)).collect())
}

/// Creates an API token for the caller. A request with an API token is rejected.
#[operation(POST "/api-tokens", SeeAccounts, tag = "credentials",
    responses((status = 201, body = CreatedApiToken)))]
async fn create_api_token(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<ApiTokenInput>,
) -> Result<(StatusCode, Json<CreatedApiToken>), Problem> {
    let owner = owner(&context, &caller, input.owner)?;
    let new = NewApiToken {
        name: input.name.trim().to_owned(),
        role: input.role.into(),
        networks: input.networks,
        valid_days: input.valid_days,
    };
    let (token, text) = context.auth.create_api_token(caller.actor, owner, new).await?;
    if let Some(account) = &caller.account {
        check_not_reset(&context, account).await?;
    }
    let created = CreatedApiToken { details: view(&context, token), token: text.to_string() };
    Ok((StatusCode::CREATED, Json(created)))
}

/// Revokes an API token. Full administrators can revoke those of all owners, and other callers
/// their own. A request with an API token needs the role of a full administrator.
#[operation(DELETE "/api-tokens/{id}", SeeAccounts, tag = "credentials",
    responses((status = 204, description = "Revoked")))]
async fn revoke_api_token(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    if caller.uses_api_token() {
        caller.require(Permission::Full)?;
    }
    let mut tokens = accessible(&context, &caller, Permission::Full).into_iter();
    let token = tokens.find(|token| token.id.0 == id);
    let token = token.ok_or_else(|| Problem::not_found("API token"))?;
    context.auth.revoke_api_token(caller.actor, token.owner, token.id).await?;
    Ok(StatusCode::NO_CONTENT)
}
