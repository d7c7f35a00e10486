//! What can go wrong with a backup.

/// Why a backup was not made or cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    /// It does not begin like one.
    #[error("this is no backup of Posthouse")]
    Foreign,
    /// The first piece cannot be decrypted.
    #[error("the passphrase does not open this backup")]
    Passphrase,
    /// A later piece cannot be decrypted, or makes no sense. The number is that of its first byte.
    #[error("the backup is damaged at byte {0}: take another copy of it")]
    Damaged(u64),
    /// The last piece is missing.
    #[error("the backup has no end: it was not written, or not copied, to its end")]
    CutOff,
    /// A newer program made it.
    #[error("the backup was made by a newer program: restore it with that one")]
    Newer,
    /// A store or the directory has no answer. Try again later.
    #[error("{0}")]
    Unavailable(String),
    /// A file could not be read or written.
    #[error("storage failed: {0}")]
    Storage(String),
    /// Nobody takes the bytes any more.
    #[error("nobody takes the backup any more")]
    Stopped,
    /// The place of a plan fails.
    #[error(transparent)]
    Place(#[from] posthouse_remote_storage::Error),
    /// This file of a repository is not there, or not as it was written.
    #[error("{0} is missing or damaged: try another restore point")]
    Lost(String),
    /// There is no such plan, point or the like.
    #[error("there is no such {0}")]
    NoSuch(&'static str),
    /// What was said for this field cannot be used.
    #[error("{1}")]
    Invalid(&'static str, String),
    /// A place has no repository.
    #[error("there are no backups at this place: check the path")]
    Empty,
    /// The place of a plan has the repository of another one.
    #[error("other backups lie at this place: give each plan a folder of its own")]
    Another,
    /// The repository is written by another cluster: that of which this one was restored, or the other way.
    #[error("another cluster writes its backups to this place")]
    NotOurs,
    /// Another node has begun a run of the same plan.
    #[error("another node has gone on with this backup")]
    Overtaken,
}

/// The result of anything here.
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
