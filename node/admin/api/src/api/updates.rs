//! Appliance updates. An update is uploaded in chunks or fetched from a web server, and is then
//! installed on one node at a time.

use std::sync::Arc;

use axum::{Json, body::Bytes, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    OfferedUpdate, RollingUpdate, RollingUpdateInput, UpdateDownloadInput, UpdateStatus,
};
use posthouse_directory::Change;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::{Caller, HttpContext, Input, Problem, problem::Params, validate};

/// The position of a chunk within an update.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChunkParams {
    /// The offset of the chunk in bytes; 0 starts a new upload.
    offset: u64,
    /// The total size of the update in bytes.
    size: u64,
}

/// The release that the node is now starting.
#[derive(Serialize, ToSchema)]
#[schema(as = RollbackResult)]
pub(crate) struct Reverted {
    /// The version of the release.
    version: String,
}

/// Records a request in the audit log.
pub(super) async fn audit(context: &HttpContext, caller: &Caller, text: String) {
    let who = posthouse_accounts::account::actor_name(&context.directory, &caller.actor);
    tracing::info!(target: "operation", %who, what = ?text, "update operation");
    if let Err(error) = context.directory.change(caller.actor.clone(), Change::Audit(text)).await {
        tracing::warn!(target: "warning", %error, "cannot write to the audit log");
    }
}

/// Returns the releases of all nodes, the staged update and the status of the last rolling update.
#[operation(GET "/updates", Read, tag = "updates")]
async fn update_status(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<UpdateStatus>, Problem> {
    Ok(Json(context.updates.status().await?))
}

/// Uploads a chunk of an update, of at most 1 MiB. The signature is verified after the last chunk.
#[operation(PUT "/updates/file", Full, without_quorum, tag = "updates",
    request_body(content_type = "application/octet-stream", content = Vec<u8>))]
async fn put_update_part(
    State(context): State<Arc<HttpContext>>,
    Params(params): Params<ChunkParams>,
    chunk: Bytes,
) -> Result<Json<OfferedUpdate>, Problem> {
    Ok(Json(context.updates.put_chunk(params.offset, params.size, chunk).await?))
}

/// Starts downloading an update from a web server. The update status shows the progress.
#[operation(POST "/updates/fetch", Full, without_quorum, tag = "updates",
    responses((status = 202, description = "Started")))]
async fn fetch_update(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<UpdateDownloadInput>,
) -> Result<StatusCode, Problem> {
    let url = validate::bounded("url", &input.url, validate::MAX_TEXT_BYTES, false)?;
    if !(url.starts_with("http://") || url.starts_with("https://")) {
        return Err(Problem::invalid("url", "the URL must begin with https:// or http://"));
    }
    context.updates.fetch(url).await?;
    audit(&context, &caller, "started downloading an update".to_owned()).await;
    Ok(StatusCode::ACCEPTED)
}

/// Starts a rolling update with the staged release. Nodes are updated one at a time, until the
/// first failure.
#[operation(POST "/updates/round", Full, tag = "updates",
    responses((status = 202, body = RollingUpdate)))]
async fn begin_round(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<RollingUpdateInput>,
) -> Result<(StatusCode, Json<RollingUpdate>), Problem> {
    let round = context.updates.begin(caller.actor.clone(), input.nodes).await?;
    let text = format!("started updating the nodes {:?} to {}", round.waiting, round.version);
    audit(&context, &caller, text).await;
    Ok((StatusCode::ACCEPTED, Json(round)))
}

/// Stops the rolling update. A node that is being updated finishes, and the remaining nodes are
/// left unchanged.
#[operation(DELETE "/updates/round", Full, without_quorum, tag = "updates",
    responses((status = 204, description = "Stopped")))]
async fn stop_round(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<StatusCode, Problem> {
    context.updates.stop().await?;
    audit(&context, &caller, "stopped the update of the nodes".to_owned()).await;
    Ok(StatusCode::NO_CONTENT)
}

/// Reverts this node's machine to its previous working release immediately.
#[operation(POST "/updates/revert", Full, without_quorum, tag = "updates",
    responses((status = 202, body = Reverted)))]
async fn revert_update(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<(StatusCode, Json<Reverted>), Problem> {
    audit(&context, &caller, "requested a rollback of this node to its other release".to_owned())
        .await;
    let version = context.updates.revert().await?;
    Ok((StatusCode::ACCEPTED, Json(Reverted { version })))
}
