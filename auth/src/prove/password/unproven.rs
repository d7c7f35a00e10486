//! The ways in which password verification by an external directory can fail.

use crate::Reason;

/// A failure to verify a password with an external directory. The cached verifier may be used only
/// if the directory gave no response, and never overrides a rejection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Unproven {
    /// No controller could be reached, so the password was not checked.
    NotReached(String),
    /// The password was sent but no response arrived. The directory may have counted a failure.
    Unheard(String),
    /// The password was not sent, for a reason local to this node.
    NotAsked(Reason),
    /// The directory responded with a rejection.
    Answered(Reason),
}

impl Unproven {
    /// Returns the error for a local configuration that makes verification impossible.
    pub(crate) fn misconfigured(text: impl Into<String>) -> Self {
        Self::NotAsked(Reason::DirectoryDown(text.into()))
    }

    /// Converts the error to the form in which it is recorded.
    pub(crate) fn into_reason(self) -> Reason {
        match self {
            Self::NotReached(text) | Self::Unheard(text) => Reason::DirectoryDown(text),
            Self::NotAsked(reason) | Self::Answered(reason) => reason,
        }
    }

    /// Returns whether the directory denies access to the account itself, which invalidates its
    /// cached verifier.
    pub(crate) fn shuts_out(&self) -> bool {
        let Self::Answered(reason) = self else { return false };
        match reason {
            Reason::Disabled(_) | Reason::Expired | Reason::PasswordExpired => true,
            Reason::LockedOut(_) => true,
            Reason::Directory(refusal) => refusal.shuts_out(),
            _ => false,
        }
    }
}
