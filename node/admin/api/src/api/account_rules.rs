//! The account rules of a source, and their result for one user.

use std::sync::Arc;

use axum::{Json, extract::State};
use posthouse_accounts::{rule_exceptions, rules};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    AccountRulesView, RuleExemptionsInput, SavedAccountRules, UserRulesView,
};
use posthouse_directory::RuleValue;
use serde::Deserialize;
use utoipa::IntoParams;
use uuid::Uuid;

use super::sources;
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

const DEFAULT_LIMIT: usize = 50;

/// Whether to preview the rules instead of saving them.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct RulePreviewParams {
    /// Saves nothing, and reports what the rules would change.
    #[serde(default)]
    dry_run: bool,
    /// The number of accounts to skip in the preview.
    #[serde(default)]
    offset: usize,
    /// The maximum number of accounts in the preview, up to 1000. The default is 50.
    limit: Option<usize>,
}

/// Returns the account rules of a source.
#[operation(GET "/sources/{id}/rules", Read, tag = "sources")]
async fn get_account_rules(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<AccountRulesView>, Problem> {
    Ok(Json(rules::get(&context.directory, sources::find(&context, id)?.id)?))
}

/// Replaces the account rules of a source, and applies them to its accounts.
#[operation(PUT "/sources/{id}/rules", Full, tag = "sources")]
async fn set_account_rules(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<RulePreviewParams>,
    Input(input): Input<AccountRulesView>,
) -> Result<Json<SavedAccountRules>, Problem> {
    let (admin, source) = (context.admin(&caller), sources::find(&context, id)?);
    if !params.dry_run {
        let saved = rules::set(&admin, &source, &input).await?;
        return Ok(Json(SavedAccountRules::new(saved, None)));
    }
    let preview = move || {
        let limit = params.limit.unwrap_or(DEFAULT_LIMIT);
        let preview = rules::preview(&admin, &source, &input, params.offset, limit);
        preview.map(|preview| SavedAccountRules::new(input, Some(preview)))
    };
    Ok(Json(context.env.blocking(preview).await.map_err(|error| Problem::internal(&error))??))
}

/// Returns the values that account rules can set for a user, each with the rule, exception or
/// default that has decided it.
#[operation(GET "/users/{id}/applied-rules", SeeAccounts, tag = "users")]
async fn get_applied_rules(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<UserRulesView>, Problem> {
    Ok(Json(rules::explain(&context.admin(&caller), id)?))
}

/// Replaces a user's exemptions from the account rules. The user's own settings stay.
#[operation(PUT "/users/{id}/exceptions", Full, tag = "users")]
async fn set_rule_exemptions(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<RuleExemptionsInput>,
) -> Result<Json<UserRulesView>, Problem> {
    Ok(Json(rules::set_exemptions(&context.admin(&caller), id, &input).await?))
}

/// Exempts a user from the account rules for one value, such as `device_policy`. For `site`, assign
/// a site to the user instead.
#[operation(PUT "/users/{id}/exceptions/{value}", Full, tag = "users")]
async fn add_rule_exception(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, value)): PathParams<(Uuid, String)>,
) -> Result<Json<UserRulesView>, Problem> {
    Ok(Json(rule_exceptions::add(&context.admin(&caller), id, parse_value(value)?).await?))
}

/// Discards a user's exemption and own setting for one value, so that the account rules or the
/// default apply again.
#[operation(DELETE "/users/{id}/exceptions/{value}", Full, tag = "users")]
async fn remove_rule_exception(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, value)): PathParams<(Uuid, String)>,
) -> Result<Json<UserRulesView>, Problem> {
    Ok(Json(rule_exceptions::remove(&context.admin(&caller), id, parse_value(value)?).await?))
}

/// The error lists the valid names.
fn parse_value(name: String) -> Result<RuleValue, Problem> {
    serde_json::from_value(name.into())
        .map_err(|error| Problem::invalid("value", error.to_string()))
}
