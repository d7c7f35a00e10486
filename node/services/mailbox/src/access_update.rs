//! Changes what one user or group may do in a mailbox: the shares of folders of any kind, and the
//! delegation.

use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, Delegate, DelegateOptions, Directory, MeetingDelivery,
    Share, ShareAccess,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AccessError {
    #[error("a user cannot share with their own account")]
    Owner,
    #[error("a delegate cannot be everyone or a whole domain")]
    NotAnAccount,
    #[error("a shared mailbox cannot be a delegate")]
    SharedMailbox,
    #[error("the user or group is not a delegate")]
    NotDelegate,
    #[error("the folder is already shared with the maximum of {} users and groups", Share::MAX)]
    TooManyShares,
    #[error("the limit of {} delegates or members is reached", Delegate::MAX)]
    TooManyDelegates,
    #[error("the delegate has more access through a share of all folders")]
    WholeMailbox,
}

/// Collects changes and applies them in one command. It acts with the owner's rights, so only the
/// owner and administrators may use it.
#[must_use]
pub struct AccessUpdate<'a> {
    directory: &'a Directory,
    owner: AccountId,
    grantee: AccountId,
    changes: Vec<Change>,
}

impl<'a> AccessUpdate<'a> {
    pub fn new(directory: &'a Directory, owner: AccountId, grantee: AccountId) -> Self {
        Self { directory, owner, grantee, changes: Vec::new() }
    }

    /// Grants access to a folder or to [`Share::ALL`], or revokes it for `None`.
    pub fn share(&mut self, folder: u64, access: Option<ShareAccess>) -> Result<(), AccessError> {
        if self.grantee == self.owner && access.is_some() {
            return Err(AccessError::Owner);
        }
        let changes = self.directory.share_changes(self.owner, folder, &[(self.grantee, access)]);
        self.changes.extend(changes.ok_or(AccessError::TooManyShares)?);
        Ok(())
    }

    /// Makes the grantee a delegate, or a member of a shared mailbox. Adding an existing delegate
    /// succeeds. `sees_private` sets the permission to see private items, and `None` keeps it.
    pub fn add_delegate(&mut self, sees_private: Option<bool>) -> Result<(), AccessError> {
        self.add_delegate_with(sees_private, None)
    }

    /// Like [`Self::add_delegate`], and also sets who receives meeting messages.
    pub(crate) fn add_delegate_with(
        &mut self,
        sees_private: Option<bool>,
        meeting_delivery: Option<MeetingDelivery>,
    ) -> Result<(), AccessError> {
        if self.grantee == self.owner {
            return Err(AccessError::Owner);
        }
        let grantee = self.directory.account(self.grantee).ok_or(AccessError::NotAnAccount)?;
        let all = self.directory.delegates_of(self.owner);
        // Nobody signs in as a shared mailbox, and its members do not inherit its rights.
        if grantee.is_shared_mailbox() && !all.contains(&self.grantee) {
            return Err(AccessError::SharedMailbox);
        }
        if all.len() >= Delegate::MAX && !all.contains(&self.grantee) {
            return Err(AccessError::TooManyDelegates);
        }
        let current = self.directory.delegate_options(self.owner, self.grantee).unwrap_or_default();
        self.changes.push(self.delegate().grant_with(DelegateOptions {
            private_items: sees_private.unwrap_or(current.private_items),
            meeting_delivery: meeting_delivery.unwrap_or(current.meeting_delivery),
        }));
        Ok(())
    }

    /// Ends the delegation. The grantee's shares remain.
    pub fn remove_delegate(&mut self) -> Result<(), AccessError> {
        if !self.directory.delegates_of(self.owner).contains(&self.grantee) {
            return Err(AccessError::NotDelegate);
        }
        self.changes.push(self.delegate().set(false));
        Ok(())
    }

    /// Applies the changes, together with the audit entry for an administrator's action.
    pub async fn apply(mut self, actor: Actor, audit: Option<String>) -> Result<(), ChangeError> {
        self.changes.extend(audit.map(Change::Audit));
        self.directory.change(actor, Change::All(self.changes)).await
    }

    fn delegate(&self) -> Delegate {
        Delegate { owner: self.owner, delegate: self.grantee }
    }
}
