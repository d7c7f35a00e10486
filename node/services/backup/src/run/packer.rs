//! Collects new blobs into packs, and uploads one pack while the next is being filled.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use posthouse_store::BodyHash;
use serde::Serialize;
use tokio_util::task::AbortOnDropHandle;

use super::known::Known;
use crate::{
    Address, BackupError, Repository, Result,
    repository::{
        pack::{Blob, PackFile, PackId, Sort, hash_of},
        point::encode,
    },
};

/// A pack that is being filled.
struct Open {
    pack: PackId,
    blobs: Vec<Blob>,
    bytes: usize,
}

impl Open {
    fn new(sort: Sort) -> Self {
        Self { pack: PackId::random(sort), blobs: Vec::new(), bytes: 0 }
    }
}

/// The files of an uploaded pack and the hashes of its blobs.
type Arrived = (Vec<PackFile>, Vec<BodyHash>);

pub(super) struct Packer {
    repository: Repository,
    pub(super) known: Known,
    /// The size in bytes at which a pack is closed.
    full: usize,
    open: [Open; 2],
    sending: Option<AbortOnDropHandle<Result<Arrived>>>,
    /// The blobs in packs that are open or being uploaded.
    coming: HashMap<BodyHash, PackId>,
    /// The number of bytes uploaded.
    pub(super) sent: u64,
}

impl Packer {
    pub(super) fn new(repository: Repository, known: Known, full: usize) -> Self {
        let open = [Open::new(Sort::Bodies), Open::new(Sort::Lists)];
        Self { repository, known, full, open, sending: None, coming: HashMap::new(), sent: 0 }
    }

    /// Returns the packs that already contain the given hashes, which need not be uploaded.
    pub(super) async fn find(
        &mut self,
        mut hashes: HashSet<BodyHash>,
    ) -> Result<HashMap<BodyHash, PackId>> {
        let coming = hashes.iter().filter_map(|hash| Some((*hash, *self.coming.get(hash)?)));
        let mut found: HashMap<_, _> = coming.collect();
        hashes.retain(|hash| !found.contains_key(hash));
        if !hashes.is_empty() {
            found.extend(self.known.find(hashes).await?);
        }
        Ok(found)
    }

    pub(super) async fn add(&mut self, sort: Sort, hash: BodyHash, bytes: Bytes) -> Result<PackId> {
        let open = &mut self.open[sort as usize];
        let pack = open.pack;
        open.bytes += bytes.len();
        open.blobs.push((hash, bytes));
        self.coming.insert(hash, pack);
        if open.bytes >= self.full {
            self.close(sort).await?;
        }
        Ok(pack)
    }

    /// Stores a manifest unless an identical one exists.
    pub(super) async fn list<T: Serialize + Sync + ?Sized>(&mut self, list: &T) -> Result<Address> {
        let bytes = encode(list)?;
        let hash = hash_of(&bytes);
        let pack = match self.find([hash].into()).await?.remove(&hash) {
            // A match in a body pack is not used, because body packs have only one copy.
            Some(pack) if pack.copies() > 1 => pack,
            _ => self.add(Sort::Lists, hash, bytes).await?,
        };
        Ok(Address { pack, hash })
    }

    /// Starts uploading a file for a pack. If an existing pack had lost these blobs, this repairs
    /// every restore point that refers to it.
    pub(super) async fn send(&mut self, pack: PackId, blobs: Vec<Blob>) -> Result<()> {
        self.wait().await?;
        let hashes: Vec<_> = blobs.iter().map(|(hash, _)| *hash).collect();
        self.coming.extend(hashes.iter().map(|hash| (*hash, pack)));
        let (repository, known) = (self.repository.clone(), self.known.clone());
        self.sending = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let files = repository.write_pack(pack, blobs).await?;
            for file in &files {
                known.add(*file, hashes.clone()).await?;
            }
            Ok((files, hashes))
        })));
        Ok(())
    }

    async fn close(&mut self, sort: Sort) -> Result<()> {
        let Open { pack, blobs, .. } =
            std::mem::replace(&mut self.open[sort as usize], Open::new(sort));
        if blobs.is_empty() { Ok(()) } else { self.send(pack, blobs).await }
    }

    pub(super) async fn wait(&mut self) -> Result<()> {
        let Some(sending) = self.sending.take() else { return Ok(()) };
        let (files, hashes) = sending.await.map_err(BackupError::storage)??;
        self.sent += files.iter().map(|file| file.size).sum::<u64>();
        for hash in hashes {
            self.coming.remove(&hash);
        }
        Ok(())
    }

    /// Waits until all blobs have been uploaded and verified.
    pub(super) async fn flush(&mut self) -> Result<()> {
        self.close(Sort::Bodies).await?;
        self.close(Sort::Lists).await?;
        self.wait().await
    }
}
