//! Finds, removes and restores the copies of messages in mailboxes.

use std::{collections::HashMap, sync::OnceLock, time::Duration};

use futures_util::{StreamExt, stream};
use posthouse_cluster::Timestamp;
use posthouse_directory::{MessageRemoval, RemovedMessage};
use posthouse_store::{
    CallError, Folder, MailboxId, Query, RecoverableChange, RecoverableFilter, RecoverableItemId,
    RecoveryResult, Refusal, Stores, UidSet,
};
use uuid::Uuid;

use crate::RetentionError;

/// The timeout for one store, which is longer than a leader election.
pub(super) const STORE_TIMEOUT: Duration = Duration::from_secs(10);
/// How much the clocks of two nodes may differ, in milliseconds.
const CLOCK_MARGIN_MS: u64 = 3 * 24 * 3_600_000;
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

/// Returns the query that matches the copies of these messages.
pub(super) fn query(messages: &[RemovedMessage]) -> Query {
    let earliest = messages.iter().map(|message| message.accepted).min().unwrap_or_default();
    let has_id =
        |one: &RemovedMessage| Query::Header("received".into(), format!("id {}", one.log_id));
    Query::And(vec![
        Query::ReceivedSince(Timestamp(earliest.saturating_sub(CLOCK_MARGIN_MS))),
        Query::Or(messages.iter().map(has_id).collect()),
    ])
}

/// Returns the folders of a mailbox that have matches, each with their UIDs.
pub(super) async fn find(
    stores: &Stores,
    mailbox: MailboxId,
    query: &Query,
) -> Result<Vec<(Folder, UidSet)>, RetentionError> {
    let client = stores.mailbox(mailbox);
    let mut found = Vec::new();
    for folder in client.folders().await? {
        if !folder.is_present() || !folder.purpose.is_mail() || folder.exists == 0 {
            continue;
        }
        match client.search(folder.id, query.clone()).await {
            Ok(matches) if matches.uids.is_empty() => {}
            Ok(matches) => found.push((folder, matches.uids)),
            Err(CallError::Refused(Refusal::NoSuchFolder)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(found)
}

/// Returns the actor that the mailbox audit log and the recoverable items record for a removal.
/// Undoing selects by it, so it restores no copy that a user has deleted.
pub(super) fn actor(id: Uuid) -> posthouse_store::Actor {
    posthouse_store::Actor::server(&format!("message removal {id}"))
}

/// Deletes the matches in a mailbox and returns their number.
pub(super) async fn remove(
    stores: &Stores,
    mailbox: MailboxId,
    query: &Query,
) -> Result<u64, RetentionError> {
    let mut removed = 0;
    for (folder, uids) in find(stores, mailbox, query).await? {
        let expected = uids.count();
        let count = stores.mailbox(mailbox).remove_items(folder.id, uids).await?.uids.count();
        removed += count;
        if count < expected {
            // The owner has moved a copy since the search, perhaps into a folder without matches.
            return Ok(removed + Box::pin(remove(stores, mailbox, query)).await?);
        }
    }
    Ok(removed)
}

/// Recovers what a removal has deleted in a mailbox.
pub(super) async fn restore(
    stores: &Stores,
    mailbox: MailboxId,
    id: Uuid,
    removal: &MessageRemoval,
) -> Result<RecoveryResult, RetentionError> {
    let mut total = RecoveryResult::default();
    for batch in
        deleted_by(stores, mailbox, id, removal).await?.chunks(RecoverableFilter::MAX_ITEMS)
    {
        let filter = RecoverableFilter { items: Some(batch.to_vec()), ..Default::default() };
        let change = RecoverableChange::Recover { filter, to: None };
        let result = stores.recover_or_purge(mailbox, change, Duration::MAX).await?;
        total.items += result.items;
        total.is_over_quota |= result.is_over_quota;
    }
    Ok(total)
}

async fn deleted_by(
    stores: &Stores,
    mailbox: MailboxId,
    id: Uuid,
    removal: &MessageRemoval,
) -> Result<Vec<RecoverableItemId>, RetentionError> {
    let since = Some(Timestamp(removal.at.saturating_sub(CLOCK_MARGIN_MS)));
    let filter = RecoverableFilter { since, include_replaced: true, ..Default::default() };
    let name = actor(id).name;
    let mut found = Vec::new();
    let mut after = None;
    loop {
        let selection = (filter.clone(), String::new());
        let limit = RecoverableFilter::MAX_ITEMS as u32;
        let page = stores.recoverable_items(mailbox, selection, after, limit).await?;
        found.extend(page.items.iter().filter(|item| item.by == name).map(|item| item.id));
        after = page.next;
        if after.is_none() {
            return Ok(found);
        }
    }
}
