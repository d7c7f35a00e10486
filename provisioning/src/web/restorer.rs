//! The interface through which web-based setup restores a backup, from a file or a backup target.

use std::sync::Arc;

use axum::{body::Bytes, http::StatusCode};
use posthouse_backup::Repository;
use posthouse_cluster::env::BoxFuture;
use serde::Serialize;
use tokio::sync::{mpsc, watch};

use super::{SetupApiError, WebSetup};
use crate::Password;

/// Restores a backup as the first node of a domain.
pub trait Restorer: Send + Sync + 'static {
    /// Restores from a stream of chunks, and returns the host name that the node has taken over.
    /// After an error, the node is blank.
    fn restore(
        &self,
        passphrase: Password,
        chunks: mpsc::Receiver<Bytes>,
    ) -> BoxFuture<Result<String, String>>;

    /// Restores from the given restore point, or from the newest one if it is `None`, and reports
    /// the progress to `progress`.
    fn restore_point(
        &self,
        repository: Repository,
        point: Option<u64>,
        progress: watch::Sender<RestoreProgress>,
    ) -> BoxFuture<Result<String, String>>;
}

/// The progress of a restore.
#[derive(Clone, Default, Serialize)]
pub struct RestoreProgress {
    /// The number of message bytes restored so far.
    pub bytes: u64,
    /// The node's host name, once the restore is complete.
    pub host: Option<String>,
    /// The items that were missing or damaged on the backup target.
    pub lost: Vec<String>,
    #[serde(skip)]
    pub(super) error: Option<String>,
}

pub(super) fn require_restorer(setup: &WebSetup) -> Result<Arc<dyn Restorer>, SetupApiError> {
    setup.restorer.get().cloned().ok_or_else(|| {
        let remedy = "use `posthouse backup restore` in a terminal";
        let status = StatusCode::NOT_IMPLEMENTED;
        SetupApiError::new(status, "closed", "this setup wizard cannot restore a backup", remedy)
    })
}

pub(super) fn restore_error(reason: &str) -> SetupApiError {
    let remedy = "nothing was changed on this node";
    SetupApiError::new(StatusCode::UNPROCESSABLE_ENTITY, "restore", reason, remedy)
}
