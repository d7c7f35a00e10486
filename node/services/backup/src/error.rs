//! Errors of backup and restore.

use posthouse_directory::UnreadableDocument;

/// The reason why a backup could not be created or used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// A stored document that the operation depends on is unreadable.
    #[error(transparent)]
    Unreadable(#[from] UnreadableDocument),
    /// The input does not start with a backup header.
    #[error("the file is not a Posthouse backup")]
    NotABackup,
    /// The first chunk cannot be decrypted.
    #[error("the passphrase is incorrect for this backup")]
    WrongPassphrase,
    /// A later chunk cannot be decrypted or decoded. The value is the offset of its first byte.
    #[error("the backup is damaged at byte {0}: use another copy")]
    Damaged(u64),
    /// The final chunk is missing.
    #[error("the backup is truncated: it was not written or copied completely")]
    Truncated,
    /// A newer release created the backup.
    #[error("the backup was created by a newer release: restore it with that release")]
    NewerFormat,
    /// A store or the directory is unavailable. The caller can retry later.
    #[error("{0}")]
    Unavailable(String),
    /// A file could not be read or written.
    #[error("storage error: {0}")]
    Storage(String),
    /// The receiver of the backup data has been dropped.
    #[error("the receiver stopped reading the backup")]
    Stopped,
    /// The backup target returned an error.
    #[error(transparent)]
    Target(#[from] posthouse_remote_storage::StorageError),
    /// The named repository file is missing or damaged.
    #[error("{0} is missing or damaged: try another restore point")]
    MissingOrDamaged(String),
    /// The plan, restore point or other object does not exist.
    #[error("there is no such {0}")]
    NotFound(&'static str),
    /// The value of the named field is invalid.
    #[error("{1}")]
    Invalid(&'static str, String),
    /// The backup target holds no repository.
    #[error("the backup destination contains no backups: check the path")]
    NoRepository,
    /// The backup target holds the repository of another plan.
    #[error(
        "the backup destination contains other backups: use a separate folder for each backup job"
    )]
    DifferentRepository,
    /// Another cluster writes to the repository: either this cluster was restored from it, or it
    /// was restored from this cluster.
    #[error("another cluster writes its backups to this destination")]
    OwnedByOtherCluster,
    /// Another node has started a run of the same plan.
    #[error("another node has taken over this backup run")]
    Fenced,
}

pub type Result<T, E = BackupError> = std::result::Result<T, E>;

impl BackupError {
    pub(crate) fn storage(error: impl std::fmt::Display) -> Self {
        Self::Storage(error.to_string())
    }

    pub(crate) fn unavailable(error: impl std::fmt::Display) -> Self {
        Self::Unavailable(error.to_string())
    }
}

impl From<std::io::Error> for BackupError {
    fn from(error: std::io::Error) -> Self {
        Self::Storage(error.to_string())
    }
}
