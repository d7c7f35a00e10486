//! A repository: the restore points of one plan, as files that are written once, encrypted and authenticated.
//!
//! ```text
//! keys/     the key, wrapped by the passphrase; twice
//! points/   one for each run, written last: its mailboxes, and the parts of the directory; twice
//! lists/    packs with the folders of mailboxes, the items of folders in pieces, and those parts; twice
//! bodies/   packs with messages, events and contacts
//! turns/    who may write
//! damaged/  packs that the next run has to mend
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

/// Folder of the names of packs that have to be mended.
const DAMAGED: &str = "damaged";

/// The restore points at one place. Cheap to clone; keep it, for it remembers where things lie.
///
/// What is missing or damaged is [`BackupError::Lost`]; a place that does not answer is [`BackupError::Place`].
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

    /// The same one, of which nothing has been read yet.
    pub(crate) fn afresh(&self) -> Self {
        Self::new(self.inner.place.clone(), self.inner.key.clone())
    }

    pub(crate) fn key(&self) -> &Key {
        &self.inner.key
    }

    /// The folders, calendars and address books of a mailbox.
    pub async fn folders(&self, mailbox: &SavedMailbox) -> Result<Vec<SavedFolder>> {
        Ok(self.read_list::<point::MailboxList>(mailbox.list).await?.folders)
    }

    /// Some items of a folder, in ascending order of uids.
    pub async fn items(&self, piece: &Piece) -> Result<Vec<SavedItem>> {
        self.read_list(piece.list).await
    }

    /// The bytes of an item, compared with its hash. For many, [`Self::bodies`] is quicker.
    pub async fn body(&self, address: Address) -> Result<Bytes> {
        let found = self.bodies(&[address]).await?.remove(&address);
        found.ok_or_else(|| BackupError::Lost(address.pack.shown()))
    }

    pub(crate) async fn read_list<T: DeserializeOwned>(&self, address: Address) -> Result<T> {
        point::decode(&self.body(address).await?)
    }

    /// Leaves word of damage that reading has met, so that the next run mends it.
    pub async fn report_damage(&self) -> Result<()> {
        for pack in self.damage() {
            self.mark(pack).await?;
            self.inner.memory.lock().damaged.remove(&pack);
        }
        Ok(())
    }

    /// Packs in which reading has met damage.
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

    /// Writes a file and reads it back.
    async fn put(&self, path: &str, content: Bytes) -> Result<()> {
        let place = &self.inner.place;
        place.put(path, content.clone()).await?;
        if place.read_range(path, 0, content.len() as u64 + 1).await? != content {
            place.remove(path).await?;
            return Err(Fault::Failed.of(format!("{path} is not what was just written")).into());
        }
        Ok(())
    }

    /// Whether a whole file can be fetched, whatever is in it.
    pub(crate) async fn gives(&self, path: &str, size: u64) -> bool {
        self.inner.place.read_range(path, 0, size).await.is_ok()
    }

    pub(crate) async fn remove(&self, path: &str) -> Result<()> {
        Ok(self.inner.place.remove(path).await?)
    }
}

/// Reads any bytes as what anybody can put at a place: names, a wrapped key, the table of a pack. None passes for ours.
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

/// A folder that is not there is empty.
async fn list(place: &dyn Place, folder: &str) -> Result<Vec<Entry>> {
    match place.list(folder).await {
        Err(error) if error.fault == Fault::NotFound => Ok(Vec::new()),
        listed => Ok(listed?),
    }
}
