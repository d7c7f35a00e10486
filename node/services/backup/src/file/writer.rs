//! Writes a single-file backup.

use std::{
    collections::{BTreeMap, HashSet},
    iter::Peekable,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use posthouse_store::{BodyHash, FolderId, Message, MoveStep, MovedItem, SyncPosition};
use tokio::{io::AsyncReadExt, sync::mpsc};

use super::{
    BackupHeader, BackupTotals,
    early_bodies::EarlyBodies,
    encryption::Encryptor,
    point_reader::PointReader,
    record::{BackupRecord, MAX_BATCH_BYTES, MAX_DEDUP_HASHES},
};
use crate::{
    BackupError, NodeState, Repository, TrackingSource,
    mailbox_reader::{FolderObjects, MailboxReader, MailboxSnapshot},
    mailboxes,
};

/// The number of bytes of the directory database in one record.
const DIRECTORY_CHUNK_SIZE: usize = 1 << 20;

/// A channel for the backup data in chunks of about 1 MiB. An error item tells the receiver why the
/// stream ended early.
pub type ChunkSender = mpsc::Sender<Result<Bytes, String>>;

/// Writes an online backup of the whole domain. Each mailbox is a consistent snapshot, and the
/// directory and the queue are copied at the start. `folder` holds the temporary files.
///
/// The backup is complete only if this function returns `Ok`.
pub async fn write_backup(
    parts: &NodeState,
    tracking: Option<&TrackingSource>,
    start: BackupHeader,
    passphrase: &str,
    folder: &Path,
    out: ChunkSender,
) -> Result<BackupTotals, BackupError> {
    let (all, list_error) = mailboxes::list(parts).await;
    if let Some(error) = list_error {
        return Err(error);
    }
    let mut writer = BackupWriter::new(passphrase, out).await?;
    writer.write_record(&BackupRecord::Header(start)).await?;
    writer.write_directory(parts, tracking, folder).await?;
    let folder = folder.to_owned();
    let file = crate::blocking(move || Ok(tempfile::tempfile_in(folder)?)).await?;
    let mut early = EarlyBodies::new(tokio::fs::File::from_std(file));
    for one in all {
        let source = MailboxReader::new(&parts.stores, &parts.env, one.id, one.store);
        writer.write_mailbox(&source, &mut early).await?;
    }
    let contents = writer.contents;
    writer.write_record(&BackupRecord::End(contents)).await?;
    writer.finish().await.map(|()| contents)
}

/// Exports a restore point as a single-file backup and returns descriptions of missing or damaged
/// data. If there are any, the final chunk is omitted so that the file cannot be mistaken for a
/// complete backup.
pub async fn export_restore_point(
    repository: &Repository,
    point: u64,
    passphrase: &str,
    out: ChunkSender,
) -> Result<Vec<String>, BackupError> {
    let mut records = PointReader::all(repository.clone(), repository.point(point).await?);
    let mut writer = BackupWriter::new(passphrase, out).await?;
    while let Some(record) = records.next().await? {
        let lost = records.lost();
        if !lost.is_empty() {
            return Ok(lost);
        }
        writer.write_record(&record).await?;
    }
    writer.finish().await.map(|()| Vec::new())
}

/// Copies the directory database, adds the queue and the tracking logs, and opens the copy. Also returns an error for
/// each store whose queue is missing. The path `to` exists only while the
/// copy is being written.
pub(crate) async fn copy_directory(
    parts: &NodeState,
    tracking: Option<&TrackingSource>,
    to: PathBuf,
) -> Result<(tokio::fs::File, Vec<BackupError>), BackupError> {
    drop(TempFile(to.clone()));
    // The open file stays readable after it is unlinked.
    let copy = TempFile(to);
    parts.directory.backup_to(copy.0.clone()).await.map_err(BackupError::unavailable)?;
    let mut missed = Vec::new();
    for store in parts.stores.all().into_iter().filter(|store| !parts.stores.is_lost(*store)) {
        missed.extend(crate::queue::save(&parts.stores, store, &copy.0).await.err());
    }
    if let Some(source) = tracking {
        crate::queue::save_tracking(source, &copy.0).await?;
    }
    Ok((tokio::fs::File::open(&copy.0).await?, missed))
}

struct BackupWriter {
    encryptor: Encryptor,
    out: ChunkSender,
    written: HashSet<BodyHash>,
    contents: BackupTotals,
}

/// A file that is deleted on drop.
struct TempFile(PathBuf);

impl Drop for TempFile {
    fn drop(&mut self) {
        // The next backup replaces any file that a crash leaves behind.
        let _ = std::fs::remove_file(&self.0);
    }
}

impl BackupWriter {
    async fn new(passphrase: &str, out: ChunkSender) -> Result<Self, BackupError> {
        let passphrase = zeroize::Zeroizing::new(passphrase.to_owned());
        let (encryptor, header) = crate::blocking(move || Encryptor::new(&passphrase)).await?;
        let writer =
            Self { encryptor, out, written: HashSet::new(), contents: BackupTotals::default() };
        writer.send(header).await?;
        Ok(writer)
    }

    async fn finish(self) -> Result<(), BackupError> {
        self.out.send(Ok(self.encryptor.finish().await?)).await.map_err(|_| BackupError::Stopped)
    }

    async fn send(&self, chunk: Bytes) -> Result<(), BackupError> {
        self.out.send(Ok(chunk)).await.map_err(|_| BackupError::Stopped)
    }

    async fn write_record(&mut self, record: &BackupRecord) -> Result<(), BackupError> {
        self.encryptor.push(&record.encode()?);
        // Sending one chunk at a time applies backpressure and keeps a large message from blocking
        // the thread.
        while let Some(chunk) = self.encryptor.next().await? {
            self.send(chunk).await?;
        }
        Ok(())
    }

    async fn write_directory(
        &mut self,
        parts: &NodeState,
        tracking: Option<&TrackingSource>,
        folder: &Path,
    ) -> Result<(), BackupError> {
        let (mut file, mut missed) =
            copy_directory(parts, tracking, folder.join("directory.copy")).await?;
        missed.pop().map_or(Ok(()), Err)?;
        loop {
            let mut chunk = Vec::with_capacity(DIRECTORY_CHUNK_SIZE);
            (&mut file).take(DIRECTORY_CHUNK_SIZE as u64).read_to_end(&mut chunk).await?;
            if chunk.is_empty() {
                return Ok(());
            }
            self.write_record(&BackupRecord::Directory(chunk.into())).await?;
        }
    }

    async fn write_mailbox(
        &mut self,
        source: &MailboxReader<'_>,
        early: &mut EarlyBodies,
    ) -> Result<(), BackupError> {
        let Some(MailboxSnapshot { state, folders }) = early.snapshot(source).await? else {
            return Ok(());
        };
        let totals = self.contents;
        let named = folders.iter().map(|(folder, _)| folder.clone()).collect();
        self.write_record(&BackupRecord::Mailbox { id: source.mailbox, state, folders: named })
            .await?;
        let mut objects = Vec::new();
        for (folder, changes) in folders {
            let Some(changes) = changes else { continue };
            objects.push((folder.folder.id, changes.objects));
            let mut items = changes.items.into_values().peekable();
            while items.peek().is_some() {
                let (batch, new) = next_batch(&mut items, &self.written);
                let bodies = early.read(source, &new).await?;
                self.write_items(folder.folder.id, batch, &new, bodies).await?;
            }
            let mut after = SyncPosition::default();
            while let Some(emails) = source.next_emails(&folder.folder, &mut after).await? {
                self.write_record(&BackupRecord::Emails { folder: folder.folder.id, emails })
                    .await?;
            }
        }
        for (folder, FolderObjects { rows, properties }) in objects {
            if !properties.is_empty() {
                self.write_record(&BackupRecord::Properties { folder, properties }).await?;
            }
            for batch in rows.chunks(MoveStep::CHUNK_SIZE) {
                self.write_record(&BackupRecord::Objects { folder, objects: batch.to_vec() })
                    .await?;
            }
        }
        let (mut after, mut until) = (0, None);
        while let Some(rows) = source.next_audit_rows(&mut after, &mut until).await? {
            self.write_record(&BackupRecord::AuditLog(rows)).await?;
        }
        let mut after = Some(0);
        while let Some(rows) = source.next_documents(&mut after).await? {
            self.write_record(&BackupRecord::Documents(rows)).await?;
        }
        self.contents.end_mailbox(source.mailbox, totals);
        self.write_record(&BackupRecord::MailboxEnd).await
    }

    /// Writes items of a folder with their bodies, skipping items that were deleted in the
    /// meantime.
    async fn write_items(
        &mut self,
        folder: FolderId,
        mut items: Vec<MovedItem>,
        new: &HashSet<BodyHash>,
        bodies: BTreeMap<BodyHash, Message>,
    ) -> Result<(), BackupError> {
        items.retain(|item| !new.contains(&item.body) || bodies.contains_key(&item.body));
        if self.written.len() < MAX_DEDUP_HASHES {
            self.written.extend(bodies.keys());
        }
        self.contents.messages += items.len() as u64;
        self.contents.bytes += items.iter().map(|item| u64::from(item.size)).sum::<u64>();
        let messages = bodies.into_values().collect();
        self.write_record(&BackupRecord::Items { folder, items, messages }).await
    }
}

/// Returns the next batch of items and the hashes of its unwritten bodies, whose total size is
/// limited by [`MAX_BATCH_BYTES`].
fn next_batch(
    items: &mut Peekable<impl Iterator<Item = MovedItem>>,
    written: &HashSet<BodyHash>,
) -> (Vec<MovedItem>, HashSet<BodyHash>) {
    let (mut batch, mut new, mut bytes) = (Vec::new(), HashSet::new(), 0);
    let is_new = |item: &MovedItem, new: &HashSet<BodyHash>| {
        !written.contains(&item.body) && !new.contains(&item.body)
    };
    while batch.len() < MoveStep::CHUNK_SIZE
        && let Some(item) = items.next_if(|item| {
            let size = if is_new(item, &new) { u64::from(item.size) } else { 0 };
            batch.is_empty() || bytes + size <= MAX_BATCH_BYTES
        })
    {
        if is_new(&item, &new) {
            bytes += u64::from(item.size);
            new.insert(item.body);
        }
        batch.push(item);
    }
    (batch, new)
}
