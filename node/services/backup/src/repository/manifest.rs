//! The contents of a restore point. The order of fields and variants is part of the file format.

use std::io::{Read, Write};

use bytes::Bytes;
use flate2::{read::DeflateDecoder, write::DeflateEncoder};
use posthouse_cluster::Timestamp;
use posthouse_store::{
    BodyHash, FolderState, MailboxId, MailboxState, MovedEmail, MovedItem, ObjectRow, Property, Uid,
};
use serde::{Deserialize, Deserializer, Serialize, de::DeserializeOwned};
use utoipa::ToSchema;

use super::pack::PackId;
use crate::{BackupError, Result, blocking, compression::Compression, file::BackupHeader};

/// The first byte of every manifest.
const FORMAT_VERSION: u8 = 1;
/// The first byte of a restore point that may refer to compressed packs. The layout is unchanged,
/// but older releases report a newer format instead of missing packs.
const COMPRESSED_PACKS_VERSION: u8 = 2;
/// The maximum uncompressed size of a manifest or restore point, in bytes.
pub(crate) const MAX_MANIFEST_SIZE: u64 = 1 << 30;

/// The location of a body or manifest in a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct BlobAddress {
    pub(crate) pack: PackId,
    pub(crate) hash: BodyHash,
}

/// Summary of a restore point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RestorePoint)]
pub struct RestorePointInfo {
    /// The id of the restore point. Later restore points have higher ids.
    pub id: u64,
    /// When the backup started, in milliseconds since the Unix epoch.
    #[schema(value_type = u64)]
    pub at: Timestamp,
    /// The number of mailboxes.
    pub mailboxes: u64,
    /// The number of messages, events and contacts.
    pub messages: u64,
    /// Their total size in bytes.
    pub bytes: u64,
    /// Whether all data could be read. If not, some mailboxes are carried over from the previous
    /// restore point or lack a message.
    pub complete: bool,
}

/// A backup of the whole domain at one time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RestorePoint {
    pub info: RestorePointInfo,
    pub mailboxes: Vec<SavedMailbox>,
    /// The id of the cluster that wrote the restore point.
    pub(crate) cluster: u128,
    pub(crate) header: BackupHeader,
    /// The chunks of the directory database.
    pub(crate) directory: Vec<BlobAddress>,
    /// The earlier restore points that retention kept (id, time, complete). The list is used to
    /// detect one that disappears before it expires.
    pub(crate) earlier: Vec<(u64, Timestamp, bool)>,
}

impl RestorePoint {
    pub fn mailbox(&self, id: MailboxId) -> Option<&SavedMailbox> {
        self.mailboxes.iter().find(|one| one.id == id)
    }

    /// Returns all packs that the restore point depends on, in ascending order.
    pub(crate) fn packs(&self) -> Vec<PackId> {
        let of_mailboxes = self.mailboxes.iter().flat_map(|one| one.packs.iter().copied());
        sorted_unique(of_mailboxes.chain(self.directory.iter().map(|part| part.pack)))
    }
}

/// The kind of owner of a mailbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OwnerKind {
    User,
    /// A room or equipment.
    Room,
    /// A removed user whose mailbox was retained.
    Retained,
    /// An archive volume, which is restored only with the whole domain and cannot be browsed.
    Archive,
    /// The ledger of a migration, which is handled like an archive volume.
    MigrationLedger,
}

/// The owner of a mailbox at the time of the backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MailboxOwner {
    pub kind: OwnerKind,
    /// The email address, which may be empty.
    pub address: String,
    /// The display name.
    pub name: String,
    /// The domain name, which may be empty.
    pub domain: String,
}

impl MailboxOwner {
    /// Returns the address, or else the name, for use in reports.
    pub(crate) fn label(&self) -> &str {
        if self.address.is_empty() { &self.name } else { &self.address }
    }
}

/// A mailbox in a restore point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedMailbox {
    /// The mailbox id, which equals the account id.
    pub id: MailboxId,
    pub owner: MailboxOwner,
    /// The number of messages, events and contacts.
    pub messages: u64,
    /// The total size of the items in bytes.
    pub bytes: u64,
    pub(crate) state: MailboxState,
    /// The address of the [`MailboxManifest`].
    pub(crate) manifest: BlobAddress,
    /// A hash of the mailbox and folder state reported by the store, with which the next backup
    /// recognises an unchanged mailbox. It is `None` if any item was skipped.
    pub(crate) fingerprint: Option<[u8; 32]>,
    /// All packs that the mailbox depends on, in ascending order.
    pub(crate) packs: Vec<PackId>,
}

