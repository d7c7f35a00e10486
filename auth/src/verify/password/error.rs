//! Reasons other than a wrong password for which an external directory rejects a password login.

use serde::Serialize;

/// A reason other than a wrong password for which an external directory rejects a password login.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize)]
pub enum DirectoryAuthError {
    /// The account is in Active Directory's Protected Users group or is restricted by an
    /// authentication policy.
    #[error("the directory takes no password of this account, only tickets")]
    TicketsOnly,
    /// The login is outside the account's logon hours.
    #[error("the directory forbids this time of day")]
    Hours,
    /// The account is restricted to certain workstations.
    #[error("the directory lets the user sign on at other computers only")]
    Computer,
    /// The user lacks a logon right on the domain controller.
    #[error("the user has no right to sign on at the domain controller")]
    Right,
    /// The user is in more groups than fit into a Windows access token.
    #[error("the user is in too many groups")]
    TooManyGroups,
    /// The entry has no password.
    #[error("the directory has no password of this account")]
    NoPassword,
    /// The entry was deleted or is not visible.
    #[error("the account is gone from the directory")]
    Gone,
    /// The bind name belongs to a different entry.
    #[error("in the directory somebody else has the account's name")]
    NameOfAnother,
    /// The directory responded without checking the password. The field describes the response.
    #[error("the directory did not look at the password: {0}")]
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
