//! Reading and writing the packs of a repository.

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

/// Requests to the target at the same time.
pub(crate) const AT_ONCE: usize = 8;
/// What lies no farther apart in a file is read by one request.
const NEAR: u64 = 128 << 10;
/// Lines of tables that are kept in memory, some 60 bytes each.
const LINES: usize = 400_000;

/// What need not be asked again.
#[derive(Default)]
pub(super) struct Memory {
    folders: HashMap<String, Arc<Vec<PackFile>>>,
    tables: HashMap<PackFile, Arc<Table>>,
    lines: usize,
    /// Packs in which something was not as it was written.
    pub(super) damaged: BTreeSet<PackId>,
    /// During a rehearsal: where things begin that were read and found whole.
    seen: Option<HashMap<PackFile, Vec<u32>>>,
}

/// The files of packs that a target has.
#[derive(Default)]
pub(crate) struct Inventory {
    pub(crate) packs: BTreeMap<PackId, Vec<PackFile>>,
    /// Packs with a file of another length than it was written with.
    pub(crate) misshapen: BTreeSet<PackId>,
    /// What a writer left that died.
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

    /// The files of a pack; `anew`: not from memory.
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

    /// `None`: the file is gone, or the disk under it does not give this.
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

    /// `None`: it is gone or damaged.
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

    /// Those of these things of a file that are whole.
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

    /// All of a file that is whole, and whether that is all of it.
    pub(crate) async fn read_all(&self, file: PackFile) -> Result<(Vec<Blob>, bool)> {
        self.inner.memory.lock().tables.remove(&file);
        let Some(table) = self.table(file).await? else { return Ok((Vec::new(), false)) };
        let wanted = table.iter().map(|(hash, at)| (*hash, at.clone())).collect();
        let whole = self.read_from(file, wanted).await?;
        let is_all = whole.len() == table.len();
        Ok((whole, is_all))
    }

    /// What was asked for, from whichever files of the pack have it.
    async fn read_pack(
        &self,
        pack: PackId,
        mut wanted: HashSet<BodyHash>,
    ) -> Result<Vec<(Address, Bytes)>> {
        let (mut found, mut tried) = (Vec::new(), HashSet::new());
        // a pack may have got another file since the folder was listed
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

    /// Many bodies with few requests, each compared with its hash. Those that are missing or damaged are left out. All are in memory at
    /// once: ask for some megabytes at a time.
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

    /// Writes new files of a pack, and reads them back.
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

    /// What was read of packs earlier may not be true any more.
    pub(crate) fn forget_packs(&self) {
        let mut memory = self.inner.memory.lock();
        *memory = Memory { damaged: std::mem::take(&mut memory.damaged), ..Memory::default() };
    }

    /// From now on it is remembered what was read, for [`Self::read_the_rest`].
    pub(crate) fn begin_to_count(&self) {
        self.inner.memory.lock().seen = Some(HashMap::new());
    }

    /// Reads what was not read of a file yet; damage is noted.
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
