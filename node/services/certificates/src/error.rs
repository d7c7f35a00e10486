//! Errors of certificate administration.

use posthouse_api_types::InvalidField;
use posthouse_directory::ChangeError;

/// The reason why an administrator's request failed.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    #[error("certificates are currently obtained automatically with ACME")]
    AcmeEnabled,
    #[error("a certificate signing request is already pending")]
    RequestPending,
    #[error("no certificate signing request is pending")]
    NoRequest,
    #[error("only an uploaded or ACME certificate can be exported")]
    NotInstalled,
    /// A failure that the input did not cause. The text is meant for the log.
    #[error("{0}")]
    Internal(String),
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    #[error(transparent)]
    Directory(#[from] ChangeError),
}

impl CertificateError {
    pub(crate) fn invalid(field: &str, message: impl Into<String>) -> Self {
        InvalidField::new(field, message).into()
    }

    pub(crate) fn internal(cause: impl std::fmt::Display) -> Self {
        Self::Internal(cause.to_string())
    }
}
