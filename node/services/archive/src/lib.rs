//! The archive: what is kept of all mail, for how long, who finds it, and the proof that it is unchanged.
//!
//! Stores take the mail themselves, by the answers of [`entry`]. All else goes through [`Archive`], on any node.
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

/// The archive of the whole cluster. Cheap to clone.
#[derive(Clone)]
pub struct Archive {
    /// Rules, holds, rights, seals and the audit log.
    pub directory: Directory,
    /// Where the volumes are.
    pub stores: Stores,
    /// Clock and threads.
    pub env: Environment,
}

/// Why something is not done.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// What is asked for is not there, or not for whoever asks.
    #[error("there is no such thing in the archive")]
    NotFound,
    /// Something else has to be asked.
    #[error("{0}")]
    Invalid(String),
    /// Stored bytes are not what they were.
    #[error("{0}")]
    Damaged(String),
    /// It may work later.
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
