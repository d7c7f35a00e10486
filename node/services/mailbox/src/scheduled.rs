//! The messages that other users have scheduled from the addresses of a mailbox. A submission
//! belongs to the user who made it and stays in that user's store, so all stores are searched.

use bytes::Bytes;
use posthouse_cluster::GroupId;
use posthouse_directory::{AccountId, Directory};
use posthouse_mime::Header;
use posthouse_store::{
    CallError, CallResult, FlagChange, Flags, Folder, FolderId, FolderUse, HeldSubmission, Item,
    ItemParts, MailboxClient, MailboxId, Query, RecipientKind, Refusal, Stores, Submission, UidSet,
};

use crate::{MailboxError, MailboxView, error::require};

/// How many of the newest messages with a similar Message-ID are compared with a held one.
const MAX_CANDIDATES: usize = 5;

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
        let is_listed = |held: &HeldSubmission| {
            AccountId(held.submission.owner.0) != self.viewer
                && sending_mailbox(directory, held) == self.mailbox()
        };
        let listing = stores.scheduled_messages().await;
        let messages = listing
            .messages
            .into_iter()
            .filter(|(_, held)| is_listed(held))
            .map(|(store, held)| ScheduledMessage { store, submission: held.submission })
            .collect();
        Ok(ScheduledMessages { messages, is_complete: listing.is_complete })
    }
}

/// Returns the mailbox from which a message is sent. If its author has lost the right to send from
/// there, the submission still names the mailbox: as the destination of the Sent copy, or as the
/// account of the draft.
pub(crate) fn sending_mailbox(directory: &Directory, held: &HeldSubmission) -> MailboxId {
    let Submission { owner, sender, note, .. } = &held.submission;
    let current = directory.sends_for(AccountId(owner.0), sender).map(|id| MailboxId(id.0));
    let of_copy = || {
        held.recipients.iter().find_map(|recipient| match recipient.kind() {
            RecipientKind::SentCopy(mailbox) => mailbox,
            _ => None,
        })
    };
    let of_draft = || {
        let note: serde_json::Value = serde_json::from_str(note).ok()?;
        note.get("account")?.as_str()?.strip_prefix('a')?.parse().ok().map(MailboxId)
    };
    current.or_else(of_copy).or_else(of_draft).unwrap_or(*owner)
}

/// Returns the mailbox of a held message's author, and the one from which the message is sent.
pub(crate) async fn mailboxes_of(
    directory: &Directory,
    stores: &Stores,
    (store, held): (GroupId, &Submission),
) -> CallResult<Vec<MailboxId>> {
    let page = stores.in_store(store).held_submissions(held.created.saturating_sub(1)).await?;
    let whole = page.iter().find(|one| one.submission.id == held.id);
    let sender = whole.map(|whole| sending_mailbox(directory, whole));
    let mut all = vec![held.owner];
    all.extend(sender.filter(|sender| *sender != held.owner));
    all.retain(|mailbox| directory.account(AccountId(mailbox.0)).is_some());
    Ok(all)
}

/// Returns the matching messages of a folder.
pub(crate) async fn search(
    client: MailboxClient<'_>,
    folder: FolderId,
    query: &Query,
) -> CallResult<UidSet> {
    loop {
        match client.search(folder, query.clone()).await {
            Err(CallError::Refused(refusal)) if refusal.is_unfinished() => {}
            found => return Ok(found?.uids),
        }
    }
}

/// The copy of a scheduled message in a Sent folder. Unlike the held message, it has its Bcc field.
pub struct SentCopy {
    pub(crate) mailbox: MailboxId,
    pub(crate) folder: FolderId,
    pub(crate) item: Item,
}

