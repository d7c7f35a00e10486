//! The replicated state of a device's synchronisation. It is written only when it changes, and
//! synchronising mail changes it only for messages that have `\Deleted`.
//!
//! The documents are in the user's mailbox, under the user, the device, a name and a suffix. The name is
//! the id of a collection, [`HIERARCHY`] or [`PING`].

use base64::{Engine, engine::general_purpose::STANDARD_NO_PAD};
use posthouse_directory::{Actor, Change, Document, DocumentSpace};
use posthouse_documents::{DocumentSet, MailboxDocuments};
use posthouse_items::mail_sync::hidden::HiddenMessages;
use posthouse_store::DocumentKeys;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    error::{Error, Result},
    options::Options,
    session::Session,
};

pub(crate) const HIERARCHY: &str = "hierarchy";
pub(crate) const PING: &str = "ping";
/// A device can return to any of this many snapshots, for example after lost responses.
const MAX_SNAPSHOTS: usize = 4;

/// What a device has said about a collection, and need not repeat.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CollectionState {
    pub(crate) options: Options,
    /// The code pages and tokens of the `Supported` list.
    pub(crate) supported: Option<Vec<(u8, u8)>>,
    /// The items that the device has put into the collection itself, until its sync key covers them.
    pub(crate) own_items: Vec<u64>,
    /// The drafts that the device has last written, oldest first.
    pub(crate) drafts: Vec<DraftVersion>,
    /// The messages that are withheld from the device because they have `\Deleted`.
    #[serde(skip_serializing_if = "HiddenMessages::is_empty")]
    pub(crate) hidden: HiddenMessages,
}

/// The id of a draft after a command. A device that has lost the response still uses its client id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DraftVersion {
    /// A hash of the server id or the client id by which the device has named the draft.
    pub(crate) name: u64,
    /// A hash of the command that wrote this version or, in a second entry, of its content.
    pub(crate) command: u64,
    pub(crate) uid: u32,
}

impl CollectionState {
    const MAX_OWN_ITEMS: usize = 10_000;

    pub(crate) fn add_own_item(&mut self, item: u64) {
        if self.own_items.len() < Self::MAX_OWN_ITEMS && !self.own_items.contains(&item) {
            self.own_items.push(item);
        }
    }
}

/// The collections of the last Ping request that listed any.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PingState {
    pub(crate) collections: Vec<String>,
}

/// What a device holds at one sync key. A snapshot is stored under its digest and never modified,
/// so a delayed request on another node cannot overwrite the one that the device is using.
#[derive(Serialize, Deserialize)]
pub struct Snapshot {
    /// Orders the snapshots of one name.
    serial: u64,
    /// The value, in postcard and base64.
    value: String,
}

macro_rules! sync_state_documents {
    ($($name:ty),*) => {$(
        impl Document for $name {
            const SPACE: DocumentSpace = DocumentSpace::DeviceSyncState;
            type Key = Vec<u8>;
        }
    )*};
}

sync_state_documents!(CollectionState, PingState, Snapshot);

/// Identifies the value of a snapshot. The default stands for the empty value, which is not stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Digest(pub(crate) [u8; 8]);

impl Digest {
    pub(crate) fn of<T: Serialize + Default + PartialEq>(value: &T) -> Self {
        if *value == T::default() {
            return Self::default();
        }
        let hash = blake3::hash(&postcard::to_vec(value).unwrap_or_default());
        Self(hash.as_bytes().first_chunk().copied().unwrap_or_default())
    }
}

/// The documents of one device that have the same name.
pub(crate) struct State<'a> {
    documents: MailboxDocuments<'a>,
    prefix: Vec<u8>,
}

impl<'a> State<'a> {
    pub(crate) fn new(session: &'a Session, name: &str) -> Self {
        let (account, device) = session.device_key();
        Self {
            documents: session.documents(account),
            prefix: [account.0.as_bytes(), device.0.as_bytes(), name.as_bytes(), b"\0"].concat(),
        }
    }

    fn key(&self, suffix: &[u8]) -> Vec<u8> {
        [&self.prefix, suffix].concat()
    }

