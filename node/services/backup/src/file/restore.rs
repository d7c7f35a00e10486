//! Reads a backup, either to restore it into a new cluster or to verify it.

use std::io;

use posthouse_cluster::GroupId;
use posthouse_store::{
    MailboxId, MailboxState, MoveId, MoveStep, Portion, Position, Request, Response, Store,
};
use tokio::io::AsyncRead;

use super::{Contents, Start, of_point::Unfolding, reader::Reader, record::Record};
use crate::{BackupError, Repository};

/// The nominal source store of restored mailboxes. No real store has this id.
const NOWHERE: GroupId = GroupId(0);

/// Reads a backup sequentially. Call [`FullRestore::open`], [`FullRestore::read_directory`] and
/// [`FullRestore::restore_mailboxes`] in that order.
pub struct Restore<R> {
    reader: Records<R>,
    start: Start,
    /// The first record after the directory.
    next: Option<Record>,
}

enum Records<R> {
    File(Box<Reader<R>>),
    Point(Unfolding),
}

impl<R: AsyncRead + Unpin + Send> Records<R> {
    async fn next(&mut self) -> Result<Option<Record>, BackupError> {
        match self {
            Self::File(reader) => reader.next().await,
            Self::Point(unfolding) => unfolding.next().await,
        }
    }

    fn damaged(&self) -> BackupError {
        match self {
            Self::File(reader) => reader.damaged(),
            Self::Point(_) => BackupError::storage("the restore point makes no sense"),
        }
    }
}

impl Restore<tokio::io::Empty> {
    /// Opens the given restore point, or the newest one for `None`. Missing or damaged data is
    /// skipped; see [`FullRestore::lost`].
    pub async fn of_point(repository: &Repository, id: Option<u64>) -> Result<Self, BackupError> {
        let newest = async || repository.points().await.map(|all| all.first().map(|one| one.id));
        let id = if id.is_some() { id } else { newest().await? };
        let point = repository.point(id.ok_or(BackupError::NoSuch("restore point"))?).await?;
        Self::of(Unfolding::whole(repository.clone(), point)).await
    }

    pub(crate) async fn of(unfolding: Unfolding) -> Result<Self, BackupError> {
        Self::begin(Records::Point(unfolding)).await
    }
}

/// A mailbox that is being imported into a store.
struct Arriving {
    mailbox: MailboxId,
    id: MoveId,
    state: MailboxState,
    step: u64,
}

impl<R: AsyncRead + Unpin + Send> Restore<R> {
    /// Opens a backup file and reads its header.
    pub async fn open(input: R, passphrase: &str) -> Result<Self, BackupError> {
        Self::begin(Records::File(Box::new(Reader::new(input, passphrase).await?))).await
    }

    async fn begin(mut reader: Records<R>) -> Result<Self, BackupError> {
        match reader.next().await? {
            Some(Record::Start(start)) => Ok(Self { reader, start, next: None }),
            _ => Err(reader.damaged()),
        }
    }

    /// Returns the data found missing from a restore point so far, as one line per folder.
    pub fn lost(&self) -> Vec<String> {
        match &self.reader {
            Records::File(_) => Vec::new(),
            Records::Point(unfolding) => unfolding.lost(),
        }
    }

    pub fn start(&self) -> &Start {
        &self.start
    }

    /// Passes the directory database to the callback in chunks. The resulting file is the input of
    /// [`posthouse_directory::init_cluster_from_backup`].
    pub async fn directory(
        &mut self,
        mut part: impl FnMut(&[u8]) -> io::Result<()> + Send,
    ) -> Result<(), BackupError> {
        loop {
            match self.reader.next().await? {
                Some(Record::Directory(bytes)) => part(&bytes)?,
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
    pub async fn mailboxes(
        &mut self,
        store: Option<&Store>,
        tell: &(dyn Fn(&Contents) + Send + Sync),
    ) -> Result<Contents, BackupError> {
        let mut found = Contents::default();
        let mut arriving: Option<Arriving> = None;
        loop {
            let record = match self.next.take() {
                Some(record) => Some(record),
                None => self.reader.next().await?,
            };
            match (record, &mut arriving) {
                (Some(Record::Mailbox { id, state, folders }), None) => {
                    let mut one = Arriving::new(id, state);
                    one.begin(store).await?;
                    for some in folders.chunks(MoveStep::PORTION) {
                        one.take(store, Portion::Folders(some.to_vec())).await?;
                    }
                    arriving = Some(one);
                }
                (Some(Record::Items { folder, items, messages }), Some(one)) => {
                    found.messages += items.len() as u64;
                    found.bytes += items.iter().map(|item| u64::from(item.size)).sum::<u64>();
                    let until = Position::default();
                    one.take(store, Portion::Items { folder, items, until, messages }).await?;
                }
                (Some(Record::Properties { folder, properties }), Some(one)) => {
                    one.take(store, Portion::Properties { folder, properties }).await?;
                }
                (Some(Record::Objects { folder, objects }), Some(one)) => {
                    one.take(store, Portion::Objects { folder, objects }).await?;
                }
                (Some(Record::Emails { folder, emails }), Some(one)) => {
                    one.take(store, Portion::Emails { folder, emails }).await?;
                }
                (Some(Record::Trail(rows)), Some(one)) => {
                    one.take(store, Portion::Trail(rows)).await?;
                }
                (Some(Record::MailboxEnd), Some(one)) => {
                    one.end(store).await?;
                    arriving = None;
                    found.mailboxes += 1;
                    tell(&found);
                }
                (Some(Record::End(contents)), None) if contents == found => {
                    return match self.reader.next().await? {
                        None => Ok(found),
                        Some(_) => Err(self.reader.damaged()),
                    };
                }
                _ => return Err(self.reader.damaged()),
            }
        }
    }
}

async fn step(store: Option<&Store>, step: MoveStep) -> Result<(), BackupError> {
    let Some(store) = store else { return Ok(()) };
    match store.request(Request::Moving(step)).await {
        Ok(Response::Done) => Ok(()),
        Ok(other) => Err(BackupError::Storage(format!("a mailbox was not taken: {other:?}"))),
        Err(error) => Err(BackupError::Storage(error.to_string())),
    }
}

impl Arriving {
    fn new(mailbox: MailboxId, state: MailboxState) -> Self {
        // The id only has to be unique per mailbox.
        let id = MoveId(!mailbox.0.as_u128());
        Self { mailbox, id, state, step: 0 }
    }

    async fn begin(&self, store: Option<&Store>) -> Result<(), BackupError> {
        step(store, MoveStep::Arrive { mailbox: self.mailbox, id: self.id, from: NOWHERE }).await
    }

    async fn take(&mut self, store: Option<&Store>, part: Portion) -> Result<(), BackupError> {
        self.step += 1;
        let import = MoveStep::Import { id: self.id, step: self.step, parts: vec![part] };
        step(store, import).await
    }

    /// Completes the import and activates the mailbox.
    async fn end(&mut self, store: Option<&Store>) -> Result<(), BackupError> {
        self.take(store, Portion::Mailbox(self.state)).await?;
        step(store, MoveStep::Inherit { mailbox: self.mailbox, lost: NOWHERE }).await
    }
}
