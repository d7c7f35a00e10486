//! Lists submissions from all stores.

use std::time::Duration;

use futures_util::future::join_all;
use posthouse_cluster::GroupId;

use crate::{
    CallError, CallResult, FolderUse, MailboxId, Message, Refusal, Request, Response, StoreError,
    Stores,
    submissions::{HeldSubmission, ScheduledListing, Submission, SubmissionQuery, Submissions},
};

/// The timeout for stores other than the mailbox's current one.
const OTHER_STORE_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for each request of [`Stores::scheduled_messages`].
const LISTING_TIMEOUT: Duration = Duration::from_secs(3);

impl Stores {
    /// Keeps a scheduled message before it is released or cancelled, if its owner is on hold. The
    /// hold may be newer than the message.
    pub async fn preserve_scheduled(&self, store: GroupId, held: &Submission) -> CallResult<()> {
        if !self.preserves(held.owner) {
            return Ok(());
        }
        let kept = match self.in_store(store).submission_body(held.id).await {
            Ok(body) => self.mailbox(held.owner).preserve(FolderUse::Sent, Message(body)).await,
            Err(error) => Err(error),
        };
        match kept {
            // The message is no longer scheduled, or the mailbox was erased before the hold.
            Err(CallError::Refused(Refusal::NotFound | Refusal::NoSuchMailbox(_))) => Ok(()),
            kept => kept,
        }
    }

    /// Returns the held submissions of all stores that respond.
    pub async fn scheduled_messages(&self) -> ScheduledListing {
        let mut listing = ScheduledListing { messages: Vec::new(), is_complete: true };
        for store in self.all() {
            match self.scheduled_in(store).await {
                Some(all) => listing.messages.extend(all.into_iter().map(|held| (store, held))),
                None => listing.is_complete = false,
            }
        }
        listing.messages.sort_by_key(|(_, held)| held.submission.send_at);
        listing
    }

    async fn scheduled_in(&self, store: GroupId) -> Option<Vec<HeldSubmission>> {
        let stores = self.with_timeout(LISTING_TIMEOUT);
        let mut all: Vec<HeldSubmission> = Vec::new();
        loop {
            let after = all.last().map_or(0, |held| held.submission.created);
            let batch = stores.in_store(store).held_submissions(after).await.ok()?;
            if batch.is_empty() {
                return Some(all);
            }
            all.extend(batch);
        }
    }

    /// Returns an owner's submissions from all stores. Fails if the mailbox's current store does
    /// not respond.
    pub async fn submissions(
        &self,
        owner: MailboxId,
        key: Option<u128>,
        notes: bool,
    ) -> Result<Submissions, StoreError> {
        let (home, short_timeout) = (self.store_of(owner), self.with_timeout(OTHER_STORE_TIMEOUT));
        let query_store = async |store: GroupId| {
            let request = Request::Submissions(SubmissionQuery::ByOwner { owner, key, notes });
            let response = match store == home {
                true => Some(self.request_in(store, request).await),
                false if self.is_reachable(store) => {
                    Some(short_timeout.request_in(store, request).await)
                }
                false => None,
            };
            (store, response)
        };
        let mut found = Submissions::default();
        for (store, response) in join_all(self.all().into_iter().map(query_store)).await {
            match response {
                Some(Ok(Response::Submissions(all))) => {
                    found.all.extend(all.into_iter().map(|one| (store, one)));
                }
                Some(Err(error)) if store == home => return Err(error),
                _ => found.is_incomplete = true,
            }
        }
        Ok(found)
    }
}
