//! Errors of account administration.

use posthouse_api_types::{AddressOwnerView, InvalidField};
use posthouse_directory::{ChangeError, ChangeRefusedError, UnreadableDocument};
use posthouse_retention::RetentionError;
use posthouse_store::CallError;

/// The reason why an operation on an account failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AccountError {
    /// The object does not exist or is not visible to the caller.
    #[error("there is no such {what}")]
    NotFound {
        what: String,
        /// The input field that refers to the object, if any.
        field: Option<&'static str>,
    },
    /// The operation exceeds the caller's rights.
    #[error("{0}")]
    Forbidden(String),
    /// The state of an account does not allow the operation.
    #[error("{message}")]
    Conflict { kind: Conflict, message: String, remedy: String },
    /// Other accounts have addresses that the account would gain.
    #[error("{message}")]
    AddressTaken {
        field: &'static str,
        message: String,
        remedy: String,
        owners: Vec<AddressOwnerView>,
    },
    #[error(transparent)]
    Invalid(#[from] InvalidField),
    #[error(transparent)]
    Unreadable(#[from] UnreadableDocument),
    #[error(transparent)]
    Directory(#[from] ChangeError),
    #[error(transparent)]
    Store(#[from] CallError),
    #[error(transparent)]
    Retention(#[from] RetentionError),
}

/// A state that prevents an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conflict {
    /// An external directory manages the account.
    Mapped,
    /// The user's mailbox is being transferred to another user.
    BeingRemoved,
    /// Another mailbox is being transferred to the user.
    TransferTarget,
    /// The quota of the transfer target is too small.
    OverQuota,
    /// An access rule applies to the group.
    HasAccessRule,
    /// A name of a domain is still in use.
    DomainNameInUse,
}

impl AccountError {
    pub(crate) fn not_found(what: &str) -> Self {
        Self::NotFound { what: what.to_owned(), field: None }
    }

    /// Creates the error for an input field that refers to an unknown object.
    pub(crate) fn unknown(what: &str, field: &'static str) -> Self {
        Self::NotFound { what: what.to_owned(), field: Some(field) }
    }

    pub(crate) fn invalid(field: &str, message: impl Into<String>) -> Self {
        InvalidField::new(field, message).into()
    }

    pub(crate) fn forbidden(message: &str) -> Self {
        Self::Forbidden(message.to_owned())
    }

    pub(crate) fn conflict(
        kind: Conflict,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Self::Conflict { kind, message: message.into(), remedy: remedy.into() }
    }
}

impl From<ChangeRefusedError> for AccountError {
    fn from(refusal: ChangeRefusedError) -> Self {
        Self::Directory(refusal.into())
    }
}
