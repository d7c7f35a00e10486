//! Backup and restore.
//!
//! [`BackupPlans`] define backup targets and schedules, and the [`BackupRunner`] on the leader
//! executes them. Each plan has a [`Repository`] of restore points. The [`file`] module writes the
//! whole domain to a single file and restores it onto a blank node. Decisions 18 and 27 give the
//! rationale.
#![forbid(unsafe_code)]

mod error;
pub mod file;
mod mailbox;
mod mailboxes;
mod parts;
mod plans;
mod rehearsal;
mod repository;
pub mod restore;
mod retention;
mod run;
mod runner;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod timetable;
mod views;

pub use error::{BackupError, Result};
pub use parts::Parts;
pub use plans::Plans;
pub use repository::{
    Address, Holder, Piece, Point, PointInfo, Repository, SavedFolder, SavedItem, SavedMailbox,
    Whose, fuzz,
};
pub use retention::Retention;
pub use runner::{Runner, Starter};
pub use timetable::Timetable;
pub use views::{Job, PlanInput, PlanView, Progress, RehearsalReport, RunReport, Trouble};

/// Stored types that are exported only for the golden-file tests.
#[doc(hidden)]
pub mod stored {
    pub use crate::plans::Plan;
}

/// Runs blocking work outside the async worker threads.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(BackupError::storage)?
}
