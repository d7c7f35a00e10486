//! Backups, and getting things back from them.
//!
//! [`Plans`] say where backups go and when; the [`Runner`] of the leading node makes them. Each plan has a [`Repository`] of restore
//! points. [`file`] is the whole domain in one file, and the way onto a blank node. Decisions 18 and 27 say why.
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

/// Work that is not for the threads that serve.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    tokio::task::spawn_blocking(work).await.map_err(BackupError::storage)?
}
