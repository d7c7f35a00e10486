//! Errors of storage backends and servers.

use std::io;

use posthouse_net::egress::OnStandby;

pub type Result<T> = std::result::Result<T, StorageError>;

/// A storage error, displayed with a suggested remedy. It never contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}. {}", .kind.remedy())]
pub struct StorageError {
    pub kind: StorageErrorKind,
    /// A description of the failure, without the remedy.
    pub message: String,
}

/// The kinds of errors that callers treat differently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StorageErrorKind {
    /// The server does not respond, or the file system is not mounted. A retry may succeed.
    Unavailable,
    /// The storage is full or over quota.
    Full,
    /// Authentication failed, or permission was denied.
    AccessDenied,
    /// The file or folder does not exist.
    NotFound,
    /// The server certificate is not trusted.
    Untrusted {
        /// The SHA-256 fingerprint of the presented certificate, as `AB:CD:…`.
        fingerprint: String,
    },
    /// The server does not speak TLS in a way that is permitted for it.
    Incompatible { remedy: &'static str },
    /// A file or response exceeds the caller's limit.
    TooLarge,
    /// A name or the location is invalid.
    Invalid,
    /// A cluster on standby only reads from storage.
    OnStandby,
    /// Any other failure.
    Failed,
}

impl StorageErrorKind {
    /// Creates an error of this kind.
    pub fn error(self, message: impl Into<String>) -> StorageError {
        StorageError { kind: self, message: message.into() }
    }

    /// Returns advice for the administrator.
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Unavailable => {
                "Check that the folder exists or the server is running, and that every node can reach it"
            }
            Self::Full => "Free up space on the storage, or increase its quota",
            Self::AccessDenied => {
                "Check the user name, the password and the permissions on the storage"
            }
            Self::NotFound => "Check the path",
            Self::Untrusted { .. } => {
                "If this fingerprint matches the server's certificate, enter it to trust the \
                 certificate"
            }
            Self::Incompatible { remedy } => remedy,
            Self::TooLarge => "Check that this is the intended file or server",
            Self::Invalid => "Correct the value and try again",
            Self::OnStandby => OnStandby::REMEDY.trim_end_matches('.'),
            Self::Failed => "Check the log of the storage server or disk for details",
        }
    }
}

impl From<OnStandby> for StorageError {
    fn from(refusal: OnStandby) -> Self {
        StorageErrorKind::OnStandby.error(refusal.to_string())
    }
}

impl StorageError {
    /// Classifies an I/O error that concerns `subject`.
    pub(crate) fn from_io(subject: &str, error: &io::Error) -> Self {
        use io::ErrorKind as K;
        let kind = match error.kind() {
            K::NotFound | K::NotADirectory => StorageErrorKind::NotFound,
            K::StorageFull | K::QuotaExceeded => StorageErrorKind::Full,
            K::PermissionDenied | K::ReadOnlyFilesystem => StorageErrorKind::AccessDenied,
            K::InvalidFilename | K::IsADirectory => StorageErrorKind::Invalid,
            K::StaleNetworkFileHandle | K::TimedOut | K::NotConnected | K::HostUnreachable => {
                StorageErrorKind::Unavailable
            }
            _ => StorageErrorKind::Failed,
        };
        kind.error(format!("{subject}: {error}"))
    }
}
