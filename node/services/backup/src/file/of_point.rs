//! Reads a restore point as the records of a single-file backup.

use std::{collections::HashSet, sync::Arc};

use parking_lot::Mutex;
use posthouse_store::{BodyHash, FolderId, Message};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::{
    Contents,
    make::{PORTION_BYTES, REMEMBERED},
    record::Record,
};
use crate::{
    BackupError, Point, Repository, Result, SavedFolder, SavedItem, SavedMailbox,
    repository::point::{MailboxList, decode},
};

const AHEAD: usize = 4;
const PARTS: usize = 64;

/// The mailboxes to read, each with a subset of its folders and segments, or `None` for all of
/// them.
pub(crate) type Choice = Vec<(SavedMailbox, Option<MailboxList>)>;

/// Yields the records of a restore point, which a background task reads ahead.
pub(crate) struct Unfolding {
    records: mpsc::Receiver<Result<Record>>,
    lost: Arc<Mutex<Vec<String>>>,
    _reading: AbortOnDropHandle<()>,
}

struct Reading {
    repository: Repository,
    out: mpsc::Sender<Result<Record>>,
    lost: Arc<Mutex<Vec<String>>>,
    written: HashSet<BodyHash>,
    contents: Contents,
}

impl Unfolding {
    pub(crate) fn whole(repository: Repository, point: Arc<Point>) -> Self {
        let all = point.mailboxes.iter().map(|one| (one.clone(), None)).collect();
        Self::some(repository, point, true, all)
    }

    pub(crate) fn some(
        repository: Repository,
        point: Arc<Point>,
        with_directory: bool,
        choice: Choice,
    ) -> Self {
        let ((out, records), lost) = (mpsc::channel(AHEAD), Arc::<Mutex<Vec<String>>>::default());
        let (written, contents) = Default::default();
        let mut reading = Reading { repository, out, lost: lost.clone(), written, contents };
        let reading = tokio::spawn(async move {
            if let Err(error) = reading.point(&point, with_directory, choice).await {
                let _ = reading.out.send(Err(error)).await;
            }
        });
        Self { records, lost, _reading: AbortOnDropHandle::new(reading) }
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Record>> {
        self.records.recv().await.transpose()
    }

    pub(crate) fn lost(&self) -> Vec<String> {
        self.lost.lock().clone()
    }
}

impl Reading {
    async fn put(&self, record: Record) -> Result<()> {
        self.out.send(Ok(record)).await.map_err(|_| BackupError::Stopped)
    }

    async fn point(&mut self, point: &Point, with_directory: bool, choice: Choice) -> Result<()> {
        self.put(Record::Start(point.start.clone())).await?;
        for parts in point.directory.chunks(PARTS).filter(|_| with_directory) {
            let found = self.repository.bodies(parts).await?;
            for part in parts {
                let bytes = found.get(part).ok_or_else(|| BackupError::Lost(part.pack.shown()))?;
                self.put(Record::Directory(decode(bytes)?)).await?;
            }
        }
        for (mailbox, folders) in choice {
            let folders = match folders {
                Some(folders) => Ok(folders),
                None => self.repository.read_list(mailbox.list).await,
            };
            match folders {
                Ok(folders) => self.mailbox(&mailbox, folders).await?,
                Err(BackupError::Lost(_)) => self.lose(&mailbox, "all folders", mailbox.messages),
                Err(error) => return Err(error),
            }
        }
        self.put(Record::End(self.contents)).await
    }

    fn lose(&self, mailbox: &SavedMailbox, folder: &str, count: u64) {
        self.lost.lock().push(format!("{}: {count} lost of {folder}", mailbox.whose.shown()));
    }

    async fn mailbox(&mut self, mailbox: &SavedMailbox, list: MailboxList) -> Result<()> {
        let MailboxList { folders, trail } = list;
        let named = folders.iter().map(|folder| folder.state.clone()).collect();
        self.put(Record::Mailbox { id: mailbox.id, state: mailbox.state, folders: named }).await?;
        for SavedFolder { state, properties, pieces } in folders {
            let (folder, before) = (state.folder.id, self.contents.messages);
            for piece in &pieces {
                match self.repository.items(piece).await {
                    Ok(items) => self.piece(folder, items).await?,
                    Err(BackupError::Lost(_)) => {}
                    Err(error) => return Err(error),
                }
            }
            let saved: u64 = pieces.iter().map(|piece| u64::from(piece.count)).sum();
            let missing = saved.saturating_sub(self.contents.messages - before);
            if missing > 0 {
                self.lose(mailbox, &state.folder.name, missing);
            }
            if !properties.is_empty() {
                self.put(Record::Properties { folder, properties }).await?;
            }
        }
        for part in trail {
            match self.repository.read_list(part.list).await {
                Ok(rows) => self.put(Record::Trail(rows)).await?,
                Err(BackupError::Lost(_)) => {
                    self.repository.note_damage(part.list.pack);
                    self.lose(mailbox, "the parts of its trail", 1);
                }
                Err(error) => return Err(error),
            }
        }
        self.contents.mailboxes += 1;
        self.put(Record::MailboxEnd).await
    }

    async fn piece(&mut self, folder: FolderId, saved: Vec<SavedItem>) -> Result<()> {
        let (mut objects, mut emails) = (Vec::new(), Vec::new());
        for some in portions(&saved, |one| one.item.size) {
            let new = some.iter().filter(|one| !self.written.contains(&one.item.body));
            let new: Vec<_> = new.map(SavedItem::address).collect();
            let found = self.repository.bodies(&new).await?;
            let mut here = HashSet::new();
            let messages = found.into_iter().filter(|(address, _)| here.insert(address.hash));
            let messages = messages.map(|(_, bytes)| Message(bytes)).collect();
            let mut items = Vec::new();
            for one in some {
                if here.contains(&one.item.body) || self.written.contains(&one.item.body) {
                    self.contents.messages += 1;
                    self.contents.bytes += u64::from(one.item.size);
                    items.push(one.item.clone());
                    objects.extend(one.object.clone());
                    emails.extend(one.email.clone());
                } else {
                    self.repository.note_damage(one.pack);
                }
            }
            if self.written.len() < REMEMBERED {
                self.written.extend(here);
            }
            self.put(Record::Items { folder, items, messages }).await?;
        }
        if !emails.is_empty() {
            self.put(Record::Emails { folder, emails }).await?;
        }
        if !objects.is_empty() {
            self.put(Record::Objects { folder, objects }).await?;
        }
        Ok(())
    }
}

/// Splits items into batches whose bodies fit in memory together. An oversized item forms its own
/// batch.
pub(crate) fn portions<T>(all: &[T], size: impl Fn(&T) -> u32) -> Vec<&[T]> {
    let (mut portions, mut from, mut bytes) = (Vec::new(), 0, 0);
    for (at, one) in all.iter().enumerate() {
        let size = u64::from(size(one));
        if at > from && bytes + size > PORTION_BYTES {
            portions.push(&all[from..at]);
            (from, bytes) = (at, 0);
        }
        bytes += size;
    }
    portions.extend((from < all.len()).then(|| &all[from..]));
    portions
}
