//! Reasons other than a wrong password for which an external directory rejects a password login.

use serde::Serialize;

/// A reason other than a wrong password for which an external directory rejects a password login.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize)]
pub enum DirectoryAuthError {
    /// The account is in Active Directory's Protected Users group or is restricted by an
    /// authentication policy.
    #[error("the directory accepts only Kerberos tickets for this account, not passwords")]
    TicketsOnly,
    /// The login is outside the account's logon hours.
    #[error("the directory does not allow sign-in at this time of day")]
    Hours,
    /// The account is restricted to certain workstations.
    #[error("the directory allows the user to sign in only on other computers")]
    Computer,
    /// The user lacks a logon right on the domain controller.
    #[error("the user does not have the right to sign in to the domain controller")]
    Right,
    /// The user is in more groups than fit into a Windows access token.
    #[error("the user is in too many groups")]
    TooManyGroups,
    /// The entry has no password.
    #[error("the account has no password in the directory")]
    NoPassword,
    /// The entry was deleted or is not visible.
    #[error("the account no longer exists in the directory")]
    Gone,
    /// The bind name belongs to a different entry.
    #[error("the account's name belongs to a different user in the directory")]
    NameOfAnother,
    /// The directory responded without checking the password. The field describes the response.
    #[error("the directory did not verify the password: {0}")]
    NotLookedAt(String),
}

impl DirectoryAuthError {
    /// Returns the label used in metrics.
    pub(crate) const fn label(&self) -> &'static str {
        match self {
            Self::TicketsOnly => "tickets_only",
            Self::Hours => "log_on_hours",
            Self::Computer => "log_on_computer",
            Self::Right => "log_on_right",
            Self::TooManyGroups => "too_many_groups",
            Self::NoPassword => "no_password",
            Self::Gone => "gone",
            Self::NameOfAnother => "name_of_another",
            Self::NotLookedAt(_) => "not_looked_at",
        }
    }

    /// Returns whether the directory denies access to the account itself.
    pub(crate) const fn denies_account(&self) -> bool {
        !matches!(self, Self::NameOfAnother | Self::NotLookedAt(_))
    }
}
