//! Reads a restore point as the records of a single-file backup.

use std::{collections::HashSet, sync::Arc};

use parking_lot::Mutex;
use posthouse_store::{BodyHash, FolderId, Message};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::{
    BackupTotals,
    record::{BackupRecord, MAX_BATCH_BYTES, MAX_DEDUP_HASHES},
};
use crate::{
    BackupError, Repository, RestorePoint, Result, SavedFolder, SavedItem, SavedMailbox,
    repository::manifest::{MailboxManifest, decode},
};

const READ_AHEAD_RECORDS: usize = 4;
const DIRECTORY_CHUNKS_PER_READ: usize = 64;

/// The mailboxes to read, each with a subset of its folders and segments, or `None` for all of
/// them.
pub(crate) type MailboxSelection = Vec<(SavedMailbox, Option<MailboxManifest>)>;

/// Yields the records of a restore point, which a background task reads ahead.
pub(crate) struct PointReader {
    records: mpsc::Receiver<Result<BackupRecord>>,
    lost: Arc<Mutex<Vec<String>>>,
    _task: AbortOnDropHandle<()>,
}

struct RecordProducer {
    repository: Repository,
    out: mpsc::Sender<Result<BackupRecord>>,
    lost: Arc<Mutex<Vec<String>>>,
    written: HashSet<BodyHash>,
    contents: BackupTotals,
}

impl PointReader {
    pub(crate) fn all(repository: Repository, point: Arc<RestorePoint>) -> Self {
        let all = point.mailboxes.iter().map(|one| (one.clone(), None)).collect();
        Self::selected(repository, point, true, all)
    }

    pub(crate) fn selected(
        repository: Repository,
        point: Arc<RestorePoint>,
        with_directory: bool,
        selection: MailboxSelection,
    ) -> Self {
        let ((out, records), lost) =
            (mpsc::channel(READ_AHEAD_RECORDS), Arc::<Mutex<Vec<String>>>::default());
        let (written, contents) = Default::default();
        let mut producer =
            RecordProducer { repository, out, lost: lost.clone(), written, contents };
        let producer = tokio::spawn(async move {
            if let Err(error) = producer.send_point(&point, with_directory, selection).await {
                let _ = producer.out.send(Err(error)).await;
            }
        });
        Self { records, lost, _task: AbortOnDropHandle::new(producer) }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<BackupRecord>> {
        self.records.recv().await.transpose()
    }

    pub(crate) fn lost(&self) -> Vec<String> {
        self.lost.lock().clone()
    }
}

impl RecordProducer {
    async fn send(&self, record: BackupRecord) -> Result<()> {
        self.out.send(Ok(record)).await.map_err(|_| BackupError::Stopped)
    }

    async fn send_point(
        &mut self,
        point: &RestorePoint,
        with_directory: bool,
        selection: MailboxSelection,
    ) -> Result<()> {
        self.send(BackupRecord::Header(point.header.clone())).await?;
        for parts in point.directory.chunks(DIRECTORY_CHUNKS_PER_READ).filter(|_| with_directory) {
            let found = self.repository.bodies(parts).await?;
            for part in parts {
                let bytes = found
                    .get(part)
                    .ok_or_else(|| BackupError::MissingOrDamaged(part.pack.display_path()))?;
                self.send(BackupRecord::Directory(decode(bytes.clone()).await?)).await?;
            }
        }
        for (mailbox, folders) in selection {
            let folders = match folders {
                Some(folders) => Ok(folders),
                None => self.repository.read_manifest(mailbox.manifest).await,
            };
            match folders {
                Ok(folders) => self.send_mailbox(&mailbox, folders).await?,
                Err(BackupError::MissingOrDamaged(_)) => {
                    self.report_loss(&mailbox, "all folders", mailbox.messages)
                }
                Err(error) => return Err(error),
            }
        }
        self.send(BackupRecord::End(self.contents)).await
    }

    fn report_loss(&self, mailbox: &SavedMailbox, folder: &str, count: u64) {
        self.lost.lock().push(format!("{}: {count} lost from {folder}", mailbox.owner.label()));
    }

