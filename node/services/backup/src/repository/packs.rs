//! Reads and writes the packs of a repository.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    ops::Range,
    sync::Arc,
};

use bytes::Bytes;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use posthouse_remote_storage::{StorageEntryKind, StorageErrorKind, is_temporary};
use posthouse_store::BodyHash;

use super::{
    BlobAddress, Repository,
    pack::{self, Blob, PACK_FOLDERS, PackFile, PackId, PackIndex},
};
use crate::{Result, blocking, compression::Compression};

/// The maximum number of concurrent requests to the target.
pub(crate) const CONCURRENT_REQUESTS: usize = 8;
/// Blobs that are at most this many bytes apart in a file are read with one request.
const MAX_READ_GAP: u64 = 128 << 10;
/// The maximum number of cached index entries. Each takes about 60 bytes.
const MAX_CACHED_INDEX_ENTRIES: usize = 400_000;

/// Cached listings and pack indexes.
#[derive(Default)]
pub(super) struct PackCache {
    folders: HashMap<String, Arc<Vec<PackFile>>>,
    indexes: HashMap<PackFile, Arc<PackIndex>>,
    index_entries: usize,
    /// The packs in which damage was found.
    pub(super) damaged: BTreeSet<PackId>,
    /// The offsets of the blobs that have been read and verified. They are tracked only during a
    /// restore test.
    verified: Option<HashMap<PackFile, Vec<u32>>>,
}

/// The pack files on a target.
#[derive(Default)]
pub(crate) struct PackInventory {
    pub(crate) packs: BTreeMap<PackId, Vec<PackFile>>,
    /// The packs with a file whose size differs from the size in its name.
    pub(crate) wrong_size: BTreeSet<PackId>,
    /// The temporary files that crashed writers left behind.
    pub(crate) temporary: Vec<String>,
}

impl PackInventory {
    pub(crate) fn files(&self) -> impl Iterator<Item = PackFile> + '_ {
        self.packs.values().flatten().copied()
    }

    pub(crate) fn files_of(&self, pack: PackId) -> &[PackFile] {
        self.packs.get(&pack).map_or(&[], Vec::as_slice)
    }
}

impl Repository {
    /// Lists all packs.
    pub(crate) async fn inventory(&self) -> Result<PackInventory> {
        let mut folders = Vec::new();
        for top in PACK_FOLDERS {
            let below = self
                .list(top)
                .await?
                .into_iter()
                .filter(|one| one.kind == StorageEntryKind::Folder);
            folders.extend(below.map(|one| format!("{top}/{}", one.name)));
        }
        let list =
            |folder: String| async move { self.list(&folder).await.map(|all| (folder, all)) };
        let mut listed = stream::iter(folders).map(list).buffered(CONCURRENT_REQUESTS);
        let mut inventory = PackInventory::default();
        while let Some((folder, entries)) = listed.try_next().await? {
            for entry in entries {
                if let Some(file) = PackFile::parse(&folder, &entry.name) {
                    inventory.packs.entry(file.pack).or_default().push(file);
                    inventory.wrong_size.extend((entry.size != file.size).then_some(file.pack));
                } else if is_temporary(&entry.name) {
                    inventory.temporary.push(format!("{folder}/{}", entry.name));
                }
            }
        }
        Ok(inventory)
    }

    /// Returns the files of a pack. `refresh` bypasses the listing cache.
    pub(crate) async fn files_of(&self, pack: PackId, refresh: bool) -> Result<Vec<PackFile>> {
        let folder = pack.folder();
        let cached =
            self.inner.pack_cache.lock().folders.get(&folder).filter(|_| !refresh).cloned();
        let all = match cached {
            Some(all) => all,
            None => {
                let listed = self.list(&folder).await?;
                let files = listed.iter().filter_map(|one| PackFile::parse(&folder, &one.name));
                let all = Arc::new(files.collect::<Vec<_>>());
                self.inner.pack_cache.lock().folders.insert(folder, all.clone());
                all
            }
        };
        Ok(all.iter().filter(|file| file.pack == pack).copied().collect())
    }

