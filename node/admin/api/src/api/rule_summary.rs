//! The endpoint that shows a user's mail rules without their content.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::rule_summary;
use posthouse_api_macros::operation;
use posthouse_api_types::UserRulesSummary;
use uuid::Uuid;

use crate::{Caller, HttpContext, Problem, problem::PathParams};

/// Returns what a user's mail rules do and when the out-of-office reply is sent, without the names
/// and conditions of the rules and the text of the reply.
#[operation(GET "/users/{id}/rules/summary", SeeAccounts, tag = "users")]
async fn user_rules_summary(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<UserRulesSummary>, Problem> {
    Ok(Json(rule_summary::of_user(&context.admin(&caller), id).await?))
}
