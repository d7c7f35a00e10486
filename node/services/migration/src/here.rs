//! The local mailbox that a migration writes to. It is accessed with the same store requests that
//! serve mail clients.

use posthouse_cluster::GroupId;
use posthouse_import::Trouble;
use posthouse_store::{
    Call, Folder, FolderId, Item, MailboxId, Parts, Refusal, Request, RequestId, Response,
    StoreError, Stores, UidSet,
};

/// An error that stops a run or part of one.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Fault {
    /// The source failed.
    #[error(transparent)]
    There(#[from] Trouble),
    /// The local store refused a request.
    #[error("{0}")]
    Refused(Refusal),
    /// The local store is unavailable, or another node is doing the same work. The run restarts
    /// shortly.
    #[error("{0}")]
    Interrupted(String),
}

impl From<StoreError> for Fault {
    fn from(error: StoreError) -> Self {
        Self::Interrupted(error.to_string())
    }
}

/// Returns the error for a store response that does not match the request.
pub(crate) fn wrong<T>() -> Result<T, Fault> {
    Err(Fault::Interrupted("the store gave a wrong answer".into()))
}

/// Separates a refusal by the store from all other errors.
pub(crate) fn refusal<T>(result: Result<T, Fault>) -> Result<Result<T, Refusal>, Fault> {
    match result {
        Err(Fault::Refused(refusal)) => Ok(Err(refusal)),
        other => other.map(Ok),
    }
}

#[derive(Clone)]
pub(crate) struct Here {
    pub stores: Stores,
    pub mailbox: MailboxId,
    /// The store of a mailbox that is not in the directory.
    pub store: Option<GroupId>,
}

impl Here {
    pub(crate) async fn ask(&self, request: Request) -> Result<Response, Fault> {
        match self.store {
            Some(store) => self.answer(self.stores.request_in(store, request).await?),
            None => self.answer(self.stores.request(request).await?),
        }
    }

    /// Sends a request with an id that was recorded in the ledger beforehand.
    pub(crate) async fn call(
        &self,
        call: (RequestId, u64),
        request: Request,
    ) -> Result<Response, Fault> {
        let (id, at) = (call.0, posthouse_cluster::Timestamp(call.1));
        self.answer(self.stores.call(Call { id, at, request }).await?)
    }

    fn answer(&self, response: Response) -> Result<Response, Fault> {
        match response {
            Response::Refused(refusal) if refusal.is_passing() => {
                Err(Fault::Interrupted(refusal.to_string()))
            }
            Response::Refused(Refusal::NoSuchMailbox(_)) if self.store.is_none() => {
                Err(Fault::Interrupted("the mailbox here is not made yet".into()))
            }
            Response::Refused(refusal) => Err(Fault::Refused(refusal)),
            response => Ok(response),
        }
    }

    pub(crate) async fn folders(&self) -> Result<Vec<Folder>, Fault> {
        let Response::Folders(mut all) =
            self.ask(Request::Folders { mailbox: self.mailbox }).await?
        else {
            return wrong();
        };
        all.retain(|folder| folder.is_there() && folder.purpose.is_mail());
        Ok(all)
    }

    pub(crate) async fn uids(&self, folder: FolderId) -> Result<UidSet, Fault> {
        match refusal(self.ask(Request::Uids { mailbox: self.mailbox, folder }).await)? {
            Ok(Response::Uids { uids, .. }) => Ok(uids),
            Ok(_) => wrong(),
            Err(_) => Ok(UidSet::default()),
        }
    }

    /// Returns the items with these UIDs. The result is empty if the folder no longer exists.
    pub(crate) async fn items(&self, folder: FolderId, uids: &UidSet) -> Result<Vec<Item>, Fault> {
        let (mailbox, parts, mut all) = (self.mailbox, Parts::default(), Vec::new());
        for ranges in uids.0.chunks(Request::MAX_ITEMS) {
            let mut left = UidSet(ranges.to_vec());
            while !left.is_empty() {
                let uids = left.clone();
                let request = Request::Items { mailbox, folder, uids, parts, changed_since: 0 };
                let (items, more) = match refusal(self.ask(request).await)? {
                    Ok(Response::Items { items, more }) => (items, more),
                    Ok(_) => return wrong(),
                    Err(_) => return Ok(all),
                };
                let last = items.last().filter(|_| more).map_or(u32::MAX, |item| item.uid);
                left = left.minus(&UidSet(vec![(1, last)]));
                all.extend(items);
            }
        }
        Ok(all)
    }

    pub(crate) async fn room(&self) -> Result<Room, Fault> {
        let Response::Quota { usage, quota } =
            self.ask(Request::Quota { mailbox: self.mailbox }).await?
        else {
            return wrong();
        };
        let left =
            |most: Option<u64>, used| most.map_or(u64::MAX, |most| most.saturating_sub(used));
        Ok(Room { bytes: left(quota.bytes, usage.bytes), items: left(quota.items, usage.items) })
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Room {
    bytes: u64,
    items: u64,
}

impl Room {
    pub(crate) const FULL: &str = "the mailbox here is full: raise its quota, and run again";

    pub(crate) fn has(self, size: u64) -> bool {
        self.items > 0 && size <= self.bytes
    }

    /// Deducts a message from the remaining quota, and returns whether it fits.
    pub(crate) fn take(&mut self, size: u64) -> bool {
        let fits = self.has(size);
        if fits {
            *self = Self { bytes: self.bytes - size, items: self.items - 1 };
        }
        fits
    }
}
