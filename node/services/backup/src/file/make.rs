//! Making a backup.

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

/// Bytes of the directory in one record.
const PART: usize = 1 << 20;
/// Bytes of bodies in one record; a larger one goes alone.
pub(crate) const PORTION_BYTES: u64 = 4 << 20;
/// Bodies that are remembered as written: one that several mailboxes have is there once. 48 bytes each.
pub(super) const REMEMBERED: usize = 1_000_000;

/// Where the bytes of a backup go, in pieces of about 1 MiB; and why there are no more, if somebody says so.
pub type Pieces = mpsc::Sender<Result<Bytes, String>>;

/// Makes a backup of the whole domain, while it is used. Each mailbox is as it was at one moment, the directory as at the beginning.
/// What waits for other servers is not in it. `folder` is for a copy of the directory, as long as that is needed.
///
/// The backup is whole only if this returns without an error.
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

/// Makes such a file of a restore point. Returns what is missing or damaged there; then the file has no end, so that nobody takes it
/// for whole.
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

/// A copy of the directory. It has that path only while it is made.
pub(crate) async fn copy_directory(
    parts: &Parts,
    to: PathBuf,
) -> Result<tokio::fs::File, BackupError> {
    drop(Temporary(to.clone()));
    // an open file outlives its name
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

/// A file that goes with the value.
struct Temporary(PathBuf);

impl Drop for Temporary {
    fn drop(&mut self) {
        // what is left after a crash is replaced by the next one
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
        // one by one: whoever takes them sets the pace, and a large message does not keep a thread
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
            // one whose item was removed meanwhile goes when the mailbox is taken over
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

    /// Items of a folder with their bodies. What somebody has removed meanwhile is left out.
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

/// The next items that go together, and their bodies that are not written yet: those stay below [`PORTION_BYTES`].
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
