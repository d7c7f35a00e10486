//! Retries or deletes several queued messages with one request.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use futures_util::future::join_all;
use posthouse_api_macros::operation;
use posthouse_api_types::{QueueAction, QueueBatch, QueueBatchResult};
use posthouse_store::SpoolId;

use super::{audit, discard, find_entry, queue_stores};
use crate::{Caller, HttpContext, Input, Problem};

/// The maximum number of messages in one request. They are sent to the stores concurrently.
const MAX_BATCH: usize = 100;

async fn apply(context: &HttpContext, action: QueueAction, id: SpoolId) -> Result<(), Problem> {
    let entry = find_entry(context, id).await?;
    match action {
        QueueAction::Retry => {
            Ok(queue_stores(context).in_store(id.store()).retry_spooled(Some(id)).await?)
        }
        QueueAction::Delete => discard(context, &entry).await,
    }
}

/// Retries or deletes up to 100 queued messages. Deleted messages are lost, and no bounce is sent.
#[operation(POST "/queue/batch", Full, without_quorum, tag = "queue")]
async fn change_queue_entries(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(batch): Input<QueueBatch>,
) -> Result<Json<QueueBatchResult>, Problem> {
    let QueueBatch { action, mut ids } = batch;
    if !(1..=MAX_BATCH).contains(&ids.len()) {
        return Err(Problem::invalid("ids", format!("specify from 1 to {MAX_BATCH} queue IDs")));
    }
    ids.sort_unstable();
    ids.dedup();
    let noun = match action {
        QueueAction::Retry => "a retry",
        QueueAction::Delete => "the deletion",
    };
    let list = ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", ");
    audit(&context, &caller, format!("requested {noun} of queued messages {list}")).await?;

    let requests: Vec<_> = ids.into_iter().map(|id| apply(&context, action, SpoolId(id))).collect();
    let mut result = QueueBatchResult::default();
    for outcome in join_all(requests).await {
        match outcome {
            Ok(()) => result.done += 1,
            Err(problem) if problem.status == StatusCode::NOT_FOUND.as_u16() => result.missing += 1,
            Err(problem) => {
                result.failed += 1;
                result.error = Some(problem.message);
            }
        }
    }
    Ok(Json(result))
}
