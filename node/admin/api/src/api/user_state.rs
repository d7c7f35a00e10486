//! Endpoints that set a user's password, enable or disable the user, and end a lockout.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
};
use posthouse_accounts::user_state::{self, Applied};
use posthouse_api_macros::operation;
use posthouse_api_types::{AccountStateInput, MustChange, NewPassword, PendingAccessChange};
use uuid::Uuid;

use super::procedures::services;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

/// Resets the password of a local user, which also revokes the user's app passwords, API tokens and
/// own certificates. A password that the help desk sets must be changed within three days.
#[operation(PUT "/users/{id}/password", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Set")))]
async fn set_password(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<NewPassword>,
) -> Result<StatusCode, Problem> {
    user_state::set_password(&services(&context, &caller), id, &input).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Sets or clears the requirement that a local user change the password at the next sign-in. The
/// web UI prompts for the change, and mail clients are rejected until it is made.
#[operation(PUT "/users/{id}/must-change-password", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Set")))]
async fn set_must_change(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MustChange>,
) -> Result<StatusCode, Problem> {
    user_state::set_must_change(&context.admin(&caller), id, &input).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Enables or disables a user. A disabled user cannot sign in; see `leaver-mail` for how the user's
/// mail is handled. A node without a quorum can disable a user, and enable a user whom it has
/// disabled.
#[operation(PUT "/users/{id}/state", ChangeAccounts, without_quorum, tag = "users",
    responses((status = 204, description = "Set"),
        (status = 202, body = PendingAccessChange, description = "Set on the reachable nodes")))]
async fn set_state(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<AccountStateInput>,
) -> Result<Response, Problem> {
    let applied = user_state::set_state(&context.admin(&caller), id, &input).await?;
    Ok(share(&context, applied).await)
}

/// Passes a change that applies only locally to the reachable nodes, and returns the response.
pub(super) async fn share(context: &HttpContext, applied: Applied) -> Response {
    if applied == Applied::Everywhere {
        return StatusCode::NO_CONTENT.into_response();
    }
    let unreachable = context.cluster.share_blocks().await;
    (StatusCode::ACCEPTED, Json(PendingAccessChange { unreachable })).into_response()
}

/// Ends a user's lockout after failed sign-ins, and lifts any block on sending to external
/// recipients.
#[operation(POST "/users/{id}/unlock", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Unlocked")))]
async fn unlock_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    user_state::unlock_user(&context.admin(&caller), id).await?;
    Ok(StatusCode::NO_CONTENT)
}
