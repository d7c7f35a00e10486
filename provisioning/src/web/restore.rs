//! Restores an uploaded backup file during web-based setup. The file arrives in chunks and is
//! processed as a stream, so it needs no disk space.

use std::sync::Arc;

use axum::{
    Json, Router,
    body::Bytes,
    extract::{DefaultBodyLimit, Query, State},
    http::{HeaderMap, StatusCode},
    routing::{post, put},
};
use serde::{Deserialize, Serialize};
use tokio::{sync::mpsc, task::JoinHandle};

use super::{
    SetupApiError, SetupState, WebSetup, authorise,
    restorer::{require_restorer, restore_error},
};
use crate::Password;

/// The maximum size of a chunk, in bytes.
const MAX_CHUNK_SIZE: usize = 1 << 20;
/// The number of chunks that can wait to be processed.
const MAX_BUFFERED_CHUNKS: usize = 4;

/// A backup upload in progress.
pub(super) struct BackupUpload {
    /// The sender for further chunks, or `None` once the upload is complete.
    chunks: Option<mpsc::Sender<Bytes>>,
    received: u64,
    size: u64,
    task: JoinHandle<Result<String, String>>,
    /// The result of the task, cached after it has been awaited.
    outcome: Option<Result<String, String>>,
}

#[derive(Deserialize)]
struct BeginRequest {
    passphrase: Password,
    size: u64,
}

#[derive(Deserialize)]
struct ChunkQuery {
    offset: u64,
}

#[derive(Serialize)]
struct UploadStatus {
    received: u64,
    /// The node's host name, once the restore is complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    host: Option<String>,
}

/// Returns the routes that start an upload and receive its chunks.
pub(super) fn routes() -> Router<Arc<WebSetup>> {
    let upload = put(upload_chunk).layer(DefaultBodyLimit::max(MAX_CHUNK_SIZE));
    Router::new()
        .route("/api/v1/setup/restore", post(start_upload))
        .route("/api/v1/setup/restore/file", upload)
}

/// Starts an upload and discards any earlier attempt.
async fn start_upload(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<BeginRequest>,
) -> Result<Json<UploadStatus>, SetupApiError> {
    authorise(&setup, &headers)?;
    let restorer = require_restorer(&setup)?;
    let mut upload = setup.upload.lock().await;
    if let Some(mut previous) = upload.take() {
        // Closing the channel ends the earlier restore, which leaves the node blank.
        previous.chunks = None;
        let _ = previous.outcome().await;
    }
    let Ok(applying) = setup.applying.clone().try_lock_owned() else {
        return Err(SetupApiError::new(
            StatusCode::CONFLICT,
            "in_use",
            "setup is already running",
            "",
        ));
    };
    let (chunks, receiver) = mpsc::channel(MAX_BUFFERED_CHUNKS);
    let done = setup.clone();
    let task = tokio::spawn(async move {
        let _applying = applying;
        let host = restorer.restore(request.passphrase, receiver).await?;
        done.done.send_replace(Some(host.clone()));
        Ok(host)
    });
    let (chunks, size) = (Some(chunks), request.size);
    *upload = Some(BackupUpload { chunks, received: 0, size, task, outcome: None });
    Ok(Json(UploadStatus { received: 0, host: None }))
}

/// Accepts the next chunk. A chunk may be repeated, because its response may have been lost.
async fn upload_chunk(
    State(setup): SetupState,
    headers: HeaderMap,
    Query(query): Query<ChunkQuery>,
    chunk: Bytes,
) -> Result<Json<UploadStatus>, SetupApiError> {
    // Authorisation is skipped once setup is complete, so that the browser can repeat the last
    // chunk if the response was lost.
    let is_done = setup.done.borrow().is_some();
    if !is_done {
        authorise(&setup, &headers)?;
    }
    let mut slot = setup.upload.lock().await;
    let Some(upload) = slot.as_mut() else { return Err(unexpected_chunk()) };
    let end = query.offset.saturating_add(chunk.len() as u64);
    if end > upload.received {
        if query.offset != upload.received || end > upload.size {
            return Err(unexpected_chunk());
        }
        if let Some(chunks) = &upload.chunks
            && let Ok(permit) = chunks.reserve().await
        {
            permit.send(chunk);
            upload.received = end;
        } else {
            return Err(upload.failure().await);
        }
    }
    let mut host = None;
    if upload.received == upload.size {
        upload.chunks = None;
        host = Some(upload.outcome().await?);
    }
    Ok(Json(UploadStatus { received: upload.received, host }))
}

fn unexpected_chunk() -> SetupApiError {
    let remedy = "choose the file again";
    SetupApiError::new(StatusCode::CONFLICT, "begin_again", "the upload is out of sequence", remedy)
}

impl BackupUpload {
    /// Waits until the restore has finished.
    async fn outcome(&mut self) -> Result<String, SetupApiError> {
        let outcome = match &self.outcome {
            Some(outcome) => outcome,
            None => {
                let result = (&mut self.task).await;
                self.outcome.insert(result.unwrap_or_else(|error| Err(error.to_string())))
            }
        };
        outcome.clone().map_err(|reason| restore_error(&reason))
    }

    async fn failure(&mut self) -> SetupApiError {
        match self.outcome().await {
            Ok(_) => restore_error("there is unexpected data after the end of the backup"),
            Err(refusal) => refusal,
        }
    }
}
