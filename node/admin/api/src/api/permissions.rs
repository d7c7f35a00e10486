//! The endpoint that tells a client which actions to offer for an account.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::permissions;
use posthouse_api_macros::operation;
use posthouse_api_types::AccountPermissions;
use uuid::Uuid;

use crate::{Caller, HttpContext, Problem, problem::PathParams};

/// Returns what the caller may do with a user, group, alias, contact or resource.
#[operation(GET "/accounts/{id}/permissions", SeeAccounts, tag = "users")]
async fn get_account_permissions(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<AccountPermissions>, Problem> {
    Ok(Json(permissions::for_account(&context.admin(&caller), id)?))
}
