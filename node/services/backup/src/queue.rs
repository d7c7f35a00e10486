//! Backs up and restores queued and scheduled messages, and the message tracking logs.
//!
//! They belong to a store or a node, not to a mailbox. They are therefore saved in
//! additional tables of the backup's copy of the directory database, which both single-file backups
//! and restore points contain. A restore moves these tables out of the database.

use std::{
    collections::{HashMap, HashSet},
    path::{Path, PathBuf},
    sync::Arc,
};

use bytes::Bytes;
use futures_util::{StreamExt, stream::BoxStream};
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{DeliveryTarget, Directory};
use posthouse_mime::may_have_calendar;
use posthouse_retention::removal::has_copy;
use posthouse_store::{
    CallError, CallResult, DeliveryId, HeldSubmission, MailboxId, Message, RecipientKind, Refusal,
    RelayRecipient, SpoolEntry, SpoolId, Store, StoreClient, Stores, Submission, SubmissionChange,
};
use rusqlite::{Connection, OptionalExtension, params};
use serde::{Serialize, de::DeserializeOwned};

use crate::{BackupError, Result};

const CREATE_TABLES: &str = "
    create table if not exists scheduled_message (held blob not null, message blob not null);
    create table if not exists queued_message (entry blob not null, message blob not null);
    create table if not exists tracking_part (part blob not null)";
const TRACKING: &str = "tracking_part";
const SCHEDULED: &str = "scheduled_message";
const QUEUED: &str = "queued_message";
const PAGE_SIZE: u32 = 200;

/// Returns the message tracking logs of all nodes, in parts that a backup does not interpret.
pub type TrackingSource = Arc<dyn Fn() -> BoxStream<'static, Bytes> + Send + Sync>;

/// Adds the tracking logs to the copy of the directory database at `path`.
pub(crate) async fn save_tracking(source: &TrackingSource, path: &Path) -> Result<()> {
    with_database(path, |db| db.execute_batch(CREATE_TABLES)).await?;
    let mut parts = source();
    while let Some(part) = parts.next().await {
        let part = crate::blocking(move || Ok(zstd::encode_all(&part[..], 0)?)).await?;
        let insert = format!("insert into {TRACKING} values (?)");
        with_database(path, move |db| db.execute(&insert, [part])).await?;
    }
    Ok(())
}

/// Runs `work` on the database at `path`, outside the async worker threads.
async fn with_database<T: Send + 'static>(
    path: &Path,
    work: impl FnOnce(&Connection) -> rusqlite::Result<T> + Send + 'static,
) -> Result<T> {
    let path = path.to_owned();
    crate::blocking(move || {
        Connection::open(path).and_then(|db| work(&db)).map_err(BackupError::storage)
    })
    .await
}

/// Adds the queue of one store to the copy of the directory database at `path`. A message moves
/// from the schedule to the spool and from there to mailboxes, so reading in this order misses none.
pub(crate) async fn save(stores: &Stores, store: GroupId, path: &Path) -> Result<()> {
    let (client, failed) = (stores.in_store(store), |error| unreadable(store, error));
    with_database(path, |db| db.execute_batch(CREATE_TABLES)).await?;
    let mut after = 0;
    loop {
        let page = client.held_submissions(after).await.map_err(failed)?;
        let Some(last) = page.last() else { break };
        after = last.submission.created;
        for held in page {
            let message = if_present(client.submission_body(held.submission.id).await);
            insert(path, SCHEDULED, &held, message.map_err(failed)?).await?;
        }
    }
    let mut after = SpoolId(0);
    loop {
        let page = client.spool(after, PAGE_SIZE, None).await.map_err(failed)?;
        let Some(last) = page.last() else { return Ok(()) };
        after = last.id;
        for entry in page {
            let message = if_present(client.spool_body(entry.id).await).map_err(failed)?;
            insert(path, QUEUED, &entry, message).await?;
        }
    }
}

/// Returns `None` for a message that was sent or cancelled in the meantime.
fn if_present(body: CallResult<Bytes>) -> CallResult<Option<Bytes>> {
    match body {
        Err(CallError::Refused(Refusal::NotFound)) => Ok(None),
        body => body.map(Some),
    }
}

