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
use posthouse_backup::Repository;
use posthouse_cluster::env::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::{
    sync::{mpsc, watch},
    task::JoinHandle,
};

use super::{Fetching, Refusal, Shared, WebSetup, admit};
use crate::Password;

/// The maximum size of a chunk, in bytes.
const PART: usize = 1 << 20;
/// The number of chunks that can wait to be processed.
const WAITING: usize = 4;

/// Restores a backup as the first node of a domain.
pub trait Restorer: Send + Sync + 'static {
    /// Restores from a stream of chunks, and returns the host name that the node has taken over.
    /// After an error, the node is blank.
    fn restore(
        &self,
        passphrase: Password,
        parts: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<Result<String, String>>;

    /// Restores from a restore point, or from the newest one for `None`, and reports to `progress`.
    fn restore_point(
        &self,
        repository: Repository,
        point: Option<u64>,
        told: watch::Sender<Fetching>,
    ) -> BoxFuture<Result<String, String>>;
}

/// A backup upload in progress.
pub(super) struct Coming {
    /// The sender for further chunks, or `None` once the upload is complete.
    parts: Option<mpsc::Sender<Bytes>>,
    received: u64,
    size: u64,
    work: JoinHandle<Result<String, String>>,
    /// The result of the task, cached after it has been awaited.
    outcome: Option<Result<String, String>>,
}

#[derive(Deserialize)]
struct BeginRequest {
    passphrase: Password,
    size: u64,
}

#[derive(Deserialize)]
struct Place {
    offset: u64,
}

#[derive(Serialize)]
struct Received {
    received: u64,
    /// The node's host name, once the restore is complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    host: Option<String>,
}

/// Returns the routes that start an upload and receive its chunks.
pub(super) fn routes() -> Router<Arc<WebSetup>> {
    let part = put(take_part).layer(DefaultBodyLimit::max(PART));
    Router::new()
        .route("/api/v1/setup/restore", post(begin))
        .route("/api/v1/setup/restore/file", part)
}

pub(super) fn restorer(setup: &WebSetup) -> Result<Arc<dyn Restorer>, Refusal> {
    setup.restorer.get().cloned().ok_or_else(|| {
        let remedy = "use `posthouse backup restore` in a terminal";
        let status = StatusCode::NOT_IMPLEMENTED;
        Refusal::new(status, "closed", "this page cannot restore a backup", remedy)
    })
}

/// Starts an upload and discards any earlier attempt.
async fn begin(
    State(setup): Shared,
    headers: HeaderMap,
    Json(request): Json<BeginRequest>,
) -> Result<Json<Received>, Refusal> {
    admit(&setup, &headers)?;
    let restorer = restorer(&setup)?;
    let mut coming = setup.coming.lock().await;
    if let Some(mut before) = coming.take() {
        // Closing the channel ends the earlier restore, which leaves the node blank.
        before.parts = None;
        let _ = before.outcome().await;
    }
    let Ok(applying) = setup.applying.clone().try_lock_owned() else {
        return Err(Refusal::new(StatusCode::CONFLICT, "in_use", "set-up is running already", ""));
    };
    let (parts, receiver) = mpsc::channel(WAITING);
    let done = setup.clone();
    let work = tokio::spawn(async move {
        let _applying = applying;
        let host = restorer.restore(request.passphrase, receiver).await?;
        done.done.send_replace(Some(host.clone()));
        Ok(host)
    });
    let (parts, size) = (Some(parts), request.size);
    *coming = Some(Coming { parts, received: 0, size, work, outcome: None });
    Ok(Json(Received { received: 0, host: None }))
}

/// Accepts the next chunk. A chunk may be repeated, because its response may have been lost.
async fn take_part(
    State(setup): Shared,
    headers: HeaderMap,
    Query(place): Query<Place>,
    part: Bytes,
) -> Result<Json<Received>, Refusal> {
    // The last chunk may be repeated after it has completed the setup.
    let is_done = setup.done.borrow().is_some();
    if !is_done {
        admit(&setup, &headers)?;
    }
    let mut slot = setup.coming.lock().await;
    let Some(coming) = slot.as_mut() else { return Err(lost()) };
    let end = place.offset.saturating_add(part.len() as u64);
    if end > coming.received {
        if place.offset != coming.received || end > coming.size {
            return Err(lost());
        }
        if let Some(parts) = &coming.parts
            && let Ok(room) = parts.reserve().await
        {
            room.send(part);
            coming.received = end;
        } else {
            return Err(coming.failure().await);
        }
    }
    let mut host = None;
    if coming.received == coming.size {
        coming.parts = None;
        host = Some(coming.outcome().await?);
    }
    Ok(Json(Received { received: coming.received, host }))
}

fn lost() -> Refusal {
    let remedy = "choose the file again";
    Refusal::new(
        StatusCode::CONFLICT,
        "begin_again",
        "this is not the part that is expected",
        remedy,
    )
}

pub(super) fn refused(reason: &str) -> Refusal {
    let remedy = "nothing was changed: the node is as it was";
    Refusal::new(StatusCode::UNPROCESSABLE_ENTITY, "restore", reason, remedy)
}

impl Coming {
    /// Waits until the restore has finished.
    async fn outcome(&mut self) -> Result<String, Refusal> {
        let outcome = match &self.outcome {
            Some(outcome) => outcome,
            None => {
                let ended = (&mut self.work).await;
                self.outcome.insert(ended.unwrap_or_else(|error| Err(error.to_string())))
            }
        };
        outcome.clone().map_err(|reason| refused(&reason))
    }

    async fn failure(&mut self) -> Refusal {
        match self.outcome().await {
            Ok(_) => refused("there is more behind the end of the backup"),
            Err(refusal) => refusal,
        }
    }
}
