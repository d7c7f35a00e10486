//! The local mailbox that a migration writes to. It is accessed with the same store requests that
//! serve mail clients.

use posthouse_cluster::GroupId;
use posthouse_import::SourceError;
use posthouse_store::{
    Call, Folder, FolderId, Item, ItemParts, MailboxId, Refusal, Request, RequestId, Response,
    StoreError, Stores, UidSet,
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

impl From<StoreError> for RunError {
    fn from(error: StoreError) -> Self {
        Self::Interrupted(error.to_string())
    }
}

/// Returns the error for a store response that does not match the request.
pub(crate) fn unexpected_response<T>() -> Result<T, RunError> {
    Err(RunError::Interrupted("the store returned an unexpected response".into()))
}

/// Separates a refusal by the store from all other errors.
pub(crate) fn split_refusal<T>(
    result: Result<T, RunError>,
) -> Result<Result<T, Refusal>, RunError> {
    match result {
        Err(RunError::Refused(refusal)) => Ok(Err(refusal)),
        other => other.map(Ok),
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
    pub(crate) async fn request(&self, request: Request) -> Result<Response, RunError> {
        match self.store {
            Some(store) => self.check_response(self.stores.request_in(store, request).await?),
            None => self.check_response(self.stores.request(request).await?),
        }
    }

    /// Sends a request with an id that was recorded in the ledger beforehand.
    pub(crate) async fn call(
        &self,
        call: (RequestId, u64),
        request: Request,
    ) -> Result<Response, RunError> {
        let (id, at) = (call.0, posthouse_cluster::Timestamp(call.1));
        self.check_response(self.stores.call(Call { id, at, request }).await?)
    }

    fn check_response(&self, response: Response) -> Result<Response, RunError> {
        match response {
            Response::Refused(refusal) if refusal.is_transient() => {
                Err(RunError::Interrupted(refusal.to_string()))
            }
            Response::Refused(Refusal::NoSuchMailbox(_)) if self.store.is_none() => {
                Err(RunError::Interrupted("the target mailbox has not been created yet".into()))
            }
            Response::Refused(refusal) => Err(RunError::Refused(refusal)),
            response => Ok(response),
        }
    }

    pub(crate) async fn mail_folders(&self) -> Result<Vec<Folder>, RunError> {
        let Response::Folders(mut all) =
            self.request(Request::Folders { mailbox: self.mailbox }).await?
        else {
            return unexpected_response();
        };
        all.retain(|folder| folder.is_present() && folder.purpose.is_mail());
        Ok(all)
    }

    pub(crate) async fn uids(&self, folder: FolderId) -> Result<UidSet, RunError> {
        match split_refusal(self.request(Request::Uids { mailbox: self.mailbox, folder }).await)? {
            Ok(Response::Uids { uids, .. }) => Ok(uids),
            Ok(_) => unexpected_response(),
            Err(_) => Ok(UidSet::default()),
        }
    }

    /// Returns the items with these UIDs. The result is empty if the folder no longer exists.
    pub(crate) async fn items(
        &self,
        folder: FolderId,
        uids: &UidSet,
    ) -> Result<Vec<Item>, RunError> {
        let (mailbox, parts, mut all) = (self.mailbox, ItemParts::default(), Vec::new());
        for ranges in uids.0.chunks(Request::MAX_ITEMS) {
            let mut left = UidSet(ranges.to_vec());
            while !left.is_empty() {
                let uids = left.clone();
                let request = Request::Items { mailbox, folder, uids, parts, changed_since: 0 };
                let (items, more) = match split_refusal(self.request(request).await)? {
                    Ok(Response::Items { items, more }) => (items, more),
                    Ok(_) => return unexpected_response(),
                    Err(_) => return Ok(all),
                };
                let last = items.last().filter(|_| more).map_or(u32::MAX, |item| item.uid);
                left = left.minus(&UidSet(vec![(1, last)]));
                all.extend(items);
            }
        }
        Ok(all)
    }

    pub(crate) async fn remaining_quota(&self) -> Result<RemainingQuota, RunError> {
        let Response::Quota { usage, quota } =
            self.request(Request::Quota { mailbox: self.mailbox }).await?
        else {
            return unexpected_response();
        };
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
