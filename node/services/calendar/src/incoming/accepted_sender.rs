//! Finds out whether an external sender has sent the invitation from which a user added an event.
//!
//! A client that adds an event does not record the sender, so the invitation is looked up among the
//! kept ones and in the mailbox. Only one that is older than the event counts. Otherwise anybody who knows the UID could
//! send a copy of the invitation, and then an update.

use std::{cmp::Reverse, sync::Arc};

use bytes::Bytes;
use posthouse_directory::{AccountId, DocumentSpace};
use posthouse_documents::MailboxDocuments;
use posthouse_groupware::{Calendar, itip::agent};
use posthouse_store::{
    CallError, CallResult, FolderId, FolderUse, Item, ItemParts, MailboxClient, MailboxId, Object,
    Query, UidSet,
};

use super::{Invitation, ItipProcessor, ItipReceiver, kept};
use crate::CalendarError;

/// The maximum number and the maximum total size of the messages that are read for one update.
const MAX_MESSAGES: usize = 100;
const MAX_BYTES: u64 = 64 << 20;
/// The maximum number of folders that are searched. Those with a special use come first.
const MAX_FOLDERS: usize = 100;
/// How often a search is continued while the store loads the headers of a large folder.
const MAX_SEARCH_ROUNDS: usize = 5;

/// Returns whether a message is known to be older than an event. The store has only the time of an
/// event's last change, and only the modseq of a message's last change, so one must be unchanged.
fn precedes(mail: &Item, event: &Object) -> bool {
    let is_first_version = event.row.modseq == event.row.created;
    mail.modseq < event.row.created || (is_first_version && mail.received < event.changed)
}

impl ItipProcessor {
    fn is_unrecorded_sender(&self, update: &Invitation, event: &[u8]) -> bool {
        let both = update.event().ok().zip(Calendar::parse(event).ok());
        both.is_some_and(|(sent, event)| {
            agent::is_unrecorded(&sent, &event, &update.address, &self.zones)
        })
    }

    /// Returns the event with the sender of `update` recorded, if `first` is that sender's invitation.
    fn with_sender_of(
        &self,
        first: Invitation,
        update: &Invitation,
        event: &[u8],
    ) -> Option<Vec<u8>> {
        let first = Some(first).filter(|first| {
            first.is_authenticated && first.address == update.address && first.uid == update.uid
        })?;
        let event = Calendar::parse(event).ok()?;
        agent::with_sender_of(&first.event().ok()?, &event, &first.address, &self.zones)
    }
}

impl ItipReceiver {
    /// Returns the content of `event`. It names the sender of `update` as one who may change it, if
    /// the user has added it from that sender's invitation.
    pub(super) async fn content_with_sender(
        &self,
        mailbox: MailboxId,
        event: &Object,
        update: &Arc<Invitation>,
    ) -> Result<Option<Bytes>, CalendarError> {
        let Some(content) = event.content.clone() else { return Ok(None) };
        let is_from_organizer = update.organizer.as_ref() == Some(&update.address);
        if update.is_internal || !update.is_scheduling || update.is_reply || is_from_organizer {
            return Ok(Some(content));
        }
        let inputs = (update.clone(), content.clone());
        let check = move |processor: &ItipProcessor| {
            let (update, content) = inputs;
            processor.is_unrecorded_sender(&update, &content)
        };
        if !self.run_calendar_task(check).await? {
            return Ok(Some(content));
        }
        match self.record_sender(mailbox, (event, &content), update).await {
            Ok(recorded) => Ok(Some(recorded.map_or(content, Bytes::from))),
            // A folder or a message has been removed meanwhile, which must not delay the mail.
            Err(CalendarError::Refused(_)) => Ok(Some(content)),
            Err(error) => Err(error),
        }
    }

    async fn record_sender(
        &self,
        mailbox: MailboxId,
        (event, content): (&Object, &Bytes),
        update: &Arc<Invitation>,
    ) -> Result<Option<Vec<u8>>, CalendarError> {
        let documents = MailboxDocuments::new(&self.directory, &self.stores, AccountId(mailbox.0));
        let mut kept = kept::load(documents, DocumentSpace::OpenInvitation, &update.uid).await?;
        kept.retain(|one| one.modseq < event.row.created);
        let inputs = (update.clone(), content.clone());
        let record = move |processor: &ItipProcessor| {
            let (update, content) = inputs;
            kept.into_iter()
                .find_map(|one| processor.with_sender_of(one.message, &update, &content))
        };
        if let Some(recorded) = self.run_calendar_task(record).await? {
            return Ok(Some(recorded));
        }
        let mut remaining = MAX_BYTES;
        for email in self.earlier_mail(mailbox, &update.address, event).await? {
            let Some(rest) = remaining.checked_sub(email.size.into()) else { continue };
            remaining = rest;
            let mail = self.stores.mailbox(mailbox).body(email.body).await?;
            let inputs = (update.clone(), content.clone());
            let record = move |processor: &ItipProcessor| {
                let (update, content) = inputs;
                processor.with_sender_of((processor.mta.read_invitation)(&mail)?, &update, &content)
            };
            if let Some(recorded) = self.run_calendar_task(record).await? {
                return Ok(Some(recorded));
            }
        }
        Ok(None)
    }

    /// Returns the mail from `sender` outside Junk that precedes `event`, newest first.
    async fn earlier_mail(
        &self,
        mailbox: MailboxId,
        sender: &str,
        event: &Object,
    ) -> CallResult<Vec<Item>> {
        let store = self.stores.mailbox(mailbox);
        let mut folders = store.folders().await?;
        folders.retain(|one| one.is_present() && one.exists > 0 && one.purpose != FolderUse::Junk);
        folders.sort_by_key(|one| (one.name != "INBOX", one.purpose == FolderUse::None));
        let mut found = Vec::new();
        for folder in folders.iter().take(MAX_FOLDERS) {
            let uids = search_sender(store, folder.id, sender).await?;
            let items = store.items(folder.id, uids, ItemParts::default()).await?;
            found.extend(items.into_iter().filter(|mail| precedes(mail, event)));
            found.sort_by_key(|mail| Reverse(mail.received));
            found.truncate(MAX_MESSAGES);
        }
        Ok(found)
    }
}

async fn search_sender(
    store: MailboxClient<'_>,
    folder: FolderId,
    sender: &str,
) -> CallResult<UidSet> {
    for _ in 0..MAX_SEARCH_ROUNDS {
        match store.search(folder, Query::Header("from".to_owned(), sender.to_owned())).await {
            Err(CallError::Refused(refusal)) if refusal.is_unfinished() => {}
            found => return Ok(found?.uids),
        }
    }
    Ok(UidSet::default())
}
