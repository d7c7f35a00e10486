//! The admin API's requests and responses for backup files, backup plans and restores.

use posthouse_cluster::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::{
    PlanView, RestorePointInfo,
    restore::{RestoreView, browse::SavedFolderView},
};

/// The last backup that was downloaded completely.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LastBackup {
    /// When the backup started, in milliseconds since the Unix epoch.
    #[schema(value_type = u64)]
    pub at: Timestamp,
    /// The number of mailboxes.
    pub mailboxes: u64,
    /// The number of messages.
    pub messages: u64,
    /// The total size of the messages in bytes.
    pub bytes: u64,
}

/// A request for an encrypted backup file.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupInput {
    /// The passphrase that decrypts the backup. It is not stored, and the backup cannot be restored
    /// without it.
    pub passphrase: String,
    /// With `point`, builds the file from a restore point of this plan instead of from the current
    /// data.
    #[serde(default)]
    pub plan: Option<Uuid>,
    /// The restore point of `plan`.
    #[serde(default)]
    pub point: Option<u64>,
}

/// A backup that is ready for download.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ReadyBackup {
    /// The ID for `/backups/{id}`. It is valid once, for one minute, on the node that issued it.
    pub id: Uuid,
}

/// All backup plans.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct BackupPlans {
    /// The plans, sorted by name.
    pub items: Vec<PlanView>,
}

/// The restore points of a plan.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RestorePoints {
    /// The restore points, newest first.
    pub items: Vec<RestorePointInfo>,
}

/// The folders of a mailbox in a restore point.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SavedFolders {
    /// The folders, with mail folders first.
    pub items: Vec<SavedFolderView>,
}

/// A list of restores.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RestoreList {
    /// The restores, newest first.
    pub items: Vec<RestoreView>,
}