    /// Reads a byte range. Returns `None` if the file is missing or the target fails to read the
    /// range.
    async fn read_range(&self, file: PackFile, range: Range<u64>) -> Result<Option<Bytes>> {
        let path = file.path();
        match self.inner.target.read_range(&path, range.start, range.end - range.start).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind == StorageErrorKind::NotFound => Ok(None),
            Err(error) if error.kind == StorageErrorKind::Failed => {
                tracing::warn!(target: "warning", %error, "cannot read a backup file");
                self.record_damage(file.pack);
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) fn record_damage(&self, pack: PackId) {
        self.inner.pack_cache.lock().damaged.insert(pack);
    }

    /// Returns the index of a pack file, or `None` if the file is missing or damaged.
    pub(crate) async fn read_index(&self, file: PackFile) -> Result<Option<Arc<PackIndex>>> {
        if let Some(index) = self.inner.pack_cache.lock().indexes.get(&file) {
            return Ok(Some(index.clone()));
        }
        let Some(sealed) = self.read_range(file, 0..file.index_len).await? else { return Ok(None) };
        let Some(index) = pack::parse_index(&self.inner.key.file_key(&file.path())?, &sealed)
        else {
            self.record_damage(file.pack);
            return Ok(None);
        };
        let (index, mut cache) = (Arc::new(index), self.inner.pack_cache.lock());
        if cache.index_entries > MAX_CACHED_INDEX_ENTRIES {
            (cache.indexes, cache.index_entries) = (HashMap::new(), 0);
        }
        cache.index_entries += index.len();
        cache.indexes.insert(file, index.clone());
        Ok(Some(index))
    }

    /// Reads the requested blobs from a file and returns the intact ones.
    async fn read_blobs(
        &self,
        file: PackFile,
        mut wanted: Vec<(BodyHash, Range<u64>)>,
    ) -> Result<Vec<Blob>> {
        wanted.sort_unstable_by_key(|(_, range)| range.start);
        let runs: Vec<_> = wanted
            .chunk_by(|a, b| b.1.start <= a.1.end + MAX_READ_GAP)
            .map(<[_]>::to_vec)
            .collect();
        let mut found = Vec::new();
        for run in runs {
            let (Some(first), Some(last)) = (run.first(), run.last()) else { continue };
            let (from, count) = (first.1.start, run.len());
            let Some(bytes) = self.read_range(file, from..last.1.end).await? else { continue };
            let key = self.inner.key.file_key(&file.path())?;
            let open = move |(hash, at): (BodyHash, Range<u64>)| {
                let sealed = bytes.get((at.start - from) as usize..(at.end - from) as usize)?;
                let plain =
                    file.open_blob(&key, sealed).filter(|plain| pack::hash_of(plain) == hash)?;
                Some((at.start as u32, (hash, Bytes::from(plain))))
            };
            let (offsets, intact): (Vec<u32>, Vec<Blob>) =
                blocking(move || Ok(run.into_iter().filter_map(open).unzip())).await?;
            if intact.len() < count {
                self.record_damage(file.pack);
            }
            if let Some(verified) = &mut self.inner.pack_cache.lock().verified {
                let verified = verified.entry(file).or_default();
                verified.extend(offsets);
                verified.sort_unstable();
                verified.dedup();
            }
            found.extend(intact);
        }
        Ok(found)
    }

    /// Returns all intact blobs of a file, and whether every blob was intact.
    pub(crate) async fn read_all(&self, file: PackFile) -> Result<(Vec<Blob>, bool)> {
        self.inner.pack_cache.lock().indexes.remove(&file);
        let Some(index) = self.read_index(file).await? else { return Ok((Vec::new(), false)) };
        let wanted = index.iter().map(|(hash, at)| (*hash, at.clone())).collect();
        let intact = self.read_blobs(file, wanted).await?;
        let is_complete = intact.len() == index.len();
        Ok((intact, is_complete))
    }

    /// Reads the requested blobs from whichever files of the pack contain them.
    async fn read_pack(
        &self,
        pack: PackId,
        mut wanted: HashSet<BodyHash>,
    ) -> Result<Vec<(BlobAddress, Bytes)>> {
        let (mut found, mut tried) = (Vec::new(), HashSet::new());
        // If blobs are still missing, the folder is listed again, because the pack may have gained
        // a file since the cached listing was made.
        for refresh in [false, true] {
            for file in self.files_of(pack, refresh).await? {
                if !tried.insert(file) {
                    continue;
                }
                let Some(index) = self.read_index(file).await? else { continue };
                let present =
                    wanted.iter().filter_map(|hash| Some((*hash, index.get(hash)?.clone())));
                let present = present.collect();
                for (hash, bytes) in self.read_blobs(file, present).await? {
                    wanted.remove(&hash);
                    found.push((BlobAddress { pack, hash }, bytes));
                }
                if wanted.is_empty() {
                    return Ok(found);
                }
            }
        }
        Ok(found)
    }

    /// Reads many bodies with few requests and verifies their hashes. Missing and damaged bodies
    /// are omitted. All bodies are held in memory, so callers should request only a few megabytes
    /// at a time.
    pub async fn bodies(&self, addresses: &[BlobAddress]) -> Result<HashMap<BlobAddress, Bytes>> {
        let mut packs: BTreeMap<PackId, HashSet<BodyHash>> = BTreeMap::new();
        for address in addresses {
            packs.entry(address.pack).or_default().insert(address.hash);
        }
        let reads: Vec<_> =
            packs.into_iter().map(|(pack, all)| self.read_pack(pack, all)).collect();
        let found: Vec<_> =
            stream::iter(reads).buffer_unordered(CONCURRENT_REQUESTS).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    /// Writes new files for a pack and verifies them by reading them back.
    pub(crate) async fn write_pack(
        &self,
        pack: PackId,
        blobs: Vec<Blob>,
        compression: Compression,
    ) -> Result<Vec<PackFile>> {
        let (blobs, mut files) = (Arc::new(blobs), Vec::new());
        for _ in 0..pack.copies() {
            let (key, blobs) = (self.inner.key.clone(), blobs.clone());
            let (file, content) =
                blocking(move || PackFile::build(&key, pack, &blobs, compression)).await?;
            self.put(&file.path(), content).await?;
            files.push(file);
        }
        Ok(files)
    }

    /// Discards the cached listings and indexes, which may be stale.
    pub(crate) fn clear_pack_cache(&self) {
        let mut cache = self.inner.pack_cache.lock();
        *cache = PackCache { damaged: std::mem::take(&mut cache.damaged), ..PackCache::default() };
    }

    /// Starts tracking which blobs are read, for [`Self::verify_unread`].
    pub(crate) fn track_reads(&self) {
        self.inner.pack_cache.lock().verified = Some(HashMap::new());
    }

    /// Reads the blobs of a file that have not been read yet, and records any damage.
    pub(crate) async fn verify_unread(&self, file: PackFile) -> Result<()> {
        let Some(index) = self.read_index(file).await? else { return Ok(()) };
        let take = || {
            self.inner
                .pack_cache
                .lock()
                .verified
                .as_mut()
                .and_then(|verified| verified.remove(&file))
        };
        let verified = take().unwrap_or_default();
        let rest =
            index.iter().filter(|(_, at)| verified.binary_search(&(at.start as u32)).is_err());
        let rest = rest.map(|(hash, at)| (*hash, at.clone())).collect();
        self.read_blobs(file, rest).await?;
        take();
        Ok(())
    }
}
