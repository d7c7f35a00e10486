//! What goes wrong with a place or a server.

use std::io;

/// The result of anything here.
pub type Result<T> = std::result::Result<T, Error>;

/// What went wrong, and what to do about it. Holds no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what}. {}", .fault.remedy())]
pub struct Error {
    /// Of which kind it is.
    pub fault: Fault,
    /// What happened, without the remedy.
    pub what: String,
}

/// The kinds of errors that callers treat differently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// No answer, or not mounted. Later it may work.
    Away,
    /// No room, or over a quota.
    Full,
    /// The sign-on or the rights do not do.
    Refused,
    /// No such file or folder.
    NotFound,
    /// The certificate is not believed.
    Untrusted {
        /// SHA-256 of the one that was shown, as `AB:CD:…`.
        fingerprint: String,
    },
    /// A file or an answer is larger than the caller takes.
    TooLarge,
    /// A name or a description cannot be right.
    Invalid,
    /// Anything else.
    Failed,
}

impl Fault {
    /// An error of this kind.
    pub fn of(self, what: impl Into<String>) -> Error {
        Error { fault: self, what: what.into() }
    }

    /// What an administrator can do.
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
    /// What the system said about `subject`.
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
