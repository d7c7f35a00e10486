//! Reads a backup, either to restore it into a new cluster or to verify it.

use std::io;

use posthouse_cluster::GroupId;
use posthouse_store::{
    MailboxId, MailboxState, MoveChunk, MoveId, MoveStep, Store, StoreClient, SyncPosition,
};
use tokio::io::AsyncRead;

use super::{
    BackupHeader, BackupTotals, point_reader::PointReader, reader::BackupReader,
    record::BackupRecord,
};
use crate::{BackupError, Repository};

/// A mailbox is restored as if it were moved from another store. This id, which no real store has,
/// stands for that source store.
const NO_SOURCE_STORE: GroupId = GroupId(0);

/// Reads a backup sequentially. Call [`FullRestore::open`], [`FullRestore::read_directory`] and
/// [`FullRestore::restore_mailboxes`] in that order.
pub struct FullRestore<R> {
    reader: RecordSource<R>,
    header: BackupHeader,
    /// The first record after the directory.
    next: Option<BackupRecord>,
}

enum RecordSource<R> {
    File(Box<BackupReader<R>>),
    Point(PointReader),
}

impl<R: AsyncRead + Unpin + Send> RecordSource<R> {
    async fn next(&mut self) -> Result<Option<BackupRecord>, BackupError> {
        match self {
            Self::File(reader) => reader.next().await,
            Self::Point(point_reader) => point_reader.next().await,
        }
    }

    fn damage_error(&self) -> BackupError {
        match self {
            Self::File(reader) => reader.damage_error(),
            Self::Point(_) => BackupError::storage("the restore point is inconsistent"),
        }
    }
}

impl FullRestore<tokio::io::Empty> {
    /// Opens the given restore point, or the newest one for `None`. Missing or damaged data is
    /// skipped; see [`FullRestore::lost`].
    pub async fn from_point(repository: &Repository, id: Option<u64>) -> Result<Self, BackupError> {
        let newest = async || repository.points().await.map(|all| all.first().map(|one| one.id));
        let id = if id.is_some() { id } else { newest().await? };
        let point = repository.point(id.ok_or(BackupError::NotFound("restore point"))?).await?;
        Self::from_reader(PointReader::all(repository.clone(), point)).await
    }

    pub(crate) async fn from_reader(point_reader: PointReader) -> Result<Self, BackupError> {
        Self::read_header(RecordSource::Point(point_reader)).await
    }
}

/// A mailbox that is being imported into a store.
struct MailboxImport {
    mailbox: MailboxId,
    id: MoveId,
    state: MailboxState,
    step: u64,
}

impl<R: AsyncRead + Unpin + Send> FullRestore<R> {
    /// Opens a backup file and reads its header.
    pub async fn open(input: R, passphrase: &str) -> Result<Self, BackupError> {
        Self::read_header(RecordSource::File(Box::new(BackupReader::new(input, passphrase).await?)))
            .await
    }

    async fn read_header(mut reader: RecordSource<R>) -> Result<Self, BackupError> {
        match reader.next().await? {
            Some(BackupRecord::Header(header)) => Ok(Self { reader, header, next: None }),
            _ => Err(reader.damage_error()),
        }
    }

    /// Returns the data found missing from a restore point so far, as one line per folder.
    pub fn lost(&self) -> Vec<String> {
        match &self.reader {
            RecordSource::File(_) => Vec::new(),
            RecordSource::Point(point_reader) => point_reader.lost(),
        }
    }

    pub fn header(&self) -> &BackupHeader {
        &self.header
    }

    /// Passes the directory database to the callback in chunks. The resulting file is the input of
    /// [`posthouse_directory::init_cluster_from_backup`].
    pub async fn read_directory(
        &mut self,
        mut on_chunk: impl FnMut(&[u8]) -> io::Result<()> + Send,
    ) -> Result<(), BackupError> {
        loop {
            match self.reader.next().await? {
                Some(BackupRecord::Directory(bytes)) => on_chunk(&bytes)?,
                other => {
                    self.next = other;
                    return Ok(());
                }
            }
        }
    }

