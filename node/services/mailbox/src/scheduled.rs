//! The messages that other users have scheduled from the addresses of a mailbox. A submission
//! belongs to the user who made it and stays in that user's store, so all stores are searched.

use bytes::Bytes;
use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, Directory};
use posthouse_store::{CallError, Refusal, Stores, Submission};

use crate::{MailboxError, MailboxView, error::require};

/// A held submission that the viewer of a mailbox may see and cancel.
pub struct ScheduledMessage {
    pub(crate) store: GroupId,
    /// The submission, with its note.
    pub submission: Submission,
}

impl ScheduledMessage {
    /// Returns the message as it will be sent, or `None` if it is no longer held.
    pub async fn body(&self, stores: &Stores) -> Result<Option<Bytes>, MailboxError> {
        match stores.in_store(self.store).submission_body(self.submission.id).await {
            Err(CallError::Refused(Refusal::NotFound)) => Ok(None),
            result => Ok(Some(result?)),
        }
    }
}

pub struct ScheduledMessages {
    /// The messages in the order of their send times.
    pub messages: Vec<ScheduledMessage>,
    /// Whether all stores have responded.
    pub is_complete: bool,
}

impl MailboxView {
    /// Returns whether the viewer may see and cancel what others have scheduled, which can be
    /// private.
    pub fn may_manage_scheduled(&self) -> bool {
        self.may_manage_mailbox() && self.sees_private()
    }

    /// Lists the messages that users other than the viewer have scheduled from this mailbox.
    pub async fn scheduled_by_others(
        &self,
        directory: &Directory,
        stores: &Stores,
    ) -> Result<ScheduledMessages, MailboxError> {
        require(self.may_manage_scheduled())?;
        let is_listed = |submission: &Submission| {
            let user = AccountId(submission.owner.0);
            let author = directory.sends_for(user, &submission.sender).unwrap_or(user);
            user != self.viewer && author == self.owner.id
        };
        let listing = stores.scheduled_messages().await;
        let messages = listing
            .messages
            .into_iter()
            .filter(|(_, held)| is_listed(&held.submission))
            .map(|(store, held)| ScheduledMessage { store, submission: held.submission })
            .collect();
        Ok(ScheduledMessages { messages, is_complete: listing.is_complete })
    }
}
