//! Reads and writes the packs of a repository.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    ops::Range,
    sync::Arc,
};

use bytes::Bytes;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use posthouse_remote_storage::{Fault, Kind, is_temporary};
use posthouse_store::BodyHash;

use super::{
    Address, Repository,
    pack::{self, Blob, FOLDERS, PackFile, PackId, Table},
};
use crate::{Result, blocking};

/// The maximum number of concurrent requests to the target.
pub(crate) const AT_ONCE: usize = 8;
/// Blobs that are at most this many bytes apart in a file are read with one request.
const NEAR: u64 = 128 << 10;
/// The maximum number of cached index entries. Each takes about 60 bytes.
const LINES: usize = 400_000;

/// Cached listings and pack indexes.
#[derive(Default)]
pub(super) struct Memory {
    folders: HashMap<String, Arc<Vec<PackFile>>>,
    tables: HashMap<PackFile, Arc<Table>>,
    lines: usize,
    /// The packs in which damage was found.
    pub(super) damaged: BTreeSet<PackId>,
    /// The offsets of the blobs that have been read and verified. They are tracked only during a
    /// restore test.
    seen: Option<HashMap<PackFile, Vec<u32>>>,
}

/// The pack files on a target.
#[derive(Default)]
pub(crate) struct Inventory {
    pub(crate) packs: BTreeMap<PackId, Vec<PackFile>>,
    /// The packs with a file whose size differs from the size in its name.
    pub(crate) misshapen: BTreeSet<PackId>,
    /// The temporary files that crashed writers left behind.
    pub(crate) unfinished: Vec<String>,
}

impl Inventory {
    pub(crate) fn files(&self) -> impl Iterator<Item = PackFile> + '_ {
        self.packs.values().flatten().copied()
    }

    pub(crate) fn of(&self, pack: PackId) -> &[PackFile] {
        self.packs.get(&pack).map_or(&[], Vec::as_slice)
    }
}

impl Repository {
    /// Lists all packs.
    pub(crate) async fn inventory(&self) -> Result<Inventory> {
        let mut folders = Vec::new();
        for top in FOLDERS {
            let below = self.list(top).await?.into_iter().filter(|one| one.kind == Kind::Folder);
            folders.extend(below.map(|one| format!("{top}/{}", one.name)));
        }
        let list =
            |folder: String| async move { self.list(&folder).await.map(|all| (folder, all)) };
        let mut listed = stream::iter(folders).map(list).buffered(AT_ONCE);
        let mut inventory = Inventory::default();
        while let Some((folder, entries)) = listed.try_next().await? {
            for entry in entries {
                if let Some(file) = PackFile::parse(&folder, &entry.name) {
                    inventory.packs.entry(file.pack).or_default().push(file);
                    inventory.misshapen.extend((entry.size != file.size).then_some(file.pack));
                } else if is_temporary(&entry.name) {
                    inventory.unfinished.push(format!("{folder}/{}", entry.name));
                }
            }
        }
        Ok(inventory)
    }

    /// Returns the files of a pack. `refresh` bypasses the listing cache.
    pub(crate) async fn files_of(&self, pack: PackId, anew: bool) -> Result<Vec<PackFile>> {
        let folder = pack.folder();
        let known = self.inner.memory.lock().folders.get(&folder).filter(|_| !anew).cloned();
        let all = match known {
            Some(all) => all,
            None => {
                let listed = self.list(&folder).await?;
                let files = listed.iter().filter_map(|one| PackFile::parse(&folder, &one.name));
                let all = Arc::new(files.collect::<Vec<_>>());
                self.inner.memory.lock().folders.insert(folder, all.clone());
                all
            }
        };
        Ok(all.iter().filter(|file| file.pack == pack).copied().collect())
    }

