//! Finds and removes the copies of messages in mailboxes.

use std::{
    collections::{BTreeSet, HashMap},
    sync::OnceLock,
    time::Duration,
};

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use posthouse_directory::{Directory, Feature, RemovedMessage};
use posthouse_store::{
    BodyHash, CallError, CallResult, Folder, Item, ItemParts, MailboxId, Query, RecoverableFilter,
    RecoverableItem, RecoverableScope, Refusal, Stores, UidSet,
};

use super::{events::Invitation, recognition};
use crate::RetentionError;

/// The timeout for one store, which is longer than a leader election.
pub(super) const STORE_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of mailboxes that are processed concurrently, so that their writes share disk syncs.
const CONCURRENT_MAILBOXES: usize = 32;

/// The result for one mailbox.
pub(super) type MailboxResult<T> = (MailboxId, Result<T, RetentionError>);

/// Runs `work` for each mailbox. A mailbox that does not exist yet has the default result. After a
/// store has timed out, its other mailboxes fail at once.
pub(super) async fn for_each_mailbox<T: Default, F: Future<Output = Result<T, RetentionError>>>(
    stores: &Stores,
    mailboxes: Vec<MailboxId>,
    work: impl Fn(MailboxId) -> F,
) -> Vec<MailboxResult<T>> {
    let stores_in_use =
        mailboxes.iter().map(|mailbox| (stores.store_of(*mailbox), OnceLock::new()));
    let outages: HashMap<_, OnceLock<RetentionError>> = stores_in_use.collect();
    let process = |mailbox| {
        let outage = outages.get(&stores.store_of(mailbox));
        let attempt = work(mailbox);
        async move {
            if let Some(error) = outage.and_then(OnceLock::get) {
                return (mailbox, Err(error.clone()));
            }
            let result = match attempt.await {
                Err(RetentionError::Refused(Refusal::NoSuchMailbox(_))) => Ok(T::default()),
                result => result,
            };
            if let (Err(error), Some(outage)) = (&result, outage)
                && error.is_outage()
            {
                outage.get_or_init(|| error.clone());
            }
            (mailbox, result)
        }
    };
    stream::iter(mailboxes).map(process).buffer_unordered(CONCURRENT_MAILBOXES).collect().await
}

/// Returns `None` for the body of an item that has been purged since it was listed.
pub(super) fn unless_purged(body: CallResult<Bytes>) -> Result<Option<Bytes>, RetentionError> {
    match body {
        Err(CallError::Refused(Refusal::NotFound)) => Ok(None),
        body => Ok(Some(body?)),
    }
}

/// A search of mailboxes for the copies of messages.
pub(super) struct CopySearch<'a> {
    pub(super) directory: &'a Directory,
    pub(super) stores: &'a Stores,
    messages: &'a [RemovedMessage],
    query: Query,
    /// Whether events are removed and recoverable items are restricted.
    pub(super) restricts: bool,
    /// The result of parsing each copy, which many mailboxes share.
    pub(super) invitations: Mutex<HashMap<BodyHash, Option<Invitation>>>,
}

impl<'a> CopySearch<'a> {
    pub(super) fn new(
        directory: &'a Directory,
        stores: &'a Stores,
        messages: &'a [RemovedMessage],
    ) -> Self {
        Self {
            directory,
            stores,
            messages,
            query: recognition::query(messages),
            restricts: directory.supports(Feature::PreservedItems),
            invitations: Mutex::default(),
        }
    }

    pub(super) fn seeks(&self, log_id: &str) -> bool {
        self.messages.iter().any(|message| message.log_id == log_id)
    }

    /// Returns the log id of the sought message of which this is a copy.
    pub(super) fn log_id_of(&self, message: &[u8]) -> Option<String> {
        recognition::log_ids(message).into_iter().find(|id| self.seeks(id))
    }

