//! Securing a compromised account, and offboarding a user.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_accounts::{
    procedures::{self, ProcedureContext},
    sign_ins,
};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    AccessReview, OffboardInput, Procedure, ProcedureResult, SecureAccountInput,
};
use posthouse_directory::AccountId;
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

/// The purpose of a review.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ReviewParams {
    /// The procedure whose entries are listed. The default is `secure`.
    #[param(inline)]
    procedure: Option<Procedure>,
}

pub(super) fn services<'a>(context: &'a HttpContext, caller: &Caller) -> ProcedureContext<'a> {
    ProcedureContext {
        admin: context.admin(caller),
        calendar: &context.calendar,
        devices: &context.devices,
        mta: &context.mta,
    }
}

/// Lists what gives access to an account or sends its mail elsewhere, and the recent sign-ins.
#[operation(GET "/users/{id}/access-review", ChangeAccounts, tag = "users")]
async fn review_user_access(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<ReviewParams>,
) -> Result<Json<AccessReview>, Problem> {
    let procedure = params.procedure.unwrap_or_default();
    let (entries, unchecked) =
        procedures::review(&services(&context, &caller), id, procedure).await?;
    let log = context.nodes.search_logs(sign_ins::log_search(AccountId(id))).await;
    let sign_ins = sign_ins::summarise(AccountId(id), &log.items);
    Ok(Json(AccessReview { entries, unchecked, sign_ins, silent: log.silent }))
}

/// Secures a compromised account: resets the password of a local user, ends all sessions, deals
/// with the entries of the review, and unlocks the account.
#[operation(POST "/users/{id}/secure", ChangeAccounts, tag = "users")]
async fn secure_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<SecureAccountInput>,
) -> Result<Json<ProcedureResult>, Problem> {
    Ok(Json(procedures::secure(&services(&context, &caller), id, &input).await?))
}

/// Offboards a user: disables the account, ends all sessions, deals with the entries of the review,
/// and optionally converts the mailbox to a shared mailbox.
#[operation(POST "/users/{id}/offboard", ChangeAccounts, tag = "users")]
async fn offboard_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<OffboardInput>,
) -> Result<Json<ProcedureResult>, Problem> {
    Ok(Json(procedures::offboard(&services(&context, &caller), id, &input).await?))
}

/// Converts a local shared mailbox to a disabled user. Its members lose their access.
#[operation(POST "/shared-mailboxes/{id}/convert", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Converted")))]
async fn convert_shared_mailbox(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    procedures::convert_to_user(&context.admin(&caller), id).await?;
    Ok(StatusCode::NO_CONTENT)
}
