//! A repository holds the restore points of one plan as write-once, encrypted and authenticated
//! files.
//!
//! ```text
//! keys/     the key, wrapped with the passphrase; two copies; and the format marker
//! points/   one per run, written last: its mailboxes and directory chunks; two copies
//! lists/    packs of mailbox manifests, segment manifests and directory chunks; two copies
//! bodies/   packs of messages, events and contacts
//! turns/    fencing tokens
//! damaged/  markers for packs that the next run must repair
//! ```

mod access;
pub(crate) mod keys;
pub(crate) mod manifest;
pub(crate) mod pack;
pub(crate) mod packs;
mod points;

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use posthouse_remote_storage::{RemoteStorage, StorageEntry, StorageErrorKind};
use serde::de::DeserializeOwned;

pub use self::manifest::{
    BlobAddress, FolderSegment, MailboxOwner, OwnerKind, RestorePoint, RestorePointInfo,
    SavedFolder, SavedItem, SavedMailbox,
};
pub(crate) use self::{access::FencingToken, points::PointSummary};
use self::{keys::RepositoryKey, pack::PackId};
use crate::{BackupError, Result};

/// The folder of markers for packs that need repair.
const DAMAGED_FOLDER: &str = "damaged";

/// The restore points on one backup target. The value is cheap to clone and should be reused,
/// because it caches listings and pack indexes.
///
/// Missing or damaged data is reported as [`BackupError::MissingOrDamaged`], and an unavailable
/// target as [`BackupError::Target`].
#[derive(Clone)]
pub struct Repository {
    inner: Arc<RepositoryInner>,
}

struct RepositoryInner {
    target: Arc<dyn RemoteStorage>,
    key: RepositoryKey,
    pack_cache: Mutex<packs::PackCache>,
    point_cache: Mutex<points::PointCache>,
}

impl Repository {
    pub(crate) fn new(target: Arc<dyn RemoteStorage>, key: RepositoryKey) -> Self {
        let (pack_cache, point_cache) = Default::default();
        Self { inner: Arc::new(RepositoryInner { target, key, pack_cache, point_cache }) }
    }

    /// Returns a handle to the same repository with empty caches.
    pub(crate) fn with_empty_cache(&self) -> Self {
        Self::new(self.inner.target.clone(), self.inner.key.clone())
    }

    pub(crate) fn key(&self) -> &RepositoryKey {
        &self.inner.key
    }

    /// Returns the folders, calendars and address books of a mailbox.
    pub async fn folders(&self, mailbox: &SavedMailbox) -> Result<Vec<SavedFolder>> {
        Ok(self.read_manifest::<manifest::MailboxManifest>(mailbox.manifest).await?.folders)
    }

    /// Returns the items of a folder segment in ascending UID order.
    pub async fn items(&self, segment: &FolderSegment) -> Result<Vec<SavedItem>> {
        self.read_manifest(segment.manifest).await
    }

    /// Reads the body of an item and verifies its hash. [`Self::bodies`] is faster for many bodies.
    pub async fn body(&self, address: BlobAddress) -> Result<Bytes> {
        let found = self.bodies(&[address]).await?.remove(&address);
        found.ok_or_else(|| BackupError::MissingOrDamaged(address.pack.display_path()))
    }

    pub(crate) async fn read_manifest<T: DeserializeOwned + Send + 'static>(
        &self,
        address: BlobAddress,
    ) -> Result<T> {
        manifest::decode(self.body(address).await?).await
    }

    /// Writes markers for the damage found while reading, so that the next run repairs it.
    pub async fn report_damage(&self) -> Result<()> {
        for pack in self.damaged_packs() {
            self.mark_damaged(pack).await?;
            self.inner.pack_cache.lock().damaged.remove(&pack);
        }
        Ok(())
    }

    /// Returns the packs in which reads have found damage.
    pub(crate) fn damaged_packs(&self) -> BTreeSet<PackId> {
        self.inner.pack_cache.lock().damaged.clone()
    }

    pub(crate) async fn mark_damaged(&self, pack: PackId) -> Result<()> {
        Ok(self
            .inner
            .target
            .put(&format!("{DAMAGED_FOLDER}/{}", pack.name()), Bytes::new())
            .await?)
    }

    pub(crate) async fn clear_damage_mark(&self, pack: PackId) -> Result<()> {
        self.inner.pack_cache.lock().damaged.remove(&pack);
        self.remove(&format!("{DAMAGED_FOLDER}/{}", pack.name())).await
    }

    pub(crate) async fn marked_packs(&self) -> Result<BTreeSet<PackId>> {
        Ok(self
            .list(DAMAGED_FOLDER)
            .await?
            .iter()
            .filter_map(|one| PackId::parse(&one.name))
            .collect())
    }

    async fn list(&self, folder: &str) -> Result<Vec<StorageEntry>> {
        list(&*self.inner.target, folder).await
    }

    /// Writes a file and verifies it by reading it back.
    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        let target = &self.inner.target;
        target.put(path, content.clone()).await?;
        if target.read_range(path, 0, content.len() as u64 + 1).await? != content {
            target.remove(path).await?;
            return Err(StorageErrorKind::Failed
                .error(format!("{path} does not match the data that was just written"))
                .into());
        }
        Ok(())
    }

    /// Returns whether a whole file can be read, regardless of its content.
    pub(crate) async fn is_readable(&self, path: &str, size: u64) -> bool {
        self.inner.target.read_range(path, 0, size).await.is_ok()
    }

    pub(crate) async fn remove(&self, path: &str) -> Result<()> {
        Ok(self.inner.target.remove(path).await?)
    }
}

/// Parses arbitrary bytes as each kind of untrusted input on a target (file names, a wrapped key
/// and a pack index) and asserts that none is accepted as authentic. It also decodes them as a
/// compressed block.
#[doc(hidden)]
pub fn fuzz(data: &[u8]) {
    let (key, text) = (RepositoryKey::random(), String::from_utf8_lossy(data));
    let (folder, name) = text.rsplit_once('/').unwrap_or_default();
    assert!(pack::PackFile::parse(folder, name).is_none_or(|file| file.path() == text));
    let _ = FencingToken::parse(name);
    crate::compression::fuzz(data);
    let summed = [data, blake3::hash(data).as_bytes()].concat();
    assert!(
        !keys::WrappedKey::parse(&summed)
            .is_ok_and(|read| read.is_some_and(|one| key.authenticates(&one)))
    );
    assert!(key.file_key(name).is_ok_and(|key| pack::parse_index(&key, data).is_none()));
}

/// Lists a folder, treating a missing folder as empty.
async fn list(target: &dyn RemoteStorage, folder: &str) -> Result<Vec<StorageEntry>> {
    match target.list(folder).await {
        Err(error) if error.kind == StorageErrorKind::NotFound => Ok(Vec::new()),
        listed => Ok(listed?),
    }
}
