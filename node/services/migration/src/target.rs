//! The local mailbox that a migration writes to. It is accessed with the same store requests that
//! serve mail clients.

use posthouse_cluster::{GroupId, Timestamp};
use posthouse_import::SourceError;
use posthouse_store::{
    CallError, CallResult, Folder, FolderId, Item, ItemParts, MailboxClient, MailboxId, QuotaUsage,
    Refusal, RequestId, Stores, UidSet,
};

/// An error that stops a run or part of one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RunError {
    /// The source failed.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// The local store refused a request.
    #[error("{0}")]
    Refused(Refusal),
    /// The local store is unavailable, or another node is doing the same work. The run restarts
    /// shortly.
    #[error("{0}")]
    Interrupted(String),
}

impl From<CallError> for RunError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::Refused(Refusal::NoSuchMailbox(mailbox))
                if !mailbox.is_migration_state() =>
            {
                Self::Interrupted("the target mailbox has not been created yet".into())
            }
            CallError::Refused(refusal) if !refusal.is_transient() => Self::Refused(refusal),
            error => Self::Interrupted(error.to_string()),
        }
    }
}

/// Returns the error for a store response that does not match the request.
pub(crate) fn unexpected_response<T>() -> Result<T, RunError> {
    Err(RunError::Interrupted("the store returned an unexpected response".into()))
}

/// Separates a refusal by the store from all other errors.
pub(crate) fn split_refusal<T>(
    result: Result<T, impl Into<RunError>>,
) -> Result<Result<T, Refusal>, RunError> {
    match result.map_err(Into::<RunError>::into) {
        Err(RunError::Refused(refusal)) => Ok(Err(refusal)),
        other => other.map(Ok),
    }
}

/// Treats a folder that the user has deleted during the run as empty.
pub(crate) fn empty_if_folder_is_gone<T: Default>(result: CallResult<T>) -> Result<T, RunError> {
    match result {
        Err(CallError::Refused(Refusal::NoSuchFolder)) => Ok(T::default()),
        result => Ok(result?),
    }
}

#[derive(Clone)]
pub(crate) struct TargetMailbox {
    pub stores: Stores,
    pub mailbox: MailboxId,
    /// The store that holds the mailbox. It is set only if the directory does not list the mailbox.
    pub store: Option<GroupId>,
}

impl TargetMailbox {
    pub(crate) fn client(&self) -> MailboxClient<'_> {
        match self.store {
            Some(store) => self.stores.in_store(store).mailbox(self.mailbox),
            None => self.stores.mailbox(self.mailbox),
        }
    }

    /// Returns a client for a write whose id was recorded in the ledger beforehand.
    pub(crate) fn client_once(&self, id: RequestId, at: Timestamp) -> MailboxClient<'_> {
        self.stores.mailbox_once(self.mailbox, id, at)
    }

    pub(crate) async fn mail_folders(&self) -> Result<Vec<Folder>, RunError> {
        let mut all = self.client().folders().await?;
        all.retain(|folder| folder.is_present() && folder.purpose.is_mail());
        Ok(all)
    }

    pub(crate) async fn uids(&self, folder: FolderId) -> Result<UidSet, RunError> {
        empty_if_folder_is_gone(self.client().uids(folder).await.map(|found| found.uids))
    }

    /// Returns the items with these UIDs. The result is empty if the folder no longer exists.
    pub(crate) async fn items(
        &self,
        folder: FolderId,
        uids: &UidSet,
    ) -> Result<Vec<Item>, RunError> {
        let items = self.client().items(folder, uids.clone(), ItemParts::default()).await;
        empty_if_folder_is_gone(items)
    }

    pub(crate) async fn remaining_quota(&self) -> Result<RemainingQuota, RunError> {
        let QuotaUsage { usage, quota } = self.client().quota().await?;
        let left =
            |limit: Option<u64>, used| limit.map_or(u64::MAX, |limit| limit.saturating_sub(used));
        Ok(RemainingQuota {
            bytes: left(quota.bytes, usage.bytes),
            items: left(quota.items, usage.items),
        })
    }
}

#[derive(Clone, Copy)]
pub(crate) struct RemainingQuota {
    bytes: u64,
    items: u64,
}

impl RemainingQuota {
    pub(crate) const FULL_MESSAGE: &str =
        "the target mailbox is full: increase its quota and run the migration again";

    pub(crate) fn fits(self, size: u64) -> bool {
        self.items > 0 && size <= self.bytes
    }

    /// Deducts a message from the remaining quota, and returns whether it fits.
    pub(crate) fn reserve(&mut self, size: u64) -> bool {
        let fits = self.fits(size);
        if fits {
            *self = Self { bytes: self.bytes - size, items: self.items - 1 };
        }
        fits
    }
}
