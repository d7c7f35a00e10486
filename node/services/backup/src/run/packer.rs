//! Collects new blobs into packs, and uploads one pack while the next is being filled.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use posthouse_store::BodyHash;
use serde::Serialize;
use tokio_util::task::AbortOnDropHandle;

use super::dedup_index::DedupIndex;
use crate::{
    BackupError, BlobAddress, Repository, Result,
    compression::Compression,
    repository::{
        manifest::encode,
        pack::{Blob, PackFile, PackId, PackKind, hash_of},
    },
};

/// A pack that is being filled.
struct OpenPack {
    pack: PackId,
    blobs: Vec<Blob>,
    bytes: usize,
}

impl OpenPack {
    fn new(kind: PackKind) -> Self {
        Self { pack: PackId::random(kind), blobs: Vec::new(), bytes: 0 }
    }
}

/// The files of an uploaded pack and the hashes of its blobs.
type UploadedPack = (Vec<PackFile>, Vec<BodyHash>);

pub(super) struct Packer {
    repository: Repository,
    pub(super) index: DedupIndex,
    /// The uncompressed size in bytes at which a pack is closed.
    pack_size: usize,
    pub(super) compression: Compression,
    open: [OpenPack; 2],
    upload: Option<AbortOnDropHandle<Result<UploadedPack>>>,
    /// The blobs in packs that are open or being uploaded.
    pending: HashMap<BodyHash, PackId>,
    /// The number of bytes uploaded.
    pub(super) sent: u64,
}

impl Packer {
    pub(super) fn new(
        repository: Repository,
        index: DedupIndex,
        pack_size: usize,
        compression: Compression,
    ) -> Self {
        let open = [OpenPack::new(PackKind::Bodies), OpenPack::new(PackKind::Manifests)];
        Self {
            repository,
            index,
            pack_size,
            compression,
            open,
            upload: None,
            pending: HashMap::new(),
            sent: 0,
        }
    }

    /// Returns the packs that already contain the given hashes, which need not be uploaded.
    pub(super) async fn find(
        &mut self,
        mut hashes: HashSet<BodyHash>,
    ) -> Result<HashMap<BodyHash, PackId>> {
        let pending = hashes.iter().filter_map(|hash| Some((*hash, *self.pending.get(hash)?)));
        let mut found: HashMap<_, _> = pending.collect();
        hashes.retain(|hash| !found.contains_key(hash));
        if !hashes.is_empty() {
            found.extend(self.index.find(hashes).await?);
        }
        Ok(found)
    }

    pub(super) async fn add(
        &mut self,
        kind: PackKind,
        hash: BodyHash,
        bytes: Bytes,
    ) -> Result<PackId> {
        let open = &mut self.open[kind as usize];
        let pack = open.pack;
        open.bytes += bytes.len();
        open.blobs.push((hash, bytes));
        self.pending.insert(hash, pack);
        if open.bytes >= self.pack_size {
            self.close(kind).await?;
        }
        Ok(pack)
    }

    /// Stores a manifest unless an identical one exists.
    pub(super) async fn add_manifest<T: Serialize + Sync + ?Sized>(
        &mut self,
        manifest: &T,
    ) -> Result<BlobAddress> {
        let bytes = encode(manifest).await?;
        let hash = hash_of(&bytes);
        let pack = match self.find([hash].into()).await?.remove(&hash) {
            // Manifests must be stored redundantly. An identical blob in a body pack is therefore
            // not reused, because body packs have only one copy.
            Some(pack) if pack.copies() > 1 => pack,
            _ => self.add(PackKind::Manifests, hash, bytes).await?,
        };
        Ok(BlobAddress { pack, hash })
    }

    /// Starts uploading a file for a pack. If an existing pack had lost these blobs, this repairs
    /// every restore point that refers to it.
    pub(super) async fn start_upload(&mut self, pack: PackId, blobs: Vec<Blob>) -> Result<()> {
        self.finish_upload().await?;
        let hashes: Vec<_> = blobs.iter().map(|(hash, _)| *hash).collect();
        self.pending.extend(hashes.iter().map(|hash| (*hash, pack)));
        let (repository, index) = (self.repository.clone(), self.index.clone());
        let compression = self.compression;
        self.upload = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            let files = repository.write_pack(pack, blobs, compression).await?;
            for file in &files {
                index.add(*file, hashes.clone()).await?;
            }
            Ok((files, hashes))
        })));
        Ok(())
    }

    async fn close(&mut self, kind: PackKind) -> Result<()> {
        let OpenPack { pack, blobs, .. } =
            std::mem::replace(&mut self.open[kind as usize], OpenPack::new(kind));
        if blobs.is_empty() { Ok(()) } else { self.start_upload(pack, blobs).await }
    }

    pub(super) async fn finish_upload(&mut self) -> Result<()> {
        let Some(upload) = self.upload.take() else { return Ok(()) };
        let (files, hashes) = upload.await.map_err(BackupError::storage)??;
        self.sent += files.iter().map(|file| file.size).sum::<u64>();
        for hash in hashes {
            self.pending.remove(&hash);
        }
        Ok(())
    }

    /// Waits until all blobs have been uploaded and verified.
    pub(super) async fn flush(&mut self) -> Result<()> {
        self.close(PackKind::Bodies).await?;
        self.close(PackKind::Manifests).await?;
        self.finish_upload().await
    }
}
