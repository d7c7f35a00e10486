//! Backups that administrators download as a single file.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use axum::body::Bytes;
use parking_lot::Mutex;
use posthouse_backup::{BackupPlans, Repository, RestorePointInfo, api::LastBackup};
use posthouse_directory::Actor;
use tokio::sync::mpsc;
use uuid::Uuid;
use zeroize::Zeroizing;

/// How long a requested backup waits for its download.
const TICKET_LIFETIME: Duration = Duration::from_secs(60);

/// The bytes of a backup as they are generated. An error ends the stream and gives the reason.
pub type BackupBytes = mpsc::Receiver<Result<Bytes, String>>;

/// A request for a single-file backup.
pub struct BackupRequest {
    /// The passphrase that encrypts the backup.
    pub passphrase: Zeroizing<String>,
    /// The restore point to export, or `None` for the current data.
    pub point: Option<(Repository, RestorePointInfo)>,
}

/// Creates single-file backups.
pub trait BackupControl: Send + Sync {
    /// Starts a backup of the whole domain. The backup is generated as fast as the caller reads the
    /// returned stream, and stops when the caller stops reading. The error message is meant for the
    /// administrator.
    fn start(&self, actor: Actor, request: BackupRequest) -> Result<BackupBytes, String>;

    /// Returns the reason why a passphrase is not acceptable, if any.
    fn passphrase_problem(&self, passphrase: &str) -> Option<String>;

    /// Returns the last backup made on any node.
    fn last(&self) -> Option<LastBackup>;
}

/// A requested backup that awaits its download. The request takes two steps because a browser can
/// download a large file only from a plain URL.
struct DownloadTicket {
    id: Uuid,
    request: BackupRequest,
    expires: Instant,
}

/// A [`BackupControl`] and the backup that awaits its download, if any.
pub struct Backups {
    pub control: Arc<dyn BackupControl>,
    pending: Mutex<Option<DownloadTicket>>,
}

impl super::HttpContext {
    /// Returns the backup plans.
    pub fn plans(&self) -> &BackupPlans {
        &self.health.plans
    }
}

impl Backups {
    pub fn new(control: Arc<dyn BackupControl>) -> Self {
        Self { control, pending: Mutex::default() }
    }

    /// Returns an id with which the backup can be downloaded once, within a minute. It replaces any
    /// pending request.
    pub(crate) fn prepare(&self, request: BackupRequest) -> Uuid {
        let (id, expires) = (Uuid::new_v4(), Instant::now() + TICKET_LIFETIME);
        *self.pending.lock() = Some(DownloadTicket { id, request, expires });
        id
    }

    /// Takes the pending request with this id, unless it has expired.
    pub(crate) fn take(&self, id: Uuid) -> Option<BackupRequest> {
        let ticket = self.pending.lock().take_if(|ticket| ticket.id == id)?;
        (ticket.expires > Instant::now()).then_some(ticket.request)
    }
}