async fn insert(
    path: &Path,
    table: &str,
    record: &impl Serialize,
    message: Option<Bytes>,
) -> Result<()> {
    let Some(message) = message else { return Ok(()) };
    let record = postcard::to_vec(record).map_err(BackupError::storage)?;
    let sql = format!("insert into {table} values (?, ?)");
    with_database(path, move |db| {
        // The copy is temporary, and is read by this process alone.
        db.pragma_update(None, "synchronous", "off")?;
        db.execute(&sql, params![record, &message[..]]).map(drop)
    })
    .await
}

fn unreadable(GroupId(store): GroupId, cause: CallError) -> BackupError {
    BackupError::Unavailable(format!("the queue of store {store} cannot be read: {cause}"))
}

/// Returns whether a message reached a local recipient after the queue was saved and before the
/// mailbox was. In doubt it has not, because a second copy is better than none.
pub(crate) async fn was_delivered(
    directory: &Directory,
    stores: &Stores,
    (delivery, accepted): (Option<DeliveryId>, Timestamp),
    message: &Message,
    recipient: &RelayRecipient,
) -> bool {
    let (Some(id), Some(owner)) = (delivery, directory.address_owner(&recipient.address)) else {
        return false;
    };
    // A forward or an attendee's delegate may still be waiting for the message.
    let has_one_target =
        matches!(recipient.kind(), RecipientKind::Address | RecipientKind::Mailbox(_))
            && directory.resolve(&recipient.address).targets == [DeliveryTarget::Mailbox(owner.id)]
            && !may_have_calendar(&message.0);
    let mailbox = stores.mailbox(MailboxId(owner.id.0));
    has_one_target && has_copy(mailbox, &message.0, id.log_id(), accepted).await.unwrap_or(false)
}

/// The queue of a backup that is being restored, in a temporary database.
pub struct SavedQueue(PathBuf);

/// The result of [`SavedQueue::restore`].
pub struct RestoredQueue {
    /// The number of spool entries.
    pub queued: u64,
    /// The messages that were not scheduled again. They were overdue, so that the original cluster
    /// may have sent them after the backup, or exceed their owner's limit in the merged store.
    pub skipped: Vec<Submission>,
}

impl SavedQueue {
    /// Moves the queue out of the restored directory database at `path`, which must not be open yet.
    pub async fn extract(path: &Path) -> Result<Self> {
        let temporary = path.with_extension("queue");
        let name = temporary.to_string_lossy().into_owned();
        with_database(path, move |db| {
            db.execute_batch(CREATE_TABLES)?;
            db.execute("attach ? as extracted", [name])?;
            for table in [SCHEDULED, QUEUED, TRACKING] {
                db.execute_batch(&format!(
                    "create table extracted.{table} as select * from main.{table};
                     drop table main.{table}"
                ))?;
            }
            db.execute_batch("detach extracted; vacuum")
        })
        .await?;
        Ok(Self(temporary))
    }

    /// Returns the number of messages, and fails if one of them cannot be decoded.
    pub(crate) async fn count(&self) -> Result<u64> {
        let (mut count, mut scheduled, mut queued) = (0, 0, 0);
        while self.next::<HeldSubmission>(SCHEDULED, &mut scheduled).await?.is_some()
            || self.next::<SpoolEntry>(QUEUED, &mut queued).await?.is_some()
        {
            count += 1;
        }
        Ok(count)
    }

    /// Returns the part of the tracking logs that follows `after`, and advances it.
    pub async fn next_tracking_part(&self, after: &mut i64) -> Result<Option<Vec<u8>>> {
        let sql = format!("select rowid, part from {TRACKING} where rowid > ? order by rowid");
        let start = *after;
        let read =
            move |db: &Connection| db.query_row(&sql, [start], |row| row.try_into()).optional();
        let row: Option<(i64, Vec<u8>)> = with_database(&self.0, read).await?;
        let Some((number, part)) = row else { return Ok(None) };
        *after = number;
        Ok(Some(zstd::decode_all(&part[..])?))
    }

