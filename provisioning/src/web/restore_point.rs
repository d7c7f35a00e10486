//! Restores from a backup target during web-based setup. The node fetches the restore point itself,
//! and the browser polls for progress.

use std::{sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::State,
    http::{HeaderMap, StatusCode},
    routing::post,
};
use posthouse_backup::{BackupError, PointInfo, Repository};
use posthouse_remote_storage::Location;
use serde::{Deserialize, Serialize};

use super::{Refusal, Shared, WebSetup, admit, restore::refused};
use crate::Password;

/// How long a progress request waits for the restore to finish.
const WAIT: Duration = Duration::from_secs(2);
/// How long the node waits for the browser to see the result before it starts its services.
const HEARING: Duration = Duration::from_secs(10);

#[derive(Deserialize)]
struct Backups {
    location: Location,
    secret: Option<Password>,
    passphrase: Password,
    /// The restore point. `None` selects the newest one.
    point: Option<u64>,
}

#[derive(Serialize)]
struct Points {
    items: Vec<PointInfo>,
}

/// The progress of a restore.
#[derive(Clone, Default, Serialize)]
pub struct Fetching {
    /// The number of message bytes restored so far.
    pub bytes: u64,
    /// The node's host name, once the restore is complete.
    pub host: Option<String>,
    /// The items that were missing or damaged on the backup target.
    pub lost: Vec<String>,
    #[serde(skip)]
    error: Option<String>,
}

pub(super) fn routes() -> Router<Arc<WebSetup>> {
    Router::new()
        .route("/api/v1/setup/restore/points", post(points))
        .route("/api/v1/setup/restore/point", post(begin).get(how_far))
}

fn failed(error: BackupError) -> Refusal {
    refused(&error.to_string())
}

async fn open(backups: &Backups) -> Result<Repository, BackupError> {
    let place = backups.location.open(backups.secret.as_ref().map_or("", Password::expose))?;
    Repository::open(place, backups.passphrase.expose()).await
}

async fn points(
    State(setup): Shared,
    headers: HeaderMap,
    Json(backups): Json<Backups>,
) -> Result<Json<Points>, Refusal> {
    admit(&setup, &headers)?;
    let items = open(&backups).await.map_err(failed)?.points().await.map_err(failed)?;
    Ok(Json(Points { items }))
}

/// Starts the restore, which continues even if the browser is closed.
async fn begin(
    State(setup): Shared,
    headers: HeaderMap,
    Json(backups): Json<Backups>,
) -> Result<Json<Fetching>, Refusal> {
    admit(&setup, &headers)?;
    let restorer = super::restore::restorer(&setup)?;
    let Ok(applying) = setup.applying.clone().try_lock_owned() else {
        return Err(Refusal::new(StatusCode::CONFLICT, "in_use", "set-up is running already", ""));
    };
    let repository = open(&backups).await.map_err(failed)?;
    setup.fetching.send_replace(Fetching::default());
    tokio::spawn(async move {
        let told = setup.fetching.clone();
        match restorer.restore_point(repository, backups.point, told).await {
            Ok(host) => {
                setup.fetching.send_modify(|state| state.host = Some(host.clone()));
                let mut done = setup.done.subscribe();
                let _ =
                    tokio::time::timeout(HEARING, done.wait_for(Option::is_some)).await.map(drop);
                setup.done.send_replace(Some(host));
            }
            Err(error) => setup.fetching.send_modify(|state| state.error = Some(error)),
        }
        drop(applying);
    });
    Ok(Json(Fetching::default()))
}

async fn how_far(State(setup): Shared, headers: HeaderMap) -> Result<Json<Fetching>, Refusal> {
    admit(&setup, &headers)?;
    let mut news = setup.fetching.subscribe();
    let is_over = |state: &Fetching| state.host.is_some() || state.error.is_some();
    let _ = tokio::time::timeout(WAIT, news.wait_for(is_over)).await.map(drop);
    let state = news.borrow().clone();
    if let Some(error) = &state.error {
        return Err(refused(error));
    }
    if state.host.is_some() {
        setup.done.send_replace(state.host.clone());
    }
    Ok(Json(state))
}