impl SentCopy {
    /// Looks in the mailbox of the author, and in the one from which the message is sent. This must
    /// precede the cancellation, which discards the held message.
    pub async fn find(
        directory: &Directory,
        stores: &Stores,
        (store, held): (GroupId, &Submission),
    ) -> CallResult<Option<Self>> {
        let message = stores.in_store(store).submission_body(held.id).await?;
        let header = Header::parse(&message);
        let id = header.all("Message-ID").next().map(|field| header.text(&field).trim().to_owned());
        let Some(id) = id.filter(|id| !id.is_empty()) else { return Ok(None) };
        for mailbox in mailboxes_of(directory, stores, (store, held)).await? {
            let client = stores.mailbox(mailbox);
            let Some(folder) = folder_for(client, FolderUse::Sent).await? else { continue };
            let query = Query::Header("message-id".into(), id.clone());
            let uids = search(client, folder.id, &query).await?;
            let items = client.items(folder.id, uids, ItemParts::default()).await?;
            for item in items.into_iter().rev().take(MAX_CANDIDATES) {
                let content = client.body(item.body).await?;
                if is_copy(&content, &message, mailbox == held.owner) {
                    return Ok(Some(Self { mailbox, folder: folder.id, item }));
                }
            }
        }
        Ok(None)
    }

    /// Makes the copy a draft again. A failure is only logged, because the message is cancelled and
    /// its author is told so.
    pub async fn return_to_drafts(self, stores: &Stores) {
        let (client, uids) = (stores.mailbox(self.mailbox), UidSet::from_uids([self.item.uid]));
        let work = async {
            let Some(drafts) = folder_for(client, FolderUse::Drafts).await? else { return Ok(()) };
            let flags = Flags { system: Flags::DRAFT, keywords: Vec::new() };
            client.set_flags(self.folder, uids.clone(), FlagChange::Add, flags, None).await?;
            client.move_items(self.folder, uids, &drafts.name).await.map(drop)
        };
        if let Err(error) = work.await {
            tracing::warn!(target: "warning", %error, "cannot move a cancelled message to Drafts");
        }
    }
}

/// The author chooses the Message-ID, so it proves nothing. A copy in another mailbox is the server's,
/// and has the same body. The author's own can lack what the server has added, such as a disclaimer,
/// and has an earlier Date.
fn is_copy(candidate: &[u8], held: &[u8], is_own: bool) -> bool {
    let (one, other) = (Header::parse(candidate), Header::parse(held));
    let value = |header: &Header<'_>, name| {
        header.all(name).next().map(|field| header.text(&field).trim().to_owned())
    };
    let agrees = |name| value(&one, name).is_none_or(|own| Some(own) == value(&other, name));
    let has_same_body = candidate.get(one.bytes().len()..) == held.get(other.bytes().len()..);
    ["Message-ID", "Subject", "To"].into_iter().all(agrees) && (is_own || has_same_body)
}

pub(crate) async fn folder_for(
    client: MailboxClient<'_>,
    purpose: FolderUse,
) -> CallResult<Option<Folder>> {
    Ok(client.folders().await?.into_iter().find(|one| one.is_present() && one.purpose == purpose))
}

#[cfg(test)]
mod tests {
    use super::is_copy;

    #[test]
    fn only_the_same_message_is_a_copy() {
        let held = "Received: x\r\nDate: d\r\nMessage-ID: <a@b>\r\nSubject: Offer\r\n\r\nText";
        for (candidate, in_own, in_other) in [
            ("Bcc: c\r\nMessage-ID: <a@b>\r\nSubject: Offer\r\n\r\nText", true, true),
            ("Message-ID: <a@b>\r\nSubject: Offer\r\n\r\nOther text", true, false),
            ("Message-ID: <a@b>.c\r\nSubject: Offer\r\n\r\nText", false, false),
            ("Message-ID: <a@b>\r\nSubject: Salary\r\n\r\nText", false, false),
            ("Date: earlier\r\nMessage-ID: <a@b>\r\nSubject: Offer\r\n\r\nText", true, true),
        ] {
            let found =
                [true, false].map(|own| is_copy(candidate.as_bytes(), held.as_bytes(), own));
            assert_eq!(found, [in_own, in_other], "{candidate}");
        }
    }
}
