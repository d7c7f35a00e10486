//! The history of the configuration, the restore of an object's state, and the pinned file.
//!
//! Reading them needs full rights, because they cover sections that only those rights can export.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{StatusCode, request::Parts},
};
use posthouse_api_macros::operation;
use posthouse_config::{
    MAX_FILE_BYTES,
    api::{ConfigInput, ConfigOutcome, ConfigPlan},
    history::{ConfigHistory, ConfigPinInput, ConfigPinStatus, ConfigRestoreInput},
};
use serde::Deserialize;
use utoipa::IntoParams;

use crate::{
    Caller, HttpContext, Input, Problem,
    config_history::{self, log, pin},
    configuration::{self, Operations, Turn, model},
    problem::{Params, PathParams},
    validate,
};

const DEFAULT_PAGE_SIZE: usize = 50;
const MAX_PAGE_SIZE: usize = 200;

/// The part of the history to return.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ConfigHistoryPage {
    /// Matches the objects whose TOML key contains this text, ignoring case.
    #[serde(default)]
    object: String,
    /// Returns only changes with a lower number.
    before: Option<u64>,
    /// The maximum number of changes: 50 by default, and up to 200.
    limit: Option<usize>,
}

/// Lists the changes of the configuration, newest first.
#[operation(GET "/config/history", Full, tag = "config")]
async fn list_config_changes(
    State(context): State<Arc<HttpContext>>,
    Params(page): Params<ConfigHistoryPage>,
    _turn: Turn,
) -> Result<Json<ConfigHistory>, Problem> {
    let object = validate::line("object", &page.object)?;
    let warning = match page.before {
        None => config_history::record(&context).await.err().map(|problem| problem.message),
        Some(_) => None,
    };
    let limit = page.limit.unwrap_or(DEFAULT_PAGE_SIZE).clamp(1, MAX_PAGE_SIZE);
    let before = page.before.unwrap_or(u64::MAX);
    let history = log::page(context.directory.clone(), object, before, limit).await?;
    Ok(Json(ConfigHistory { warning, ..history }))
}

/// Returns the object of a change, and the file of the requested state.
async fn state_to_restore(
    context: &HttpContext,
    id: u64,
    ConfigRestoreInput { state, secrets, plan }: ConfigRestoreInput,
) -> Result<(String, ConfigInput), Problem> {
    let record = log::find(&context.directory, id).await?.ok_or_else(|| {
        Problem::not_found("change").remedy("Look up its number in the configuration's history.")
    })?;
    let text = record.state(state).ok_or_else(|| {
        let message = format!("{} was too large for the history", record.object);
        Problem::new(StatusCode::CONFLICT, "not_restorable", message)
            .remedy("Apply a configuration file that has the earlier state.")
    })?;
    Ok((record.object, ConfigInput { text, prune: true, secrets, plan }))
}

/// Shows what putting back the state of an object before or after a change would do.
#[operation(POST "/config/history/{id}/plan", Full, tag = "config")]
async fn plan_config_restore(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<u64>,
    _turn: Turn,
    parts: Parts,
    Input(input): Input<ConfigRestoreInput>,
) -> Result<Json<ConfigPlan>, Problem> {
    let (object, input) = state_to_restore(&context, id, input).await?;
    let operations = Operations::for_request(context, &parts);
    Ok(Json(model().plan_object(&operations, &object, &input).await?))
}

/// Puts back the state of an object before or after a change. It never deletes a mailbox.
#[operation(POST "/config/history/{id}/restore", Full, tag = "config")]
async fn restore_config_object(
    State(context): State<Arc<HttpContext>>,
    PathParams(id): PathParams<u64>,
    _turn: Turn,
    parts: Parts,
    Input(input): Input<ConfigRestoreInput>,
) -> Result<Json<ConfigOutcome>, Problem> {
    let (object, input) = state_to_restore(&context, id, input).await?;
    configuration::apply(&context, &parts, Some(&object), &input).await.map(Json)
}

/// Returns the pinned configuration file, and how the configuration differs from it now.
#[operation(GET "/config/pin", Full, tag = "config")]
async fn get_config_pin(
    State(context): State<Arc<HttpContext>>,
    _turn: Turn,
) -> Result<Json<ConfigPinStatus>, Problem> {
    Ok(Json(ConfigPinStatus { pin: pin::check(&context).await?, ..ConfigPinStatus::default() }))
}

/// Pins a configuration file, so that a difference from it raises a finding. It is not applied.
#[operation(PUT "/config/pin", Full, max_body = 2 * MAX_FILE_BYTES, tag = "config")]
async fn pin_config(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    _turn: Turn,
    Input(input): Input<ConfigPinInput>,
) -> Result<Json<ConfigPinStatus>, Problem> {
    Ok(Json(pin::set(&context, caller.actor, input).await?))
}

/// Unpins the configuration file.
#[operation(DELETE "/config/pin", Full, tag = "config")]
async fn unpin_config(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<ConfigPinStatus>, Problem> {
    let changed = pin::remove(&context.directory, caller.actor).await?;
    Ok(Json(ConfigPinStatus { changed, ..ConfigPinStatus::default() }))
}