    async fn send_mailbox(&mut self, mailbox: &SavedMailbox, list: MailboxManifest) -> Result<()> {
        let (MailboxManifest { folders, audit_log, documents }, totals) = (list, self.contents);
        let named = folders.iter().map(|folder| folder.state.clone()).collect();
        self.send(BackupRecord::Mailbox { id: mailbox.id, state: mailbox.state, folders: named })
            .await?;
        for SavedFolder { state, properties, segments } in folders {
            let (folder, before) = (state.folder.id, self.contents.messages);
            for segment in &segments {
                match self.repository.items(segment).await {
                    Ok(items) => self.send_segment(folder, items).await?,
                    Err(BackupError::MissingOrDamaged(_)) => {}
                    Err(error) => return Err(error),
                }
            }
            let saved: u64 = segments.iter().map(|segment| u64::from(segment.count)).sum();
            let missing = saved.saturating_sub(self.contents.messages - before);
            if missing > 0 {
                self.report_loss(mailbox, &state.folder.name, missing);
            }
            if !properties.is_empty() {
                self.send(BackupRecord::Properties { folder, properties }).await?;
            }
        }
        for part in audit_log {
            match self.repository.read_manifest(part.manifest).await {
                Ok(rows) => self.send(BackupRecord::AuditLog(rows)).await?,
                Err(BackupError::MissingOrDamaged(_)) => {
                    self.repository.record_damage(part.manifest.pack);
                    self.report_loss(mailbox, "the segments of the mailbox audit log", 1);
                }
                Err(error) => return Err(error),
            }
        }
        for part in documents {
            match self.repository.read_manifest(part).await {
                Ok(rows) => self.send(BackupRecord::Documents(rows)).await?,
                Err(BackupError::MissingOrDamaged(_)) => {
                    self.repository.record_damage(part.pack);
                    self.report_loss(mailbox, "the segments of the settings and client state", 1);
                }
                Err(error) => return Err(error),
            }
        }
        self.contents.end_mailbox(mailbox.id, totals);
        self.send(BackupRecord::MailboxEnd).await
    }

    async fn send_segment(&mut self, folder: FolderId, saved: Vec<SavedItem>) -> Result<()> {
        let (mut objects, mut emails) = (Vec::new(), Vec::new());
        for batch in batches(&saved, |one| one.item.size) {
            let new = batch.iter().filter(|one| !self.written.contains(&one.item.body));
            let new: Vec<_> = new.map(SavedItem::address).collect();
            let found = self.repository.bodies(&new).await?;
            let mut loaded = HashSet::new();
            let messages = found.into_iter().filter(|(address, _)| loaded.insert(address.hash));
            let messages = messages.map(|(_, bytes)| Message(bytes)).collect();
            let mut items = Vec::new();
            for one in batch {
                if loaded.contains(&one.item.body) || self.written.contains(&one.item.body) {
                    self.contents.messages += 1;
                    self.contents.bytes += u64::from(one.item.size);
                    items.push(one.item.clone());
                    objects.extend(one.object.clone());
                    emails.extend(one.email.clone());
                } else {
                    self.repository.record_damage(one.pack);
                }
            }
            if self.written.len() < MAX_DEDUP_HASHES {
                self.written.extend(loaded);
            }
            self.send(BackupRecord::Items { folder, items, messages }).await?;
        }
        if !emails.is_empty() {
            self.send(BackupRecord::Emails { folder, emails }).await?;
        }
        if !objects.is_empty() {
            self.send(BackupRecord::Objects { folder, objects }).await?;
        }
        Ok(())
    }
}

/// Splits items into batches whose bodies fit in memory together. An oversized item forms its own
/// batch.
pub(crate) fn batches<T>(all: &[T], size: impl Fn(&T) -> u32) -> Vec<&[T]> {
    let (mut batches, mut from, mut bytes) = (Vec::new(), 0, 0);
    for (at, one) in all.iter().enumerate() {
        let size = u64::from(size(one));
        if at > from && bytes + size > MAX_BATCH_BYTES {
            batches.push(&all[from..at]);
            (from, bytes) = (at, 0);
        }
        bytes += size;
    }
    batches.extend((from < all.len()).then(|| &all[from..]));
    batches
}