    fn snapshot_key(&self, digest: Digest) -> Vec<u8> {
        [&self.key(b"s")[..], &digest.0].concat()
    }

    /// Reads the document. An unreadable one counts as missing.
    pub(crate) async fn get<T: Document<Key = Vec<u8>>>(&self) -> Result<Option<T>> {
        Ok(self.documents.get(self.key(b"")).await?)
    }

    async fn with_prefix(&self, suffix: &[u8]) -> Result<DocumentSet> {
        Ok(self.documents.select(Snapshot::SPACE, DocumentKeys::Prefix(self.key(suffix))).await?)
    }

    /// Returns the state of a collection, or `None` if the device has never synchronised it.
    pub(crate) async fn collection(&self) -> Result<Option<CollectionState>> {
        self.get().await
    }

    /// Stores the document, unless it is stored already.
    pub(crate) async fn put<T: Document<Key = Vec<u8>> + PartialEq>(
        &self,
        document: &T,
    ) -> Result<()> {
        if self.get().await?.as_ref() == Some(document) {
            return Ok(());
        }
        self.write(Change::put(self.key(b""), document)).await
    }

    /// Returns the value of a snapshot, or `None` if the snapshot is unknown.
    pub(crate) async fn load<T: DeserializeOwned + Default>(
        &self,
        digest: Digest,
    ) -> Result<Option<T>> {
        if digest == Digest::default() {
            return Ok(Some(T::default()));
        }
        let snapshot: Option<Snapshot> = self.documents.get(self.snapshot_key(digest)).await?;
        let bytes = snapshot.and_then(|snapshot| STANDARD_NO_PAD.decode(snapshot.value).ok());
        Ok(bytes.and_then(|bytes| postcard::from_bytes(&bytes).ok()))
    }

    /// Returns the keys and serial numbers of the snapshots, newest first.
    async fn snapshots(&self) -> Result<Vec<(Vec<u8>, u64)>> {
        let all = self.with_prefix(b"s").await?.get_all::<Snapshot>();
        let mut all: Vec<_> = all.into_iter().map(|(key, one)| (key, one.serial)).collect();
        all.sort_by_key(|(_, serial)| std::cmp::Reverse(*serial));
        Ok(all)
    }

    /// Returns whether the newest snapshot has this digest, or `None` if there is no snapshot.
    pub(crate) async fn is_newest(&self, digest: Digest) -> Result<Option<bool>> {
        Ok(self.snapshots().await?.first().map(|(key, _)| *key == self.snapshot_key(digest)))
    }

    /// Stores a value as the newest snapshot. `base`, to which a repeated request refers, is kept.
    pub(crate) async fn save<T: Serialize + Default + PartialEq>(
        &self,
        value: &T,
        base: Digest,
    ) -> Result<Digest> {
        let digest = Digest::of(value);
        if digest == Digest::default() {
            return Ok(digest);
        }
        let (key, base, mut others) =
            (self.snapshot_key(digest), self.snapshot_key(base), self.snapshots().await?);
        let serial = others.first().map_or(0, |(_, serial)| serial + 1);
        let value = STANDARD_NO_PAD.encode(postcard::to_vec(value).map_err(Error::conversion)?);
        others.retain(|(other, _)| *other != key && *other != base);
        let expired = others.into_iter().skip(MAX_SNAPSHOTS - 2);
        let expired = expired.map(|(key, _)| Change::remove::<Snapshot>(key));
        self.write(Change::All(
            expired.chain([Change::put(key, &Snapshot { serial, value })]).collect(),
        ))
        .await?;
        Ok(digest)
    }

    /// Removes all documents of this name.
    pub(crate) async fn remove(&self) -> Result<()> {
        let all = self.with_prefix(b"").await?;
        if all.is_empty() {
            return Ok(());
        }
        self.write(Change::All(
            all.iter().map(|(key, _)| Change::remove::<Snapshot>(key.clone())).collect(),
        ))
        .await
    }

    async fn write(&self, change: Change) -> Result<()> {
        Ok(self.documents.change(Actor::System("ActiveSync".into()), change).await?)
    }
}
