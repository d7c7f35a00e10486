//! An account that has been validated and is not stored yet.

use posthouse_directory::{Account, Change, Directory};

use crate::AccountError;

/// An account with the changes that its addresses and its domain require.
pub struct Draft {
    pub account: Account,
    /// Frees the addresses that the account takes over.
    pub(crate) releases: Vec<Change>,
    /// The changes that need the stored account.
    pub(crate) follow_ups: Vec<Change>,
    /// Whether a renamed or moved user keeps the former name as the primary address.
    pub(crate) keeps_name_primary: bool,
}

impl From<Account> for Draft {
    fn from(account: Account) -> Self {
        Self { account, releases: Vec::new(), follow_ups: Vec::new(), keeps_name_primary: false }
    }
}

impl Draft {
    /// Runs the directory's own checks of a new account, and returns the addresses that it will
    /// have. An account that takes addresses over is checked only when it is stored.
    pub fn validate_new(&self, directory: &Directory) -> Result<Vec<String>, AccountError> {
        match self.releases.is_empty() {
            true => Ok(directory.validate_new_account(&self.account)?),
            false => Ok(Vec::new()),
        }
    }

    pub(crate) fn into_changes(self) -> Vec<Change> {
        let put = Change::PutAccount(Box::new(self.account));
        // A rename makes the new name primary, and storing the account again restores the order.
        let reorder = Vec::from_iter(self.keeps_name_primary.then(|| put.clone()));
        [self.releases, vec![put], reorder, self.follow_ups].concat()
    }
}
