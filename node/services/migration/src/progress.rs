//! The progress of runs, and the reports of items that were not imported.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The type of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MigrationJob {
    /// Signs in and counts the items. Nothing is stored.
    #[default]
    Survey,
    /// A dry run. It also reports the items that would not be imported, and fetches a sample of
    /// each folder to estimate the duration. Nothing is stored.
    #[serde(rename = "rehearsal")]
    DryRun,
    /// Imports new items.
    Copy,
}

/// The status of a user's current or most recent run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MigrationActivity {
    /// There has been no run yet.
    #[default]
    None,
    /// A run has been requested but has not started.
    Waiting,
    /// A run is in progress.
    Working,
    /// The last run completed. `problems` shows whether all items were imported.
    Done,
    /// The last run failed. See `failure`.
    Failed,
    /// The last run was stopped.
    Stopped,
}

/// A quantity of migrated data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MigrationAmount {
    /// The number of messages.
    pub messages: u64,
    /// The total size of the messages, in bytes.
    pub bytes: u64,
    /// The number of events, tasks, notes and contacts. A file of these counts as one until it has
    /// been read.
    pub objects: u64,
}

/// A kind of data that is counted separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MigrationKind {
    /// Mail.
    Messages,
    /// Events. A series counts as one.
    Events,
    /// Contacts and contact groups.
    Contacts,
    /// Tasks.
    Tasks,
    /// Notes.
    Notes,
    /// The entries that give access to a folder.
    Permissions,
    /// Delegates.
    Delegates,
    /// Mail rules.
    Rules,
    /// The out-of-office reply, if it is turned on.
    OutOfOffice,
}

impl MigrationKind {
    pub(crate) fn is_setting(self) -> bool {
        matches!(self, Self::Permissions | Self::Delegates | Self::Rules | Self::OutOfOffice)
    }
}

/// Compares the source with this server for one kind of data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MigrationCount {
    /// The kind of data.
    pub kind: MigrationKind,
    /// The number of items in the source.
    pub found: u64,
    /// The number of those that this or an earlier run has stored, or has found on this server.
    pub arrived: u64,
}

impl MigrationCount {
    /// Adds this count to a list that has one entry for each kind, in the order of the kinds.
    pub fn add_to(self, counts: &mut Vec<Self>) {
        match counts.binary_search_by_key(&self.kind, |count| count.kind) {
            Ok(at) => {
                counts[at].found += self.found;
                counts[at].arrived += self.arrived;
            }
            Err(at) if self.found > 0 => counts.insert(at, self),
            Err(_) => {}
        }
    }
}

/// The progress of a user's current or most recent run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct MigrationProgress {
    /// The status of the run.
    pub activity: MigrationActivity,
    /// The type of the run.
    pub job: MigrationJob,
    /// The start time, in milliseconds since the Unix epoch.
    pub began: Option<u64>,
    /// The end time, in milliseconds since the Unix epoch.
    pub ended: Option<u64>,
    /// The number of folders in the source.
    pub folders: u64,
    /// All items in the source.
    pub found: MigrationAmount,
    /// The items that had not been imported when the run started.
    pub new: MigrationAmount,
    /// The new items that the run has processed. At the end of the run, this equals `new`.
    pub done: MigrationAmount,
    /// The items that the run has stored.
    #[serde(rename = "brought")]
    pub imported: MigrationAmount,
    /// What the source has and what has arrived, for each kind of data that the source has. It is
    /// complete only when the run has completed.
    pub counts: Vec<MigrationCount>,
    /// The number of changes, moves and deletions in the source that the run has applied.
    pub followed: u64,
    /// The number of items that were not imported, or would not be.
    pub problems: u64,
    /// The reason why the run ended early.
    pub failure: Option<String>,
    /// For a dry run, the estimated number of seconds that a copy run needs to read the source.
    pub seconds: Option<u64>,
    /// The time at which the last copy run completed.
    pub copied: Option<u64>,
}

/// A source folder and the local folder to which it is mapped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MigrationFolder {
    /// The name in the source.
    pub there: String,
    /// The local name.
    pub here: String,
    /// All items in the folder.
    pub found: MigrationAmount,
    /// The items that had not been imported when the run started.
    pub new: MigrationAmount,
}

/// An item that was not imported, or was imported with changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MigrationRemark {
    /// The source folder, which may be empty.
    pub folder: String,
    /// The affected item.
    pub what: String,
    /// The problem, and a remedy if there is one.
    pub why: String,
    /// Whether the item was not imported. Every run retries such items.
    pub is_missing: bool,
    /// Whether the item is a permission or a setting. These are read only until the cutover, so
    /// later reports repeat the remarks of the final run.
    #[serde(default)]
    pub is_setting: bool,
}

/// The report of a user's last run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MigrationReport {
    /// The type of the run.
    pub job: MigrationJob,
    /// What the source has and what has arrived, for each kind of data that the source has.
    #[serde(default)]
    pub counts: Vec<MigrationCount>,
    /// The source folders.
    pub folders: Vec<MigrationFolder>,
    /// Up to 5,000 remarks.
    pub remarks: Vec<MigrationRemark>,
    /// The number of further remarks that were omitted.
    pub more: u64,
}

/// The progress, and the additional state that the next leader needs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoredProgress {
    pub progress: MigrationProgress,
    /// The id of the last run request that was carried out.
    pub order: Option<uuid::Uuid>,
    /// The time at which the last copy run ended, successfully or not, and a fingerprint of the
    /// migration and user at that time.
    pub tried: Option<(u64, String)>,
    /// The run will keep failing until an administrator intervenes, so it is not retried. Retrying
    /// a wrong password for days would lock the user out.
    pub is_stuck: bool,
}

/// A run that an administrator has requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunRequest {
    pub id: uuid::Uuid,
    pub job: MigrationJob,
}
