//! Keeps the bodies of the items that clients replace, such as events and drafts.
//!
//! A replaced item loses its body at once. A backup file is written as slowly as it is downloaded,
//! and cannot begin a mailbox again, so these bodies are read together with the snapshot.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    io::SeekFrom,
};

use posthouse_store::{BodyHash, FolderUse, Message};
use tokio::{
    fs::File,
    io::{AsyncReadExt, AsyncSeekExt, AsyncWriteExt},
};

use super::point_reader::batches;
use crate::{
    BackupError,
    mailbox_reader::{MAX_SNAPSHOTS, MailboxReader, MailboxSnapshot},
};

pub(super) struct EarlyBodies {
    file: File,
    /// The offset and the length of each body in the file.
    places: HashMap<BodyHash, (u64, usize)>,
}

async fn intact_bodies(
    source: &MailboxReader<'_>,
    hashes: &HashSet<BodyHash>,
) -> Result<BTreeMap<BodyHash, Message>, BackupError> {
    let (bodies, damaged) = source.bodies(hashes).await?;
    damaged.map_or(Ok(bodies), Err)
}

impl EarlyBodies {
    pub(super) fn new(file: File) -> Self {
        Self { file, places: HashMap::new() }
    }

    /// Returns a snapshot whose replaceable bodies are all kept, in place of the last mailbox's.
    pub(super) async fn snapshot(
        &mut self,
        source: &MailboxReader<'_>,
    ) -> Result<Option<MailboxSnapshot>, BackupError> {
        self.places.clear();
        self.file.rewind().await?;
        for _ in 0..MAX_SNAPSHOTS {
            let Some(snapshot) = source.snapshot(&HashMap::new()).await? else { return Ok(None) };
            if self.keep(source, &snapshot).await? {
                return Ok(Some(snapshot));
            }
        }
        Err(BackupError::unavailable("the items of a mailbox kept changing while they were read"))
    }

    /// Returns `false` if a body has been deleted since the snapshot.
    async fn keep(
        &mut self,
        source: &MailboxReader<'_>,
        snapshot: &MailboxSnapshot,
    ) -> Result<bool, BackupError> {
        let is_replaceable = |purpose: FolderUse| {
            !purpose.is_hidden() && (!purpose.is_mail() || purpose == FolderUse::Drafts)
        };
        let folders = snapshot.folders.iter().filter(|one| is_replaceable(one.0.folder.purpose));
        let items = folders.flat_map(|one| &one.1).flat_map(|changes| changes.items.values());
        let missing: Vec<_> = items.filter(|item| !self.places.contains_key(&item.body)).collect();
        let mut is_complete = true;
        for batch in batches(&missing, |item| item.size) {
            let hashes: HashSet<_> = batch.iter().map(|item| item.body).collect();
            let bodies = intact_bodies(source, &hashes).await?;
            is_complete &= bodies.len() == hashes.len();
            let (offset, mut joined) = (self.file.stream_position().await?, Vec::new());
            for (hash, Message(body)) in bodies {
                self.places.insert(hash, (offset + joined.len() as u64, body.len()));
                joined.extend_from_slice(&body);
            }
            self.file.write_all(&joined).await?;
            self.file.flush().await?;
        }
        Ok(is_complete)
    }

    /// Returns the kept bodies, and those of the others that still exist.
    pub(super) async fn read(
        &mut self,
        source: &MailboxReader<'_>,
        hashes: &HashSet<BodyHash>,
    ) -> Result<BTreeMap<BodyHash, Message>, BackupError> {
        let others = hashes.iter().filter(|hash| !self.places.contains_key(hash)).copied();
        let mut bodies = intact_bodies(source, &others.collect()).await?;
        for hash in hashes {
            let Some(&(offset, length)) = self.places.get(hash) else { continue };
            let mut body = vec![0; length];
            self.file.seek(SeekFrom::Start(offset)).await?;
            self.file.read_exact(&mut body).await?;
            bodies.insert(*hash, Message(body.into()));
        }
        Ok(bodies)
    }
}
