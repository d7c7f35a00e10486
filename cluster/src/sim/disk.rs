//! An in-memory disk that tracks which data has been synced.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha12Rng;

use crate::env::{Disk, File, OpenMode};

/// The unit of atomic writes.
const SECTOR_SIZE: usize = 512;

/// The kind of a simulated crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashKind {
    /// The process exits, and the kernel keeps all written data.
    Process,
    /// The power fails. Of the unsynced data, only some sectors of some writes survive.
    Power,
}

/// The sync operation that a faulty disk only pretends to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FakeSync {
    /// `sync_data` reports success and does nothing.
    Data,
    /// `sync_dir` reports success and does nothing.
    Directories,
}

/// A change to a file that has not been synced.
#[derive(Clone)]
enum UnsyncedChange {
    Write(u64, Vec<u8>),
    Length(u64),
}

#[derive(Clone)]
enum DirChange {
    Link(PathBuf, usize),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
}

#[derive(Clone, Default)]
struct Inode {
    live: Vec<u8>,
    synced: Vec<u8>,
    changes: Vec<UnsyncedChange>,
}

#[derive(Clone)]
struct DiskState {
    random: ChaCha12Rng,
    inodes: Vec<Inode>,
    names: BTreeMap<PathBuf, usize>,
    synced_names: BTreeMap<PathBuf, usize>,
    dir_changes: Vec<DirChange>,
    dirs: BTreeSet<PathBuf>,
    locked: BTreeSet<PathBuf>,
    operations: u64,
    syncs: u64,
    crash_at: Option<u64>,
    faults: BTreeMap<u64, ErrorKind>,
    off: bool,
    fake_sync: Option<FakeSync>,
    capacity: u64,
}

/// An in-memory disk. Cheap to clone; all clones share the same disk.
#[derive(Clone)]
pub struct SimDisk(Arc<Mutex<DiskState>>);

struct SimFile {
    disk: SimDisk,
    inode: usize,
}

fn power_off_error() -> io::Error {
    io::Error::other("the simulated power is off")
}

impl SimDisk {
    /// Creates an empty disk. The seed determines what survives a crash.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(DiskState {
            random: ChaCha12Rng::seed_from_u64(seed),
            inodes: Vec::new(),
            names: BTreeMap::new(),
            synced_names: BTreeMap::new(),
            dir_changes: Vec::new(),
            dirs: BTreeSet::new(),
            locked: BTreeSet::new(),
            operations: 0,
            syncs: 0,
            crash_at: None,
            faults: BTreeMap::new(),
            off: false,
            fake_sync: None,
            capacity: u64::MAX,
        })))
    }

    /// Returns the number of mutating operations so far: writes, resizes, syncs, creations, renames
    /// and removals.
    pub fn operations(&self) -> u64 {
        self.0.lock().operations
    }

    /// Returns the number of `sync_data` calls so far.
    pub fn syncs(&self) -> u64 {
        self.0.lock().syncs
    }

    /// Schedules a power failure during operation number `operation`, counted from 1.
    pub fn crash_at(&self, operation: u64) {
        self.0.lock().crash_at = Some(operation);
    }

    /// Makes operation number `operation`, counted from 1, fail once with `kind`.
    pub fn fail_at(&self, operation: u64, kind: ErrorKind) {
        self.0.lock().faults.insert(operation, kind);
    }

    /// Cancels the faults scheduled by [`SimDisk::crash_at`] and [`SimDisk::fail_at`].
    pub fn disarm(&self) {
        let mut state = self.0.lock();
        state.crash_at = None;
        state.faults.clear();
    }

    /// Returns whether the power has failed.
    pub fn is_off(&self) -> bool {
        self.0.lock().off
    }

    /// Makes the disk skip a kind of sync from now on, which tests must detect.
    pub fn fake_sync(&self, kind: FakeSync) {
        self.0.lock().fake_sync = Some(kind);
    }

    /// Sets the maximum total size of all files.
    pub fn set_capacity(&self, bytes: u64) {
        self.0.lock().capacity = bytes;
    }

    /// Flips bits of one byte in both the live and the synced content, to simulate media
    /// corruption.
    pub fn flip_bits(&self, path: &Path, offset: u64, bits: u8) {
        let mut state = self.0.lock();
        let Some(&inode) = state.names.get(path) else { return };
        let Some(inode) = state.inodes.get_mut(inode) else { return };
        for content in [&mut inode.live, &mut inode.synced] {
            if let Some(byte) = content.get_mut(offset as usize) {
                *byte ^= bits;
            }
        }
    }

    /// Returns an independent copy, as a hypervisor takes it of a running machine.
    pub fn snapshot(&self) -> Self {
        let state = self.0.lock().clone();
        Self(Arc::new(Mutex::new(state))).crash(CrashKind::Power)
    }

    /// Returns the disk as it is after a crash, with the power restored. The original stays off.
    pub fn crash(&self, how: CrashKind) -> Self {
        let mut old = self.0.lock();
        old.off = true;
        let mut state = old.clone();
        // A later crash of the same disk must have a different outcome.
        old.random = ChaCha12Rng::from_rng(&mut state.random);
        drop(old);
        if how == CrashKind::Power {
            state.lose_unsynced();
        }
        for inode in &mut state.inodes {
            if how == CrashKind::Power {
                inode.live = inode.synced.clone();
                inode.changes.clear();
            }
        }
        state.locked.clear();
        state.faults.clear();
        (state.off, state.crash_at) = (false, None);
        Self(Arc::new(Mutex::new(state)))
    }
}

