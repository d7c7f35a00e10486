//! Lets administrators list and cancel scheduled messages, which are outside the spool until their
//! send time.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::GroupId;
use posthouse_mailbox::{SentCopy, UnsentReply};
pub use posthouse_store::ScheduledListing;
use posthouse_store::{
    CallError, CallResult, MailboxId, Refusal, Submission, SubmissionChange, UndoStatus,
};

use super::Mta;
use crate::{
    mailboxes::deliver_notice,
    queue::{UnsentReason, unsent_notice},
    tracking::{TrackingEvent, subject_of},
};

const STORE_TIMEOUT: Duration = Duration::from_secs(3);

/// The scheduled messages of all users.
pub struct ScheduledMail(Arc<Mta>);

impl ScheduledMail {
    pub fn new(mta: Arc<Mta>) -> Self {
        Self(mta)
    }

    pub async fn list(&self) -> ScheduledListing {
        self.0.stores.scheduled_messages().await
    }

    /// Returns the subject that administrators may see, or `None` if the message cannot be read.
    pub async fn subject(&self, store: GroupId, held: &Submission) -> Option<String> {
        let stores = self.0.stores.with_timeout(STORE_TIMEOUT);
        let message = stores.in_store(store).submission_body(held.id).await.ok()?;
        Some(subject_of(&self.0.env, &message).await)
    }

    /// Cancels a message, makes it a draft again and notifies its owner. Returns `false`
    /// if it has already been sent.
    pub async fn cancel(&self, store: GroupId, held: &Submission) -> CallResult<bool> {
        let stores = self.0.stores.with_timeout(STORE_TIMEOUT);
        stores.preserve_scheduled(store, held).await?;
        // An unavailable mailbox must not prevent the cancellation.
        let copy = SentCopy::find(&self.0.directory, &stores, (store, held)).await.ok().flatten();
        let reply = UnsentReply::find(&self.0.directory, &stores, (store, held)).await;
        match stores.in_store(store).change_submission(SubmissionChange::Cancel(held.id)).await {
            Ok(_) => {}
            Err(CallError::Refused(Refusal::PreconditionFailed | Refusal::NotFound)) => {
                return Ok(false);
            }
            Err(error) => return Err(error),
        }
        if let Some(copy) = copy {
            copy.return_to_drafts(&stores).await;
        }
        if let Some(reply) = reply {
            reply.unmark_original(&self.0.directory, &stores).await;
        }
        let text = "scheduled message cancelled by an administrator";
        self.0.report_cancelled(held, text, UnsentReason::Cancelled).await;
        Ok(true)
    }

    /// Cancels all messages that a user has scheduled.
    pub async fn cancel_all(&self, owner: MailboxId) -> CallResult<()> {
        for (store, held) in self.0.stores.submissions(owner, None, true).await?.all {
            if held.status == UndoStatus::Pending {
                self.cancel(store, &held).await?;
            }
        }
        Ok(())
    }
}

impl Mta {
    /// Records that somebody other than its owner has cancelled a message, and notifies the owner.
    /// This follows the cancellation, so that an unavailable mailbox cannot prevent it.
    pub(super) async fn report_cancelled(
        &self,
        held: &Submission,
        text: &str,
        reason: UnsentReason,
    ) {
        let now = self.env.clock.now();
        self.record(TrackingEvent::cancelled(held, now, text));
        let notice =
            unsent_notice(&self.directory, &self.stores, &self.host, now, held, reason).await;
        if let Err(error) = deliver_notice(&self.stores.with_timeout(STORE_TIMEOUT), notice).await {
            tracing::warn!(target: "warning", %error, "cannot notify the sender of a cancelled message");
        }
    }
}