    /// Returns the folders of a mailbox that have copies, each with its copies.
    pub(super) async fn in_folders(
        &self,
        mailbox: MailboxId,
    ) -> Result<Vec<(Folder, Vec<Item>)>, RetentionError> {
        let client = self.stores.mailbox(mailbox);
        let mut found = Vec::new();
        for folder in client.folders().await? {
            if !folder.is_present() || !folder.purpose.is_mail() || folder.exists == 0 {
                continue;
            }
            match client.search(folder.id, self.query.clone()).await {
                Ok(matches) if matches.uids.is_empty() => {}
                Ok(matches) => {
                    let items = client.items(folder.id, matches.uids, ItemParts::default()).await?;
                    found.push((folder, items));
                }
                Err(CallError::Refused(Refusal::NoSuchFolder)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(found)
    }

    /// Returns the recoverable items that are recent enough to stem from the messages.
    pub(super) async fn recently_deleted(
        &self,
        mailbox: MailboxId,
        scope: RecoverableScope,
    ) -> Result<Vec<RecoverableItem>, RetentionError> {
        let earliest = recognition::earliest(self.messages);
        let filter = RecoverableFilter {
            since: Some(earliest),
            include_replaced: true,
            ..Default::default()
        };
        let mut items = self.stores.all_recoverable_items(mailbox, scope, &filter).await?;
        items.retain(|item| !item.from.purpose.is_mail() || item.received >= earliest);
        Ok(items)
    }

    /// Returns the copies that users can still recover.
    async fn in_recoverable_items(
        &self,
        mailbox: MailboxId,
    ) -> Result<Vec<RecoverableItem>, RetentionError> {
        let mut found = Vec::new();
        for item in self.recently_deleted(mailbox, RecoverableScope::Ordinary).await? {
            if item.from.purpose.is_mail()
                && let Some(header) =
                    unless_purged(self.stores.mailbox(mailbox).header(item.body).await)?
                && self.log_id_of(&header).is_some()
            {
                found.push(item);
            }
        }
        Ok(found)
    }

    /// Counts the withheld items that the current actor has deleted.
    pub(super) async fn count_removed(&self, mailbox: MailboxId) -> Result<u64, RetentionError> {
        if !self.restricts {
            return Ok(0);
        }
        let items = self.recently_deleted(mailbox, RecoverableScope::Restricted).await?;
        let actor = posthouse_store::Actor::current();
        Ok(items.iter().filter(|item| item.by == actor.name).count() as u64)
    }

    /// Counts the copies and events that [`Self::remove`] would delete.
    pub(super) async fn count_present(&self, mailbox: MailboxId) -> Result<u64, RetentionError> {
        let deleted = self.in_recoverable_items(mailbox).await?;
        let in_folders = self.in_folders(mailbox).await?;
        let mut bodies: Vec<BodyHash> =
            in_folders.iter().flat_map(|(_, items)| items).map(|item| item.body).collect();
        let (messages, mut events) = (bodies.len(), BTreeSet::new());
        bodies.extend(deleted.iter().map(|item| item.body));
        for invitation in self.invitations_among(mailbox, bodies).await? {
            let found = self.events_of(mailbox, &invitation).await?.unwrap_or_default();
            events.extend(found.into_iter().map(|(_, event)| event.row.id));
        }
        Ok((messages + events.len()) as u64)
    }

    /// Deletes the copies in a mailbox with their events, and returns the number of both. The search
    /// is repeated until it finds nothing, because the owner may move or recover a copy meanwhile.
    pub(super) async fn remove(&self, mailbox: MailboxId) -> Result<u64, RetentionError> {
        let client = self.stores.mailbox(mailbox);
        let mut removed = 0;
        loop {
            let in_folders = self.in_folders(mailbox).await?;
            let deleted = match self.restricts {
                true => self.in_recoverable_items(mailbox).await?,
                false => Vec::new(),
            };
            if in_folders.is_empty() && deleted.is_empty() {
                return Ok(removed);
            }
            let mut bodies: Vec<BodyHash> = deleted.iter().map(|item| item.body).collect();
            bodies.extend(in_folders.iter().flat_map(|(_, items)| items).map(|item| item.body));
            // The events go first, because only the copies lead to them after an interruption.
            for invitation in self.invitations_among(mailbox, bodies).await? {
                removed += self.remove_event(mailbox, &invitation).await?;
            }
            for (folder, items) in in_folders {
                let uids = UidSet::from_uids(items.iter().map(|item| item.uid));
                removed += client.remove_items(folder.id, uids).await?.uids.count();
            }
            let ids: Vec<_> = deleted.iter().map(|item| item.id).collect();
            client.set_restricted(&ids, true).await?;
        }
    }
}
