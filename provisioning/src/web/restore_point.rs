//! Restores from a backup target during web-based setup. The node fetches the restore point itself,
//! and the browser polls for progress.

use std::{sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode},
    routing::post,
};
use posthouse_backup::{BackupError, Repository, RestorePointInfo};
use posthouse_remote_storage::StorageLocation;
use serde::{Deserialize, Serialize};

use super::{
    SetupApiError, SetupState, WebSetup, authorise,
    restorer::{RestoreProgress, require_restorer, restore_error},
};
use crate::Password;

/// How long a progress request waits for the restore to finish.
const LONG_POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the node waits for the browser to see the result before it starts its services.
const FINAL_POLL_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct RestoreRequest {
    location: StorageLocation,
    secret: Option<Password>,
    passphrase: Password,
    /// The restore point. `None` selects the newest one.
    point: Option<u64>,
}

#[derive(Serialize)]
struct RestorePointList {
    items: Vec<RestorePointInfo>,
}

pub(super) fn routes() -> Router<Arc<WebSetup>> {
    Router::new()
        .route("/api/v1/setup/restore/points", post(list_restore_points))
        .route("/api/v1/setup/restore/point", post(start_restore).get(get_progress))
}

fn backup_error(error: BackupError) -> SetupApiError {
    restore_error(&error.to_string())
}

async fn open_repository(request: &RestoreRequest) -> Result<Repository, BackupError> {
    let target = request.location.open(request.secret.as_ref().map_or("", Password::expose))?;
    Repository::open(target, request.passphrase.expose()).await
}

async fn list_restore_points(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<RestoreRequest>,
) -> Result<Json<RestorePointList>, SetupApiError> {
    authorise(&setup, &headers)?;
    let items = open_repository(&request)
        .await
        .map_err(backup_error)?
        .points()
        .await
        .map_err(backup_error)?;
    Ok(Json(RestorePointList { items }))
}

/// Starts the restore, which continues even if the browser is closed.
async fn start_restore(
    State(setup): SetupState,
    headers: HeaderMap,
    Json(request): Json<RestoreRequest>,
) -> Result<Json<RestoreProgress>, SetupApiError> {
    authorise(&setup, &headers)?;
    let restorer = require_restorer(&setup)?;
    let Ok(applying) = setup.applying.clone().try_lock_owned() else {
        return Err(SetupApiError::new(
            StatusCode::CONFLICT,
            "in_use",
            "setup is already running",
            "",
        ));
    };
    let repository = open_repository(&request).await.map_err(backup_error)?;
    setup.restore_progress.send_replace(RestoreProgress::default());
    tokio::spawn(async move {
        let progress = setup.restore_progress.clone();
        match restorer.restore_point(repository, request.point, progress).await {
            Ok(host) => {
                setup.restore_progress.send_modify(|state| state.host = Some(host.clone()));
                let mut done = setup.done.subscribe();
                let _ = tokio::time::timeout(FINAL_POLL_TIMEOUT, done.wait_for(Option::is_some))
                    .await
                    .map(drop);
                setup.done.send_replace(Some(host));
            }
            Err(error) => setup.restore_progress.send_modify(|state| state.error = Some(error)),
        }
        drop(applying);
    });
    Ok(Json(RestoreProgress::default()))
}

async fn get_progress(
    State(setup): SetupState,
    headers: HeaderMap,
) -> Result<Json<RestoreProgress>, SetupApiError> {
    authorise(&setup, &headers)?;
    let mut updates = setup.restore_progress.subscribe();
    let is_finished = |state: &RestoreProgress| state.host.is_some() || state.error.is_some();
    let _ = tokio::time::timeout(LONG_POLL_TIMEOUT, updates.wait_for(is_finished)).await.map(drop);
    let state = updates.borrow().clone();
    if let Some(error) = &state.error {
        return Err(restore_error(error));
    }
    if state.host.is_some() {
        setup.done.send_replace(state.host.clone());
    }
    Ok(Json(state))
}