    /// Reads a byte range. Returns `None` if the file is missing or the target fails to read the
    /// range.
    async fn range(&self, file: PackFile, range: Range<u64>) -> Result<Option<Bytes>> {
        let path = file.path();
        match self.inner.place.read_range(&path, range.start, range.end - range.start).await {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.fault == Fault::NotFound => Ok(None),
            Err(error) if error.fault == Fault::Failed => {
                tracing::warn!(target: "warning", %error, "a file of a backup cannot be read");
                self.note_damage(file.pack);
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }

    pub(crate) fn note_damage(&self, pack: PackId) {
        self.inner.memory.lock().damaged.insert(pack);
    }

    /// Returns the index of a pack file, or `None` if the file is missing or damaged.
    pub(crate) async fn table(&self, file: PackFile) -> Result<Option<Arc<Table>>> {
        if let Some(table) = self.inner.memory.lock().tables.get(&file) {
            return Ok(Some(table.clone()));
        }
        let Some(sealed) = self.range(file, 0..file.table).await? else { return Ok(None) };
        let Some(table) = pack::table(&self.inner.key.of_file(&file.path())?, &sealed) else {
            self.note_damage(file.pack);
            return Ok(None);
        };
        let (table, mut memory) = (Arc::new(table), self.inner.memory.lock());
        if memory.lines > LINES {
            (memory.tables, memory.lines) = (HashMap::new(), 0);
        }
        memory.lines += table.len();
        memory.tables.insert(file, table.clone());
        Ok(Some(table))
    }

    /// Reads the requested blobs from a file and returns the intact ones.
    async fn read_from(
        &self,
        file: PackFile,
        mut wanted: Vec<(BodyHash, Range<u64>)>,
    ) -> Result<Vec<Blob>> {
        wanted.sort_unstable_by_key(|(_, range)| range.start);
        let runs: Vec<_> =
            wanted.chunk_by(|a, b| b.1.start <= a.1.end + NEAR).map(<[_]>::to_vec).collect();
        let mut found = Vec::new();
        for run in runs {
            let (Some(first), Some(last)) = (run.first(), run.last()) else { continue };
            let (from, count) = (first.1.start, run.len());
            let Some(bytes) = self.range(file, from..last.1.end).await? else { continue };
            let key = self.inner.key.of_file(&file.path())?;
            let open = move |(hash, at): (BodyHash, Range<u64>)| {
                let sealed = bytes.get((at.start - from) as usize..(at.end - from) as usize)?;
                let plain = key.open(sealed).filter(|plain| pack::hash_of(plain) == hash)?;
                Some((at.start as u32, (hash, Bytes::from(plain))))
            };
            let (places, whole): (Vec<u32>, Vec<Blob>) =
                blocking(move || Ok(run.into_iter().filter_map(open).unzip())).await?;
            if whole.len() < count {
                self.note_damage(file.pack);
            }
            if let Some(seen) = &mut self.inner.memory.lock().seen {
                let seen = seen.entry(file).or_default();
                seen.extend(places);
                seen.sort_unstable();
                seen.dedup();
            }
            found.extend(whole);
        }
        Ok(found)
    }

    /// Returns all intact blobs of a file, and whether every blob was intact.
    pub(crate) async fn read_all(&self, file: PackFile) -> Result<(Vec<Blob>, bool)> {
        self.inner.memory.lock().tables.remove(&file);
        let Some(table) = self.table(file).await? else { return Ok((Vec::new(), false)) };
        let wanted = table.iter().map(|(hash, at)| (*hash, at.clone())).collect();
        let whole = self.read_from(file, wanted).await?;
        let is_all = whole.len() == table.len();
        Ok((whole, is_all))
    }

    /// Reads the requested blobs from whichever files of the pack contain them.
    async fn read_pack(
        &self,
        pack: PackId,
        mut wanted: HashSet<BodyHash>,
    ) -> Result<Vec<(Address, Bytes)>> {
        let (mut found, mut tried) = (Vec::new(), HashSet::new());
        // The pack may have gained a file since its folder was listed.
        for anew in [false, true] {
            for file in self.files_of(pack, anew).await? {
                if !tried.insert(file) {
                    continue;
                }
                let Some(table) = self.table(file).await? else { continue };
                let there =
                    wanted.iter().filter_map(|hash| Some((*hash, table.get(hash)?.clone())));
                let there = there.collect();
                for (hash, bytes) in self.read_from(file, there).await? {
                    wanted.remove(&hash);
                    found.push((Address { pack, hash }, bytes));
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
    pub async fn bodies(&self, addresses: &[Address]) -> Result<HashMap<Address, Bytes>> {
        let mut packs: BTreeMap<PackId, HashSet<BodyHash>> = BTreeMap::new();
        for address in addresses {
            packs.entry(address.pack).or_default().insert(address.hash);
        }
        let reads: Vec<_> =
            packs.into_iter().map(|(pack, all)| self.read_pack(pack, all)).collect();
        let found: Vec<_> = stream::iter(reads).buffer_unordered(AT_ONCE).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }

    /// Writes new files for a pack and verifies them by reading them back.
    pub(crate) async fn write_pack(&self, pack: PackId, blobs: Vec<Blob>) -> Result<Vec<PackFile>> {
        let (blobs, mut files) = (Arc::new(blobs), Vec::new());
        for _ in 0..pack.copies() {
            let (key, blobs) = (self.inner.key.clone(), blobs.clone());
            let (file, content) = blocking(move || PackFile::make(&key, pack, &blobs)).await?;
            self.put(&file.path(), content).await?;
            files.push(file);
        }
        Ok(files)
    }

    /// Discards the cached listings and indexes, which may be stale.
    pub(crate) fn forget_packs(&self) {
        let mut memory = self.inner.memory.lock();
        *memory = Memory { damaged: std::mem::take(&mut memory.damaged), ..Memory::default() };
    }

    /// Starts tracking which blobs are read, for [`Self::verify_unread`].
    pub(crate) fn begin_to_count(&self) {
        self.inner.memory.lock().seen = Some(HashMap::new());
    }

    /// Reads the blobs of a file that have not been read yet, and records any damage.
    pub(crate) async fn read_the_rest(&self, file: PackFile) -> Result<()> {
        let Some(table) = self.table(file).await? else { return Ok(()) };
        let take = || self.inner.memory.lock().seen.as_mut().and_then(|seen| seen.remove(&file));
        let seen = take().unwrap_or_default();
        let rest = table.iter().filter(|(_, at)| seen.binary_search(&(at.start as u32)).is_err());
        let rest = rest.map(|(hash, at)| (*hash, at.clone())).collect();
        self.read_from(file, rest).await?;
        take();
        Ok(())
    }
}
