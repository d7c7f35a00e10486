//! Exports, compares and applies the configuration as one file.

use std::sync::Arc;

use axum::{Json, extract::State, http::request::Parts};
use posthouse_api_macros::operation;
use posthouse_config::{
    MAX_FILE_BYTES,
    api::{ConfigExport, ConfigInput, ConfigOutcome, ConfigPlan},
};
use serde::Deserialize;
use serde_json::Value;
use utoipa::IntoParams;

use crate::{
    HttpContext, Input, Problem,
    configuration::{self, Operations, Turn, model},
    problem::Params,
};

/// JSON escapes every quote and line break of the file.
const MAX_REQUEST_BYTES: usize = 2 * MAX_FILE_BYTES;
/// How much larger than other content of its size a parsed file is.
const PARSED_FACTOR: usize = 4;

/// The purpose of a plan.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ConfigPlanPurpose {
    /// Whether the client is applying the file. If there is nothing to change, the file then counts
    /// as applied, which ends the finding `initial_configuration_failed`.
    #[serde(default)]
    applying: bool,
}

/// Waits for the memory to work on the file.
async fn reserve_memory(input: &ConfigInput) {
    posthouse_memory::charge(input.text.len() * PARSED_FACTOR).await;
}

/// Returns the configuration as a TOML file. Secrets appear only as references. It needs full
/// rights, as reading a relay does, whose user name can be an access token.
#[operation(GET "/config", Full, tag = "config")]
async fn export_config(
    State(context): State<Arc<HttpContext>>,
    _turn: Turn,
    parts: Parts,
) -> Result<Json<ConfigExport>, Problem> {
    let operations = Operations::for_request(context, &parts);
    Ok(Json(ConfigExport { text: model().export(&operations).await? }))
}

/// Returns the JSON Schema of the configuration file, for editors.
#[operation(GET "/config/schema", SeeAccounts, tag = "config",
    responses((status = 200, description = "JSON Schema")))]
async fn config_schema() -> Json<Value> {
    Json(model().json_schema())
}

/// Validates a configuration file and lists the changes that applying it would make. It changes
/// no configuration. Secrets are compared only for a caller who could set them.
#[operation(POST "/config/plan", SeeAccounts, max_body = MAX_REQUEST_BYTES, tag = "config",
    request_body = ConfigInput)]
async fn plan_config(
    State(context): State<Arc<HttpContext>>,
    Params(purpose): Params<ConfigPlanPurpose>,
    _turn: Turn,
    parts: Parts,
    Input(input): Input<ConfigInput>,
) -> Result<Json<ConfigPlan>, Problem> {
    reserve_memory(&input).await;
    let operations = Operations::for_request(context.clone(), &parts);
    let plan = model().plan(&operations, &input).await?;
    if purpose.applying && !plan.changed && plan.errors.is_empty() {
        configuration::end_initial_failure(&context, &parts);
    }
    Ok(Json(plan))
}

/// Applies a configuration file through the single operations, each with its own permission and
/// audit entry. A long plan takes several requests: repeat this one with `next_plan` as its `plan`.
/// It fails with status 412 if `plan` is stale.
#[operation(POST "/config/apply", ChangeAccounts, max_body = MAX_REQUEST_BYTES, tag = "config",
    request_body = ConfigInput)]
async fn apply_config(
    State(context): State<Arc<HttpContext>>,
    _turn: Turn,
    parts: Parts,
    Input(input): Input<ConfigInput>,
) -> Result<Json<ConfigOutcome>, Problem> {
    reserve_memory(&input).await;
    configuration::apply(&context, &parts, None, &input).await.map(Json)
}
