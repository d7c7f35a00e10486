//! Backups as administrators take them.

use std::{
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use axum::body::Bytes;
use parking_lot::Mutex;
use posthouse_backup::{Plans, PointInfo, Repository};
use posthouse_cluster::Timestamp;
use posthouse_directory::Actor;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

/// How long a backup that was asked for waits to be taken.
const WAITS: Duration = Duration::from_secs(60);

/// The bytes of a backup as they are made. An error is the reason why there are no more.
pub type BackupBytes = mpsc::Receiver<Result<Bytes, String>>;

/// The last backup that was taken to its end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LastBackup {
    /// When it was begun, in milliseconds since 1970.
    #[schema(value_type = u64)]
    pub at: Timestamp,
    /// Mailboxes in it.
    pub mailboxes: u64,
    /// Messages in them.
    pub messages: u64,
    /// Bytes of those.
    pub bytes: u64,
}

/// A backup in one file that somebody has asked for.
pub struct WantedBackup {
    /// What it is encrypted with.
    pub passphrase: Zeroizing<String>,
    /// The restore point that it is made of; `None`: the present.
    pub point: Option<(Repository, PointInfo)>,
}

/// Makes backups.
pub trait BackupControl: Send + Sync {
    /// Begins one of the whole domain. It goes on as fast as its bytes are taken, and ends when nobody
    /// does. The error is for the administrator.
    fn begin(&self, actor: Actor, wanted: WantedBackup) -> Result<BackupBytes, String>;

    /// Why a passphrase is not taken, if so.
    fn problem(&self, passphrase: &str) -> Option<String>;

    /// The last one, of whichever node.
    fn last(&self) -> Option<LastBackup>;
}

/// A backup that was asked for and is about to be taken: a browser can only fetch a large file by a plain address.
struct Ticket {
    id: Uuid,
    wanted: WantedBackup,
    until: Instant,
}

/// [`BackupControl`] and the backup that waits to be taken, if any.
pub struct Backups {
    /// Makes them.
    pub control: Arc<dyn BackupControl>,
    waiting: Mutex<Option<Ticket>>,
    plans: OnceLock<Plans>,
}

impl super::Context {
    /// The plans for backups.
    pub fn plans(&self) -> &Plans {
        let new = || Plans::new(self.directory.clone(), self.auth.clone(), self.env.clone());
        self.backups.plans.get_or_init(new)
    }
}

impl Backups {
    /// None waits.
    pub fn new(control: Arc<dyn BackupControl>) -> Self {
        Self { control, waiting: Mutex::default(), plans: OnceLock::new() }
    }

    /// The number by which the backup can be taken, once, within a minute. One that waited before does not count any more.
    pub(crate) fn prepare(&self, wanted: WantedBackup) -> Uuid {
        let (id, until) = (Uuid::new_v4(), Instant::now() + WAITS);
        *self.waiting.lock() = Some(Ticket { id, wanted, until });
        id
    }

    /// The backup that waits under this number.
    pub(crate) fn take(&self, id: Uuid) -> Option<WantedBackup> {
        let ticket = self.waiting.lock().take_if(|ticket| ticket.id == id)?;
        (ticket.until > Instant::now()).then_some(ticket.wanted)
    }
}

/// A node that makes none, for tests.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoBackups;

impl BackupControl for NoBackups {
    fn begin(&self, _: Actor, _: WantedBackup) -> Result<BackupBytes, String> {
        Err("there are no backups here".to_owned())
    }

    fn problem(&self, _: &str) -> Option<String> {
        None
    }

    fn last(&self) -> Option<LastBackup> {
        None
    }
}
