//! Exports all users, or the members of a group, as a table that can be imported elsewhere.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_api_macros::operation;
use posthouse_api_types::UserTable;
use posthouse_directory::{AccountFilter, DomainId};
use posthouse_table_import::export::user_table;
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use crate::{
    Caller, HttpContext, Problem, api::user_filter::UserFilter, problem::Params, validate,
};

/// The users to export.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct UserExportParams {
    /// Exports only the users of this domain.
    domain: Option<Uuid>,
    /// Exports only the users that the list finds with this text.
    #[serde(default)]
    search: String,
}

/// Exports the users that are visible to the caller as a table.
#[operation(GET "/users/export", SeeAccounts, tag = "users", params(UserExportParams, UserFilter))]
async fn export_users(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<UserExportParams>,
    Params(filter): Params<UserFilter>,
) -> Result<Json<UserTable>, Problem> {
    let domain = params.domain.map(DomainId);
    if domain.is_some_and(|domain| !caller.can_see(domain)) {
        return Err(Problem::not_found("domain").field("domain"));
    }
    let filter = AccountFilter {
        domain: caller.domain_scope().or(domain),
        contains: params.search.chars().take(validate::MAX_LINE_BYTES).collect(),
        ..filter.to_account_filter(&context, &caller)?
    };
    let task = tokio::task::spawn_blocking(move || user_table(&context.admin(&caller), &filter));
    Ok(Json(task.await.map_err(|error| Problem::internal(&error.to_string()))?))
}
