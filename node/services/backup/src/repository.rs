//! A repository holds the restore points of one plan as write-once, encrypted and authenticated
//! files.
//!
//! ```text
//! keys/     the key, wrapped with the passphrase; two copies
//! points/   one per run, written last: its mailboxes and directory chunks; two copies
//! lists/    packs of mailbox manifests, segment manifests and directory chunks; two copies
//! bodies/   packs of messages, events and contacts
//! turns/    fencing tokens
//! damaged/  markers for packs that the next run must repair
//! ```

mod door;
pub(crate) mod keys;
pub(crate) mod pack;
pub(crate) mod packs;
pub(crate) mod point;
mod points;

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_remote_storage::{Entry, Fault, Place};
use serde::de::DeserializeOwned;

pub use self::point::{
    Address, Holder, Piece, Point, PointInfo, SavedFolder, SavedItem, SavedMailbox, Whose,
};
pub(crate) use self::{door::Turn, points::Head};
use self::{keys::Key, pack::PackId};
use crate::{BackupError, Result};

/// The folder of markers for packs that need repair.
const DAMAGED: &str = "damaged";

/// The restore points on one backup target. The value is cheap to clone and should be reused,
/// because it caches listings and pack indexes.
///
/// Missing or damaged data is reported as [`BackupError::MissingOrDamaged`], and an unavailable
/// target as [`BackupError::Target`].
#[derive(Clone)]
pub struct Repository {
    inner: Arc<Inner>,
}

struct Inner {
    place: Arc<dyn Place>,
    key: Key,
    memory: Mutex<packs::Memory>,
    points: Mutex<points::Memory>,
}

impl Repository {
    pub(crate) fn new(place: Arc<dyn Place>, key: Key) -> Self {
        let (memory, points) = Default::default();
        Self { inner: Arc::new(Inner { place, key, memory, points }) }
    }

    /// Returns a handle to the same repository with empty caches.
    pub(crate) fn afresh(&self) -> Self {
        Self::new(self.inner.place.clone(), self.inner.key.clone())
    }

    pub(crate) fn key(&self) -> &Key {
        &self.inner.key
    }

    /// Returns the folders, calendars and address books of a mailbox.
    pub async fn folders(&self, mailbox: &SavedMailbox) -> Result<Vec<SavedFolder>> {
        Ok(self.read_list::<point::MailboxList>(mailbox.list).await?.folders)
    }

    /// Returns the items of a folder segment in ascending UID order.
    pub async fn items(&self, piece: &Piece) -> Result<Vec<SavedItem>> {
        self.read_list(piece.list).await
    }

    /// Reads the body of an item and verifies its hash. [`Self::bodies`] is faster for many bodies.
    pub async fn body(&self, address: Address) -> Result<Bytes> {
        let found = self.bodies(&[address]).await?.remove(&address);
        found.ok_or_else(|| BackupError::Lost(address.pack.shown()))
    }

    pub(crate) async fn read_list<T: DeserializeOwned>(&self, address: Address) -> Result<T> {
        point::decode(&self.body(address).await?)
    }

    /// Writes markers for the damage found while reading, so that the next run repairs it.
    pub async fn report_damage(&self) -> Result<()> {
        for pack in self.damage() {
            self.mark(pack).await?;
            self.inner.memory.lock().damaged.remove(&pack);
        }
        Ok(())
    }

    /// Returns the packs in which reads have found damage.
    pub(crate) fn damage(&self) -> BTreeSet<PackId> {
        self.inner.memory.lock().damaged.clone()
    }

    pub(crate) async fn mark(&self, pack: PackId) -> Result<()> {
        Ok(self.inner.place.put(&format!("{DAMAGED}/{}", pack.name()), Bytes::new()).await?)
    }

    pub(crate) async fn unmark(&self, pack: PackId) -> Result<()> {
        self.inner.memory.lock().damaged.remove(&pack);
        self.remove(&format!("{DAMAGED}/{}", pack.name())).await
    }

    pub(crate) async fn marked(&self) -> Result<BTreeSet<PackId>> {
        Ok(self.list(DAMAGED).await?.iter().filter_map(|one| PackId::parse(&one.name)).collect())
    }

    async fn list(&self, folder: &str) -> Result<Vec<Entry>> {
        list(&*self.inner.place, folder).await
    }

    /// Writes a file and verifies it by reading it back.
    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        let place = &self.inner.place;
        place.put(path, content.clone()).await?;
        if place.read_range(path, 0, content.len() as u64 + 1).await? != content {
            place.remove(path).await?;
            return Err(Fault::Failed.of(format!("{path} is not what was just written")).into());
        }
        Ok(())
    }

    /// Returns whether a whole file can be read, regardless of its content.
    pub(crate) async fn gives(&self, path: &str, size: u64) -> bool {
        self.inner.place.read_range(path, 0, size).await.is_ok()
    }

    pub(crate) async fn remove(&self, path: &str) -> Result<()> {
        Ok(self.inner.place.remove(path).await?)
    }
}

/// Parses arbitrary bytes as each kind of untrusted input on a target (file names, a wrapped key
/// and a pack index) and asserts that none is accepted as authentic.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    let (key, text) = (Key::random(), String::from_utf8_lossy(data));
    let (folder, name) = text.rsplit_once('/').unwrap_or_default();
    assert!(pack::PackFile::parse(folder, name).is_none_or(|file| file.path() == text));
    let _ = Turn::parse(name);
    let summed = [data, blake3::hash(data).as_bytes()].concat();
    assert!(
        !keys::Wrapped::read(&summed).is_ok_and(|read| read.is_some_and(|one| key.is_in(&one)))
    );
    assert!(key.of_file(name).is_ok_and(|key| pack::table(&key, data).is_none()));
}

/// Lists a folder, treating a missing folder as empty.
async fn list(place: &dyn Place, folder: &str) -> Result<Vec<Entry>> {
    match place.list(folder).await {
        Err(error) if error.fault == Fault::NotFound => Ok(Vec::new()),
        listed => Ok(listed?),
    }
}
