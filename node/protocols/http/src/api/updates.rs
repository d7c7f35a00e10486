//! Updates of appliances: an update comes in parts or from a web server, and goes through the nodes one by one.

use std::sync::Arc;

use axum::{Json, body::Bytes, extract::State, http::StatusCode};
use posthouse_directory::Change;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{
    Caller, Context, Input, OfferedUpdate, Problem, UpdateRound, UpdateStatus, problem::Params,
    validate,
};

/// Where a part of an update belongs.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct PartPlace {
    /// Bytes before it; 0 begins a new upload.
    offset: u64,
    /// Bytes of the whole update.
    size: u64,
}

/// Where an update can be had.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct FetchInput {
    /// URL on a web server. What comes is signed, so `http` will do.
    url: String,
}

/// Which nodes are to be updated.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RoundInput {
    /// Their numbers; empty: all appliances.
    #[serde(default)]
    nodes: Vec<u64>,
}

/// A release that starts now.
#[derive(Serialize, ToSchema)]
pub(crate) struct Reverted {
    /// Its version.
    version: String,
}

/// Writes what was asked into the audit log.
async fn note(context: &Context, caller: &Caller, text: String) {
    tracing::info!(target: "operation", who = ?caller.actor, what = ?text, "update");
    if let Err(error) = context.directory.change(caller.actor.clone(), Change::Audit(text)).await {
        tracing::warn!(target: "warning", %error, "not in the audit log");
    }
}

/// Releases of all nodes, the update that is offered, and how the last round went.
#[utoipa::path(get, path = "/updates", tag = "updates", responses((status = 200, body = UpdateStatus)))]
pub(crate) async fn update_status(
    State(context): State<Arc<Context>>,
) -> Result<Json<UpdateStatus>, Problem> {
    Ok(Json(context.updates.status().await?))
}

/// Takes a part of an update, of at most 1 MiB. When all are there, its signature is checked.
#[utoipa::path(put, path = "/updates/file", tag = "updates", params(PartPlace),
    request_body(content_type = "application/octet-stream", content = Vec<u8>),
    responses((status = 200, body = OfferedUpdate)))]
pub(crate) async fn put_update_part(
    State(context): State<Arc<Context>>,
    Params(place): Params<PartPlace>,
    part: Bytes,
) -> Result<Json<OfferedUpdate>, Problem> {
    Ok(Json(context.updates.put_part(place.offset, place.size, part).await?))
}

/// Begins to fetch an update from a web server. How far it is, the status says.
#[utoipa::path(post, path = "/updates/fetch", tag = "updates", request_body = FetchInput,
    responses((status = 202, description = "Begun")))]
pub(crate) async fn fetch_update(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(input): Input<FetchInput>,
) -> Result<StatusCode, Problem> {
    let url = validate::bounded("url", &input.url, validate::TEXT, false)?;
    if !(url.starts_with("http://") || url.starts_with("https://")) {
        return Err(Problem::invalid("url", "a URL begins with https:// or http://"));
    }
    context.updates.fetch(url).await?;
    note(&context, &caller, "fetches an update".to_owned()).await;
    Ok(StatusCode::ACCEPTED)
}

/// Begins to update nodes with what is offered: one after the other, until the first failure.
#[utoipa::path(post, path = "/updates/round", tag = "updates", request_body = RoundInput,
    responses((status = 202, body = UpdateRound)))]
pub(crate) async fn begin_round(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(input): Input<RoundInput>,
) -> Result<(StatusCode, Json<UpdateRound>), Problem> {
    let round = context.updates.begin(caller.actor.clone(), input.nodes).await?;
    let text = format!("updates the nodes {:?} to {}", round.waiting, round.version);
    note(&context, &caller, text).await;
    Ok((StatusCode::ACCEPTED, Json(round)))
}

/// Stops the round. A node that is being updated ends that; the ones after it stay as they are.
#[utoipa::path(delete, path = "/updates/round", tag = "updates",
    responses((status = 204, description = "Stopped")))]
pub(crate) async fn stop_round(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Result<StatusCode, Problem> {
    context.updates.stop().await?;
    note(&context, &caller, "stops the update of the nodes".to_owned()).await;
    Ok(StatusCode::NO_CONTENT)
}

/// Lets the machine of this node start the release that was good before, at once.
#[utoipa::path(post, path = "/updates/revert", tag = "updates", responses((status = 202, body = Reverted)))]
pub(crate) async fn revert_update(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Result<(StatusCode, Json<Reverted>), Problem> {
    note(&context, &caller, "lets this node go back to its other release".to_owned()).await;
    let version = context.updates.revert().await?;
    Ok((StatusCode::ACCEPTED, Json(Reverted { version })))
}
