//! API types for backup plans and their reports.

use posthouse_cluster::Timestamp;
use posthouse_remote_storage::StorageLocation;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;
use zeroize::Zeroizing;

use crate::{BackupRetention, BackupSchedule, RestorePointInfo};

/// The settings of a backup plan.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = BackupPlanInput)]
pub struct PlanInput {
    /// The name of the plan.
    pub name: String,
    /// The backup target.
    pub location: StorageLocation,
    /// The password of the share, or the S3 secret key. If it is omitted and the target is
    /// unchanged, the stored secret is kept.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub secret: Option<Zeroizing<String>>,
    /// The passphrase that opens the backups if all nodes are lost. It is not stored. A new plan
    /// requires one; if the target already holds backups, give their passphrase. For an existing
    /// plan, it replaces the previous passphrase.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub passphrase: Option<Zeroizing<String>>,
    /// The schedule.
    #[serde(default)]
    pub timetable: BackupSchedule,
    /// Which restore points are kept.
    #[serde(default)]
    pub retention: BackupRetention,
    /// The number of days between restore tests of the newest restore point. With 0, tests run only
    /// on request.
    #[serde(default = "PlanInput::default_restore_test_days")]
    #[serde(rename = "rehearsal_days")]
    pub restore_test_days: u32,
    /// Whether the plan runs only on request.
    #[serde(default)]
    pub paused: bool,
}

impl PlanInput {
    /// Returns the default number of days between restore tests.
    pub const fn default_restore_test_days() -> u32 {
        30
    }
}

/// A backup plan with its status.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = BackupPlan)]
pub struct PlanView {
    /// The id of the plan.
    pub id: Uuid,
    /// The name of the plan.
    pub name: String,
    /// The backup target.
    pub location: StorageLocation,
    /// The backup target as one line of text.
    pub place: String,
    /// The schedule.
    pub timetable: BackupSchedule,
    /// The time zone of the schedule.
    pub zone: String,
    /// Which restore points are kept.
    pub retention: BackupRetention,
    /// The number of days between restore tests. With 0, tests run only on request.
    #[serde(rename = "rehearsal_days")]
    pub restore_test_days: u32,
    /// Whether the plan runs only on request.
    pub paused: bool,
    /// The time of the next backup, in milliseconds since the Unix epoch. It may be in the past.
    #[schema(value_type = Option<u64>)]
    pub next: Option<Timestamp>,
    /// The requested jobs that have not finished.
    pub asked: Vec<BackupJob>,
    /// The progress of the running job.
    pub progress: Option<BackupProgress>,
    /// The estimated remaining time of the running job, from the share of mailboxes that are done.
    #[serde(default)]
    pub remaining_seconds: Option<u64>,
    /// The last backup run, whether or not it succeeded.
    pub last: Option<BackupReport>,
    /// The last complete restore point.
    pub last_good: Option<RestorePointInfo>,
    /// The last restore test.
    #[serde(rename = "rehearsal")]
    pub restore_test: Option<RestoreTestReport>,
    /// Whether another cluster writes to the target. This cluster only reads from it until the plan
    /// is taken over.
    pub foreign: bool,
    /// Alerts that need attention.
    #[serde(rename = "troubles")]
    pub alerts: Vec<BackupAlert>,
}

/// A job of a backup plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum BackupJob {
    /// Creates a restore point.
    #[default]
    Backup,
    /// Tests restoring the newest restore point.
    #[serde(rename = "rehearsal")]
    RestoreTest,
}

/// The progress of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupProgress {
    /// The type of job.
    pub job: BackupJob,
    /// When the job started, in milliseconds since the Unix epoch.
    #[schema(value_type = u64)]
    pub began: Timestamp,
    /// A description of the current step.
    pub step: String,
    /// The number of mailboxes that have been processed.
    pub done: u64,
    /// The total number of mailboxes.
    pub mailboxes: u64,
    /// The number of message bytes read.
    pub bytes: u64,
}

impl BackupProgress {
    /// Estimates the remaining time, unless no mailbox or every mailbox is done.
    pub(crate) fn remaining_seconds(&self, now: Timestamp) -> Option<u64> {
        let remaining = self.mailboxes.checked_sub(self.done).filter(|count| *count > 0)?;
        now.since(self.began).as_secs().saturating_mul(remaining).checked_div(self.done)
    }
}

/// The result of a backup run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupReport {
    /// When the run started, in milliseconds since the Unix epoch.
    #[schema(value_type = u64)]
    pub began: Timestamp,
    /// When the run ended.
    #[schema(value_type = u64)]
    pub ended: Timestamp,
    /// The restore point that the run created.
    pub point: Option<RestorePointInfo>,
    /// Why no restore point was created.
    pub error: Option<String>,
    /// The number of requests sent to stores.
    pub questions: u64,
    /// The number of message bytes read from stores.
    pub read: u64,
    /// The number of bytes uploaded and verified.
    pub sent: u64,
    /// The size in bytes of all restore points on the target after the run.
    pub stored: u64,
    /// The data that could not be read from stores (the first 20 entries).
    pub missed: Vec<String>,
    /// The files on the target that were missing or damaged (the first 20). The new restore point
    /// is not affected by them.
    pub damaged: Vec<String>,
    /// Older restore points that depend on missing files.
    pub lacking: Vec<u64>,
    /// The number of expired restore points that were deleted.
    pub removed: u64,
    /// Why old restore points or files could not be deleted.
    pub untidy: Option<String>,
}

/// The result of a restore test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RestoreTestReport {
    /// When the test started, in milliseconds since the Unix epoch.
    #[schema(value_type = u64)]
    pub began: Timestamp,
    /// When the test ended.
    #[schema(value_type = u64)]
    pub ended: Timestamp,
    /// Whether all data was restored as it was saved and every file is intact.
    pub passed: bool,
    /// The restore point that was tested.
    pub point: Option<RestorePointInfo>,
    /// Why the test did not finish.
    pub error: Option<String>,
    /// The number of mailboxes restored.
    pub mailboxes: u64,
    /// The number of messages restored with matching flags and hashes.
    pub messages: u64,
    /// Their total size in bytes.
    pub bytes: u64,
    /// The number of queued and scheduled messages in the restore point.
    #[serde(default)]
    pub queued: u64,
    /// The milliseconds that the restore took, without the verification.
    #[serde(default)]
    pub recovery_ms: u64,
    /// The data that was not restored correctly (the first 20 entries).
    pub differences: Vec<String>,
    /// The files that are missing or damaged (the first 20).
    pub damaged: Vec<String>,
}

/// An alert about a backup plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BackupAlert {
    /// A key that stays the same for the same problem.
    pub key: String,
    /// Whether the alert is critical: a backup has failed, is incomplete or is overdue, or a
    /// restore test has failed and no repair has followed.
    pub grave: bool,
    /// A short title, suitable as a subject line.
    pub title: String,
    /// A description of the problem.
    pub message: String,
    /// The recommended action.
    pub remedy: String,
}

/// Adds a line to a report list, unless the list is full or already contains it.
pub(crate) fn add_report_line(list: &mut Vec<String>, line: &str) {
    let line: String = line.chars().take(300).collect();
    if list.len() < 20 && !list.contains(&line) {
        list.push(line);
    }
}
