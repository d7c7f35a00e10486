//! What administrators say of plans, and what they are shown.

use posthouse_cluster::Timestamp;
use posthouse_remote_storage::Location;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{PointInfo, Retention, Timetable};

/// A plan as it is to be.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = BackupPlanInput)]
pub struct PlanInput {
    /// What it is called.
    pub name: String,
    /// Where its backups go.
    pub location: Location,
    /// Password of the share, or secret key of S3. Left out: as before, if the place is the same.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub secret: Option<Zeroizing<String>>,
    /// Opens the backups when all nodes are lost; it is kept nowhere. A new plan needs one: where backups lie already, theirs. For a
    /// plan that is there, it replaces the one before.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub passphrase: Option<Zeroizing<String>>,
    /// When it runs.
    #[serde(default)]
    pub timetable: Timetable,
    /// Which restore points stay.
    #[serde(default)]
    pub retention: Retention,
    /// After so many days the newest point is restored on trial; 0: only when somebody asks.
    #[serde(default = "rehearsal_days")]
    pub rehearsal_days: u32,
    /// It runs only when somebody asks.
    #[serde(default)]
    pub paused: bool,
}

fn rehearsal_days() -> u32 {
    30
}

/// A plan, and how it has fared.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = BackupPlan)]
pub struct PlanView {
    /// Its id.
    pub id: Uuid,
    /// What it is called.
    pub name: String,
    /// Where its backups go.
    pub location: Location,
    /// The same in one line.
    pub place: String,
    /// When it runs.
    pub timetable: Timetable,
    /// The time zone of that.
    pub zone: String,
    /// Which restore points stay.
    pub retention: Retention,
    /// Days between rehearsals; 0: only when somebody asks.
    pub rehearsal_days: u32,
    /// It runs only when somebody asks.
    pub paused: bool,
    /// When it runs next, in milliseconds since 1970; may have passed.
    #[schema(value_type = Option<u64>)]
    pub next: Option<Timestamp>,
    /// What somebody has asked for and is not over yet.
    pub asked: Vec<Job>,
    /// What it is doing.
    pub progress: Option<Progress>,
    /// The last run, good or not.
    pub last: Option<RunReport>,
    /// The last restore point that has everything.
    pub last_good: Option<PointInfo>,
    /// The last rehearsal.
    pub rehearsal: Option<RehearsalReport>,
    /// Another cluster writes to the place: this one only reads, until the plan is taken over.
    pub foreign: bool,
    /// What needs attention.
    pub troubles: Vec<Trouble>,
}

/// What a plan does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = BackupJob)]
pub enum Job {
    /// Makes a restore point.
    #[default]
    Backup,
    /// Restores the newest one on trial.
    Rehearsal,
}

/// How far a job is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BackupProgress)]
pub struct Progress {
    /// Which.
    pub job: Job,
    /// When it was begun, in milliseconds since 1970.
    #[schema(value_type = u64)]
    pub began: Timestamp,
    /// What it is doing, in words.
    pub step: String,
    /// Mailboxes that are done.
    pub done: u64,
    /// All mailboxes.
    pub mailboxes: u64,
    /// Bytes of messages that were read.
    pub bytes: u64,
}

/// What came of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BackupRun)]
pub struct RunReport {
    /// When it was begun, in milliseconds since 1970.
    #[schema(value_type = u64)]
    pub began: Timestamp,
    /// When it ended.
    #[schema(value_type = u64)]
    pub ended: Timestamp,
    /// The restore point that it made.
    pub point: Option<PointInfo>,
    /// Why it made none.
    pub error: Option<String>,
    /// Questions to stores.
    pub questions: u64,
    /// Bytes of messages that were read from stores.
    pub read: u64,
    /// Bytes that were sent, and read back.
    pub sent: u64,
    /// Bytes of all restore points at the place afterwards.
    pub stored: u64,
    /// What could not be read from stores; the first 20.
    pub missed: Vec<String>,
    /// Files at the place that were missing or damaged; the first 20. The new point does not lack what they had.
    pub damaged: Vec<String>,
    /// Older points that rely on files that are gone.
    pub lacking: Vec<u64>,
    /// Points whose time was over.
    pub removed: u64,
    /// Why old points or files could not be removed.
    pub untidy: Option<String>,
}

/// What came of a rehearsal.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BackupRehearsal)]
pub struct RehearsalReport {
    /// When it was begun, in milliseconds since 1970.
    #[schema(value_type = u64)]
    pub began: Timestamp,
    /// When it ended.
    #[schema(value_type = u64)]
    pub ended: Timestamp,
    /// Whether everything came back as it was saved, and every file is whole.
    pub passed: bool,
    /// The point that was restored.
    pub point: Option<PointInfo>,
    /// Why it did not come to its end.
    pub error: Option<String>,
    /// Mailboxes that were restored.
    pub mailboxes: u64,
    /// Messages that came back with their flags and hashes.
    pub messages: u64,
    /// Bytes of those.
    pub bytes: u64,
    /// What did not come back; the first 20.
    pub differences: Vec<String>,
    /// Files that are missing or damaged; the first 20.
    pub damaged: Vec<String>,
}

/// Something about a plan that needs attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = BackupTrouble)]
pub struct Trouble {
    /// Stays the same as long as it is the same trouble: administrators get one message for each.
    pub key: String,
    /// Whether mail is without a backup that it should have.
    pub grave: bool,
    /// A few words for a subject.
    pub title: String,
    /// What it is.
    pub message: String,
    /// What to do.
    pub remedy: String,
}

/// Adds a line to a list of a report, unless it is long enough or has it.
pub(crate) fn note(list: &mut Vec<String>, line: &str) {
    let line: String = line.chars().take(300).collect();
    if list.len() < 20 && !list.contains(&line) {
        list.push(line);
    }
}
