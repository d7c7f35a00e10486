//! Writes a single-file backup.

use std::{
    collections::HashSet,
    iter::Peekable,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use posthouse_store::{BodyHash, FolderId, MoveStep, MovedItem, Position};
use tokio::{io::AsyncReadExt, sync::mpsc};

use super::{Contents, Start, of_point::Unfolding, record::Record, seal::Sealer};
use crate::{
    BackupError, Parts, Repository,
    mailbox::{Index, Objects, Source},
    mailboxes,
};

/// The number of bytes of the directory database in one record.
const PART: usize = 1 << 20;
/// The maximum size of the bodies in one record. A larger body gets a record of its own.
pub(crate) const PORTION_BYTES: u64 = 4 << 20;
/// The maximum number of body hashes kept for deduplication across mailboxes. Each takes 48 bytes.
pub(super) const REMEMBERED: usize = 1_000_000;

/// A channel for the backup data in chunks of about 1 MiB. An error item tells the receiver why the
/// stream ended early.
pub type Pieces = mpsc::Sender<Result<Bytes, String>>;

/// Writes an online backup of the whole domain. Each mailbox is a consistent snapshot, and the
/// directory is copied at the start. The outbound queue is not included. `folder` holds the
/// temporary copy of the directory.
///
/// The backup is complete only if this function returns `Ok`.
pub async fn make(
    parts: &Parts,
    start: Start,
    passphrase: &str,
    folder: &Path,
    out: Pieces,
) -> Result<Contents, BackupError> {
    let (all, unlisted) = mailboxes::all(parts).await;
    if let Some(error) = unlisted {
        return Err(error);
    }
    let mut writer = Writer::begin(passphrase, out).await?;
    writer.put(&Record::Start(start)).await?;
    writer.directory(parts, folder).await?;
    for one in all {
        writer.mailbox(&Source::new(&parts.stores, &parts.env, one.id, one.store)).await?;
    }
    let contents = writer.contents;
    writer.put(&Record::End(contents)).await?;
    writer.finish().await.map(|()| contents)
}

/// Exports a restore point as a single-file backup and returns descriptions of missing or damaged
/// data. If there are any, the final chunk is omitted so that the file cannot be mistaken for a
/// complete backup.
pub async fn make_of_point(
    repository: &Repository,
    point: u64,
    passphrase: &str,
    out: Pieces,
) -> Result<Vec<String>, BackupError> {
    let mut records = Unfolding::whole(repository.clone(), repository.point(point).await?);
    let mut writer = Writer::begin(passphrase, out).await?;
    while let Some(record) = records.next().await? {
        let lost = records.lost();
        if !lost.is_empty() {
            return Ok(lost);
        }
        writer.put(&record).await?;
    }
    writer.finish().await.map(|()| Vec::new())
}

/// Copies the directory database and opens the copy. The path `to` exists only while the copy is
/// being written.
pub(crate) async fn copy_directory(
    parts: &Parts,
    to: PathBuf,
) -> Result<tokio::fs::File, BackupError> {
    drop(Temporary(to.clone()));
    // The open file stays readable after it is unlinked.
    let copy = Temporary(to);
    parts.directory.copy_to(copy.0.clone()).await.map_err(BackupError::unavailable)?;
    Ok(tokio::fs::File::open(&copy.0).await?)
}

struct Writer {
    sealer: Sealer,
    out: Pieces,
    written: HashSet<BodyHash>,
    contents: Contents,
}

/// A file that is deleted on drop.
struct Temporary(PathBuf);

impl Drop for Temporary {
    fn drop(&mut self) {
        // The next backup replaces any file that a crash leaves behind.
        let _ = std::fs::remove_file(&self.0);
    }
}

impl Writer {
    async fn begin(passphrase: &str, out: Pieces) -> Result<Self, BackupError> {
        let passphrase = zeroize::Zeroizing::new(passphrase.to_owned());
        let (sealer, header) = crate::blocking(move || Sealer::new(&passphrase)).await?;
        let writer = Self { sealer, out, written: HashSet::new(), contents: Contents::default() };
        writer.send(header).await?;
        Ok(writer)
    }

    async fn finish(self) -> Result<(), BackupError> {
        self.out.send(Ok(self.sealer.finish()?)).await.map_err(|_| BackupError::Stopped)
    }

    async fn send(&self, piece: Bytes) -> Result<(), BackupError> {
        self.out.send(Ok(piece)).await.map_err(|_| BackupError::Stopped)
    }

    async fn put(&mut self, record: &Record) -> Result<(), BackupError> {
        self.sealer.push(&record.encode()?);
        // Sending one chunk at a time applies backpressure and keeps a large message from blocking
        // the thread.
        while let Some(piece) = self.sealer.next()? {
            self.send(piece).await?;
        }
        Ok(())
    }

    async fn directory(&mut self, parts: &Parts, folder: &Path) -> Result<(), BackupError> {
        let mut file = copy_directory(parts, folder.join("directory.copy")).await?;
        loop {
            let mut part = Vec::with_capacity(PART);
            (&mut file).take(PART as u64).read_to_end(&mut part).await?;
            if part.is_empty() {
                return Ok(());
            }
            self.put(&Record::Directory(part.into())).await?;
        }
    }

    async fn mailbox(&mut self, source: &Source<'_>) -> Result<(), BackupError> {
        let Some(Index { state, folders }) = source.index(&Default::default()).await? else {
            return Ok(());
        };
        let named = folders.iter().map(|(folder, _)| folder.clone()).collect();
        self.put(&Record::Mailbox { id: source.mailbox, state, folders: named }).await?;
        let mut objects = Vec::new();
        for (folder, changes) in folders {
            let Some(changes) = changes else { continue };
            objects.push((folder.folder.id, changes.objects));
            let mut items = changes.items.into_values().peekable();
            while items.peek().is_some() {
                let (some, new) = portion(&mut items, &self.written);
                self.items(source, folder.folder.id, some, &new).await?;
            }
            let mut after = Position::default();
            while let Some(emails) = source.emails(&folder.folder, &mut after).await? {
                self.put(&Record::Emails { folder: folder.folder.id, emails }).await?;
            }
        }
        for (folder, Objects { rows, properties }) in objects {
            if !properties.is_empty() {
                self.put(&Record::Properties { folder, properties }).await?;
            }
            // An object whose item was deleted in the meantime is dropped when the restored mailbox
            // is activated.
            for some in rows.chunks(MoveStep::PORTION) {
                self.put(&Record::Objects { folder, objects: some.to_vec() }).await?;
            }
        }
        let (mut after, mut until) = (0, None);
        while let Some(rows) = source.trail(&mut after, &mut until).await? {
            self.put(&Record::Trail(rows)).await?;
        }
        self.contents.mailboxes += 1;
        self.put(&Record::MailboxEnd).await
    }

    /// Writes items of a folder with their bodies, skipping items that were deleted in the
    /// meantime.
    async fn items(
        &mut self,
        source: &Source<'_>,
        folder: FolderId,
        mut items: Vec<MovedItem>,
        new: &HashSet<BodyHash>,
    ) -> Result<(), BackupError> {
        let (bodies, damaged) = source.bodies(new).await?;
        if let Some(error) = damaged {
            return Err(error);
        }
        items.retain(|item| !new.contains(&item.body) || bodies.contains_key(&item.body));
        if self.written.len() < REMEMBERED {
            self.written.extend(bodies.keys());
        }
        self.contents.messages += items.len() as u64;
        self.contents.bytes += items.iter().map(|item| u64::from(item.size)).sum::<u64>();
        let messages = bodies.into_values().collect();
        self.put(&Record::Items { folder, items, messages }).await
    }
}

/// Returns the next batch of items and the hashes of its unwritten bodies, whose total size is
/// limited by [`MAX_BATCH_BYTES`].
fn portion(
    items: &mut Peekable<impl Iterator<Item = MovedItem>>,
    written: &HashSet<BodyHash>,
) -> (Vec<MovedItem>, HashSet<BodyHash>) {
    let (mut some, mut new, mut bytes) = (Vec::new(), HashSet::new(), 0);
    let is_new = |item: &MovedItem, new: &HashSet<BodyHash>| {
        !written.contains(&item.body) && !new.contains(&item.body)
    };
    while some.len() < MoveStep::PORTION
        && let Some(item) = items.next_if(|item| {
            let size = if is_new(item, &new) { u64::from(item.size) } else { 0 };
            some.is_empty() || bytes + size <= PORTION_BYTES
        })
    {
        if is_new(&item, &new) {
            bytes += u64::from(item.size);
            new.insert(item.body);
        }
        some.push(item);
    }
    (some, new)
}
