//! Lets administrators list and cancel scheduled messages, which are outside the spool until their
//! send time.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::GroupId;
use posthouse_store::{
    CallError, CallResult, HeldSubmission, Refusal, Submission, SubmissionChange,
};

use super::Mta;
use crate::{
    mailboxes::deliver_notice,
    queue::{UnsentReason, unsent_notice},
    tracking::TrackingEvent,
};

const STORE_TIMEOUT: Duration = Duration::from_secs(3);

/// The scheduled messages of all users.
pub struct ScheduledMail(Arc<Mta>);

/// The result of [`ScheduledMail::list`].
#[derive(Default)]
pub struct ScheduledListing {
    /// The messages with their stores, in the order of their send times.
    pub messages: Vec<(GroupId, HeldSubmission)>,
    /// Whether all stores were read.
    pub is_complete: bool,
}

impl ScheduledMail {
    pub fn new(mta: Arc<Mta>) -> Self {
        Self(mta)
    }

    pub async fn list(&self) -> ScheduledListing {
        if self.0.stores.level() < Submission::BACKUP_LEVEL {
            return ScheduledListing::default();
        }
        let mut listing = ScheduledListing { messages: Vec::new(), is_complete: true };
        for store in self.0.stores.all() {
            match self.list_store(store).await {
                Some(all) => listing.messages.extend(all.into_iter().map(|held| (store, held))),
                None => listing.is_complete = false,
            }
        }
        listing.messages.sort_by_key(|(_, held)| held.submission.send_at);
        listing
    }

    async fn list_store(&self, store: GroupId) -> Option<Vec<HeldSubmission>> {
        let stores = self.0.stores.with_timeout(STORE_TIMEOUT);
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

    /// Cancels a message and notifies its owner, in whose Sent folder it remains. Returns `false`
    /// if it has already been sent.
    pub async fn cancel(&self, store: GroupId, held: &Submission) -> CallResult<bool> {
        let Mta { stores, directory, host, env, .. } = &*self.0;
        let stores = stores.with_timeout(STORE_TIMEOUT);
        match stores.in_store(store).change_submission(SubmissionChange::Cancel(held.id)).await {
            Ok(_) => {}
            Err(CallError::Refused(Refusal::PreconditionFailed | Refusal::NotFound)) => {
                return Ok(false);
            }
            Err(error) => return Err(error),
        }
        let now = env.clock.now();
        self.0.record(TrackingEvent::cancelled(
            held,
            now,
            "scheduled message cancelled by an administrator",
        ));
        // The notice comes last, so that an unavailable mailbox cannot prevent the cancellation.
        let notice = unsent_notice(directory, host, now, held, UnsentReason::Cancelled);
        if let Err(error) = deliver_notice(&stores, notice).await {
            tracing::warn!(target: "warning", %error, "cannot notify the sender of a cancelled message");
        }
        Ok(true)
    }
}