    /// Adds all messages to `store`. The standby keeps them from leaving the cluster.
    pub async fn restore(
        self,
        directory: &Directory,
        stores: &Stores,
        store: &Store,
    ) -> Result<RestoredQueue> {
        let (queued, released) = self.restore_spool(directory, stores, store).await?;
        let now = directory.environment().clock.now();
        let skipped = self.restore_scheduled(store, now, &released).await?;
        std::fs::remove_file(&self.0)?;
        Ok(RestoredQueue { queued, skipped })
    }

    /// Returns the number of entries, and their delivery ids.
    async fn restore_spool(
        &self,
        directory: &Directory,
        stores: &Stores,
        store: &Store,
    ) -> Result<(u64, HashSet<DeliveryId>)> {
        let (client, mut after, mut count) = (StoreClient::new(store), 0, 0);
        let mut deliveries = HashSet::new();
        while let Some((entry, message)) = self.next::<SpoolEntry>(QUEUED, &mut after).await? {
            // The store accepts an id once, but the batches of a post share theirs, and a DSN has
            // none. The upper half is kept, because it is the id in the log.
            let own = entry.delivery.filter(|id| deliveries.insert(*id));
            let upper = entry.delivery.map_or(0, |id| id.0) & !u128::from(u64::MAX);
            let delivery = own.unwrap_or(DeliveryId(upper | u128::from(entry.id.0)));
            let mut relay = Vec::new();
            for mut recipient in entry.recipients.iter().map(|one| one.recipient.clone()) {
                // The new entry is accepted now, when a former address may belong to somebody else.
                let current = directory.updated_address(&recipient.address, entry.accepted);
                recipient.address = current.unwrap_or(recipient.address);
                if !was_delivered(
                    directory,
                    stores,
                    (entry.delivery, entry.accepted),
                    &message,
                    &recipient,
                )
                .await
                {
                    relay.push(recipient);
                }
            }
            if relay.is_empty() {
                continue;
            }
            let spooled = client.spool_batches(delivery, entry.envelope, relay, message).await;
            spooled.map_err(BackupError::storage)?;
            count += 1;
        }
        Ok((count, deliveries))
    }

    /// Returns the messages that are skipped. Those in `released` were saved from the spool too.
    async fn restore_scheduled(
        &self,
        store: &Store,
        now: Timestamp,
        released: &HashSet<DeliveryId>,
    ) -> Result<Vec<Submission>> {
        let (mut skipped, mut by_key) = (Vec::new(), HashMap::<u128, Vec<DeliveryId>>::new());
        let client = StoreClient::new(store);
        let mut after = 0;
        while let Some((held, message)) = self.next::<HeldSubmission>(SCHEDULED, &mut after).await?
        {
            if released.contains(&held.submission.id) {
                continue;
            }
            let (submission, known) =
                (held.submission.clone(), by_key.entry(held.key).or_default());
            if submission.send_at <= now {
                skipped.push(submission);
                continue;
            }
            match client.restore_submission(held, message, known.clone()).await {
                Ok(()) => {}
                Err(CallError::Refused(_)) => {
                    skipped.push(submission);
                    continue;
                }
                Err(error) => return Err(BackupError::storage(error)),
            }
            known.push(submission.id);
            if submission.hidden {
                let hidden = client.change_submission(SubmissionChange::Hide(submission.id)).await;
                hidden.map_err(BackupError::storage)?;
            }
        }
        Ok(skipped)
    }

    async fn next<T: DeserializeOwned>(
        &self,
        table: &str,
        after: &mut i64,
    ) -> Result<Option<(T, Message)>> {
        let sql = format!("select rowid, * from {table} where rowid > ? order by rowid");
        let start = *after;
        let row: Option<(i64, Vec<u8>, Vec<u8>)> = with_database(&self.0, move |db| {
            db.query_row(&sql, [start], |row| row.try_into()).optional()
        })
        .await?;
        let Some((number, held, message)) = row else { return Ok(None) };
        *after = number;
        let held = postcard::from_bytes(&held).map_err(|_| BackupError::NewerFormat)?;
        Ok(Some((held, Message(message.into()))))
    }
}
