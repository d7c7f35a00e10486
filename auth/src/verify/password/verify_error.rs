//! The ways in which password verification by an external directory can fail.

use crate::AuthError;

/// A failure to verify a password with an external directory. The cached verifier may be used only
/// if the directory gave no response, and never overrides a rejection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum VerifyError {
    /// No controller could be reached, so the password was not checked.
    Unreachable(String),
    /// The password was sent but no response arrived. The directory may have counted a failure.
    NoResponse(String),
    /// The password was not sent, for a reason local to this node.
    NotSent(AuthError),
    /// The directory responded with a rejection.
    Rejected(AuthError),
}

impl VerifyError {
    /// Returns the error for a local configuration that makes verification impossible.
    pub(crate) fn misconfigured(text: impl Into<String>) -> Self {
        Self::NotSent(AuthError::DirectoryDown(text.into()))
    }

    /// Converts the error to the form in which it is recorded.
    pub(crate) fn into_auth_error(self) -> AuthError {
        match self {
            Self::Unreachable(text) | Self::NoResponse(text) => AuthError::DirectoryDown(text),
            Self::NotSent(reason) | Self::Rejected(reason) => reason,
        }
    }

    /// Returns whether the directory denies access to the account itself, which invalidates its
    /// cached verifier.
    pub(crate) fn denies_account(&self) -> bool {
        let Self::Rejected(reason) = self else { return false };
        match reason {
            AuthError::Disabled(_) | AuthError::Expired | AuthError::PasswordExpired => true,
            AuthError::LockedOut(_) => true,
            AuthError::Directory(refusal) => refusal.denies_account(),
            _ => false,
        }
    }
}