/// The folders, audit log and documents of a mailbox.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct MailboxManifest {
    pub(crate) folders: Vec<SavedFolder>,
    /// The mailbox audit log, oldest chunk first.
    #[serde(rename = "trail")]
    pub(crate) audit_log: Vec<AuditLogChunk>,
    /// Lists of [`posthouse_store::DocumentRow`], oldest first.
    #[serde(deserialize_with = "empty_if_absent")]
    pub(crate) documents: Vec<BlobAddress>,
}

/// Reads a last field, before which the manifests of older releases end. A manifest is
/// authenticated, so this cannot hide a truncation.
fn empty_if_absent<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<BlobAddress>, D::Error> {
    Ok(Vec::deserialize(input).unwrap_or_default())
}

/// A run of rows from a mailbox audit log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct AuditLogChunk {
    pub(crate) manifest: BlobAddress,
    /// The number and time of the last row.
    pub(crate) last: (u64, Timestamp),
}

/// A folder, calendar or address book in a restore point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedFolder {
    /// The name, special use and counters. Tombstones of deleted folders are included; see
    /// [`posthouse_store::Folder::is_present`].
    pub state: FolderState,
    /// The properties of a calendar or address book.
    pub properties: Vec<Property>,
    /// The items, in ascending UID order.
    pub segments: Vec<FolderSegment>,
}

/// The items of a folder within one span of [`FolderSegment::UIDS_PER_SPAN`] consecutive UIDs.
/// Restore points share a segment as long as none of its items changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FolderSegment {
    /// The number of the span; see [`FolderSegment::span_of`].
    pub span: u32,
    /// The number of items.
    pub count: u32,
    /// The total size of the items.
    pub bytes: u64,
    pub(crate) manifest: BlobAddress,
    /// All packs that the segment depends on, in ascending order.
    pub(crate) packs: Vec<PackId>,
}

impl FolderSegment {
    pub const UIDS_PER_SPAN: u32 = 256;

    /// Returns the span that contains a UID.
    pub fn span_of(uid: Uid) -> u32 {
        uid / Self::UIDS_PER_SPAN
    }
}

/// A message, event or contact in a restore point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedItem {
    /// The UID, flags, dates, size and hash.
    pub item: MovedItem,
    /// The sender of a message as `Name <address>`, decoded and truncated.
    pub from: String,
    /// The subject of a message, title of an event or name of a contact, decoded and truncated.
    pub subject: String,
    /// The name and metadata of an item that is not mail.
    pub object: Option<ObjectRow>,
    pub(crate) email: Option<MovedEmail>,
    pub(crate) pack: PackId,
}

impl SavedItem {
    /// Returns the address of the item's body.
    pub fn address(&self) -> BlobAddress {
        BlobAddress { pack: self.pack, hash: self.item.body }
    }
}

pub(crate) fn sorted_unique(packs: impl Iterator<Item = PackId>) -> Vec<PackId> {
    let mut packs: Vec<_> = packs.collect();
    packs.sort_unstable();
    packs.dedup();
    packs
}

/// Serialises and compresses a manifest. Equal manifests produce equal bytes.
pub(crate) async fn encode<T: Serialize + Sync + ?Sized>(manifest: &T) -> Result<Bytes> {
    encode_as(FORMAT_VERSION, manifest).await
}

/// Encodes the restore point of a run that wrote its packs in the given form.
pub(super) async fn encode_point(point: &RestorePoint, packs: Compression) -> Result<Bytes> {
    match packs {
        Compression::None => encode(point).await,
        Compression::Zstd => encode_as(COMPRESSED_PACKS_VERSION, point).await,
    }
}

async fn encode_as<T: Serialize + Sync + ?Sized>(version: u8, manifest: &T) -> Result<Bytes> {
    let plain = postcard::to_vec(manifest).map_err(BackupError::storage)?;
    blocking(move || {
        let mut compressed = DeflateEncoder::new(vec![version], flate2::Compression::fast());
        compressed.write_all(&plain)?;
        Ok(compressed.finish()?.into())
    })
    .await
}

/// Decodes a manifest. The bytes must have been authenticated.
pub(crate) async fn decode<T: DeserializeOwned + Send + 'static>(bytes: Bytes) -> Result<T> {
    blocking(move || {
        let Some((&(FORMAT_VERSION | COMPRESSED_PACKS_VERSION), compressed)) = bytes.split_first()
        else {
            return Err(BackupError::NewerFormat);
        };
        let mut plain = Vec::new();
        DeflateDecoder::new(compressed).take(MAX_MANIFEST_SIZE).read_to_end(&mut plain)?;
        postcard::from_bytes(&plain).map_err(|_| BackupError::NewerFormat)
    })
    .await
}