    /// Restores all mailboxes into `store`, or only verifies the backup if `store` is `None`.
    /// Folders get new UIDVALIDITY values because clients have seen UIDs that the backup does not
    /// contain. `on_progress` is called after each mailbox.
    pub async fn restore_mailboxes(
        &mut self,
        store: Option<&Store>,
        on_progress: &(dyn Fn(&BackupTotals) + Send + Sync),
    ) -> Result<BackupTotals, BackupError> {
        let mut found = BackupTotals::default();
        let (mut current, mut before): (Option<MailboxImport>, _) = (None, found);
        loop {
            let record = match self.next.take() {
                Some(record) => Some(record),
                None => self.reader.next().await?,
            };
            match (record, &mut current) {
                (Some(BackupRecord::Mailbox { id, state, folders }), None) => {
                    let mut one = MailboxImport::new(id, state);
                    one.begin(store).await?;
                    for some in folders.chunks(MoveStep::CHUNK_SIZE) {
                        one.import(store, MoveChunk::Folders(some.to_vec())).await?;
                    }
                    current = Some(one);
                }
                (Some(BackupRecord::Items { folder, items, messages }), Some(one)) => {
                    found.messages += items.len() as u64;
                    found.bytes += items.iter().map(|item| u64::from(item.size)).sum::<u64>();
                    let until = SyncPosition::default();
                    one.import(store, MoveChunk::Items { folder, items, until, messages }).await?;
                }
                (Some(BackupRecord::Properties { folder, properties }), Some(one)) => {
                    one.import(store, MoveChunk::Properties { folder, properties }).await?;
                }
                (Some(BackupRecord::Objects { folder, objects }), Some(one)) => {
                    one.import(store, MoveChunk::Objects { folder, objects }).await?;
                }
                (Some(BackupRecord::Emails { folder, emails }), Some(one)) => {
                    one.import(store, MoveChunk::Emails { folder, emails }).await?;
                }
                (Some(BackupRecord::AuditLog(rows)), Some(one)) => {
                    one.import(store, MoveChunk::AuditLog(rows)).await?;
                }
                (Some(BackupRecord::Documents(rows)), Some(one)) => {
                    one.import(store, MoveChunk::Documents(rows)).await?;
                }
                (Some(BackupRecord::MailboxEnd), Some(one)) => {
                    one.finish(store).await?;
                    found.end_mailbox(one.mailbox, before);
                    (current, before) = (None, found);
                    on_progress(&found);
                }
                (Some(BackupRecord::End(contents)), None) if contents == found => {
                    return match self.reader.next().await? {
                        None => Ok(found),
                        Some(_) => Err(self.reader.damage_error()),
                    };
                }
                _ => return Err(self.reader.damage_error()),
            }
        }
    }
}

async fn apply_step(store: Option<&Store>, step: MoveStep) -> Result<(), BackupError> {
    let Some(store) = store else { return Ok(()) };
    StoreClient::new(store).import(step).await.map_err(|error| {
        BackupError::Storage(format!("the store did not accept a mailbox: {error}"))
    })
}

impl MailboxImport {
    fn new(mailbox: MailboxId, state: MailboxState) -> Self {
        // The move id is derived from the mailbox id, because it only has to be unique per mailbox.
        let id = MoveId(!mailbox.0.as_u128());
        Self { mailbox, id, state, step: 0 }
    }

    async fn begin(&self, store: Option<&Store>) -> Result<(), BackupError> {
        apply_step(
            store,
            MoveStep::BeginImport { mailbox: self.mailbox, id: self.id, from: NO_SOURCE_STORE },
        )
        .await
    }

    async fn import(&mut self, store: Option<&Store>, part: MoveChunk) -> Result<(), BackupError> {
        self.step += 1;
        let import = MoveStep::Import { id: self.id, step: self.step, chunks: vec![part] };
        apply_step(store, import).await
    }

    /// Completes the import and activates the mailbox.
    async fn finish(&mut self, store: Option<&Store>) -> Result<(), BackupError> {
        self.import(store, MoveChunk::Mailbox(self.state)).await?;
        apply_step(store, MoveStep::Salvage { mailbox: self.mailbox, lost: NO_SOURCE_STORE }).await
    }
}
