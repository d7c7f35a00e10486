//! What runs have done, and what did not come.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a run does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = MigrationJob)]
pub enum Job {
    /// Signs on and counts. Stores nothing.
    #[default]
    Survey,
    /// Also says what would not come, and fetches a sample of each folder to tell the time. Stores nothing.
    Rehearsal,
    /// Brings what is new.
    Copy,
}

/// What is going on for somebody.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = MigrationActivity)]
pub enum Activity {
    /// There was no run yet.
    #[default]
    None,
    /// A run was asked for and has not begun.
    Waiting,
    /// A run is under way.
    Working,
    /// The last run came to its end; `problems` says whether all came.
    Done,
    /// The last run did not: see `failure`.
    Failed,
    /// The last run was stopped.
    Stopped,
}

/// So much.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = MigrationAmount)]
pub struct Amount {
    /// Messages.
    pub messages: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Events, tasks, notes and contacts. A file of them counts as one until it is read.
    pub objects: u64,
}

/// The run that is under way for somebody, or the last one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(default)]
#[schema(as = MigrationProgress)]
pub struct Progress {
    /// What is going on.
    pub activity: Activity,
    /// What the run does.
    pub job: Job,
    /// When it began, in milliseconds since the Unix epoch.
    pub began: Option<u64>,
    /// When it ended.
    pub ended: Option<u64>,
    /// Folders there.
    pub folders: u64,
    /// What is there.
    pub found: Amount,
    /// What of it had not come when the run began.
    pub new: Amount,
    /// What of that the run has dealt with: at its end, all.
    pub done: Amount,
    /// What the run has stored.
    pub brought: Amount,
    /// Changes, moves and deletions there that it has followed.
    pub followed: u64,
    /// Things that did not come, or would not.
    pub problems: u64,
    /// Why the run ended early.
    pub failure: Option<String>,
    /// Of a rehearsal: seconds that fetching all that is new would take.
    pub seconds: Option<u64>,
    /// When the last run that copied came to its end.
    pub copied: Option<u64>,
}

/// A folder there, and what becomes of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MigrationFolder)]
pub struct FolderLine {
    /// Its name there.
    pub there: String,
    /// Its name here.
    pub here: String,
    /// What it has.
    pub found: Amount,
    /// What of it had not come when the run began.
    pub new: Amount,
}

/// Something that did not come, or not as it was.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MigrationRemark)]
pub struct Remark {
    /// The folder there; may be empty.
    pub folder: String,
    /// What it is about.
    pub what: String,
    /// What is the matter, and what can be done.
    pub why: String,
    /// Whether something did not come. Each run tries it again.
    pub is_missing: bool,
}

/// Of somebody's last run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = MigrationReport)]
pub struct Report {
    /// What the run did.
    pub job: Job,
    /// The folders.
    pub folders: Vec<FolderLine>,
    /// The first 5,000 remarks.
    pub remarks: Vec<Remark>,
    /// So many more there were.
    pub more: u64,
}

/// Progress, and what the next leader has to know beside it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct KeptProgress {
    pub progress: Progress,
    /// The last order that was carried out.
    pub order: Option<uuid::Uuid>,
    /// When the last run that copied ended, well or not, and what plan and person were then.
    pub tried: Option<(u64, String)>,
    /// It will fail again until somebody does something. Trying a wrong password for days locks people out.
    pub is_stuck: bool,
}

/// A run that somebody has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Order {
    pub id: uuid::Uuid,
    pub job: Job,
}
