//! The compliance archive: which mail is archived and for how long, who may search it, and the
//! proof that it is unchanged.
//!
//! Stores archive mail themselves, as directed by [`build_entry`]. All other operations go through
//! [`Archive`] on any node.
#![forbid(unsafe_code)]

mod chain;
mod entry;
mod export;
mod holds;
mod moving;
mod retention;
mod rights;
mod rows;
mod rules;
mod seals;
mod search;
mod shown;
#[cfg(test)]
mod tests;

use posthouse_cluster::Environment;
use posthouse_directory::{ChangeError, Directory};
use posthouse_store::{StoreError, Stores};

pub use chain::Verified;
pub use entry::entry;
pub use export::{CheckedExport, EXPORT_DONE, Export, check_export};
pub use holds::{Held, Hold, holds};
pub use rights::{Right, Searcher};
pub use rules::{Retention, Rules, Scope, archives};
pub use seals::{Seal, Sealing};
pub use search::{Page, Question};
pub use shown::{ArchivedMessage, OpenedMessage, time_in_words};

/// The cluster-wide archive. The value is cheap to clone.
#[derive(Clone)]
pub struct Archive {
    /// The directory, which holds the rules, holds, rights, seals and the audit log.
    pub directory: Directory,
    /// The stores, which hold the volumes.
    pub stores: Stores,
    /// The clock and the task spawner.
    pub env: Environment,
}

/// The reason why an archive operation failed.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// The object does not exist, or the caller may not access it.
    #[error("there is no such thing in the archive")]
    NotFound,
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// Stored data is damaged or has been altered.
    #[error("{0}")]
    Damaged(String),
    /// A temporary failure. The caller can retry later.
    #[error("{0}")]
    Unavailable(String),
}

impl From<StoreError> for ArchiveError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Damaged(_) => Self::Damaged(error.to_string()),
            other => Self::Unavailable(other.to_string()),
        }
    }
}

impl From<ChangeError> for ArchiveError {
    fn from(error: ChangeError) -> Self {
        Self::Unavailable(format!("the audit log cannot be written: {error}"))
    }
}

type Result<T, E = ArchiveError> = std::result::Result<T, E>;
