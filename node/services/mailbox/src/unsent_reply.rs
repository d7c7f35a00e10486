//! Removes the answered flag from a message whose scheduled reply will not be sent. Clients set the
//! flag when they schedule the reply, and do not learn that the server has cancelled it.

use posthouse_cluster::GroupId;
use posthouse_directory::Directory;
use posthouse_mime::Header;
use posthouse_store::{
    CallResult, FlagChange, Flags, Folder, FolderUse, MailboxId, Query, Stores, Submission,
};

use crate::scheduled::{folder_for, mailboxes_of, search, sending_mailbox};

/// A scheduled reply that is about to be cancelled.
pub struct UnsentReply {
    mailboxes: Vec<MailboxId>,
    message_id: String,
    original_id: String,
}

impl UnsentReply {
    /// Returns `None` if the message is no reply or cannot be read. This must precede the
    /// cancellation, which discards the held message.
    pub async fn find(
        directory: &Directory,
        stores: &Stores,
        (store, held): (GroupId, &Submission),
    ) -> Option<Self> {
        let message = stores.in_store(store).submission_body(held.id).await.ok()?;
        let original_id = first_id(&message, "In-Reply-To")?;
        let message_id = first_id(&message, "Message-ID")?;
        let mailboxes = mailboxes_of(directory, stores, (store, held)).await.ok()?;
        Some(Self { mailboxes, message_id, original_id })
    }

    /// Removes the flag, unless another reply is sent or scheduled. A failure is only logged,
    /// because the reply is cancelled and its author is told so.
    pub async fn unmark_original(self, directory: &Directory, stores: &Stores) {
        let work = async {
            if self.has_sent_reply(stores).await? || self.has_held_reply(directory, stores).await? {
                return Ok(());
            }
            self.remove_flag(stores).await
        };
        if let Err(error) = work.await {
            tracing::warn!(target: "warning", %error, "cannot mark a message as unanswered");
        }
    }

    async fn has_sent_reply(&self, stores: &Stores) -> CallResult<bool> {
        let this = Query::Header("message-id".into(), self.message_id.clone());
        let reply = Query::Header("in-reply-to".into(), self.original_id.clone());
        let query = Query::And(vec![reply, Query::Not(Box::new(this))]);
        for &mailbox in &self.mailboxes {
            let client = stores.mailbox(mailbox);
            if let Some(sent) = folder_for(client, FolderUse::Sent).await?
                && !search(client, sent.id, &query).await?.0.is_empty()
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A store that does not respond may hold a reply.
    async fn has_held_reply(&self, directory: &Directory, stores: &Stores) -> CallResult<bool> {
        let listing = stores.scheduled_messages().await;
        for (store, held) in &listing.messages {
            if self.mailboxes.contains(&sending_mailbox(directory, held)) {
                let message = stores.in_store(*store).submission_body(held.submission.id).await?;
                if first_id(&message, "In-Reply-To").as_ref() == Some(&self.original_id) {
                    return Ok(true);
                }
            }
        }
        Ok(!listing.is_complete)
    }

    async fn remove_flag(&self, stores: &Stores) -> CallResult<()> {
        let original = Query::Header("message-id".into(), self.original_id.clone());
        let query = Query::And(vec![Query::System(Flags::ANSWERED), original]);
        for &mailbox in &self.mailboxes {
            let client = stores.mailbox(mailbox);
            for folder in client.folders().await?.into_iter().filter(Folder::is_present) {
                let uids = search(client, folder.id, &query).await?;
                if !uids.0.is_empty() {
                    let flags = Flags { system: Flags::ANSWERED, keywords: Vec::new() };
                    client.set_flags(folder.id, uids, FlagChange::Remove, flags, None).await?;
                }
            }
        }
        Ok(())
    }
}

/// Returns the first id of a field with its angle brackets, without which a search would also find
/// longer ids.
fn first_id(message: &[u8], name: &str) -> Option<String> {
    let header = Header::parse(message);
    let value = header.text(&header.all(name).next()?);
    let (id, _) = value.split_once('<')?.1.split_once('>')?;
    Some(format!("<{id}>"))
}
