//! The disks of appliances, and moving the data of an appliance to a second disk.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{DataDiskInput, NodeDisks};

use super::updates::audit;
use crate::{Caller, HttpContext, Input, Problem};

/// Returns where each node stores its data, and which unused disks it has.
#[operation(GET "/disks", Read, tag = "updates")]
async fn list_disks(
    State(context): State<Arc<HttpContext>>,
) -> Result<Json<Vec<NodeDisks>>, Problem> {
    Ok(Json(context.updates.disks().await?))
}

/// Starts to move the data of an appliance to a blank disk. The node is stopped while its data is
/// copied and verified.
#[operation(POST "/disks/move", Full, without_quorum, tag = "updates",
    responses((status = 202, description = "Started")))]
async fn move_to_data_disk(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(DataDiskInput { node, disk }): Input<DataDiskInput>,
) -> Result<StatusCode, Problem> {
    if disk.len() > 32 || !disk.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
        return Err(Problem::invalid("disk", "expected a device name such as sdb"));
    }
    let text = format!("requested to move the data of node {node} to the disk {disk}");
    audit(&context, &caller, text).await;
    context.updates.move_data(node, disk).await?;
    Ok(StatusCode::ACCEPTED)
}
