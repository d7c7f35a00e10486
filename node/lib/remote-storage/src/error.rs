//! Errors of storage backends and servers.

use std::io;

pub type Result<T> = std::result::Result<T, Error>;

/// A storage error, displayed with a suggested remedy. It never contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what}. {}", .fault.remedy())]
pub struct Error {
    pub fault: Fault,
    /// A description of the failure, without the remedy.
    pub what: String,
}

/// The kinds of errors that callers treat differently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The server does not respond, or the file system is not mounted. A retry may succeed.
    Away,
    /// The storage is full or over quota.
    Full,
    /// Authentication failed, or permission was denied.
    Refused,
    /// The file or folder does not exist.
    NotFound,
    /// The server certificate is not trusted.
    Untrusted {
        /// The SHA-256 fingerprint of the presented certificate, as `AB:CD:…`.
        fingerprint: String,
    },
    /// A file or response exceeds the caller's limit.
    TooLarge,
    /// A name or the location is invalid.
    Invalid,
    /// Any other failure.
    Failed,
}

impl Fault {
    /// Creates an error of this kind.
    pub fn of(self, what: impl Into<String>) -> Error {
        Error { fault: self, what: what.into() }
    }

    /// Returns advice for the administrator.
    pub fn remedy(&self) -> &'static str {
        match self {
            Self::Away => "Check that it is running and that every node can reach it",
            Self::Full => "Make room there, or raise the quota",
            Self::Refused => "Check the name, the password and the rights there",
            Self::NotFound => "Check the path",
            Self::Untrusted { .. } => {
                "If that is the fingerprint of the server's certificate, enter it to trust it"
            }
            Self::TooLarge => "Check that it is what you mean",
            Self::Invalid => "Correct it and try again",
            Self::Failed => "The log of that server or disk may say more",
        }
    }
}

impl Error {
    /// Classifies an I/O error that concerns `subject`.
    pub(crate) fn io(subject: &str, error: &io::Error) -> Self {
        use io::ErrorKind as K;
        let fault = match error.kind() {
            K::NotFound | K::NotADirectory => Fault::NotFound,
            K::StorageFull | K::QuotaExceeded => Fault::Full,
            K::PermissionDenied | K::ReadOnlyFilesystem => Fault::Refused,
            K::InvalidFilename | K::IsADirectory => Fault::Invalid,
            K::StaleNetworkFileHandle | K::TimedOut | K::NotConnected | K::HostUnreachable => {
                Fault::Away
            }
            _ => Fault::Failed,
        };
        fault.of(format!("{subject}: {error}"))
    }
}
