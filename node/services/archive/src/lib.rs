//! The compliance archive: which mail is archived and for how long, who may search it, and the
//! proof that it is unchanged.
//!
//! Archived mail is kept in volumes, each of which holds mail of one store and one month. Every
//! message has a record with its envelope, and the records of a volume form a hash chain.
//!
//! Stores archive mail themselves, as directed by [`build_entry`]. All other operations go through
//! [`Archive`] on any node.
#![forbid(unsafe_code)]

pub mod api;
mod chain;
mod ediscovery;
mod entry;
mod export;
mod legal_holds;
mod relocation;
mod retention;
mod rights;
mod rows;
mod rules;
mod seals;
#[cfg(test)]
mod tests;
mod views;

use posthouse_cluster::Environment;
use posthouse_directory::{ChangeError, Directory, UnreadableDocument};
use posthouse_store::{StoreError, Stores};

pub use chain::VerificationReport;
pub use ediscovery::{SearchPage, SearchQuery};
pub use entry::build_entry;
pub use export::{ArchiveExport, EXPORT_AUDIT_PREFIX, ExportVerification, verify_export};
pub use legal_holds::{Hold, MailboxHolds, holds};
pub use retention::ExpiredCount;
pub use rights::{ArchiveSearcher, SearchRight};
pub use rules::{ArchivePolicy, ArchiveRetentionRule, DomainScope, is_enabled};
pub use seals::{Seal, SealState};
pub use views::{ArchivedMessage, ArchivedMessageContent, format_time};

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
    /// A stored document that the operation depends on is unreadable.
    #[error(transparent)]
    Unreadable(#[from] UnreadableDocument),
    /// The object does not exist, or the caller may not access it.
    #[error("the item does not exist in the archive")]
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
