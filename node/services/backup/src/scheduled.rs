//! Backs up and restores scheduled messages.
//!
//! A scheduled message belongs to the store that accepted it, not to a mailbox. It is therefore
//! saved in an additional table of the backup's copy of the directory database, which both
//! single-file backups and restore points contain. A restore moves that table out of the database.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
};

use posthouse_cluster::{GroupId, Timestamp};
use posthouse_store::{
    CallError, DeliveryId, HeldSubmission, Message, Refusal, Store, StoreClient, Stores,
    Submission, SubmissionChange,
};
use rusqlite::{Connection, OptionalExtension, params};

use crate::{BackupError, Result};

const CREATE_TABLE: &str =
    "create table if not exists scheduled_message (held blob not null, message blob not null)";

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

/// Adds the scheduled messages of one store to the copy of the directory database at `path`.
pub(crate) async fn save(stores: &Stores, store: GroupId, path: &Path) -> Result<()> {
    let client = stores.in_store(store);
    let mut after = 0;
    loop {
        let batch =
            client.held_submissions(after).await.map_err(|error| unreadable(store, error))?;
        let Some(last) = batch.last() else { return Ok(()) };
        after = last.submission.created;
        for held in batch {
            let message = match client.submission_body(held.submission.id).await {
                Ok(message) => message,
                // The message was sent or cancelled in the meantime.
                Err(CallError::Refused(Refusal::NotFound)) => continue,
                Err(error) => return Err(unreadable(store, error)),
            };
            let held = postcard::to_vec(&held).map_err(BackupError::storage)?;
            with_database(path, move |db| {
                db.execute_batch(CREATE_TABLE)?;
                db.execute(
                    "insert into scheduled_message values (?, ?)",
                    params![held, &message[..]],
                )
            })
            .await?;
        }
    }
}

fn unreadable(GroupId(store): GroupId, cause: impl std::fmt::Display) -> BackupError {
    let text = format!("the scheduled messages of store {store} cannot be read: {cause}");
    BackupError::Unavailable(text)
}

/// The scheduled messages of a backup that is being restored, in a temporary database.
pub struct ScheduledMessages(PathBuf);

impl ScheduledMessages {
    /// Moves the scheduled messages out of the restored directory database at `path`, which must
    /// not be open yet.
    pub async fn extract(path: &Path) -> Result<Self> {
        let temporary = path.with_extension("scheduled");
        let name = temporary.to_string_lossy().into_owned();
        with_database(path, move |db| {
            db.execute_batch(CREATE_TABLE)?;
            db.execute("attach ? as extracted", [name])?;
            db.execute_batch(
                "create table extracted.scheduled_message as select * from main.scheduled_message;
                 detach extracted; drop table scheduled_message; vacuum",
            )
        })
        .await?;
        Ok(Self(temporary))
    }

    /// Schedules the messages in `store` again, and returns those that it does not schedule. These
    /// were due before `now`, so that the original cluster may have sent them after the backup, or
    /// exceed their owner's limit now that all stores are merged.
    pub async fn restore(self, store: &Store, now: Timestamp) -> Result<Vec<Submission>> {
        let (mut skipped, mut by_key) = (Vec::new(), HashMap::<u128, Vec<DeliveryId>>::new());
        let client = StoreClient::new(store);
        let mut after = 0;
        while let Some((held, message)) = self.next(&mut after).await? {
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
        std::fs::remove_file(&self.0)?;
        Ok(skipped)
    }

    async fn next(&self, after: &mut i64) -> Result<Option<(HeldSubmission, Message)>> {
        let sql =
            "select rowid, held, message from scheduled_message where rowid > ? order by rowid";
        let start = *after;
        let row: Option<(i64, Vec<u8>, Vec<u8>)> = with_database(&self.0, move |db| {
            db.query_row(sql, [start], |row| row.try_into()).optional()
        })
        .await?;
        let Some((number, held, message)) = row else { return Ok(None) };
        *after = number;
        let held = postcard::from_bytes(&held).map_err(|_| BackupError::NewerFormat)?;
        Ok(Some((held, Message(message.into()))))
    }
}
