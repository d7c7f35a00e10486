//! Backup and restore.
//!
//! [`BackupPlans`] define backup targets and schedules, and the [`BackupRunner`] on the leader
//! executes them. Each plan has a [`Repository`] of restore points. The [`file`] module writes the
//! whole domain to a single file and restores it onto a blank node. Decisions 18 and 27 give the
//! rationale.
#![forbid(unsafe_code)]

pub mod api;
mod compression;
pub mod drill_report;
mod error;
pub mod file;
mod mailbox_reader;
mod mailboxes;
mod plans;
mod queue;
mod repository;
pub mod restore;
mod restore_test;
mod retention;
mod run;
mod runner;
mod schedule;
mod success_report;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod views;

pub use drill_report::{DrillReport, TestedMailbox};
pub use error::{BackupError, Result};
pub use plans::BackupPlans;
pub use posthouse_jobs::NodeState;
pub use queue::{RestoredQueue, SavedQueue, TrackingSource};
pub use repository::{
    BlobAddress, FolderSegment, MailboxOwner, OwnerKind, Repository, RestorePoint,
    RestorePointInfo, SavedFolder, SavedItem, SavedMailbox, fuzz,
};
pub use retention::BackupRetention;
pub use runner::{BackupRunner, HeaderFactory};
pub use schedule::BackupSchedule;
pub use success_report::{ReportSender, SuccessReport};
pub use views::{
    BackupAlert, BackupJob, BackupProgress, BackupReport, PlanInput, PlanView, RestoreTestReport,
};

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::plans::BackupPlan;
}

/// Runs blocking work outside the async worker threads.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(BackupError::storage)?
}