impl DiskState {
    /// Counts a mutating operation, and returns an error if it must not take place.
    fn begin_operation(&mut self) -> io::Result<()> {
        if self.off {
            return Err(power_off_error());
        }
        self.operations += 1;
        if self.crash_at.is_some_and(|at| self.operations >= at) {
            self.off = true;
        }
        match self.faults.remove(&self.operations) {
            Some(kind) => Err(kind.into()),
            None => Ok(()),
        }
    }

    /// Fails if the power is off, even if the operation has just taken effect.
    fn check_powered(&self) -> io::Result<()> {
        if self.off { Err(power_off_error()) } else { Ok(()) }
    }

    fn used(&self) -> u64 {
        self.names.values().filter_map(|inode| self.inodes.get(*inode)).map(Inode::len).sum()
    }

    fn check_capacity(&self, by: u64) -> io::Result<()> {
        if by > self.capacity.saturating_sub(self.used()) {
            return Err(ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn record_dir_change(&mut self, dir_change: DirChange) {
        apply_dir_change(&mut self.names, &dir_change);
        self.dir_changes.push(dir_change);
    }

    /// Keeps a random subset of the unsynced changes and discards the rest.
    fn lose_unsynced(&mut self) {
        let kept = self.random.random_range(0..=self.dir_changes.len());
        for dir_change in self.dir_changes.iter().take(kept) {
            apply_dir_change(&mut self.synced_names, dir_change);
        }
        self.dir_changes.clear();
        self.names = self.synced_names.clone();
        for inode in &mut self.inodes {
            for change in std::mem::take(&mut inode.changes) {
                match change {
                    UnsyncedChange::Length(len) if self.random.random_bool(0.5) => {
                        inode.synced.resize(len as usize, 0);
                    }
                    UnsyncedChange::Length(_) => {}
                    UnsyncedChange::Write(offset, data) => {
                        write_torn(&mut inode.synced, offset as usize, &data, &mut self.random)
                    }
                }
            }
        }
    }
}

fn apply_dir_change(names: &mut BTreeMap<PathBuf, usize>, naming: &DirChange) {
    match naming {
        DirChange::Link(path, inode) => drop(names.insert(path.clone(), *inode)),
        DirChange::Remove(path) => drop(names.remove(path)),
        DirChange::Rename(from, to) => {
            if let Some(inode) = names.remove(from) {
                names.insert(to.clone(), inode);
            }
        }
    }
}

/// Writes all, none or some sectors of `data`.
fn write_torn(content: &mut Vec<u8>, offset: usize, data: &[u8], random: &mut ChaCha12Rng) {
    let style = random.random_range(0..4);
    let cut = random.random_range(0..=data.len());
    let mut at = 0;
    while at < data.len() {
        let end = (at + SECTOR_SIZE - (offset + at) % SECTOR_SIZE).min(data.len());
        let keep = match style {
            0 => false,
            1 => true,
            2 => at < cut,
            _ => random.random_bool(0.5),
        };
        // A prefix may end inside a sector, because some devices tear writes there.
        let end_kept = if style == 2 { end.min(cut) } else { end };
        if keep && let Some(part) = data.get(at..end_kept) {
            put(content, offset + at, part);
        }
        at = end;
    }
}

fn put(content: &mut Vec<u8>, offset: usize, data: &[u8]) {
    let end = offset + data.len();
    if content.len() < end {
        content.append(&mut vec![0; end - content.len()]);
    }
    if let Some(place) = content.get_mut(offset..end) {
        place.copy_from_slice(data);
    }
}

impl Inode {
    fn len(&self) -> u64 {
        self.live.len() as u64
    }
}

impl SimFile {
    fn change<T>(
        &self,
        change: impl FnOnce(&mut DiskState, usize) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut state = self.disk.0.lock();
        state.begin_operation()?;
        let done = change(&mut state, self.inode)?;
        state.check_powered()?;
        Ok(done)
    }
}

fn not_found() -> io::Error {
    ErrorKind::NotFound.into()
}

impl File for SimFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let state = self.disk.0.lock();
        state.check_powered()?;
        let inode = state.inodes.get(self.inode).ok_or_else(not_found)?;
        let content = inode.live.get(offset as usize..).unwrap_or_default();
        let len = content.len().min(buffer.len());
        if let (Some(to), Some(from)) = (buffer.get_mut(..len), content.get(..len)) {
            to.copy_from_slice(from);
        }
        Ok(len)
    }

    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<()> {
        self.change(|state, inode| {
            let len = state.inodes.get(inode).ok_or_else(not_found)?.len();
            state.check_capacity((offset + data.len() as u64).saturating_sub(len))?;
            let inode = state.inodes.get_mut(inode).ok_or_else(not_found)?;
            put(&mut inode.live, offset as usize, data);
            inode.changes.push(UnsyncedChange::Write(offset, data.to_vec()));
            Ok(())
        })
    }

    fn len(&self) -> io::Result<u64> {
        let state = self.disk.0.lock();
        state.check_powered()?;
        state.inodes.get(self.inode).map(Inode::len).ok_or_else(not_found)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.change(|state, inode| {
            let now = state.inodes.get(inode).ok_or_else(not_found)?.len();
            state.check_capacity(len.saturating_sub(now))?;
            let inode = state.inodes.get_mut(inode).ok_or_else(not_found)?;
            inode.live.resize(len as usize, 0);
            inode.changes.push(UnsyncedChange::Length(len));
            Ok(())
        })
    }

    fn sync_data(&self) -> io::Result<()> {
        let mut state = self.disk.0.lock();
        let state = &mut *state;
        state.syncs += 1;
        let started = state.begin_operation();
        let Some(inode) = state.inodes.get_mut(self.inode) else { return Err(not_found()) };
        if let Err(error) = started {
            if !state.off {
                // As on Linux, dirty pages are marked clean after a failed sync, so a second sync
                // reports success.
                inode.changes.clear();
            }
            return Err(error);
        }
        if state.fake_sync != Some(FakeSync::Data) && !(state.off && state.random.random_bool(0.5))
        {
            inode.synced.clone_from(&inode.live);
            inode.changes.clear();
        }
        state.check_powered()
    }
}

impl Disk for SimDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut state = self.0.lock();
        let inode = match (state.names.get(path).copied(), mode) {
            (Some(_), OpenMode::CreateNew) => return Err(ErrorKind::AlreadyExists.into()),
            (None, OpenMode::Read | OpenMode::Write) => return Err(not_found()),
            (Some(inode), _) => inode,
            (None, OpenMode::Create | OpenMode::CreateNew) => {
                state.begin_operation()?;
                let inode = state.inodes.len();
                state.inodes.push(Inode::default());
                state.record_dir_change(DirChange::Link(path.to_owned(), inode));
                inode
            }
        };
        state.check_powered()?;
        Ok(Arc::new(SimFile { disk: self.clone(), inode }))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let mut state = self.0.lock();
        state.check_powered()?;
        state.dirs.extend(path.ancestors().map(Path::to_owned));
        Ok(())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        let state = self.0.lock();
        state.check_powered()?;
        if !state.dirs.contains(dir) {
            return Err(not_found());
        }
        Ok(state.names.keys().filter(|path| path.parent() == Some(dir)).cloned().collect())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut state = self.0.lock();
        state.begin_operation()?;
        if !state.names.contains_key(from) {
            return Err(not_found());
        }
        state.record_dir_change(DirChange::Rename(from.to_owned(), to.to_owned()));
        state.check_powered()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut state = self.0.lock();
        state.begin_operation()?;
        if !state.names.contains_key(path) {
            return Err(not_found());
        }
        state.record_dir_change(DirChange::Remove(path.to_owned()));
        state.check_powered()
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        let mut state = self.0.lock();
        state.begin_operation()?;
        let lost = state.fake_sync == Some(FakeSync::Directories)
            || (state.off && state.random.random_bool(0.5));
        if !lost {
            let (mut kept, mut names) = (Vec::new(), state.synced_names.clone());
            for naming in std::mem::take(&mut state.dir_changes) {
                let path = match &naming {
                    DirChange::Link(path, _)
                    | DirChange::Remove(path)
                    | DirChange::Rename(_, path) => path,
                };
                match path.parent() == Some(dir) {
                    true => apply_dir_change(&mut names, &naming),
                    false => kept.push(naming),
                }
            }
            (state.dir_changes, state.synced_names) = (kept, names);
        }
        state.check_powered()
    }

    fn free_space(&self, _path: &Path) -> io::Result<u64> {
        let state = self.0.lock();
        state.check_powered()?;
        Ok(state.capacity.saturating_sub(state.used()))
    }

    fn lock(&self, dir: &Path) -> io::Result<Box<dyn Send + Sync>> {
        let mut state = self.0.lock();
        state.check_powered()?;
        if !state.locked.insert(dir.to_owned()) {
            return Err(ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(DirLock { disk: self.clone(), dir: dir.to_owned() }))
    }
}

struct DirLock {
    disk: SimDisk,
    dir: PathBuf,
}

impl Drop for DirLock {
    fn drop(&mut self) {
        self.disk.0.lock().locked.remove(&self.dir);
    }
}
