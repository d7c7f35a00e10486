//! What a restore point has. The order of fields and variants is the format of the files.

use std::io::{Read, Write};

use bytes::Bytes;
use flate2::{Compression, read::DeflateDecoder, write::DeflateEncoder};
use posthouse_cluster::Timestamp;
use posthouse_store::{
    BodyHash, FolderState, MailboxId, MailboxState, MovedEmail, MovedItem, ObjectRow, Property, Uid,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use utoipa::ToSchema;

use super::pack::PackId;
use crate::{BackupError, Result, file::Start};

/// First byte of every list.
const FORMAT: u8 = 1;
/// Most bytes of a list or a point, unpacked.
pub(crate) const MAX_LIST: u64 = 1 << 30;

/// Where a body or a list lies in a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Address {
    pub(crate) pack: PackId,
    pub(crate) hash: BodyHash,
}

/// A restore point in short.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = RestorePoint)]
pub struct PointInfo {
    /// Its number; a later one has a higher one.
    pub id: u64,
    /// When it was begun, in milliseconds since 1970.
    #[schema(value_type = u64)]
    pub at: Timestamp,
    /// Mailboxes in it.
    pub mailboxes: u64,
    /// Messages, events and contacts in them.
    pub messages: u64,
    /// Bytes of those.
    pub bytes: u64,
    /// Whether everything could be read. If not, some mailboxes are as in the point before, or lack a message.
    pub complete: bool,
}

/// The whole domain at one time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Point {
    /// In short.
    pub info: PointInfo,
    /// Its mailboxes.
    pub mailboxes: Vec<SavedMailbox>,
    /// The cluster that it is of.
    pub(crate) cluster: u128,
    pub(crate) start: Start,
    /// The file of the directory, in parts.
    pub(crate) directory: Vec<Address>,
    /// The points before it that were to stay: one that goes before its time is missed.
    pub(crate) earlier: Vec<(u64, Timestamp, bool)>,
}

impl Point {
    /// One mailbox.
    pub fn mailbox(&self, id: MailboxId) -> Option<&SavedMailbox> {
        self.mailboxes.iter().find(|one| one.id == id)
    }

    /// All that it relies on, ascending.
    pub(crate) fn packs(&self) -> Vec<PackId> {
        let of_mailboxes = self.mailboxes.iter().flat_map(|one| one.packs.iter().copied());
        each_once(of_mailboxes.chain(self.directory.iter().map(|part| part.pack)))
    }
}

/// Whose a mailbox is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Holder {
    /// A user's.
    User,
    /// That of a room or thing.
    Room,
    /// It was kept when its user was removed.
    Kept,
    /// A volume of the archive: comes back only with the whole domain, and is shown to nobody.
    Archive,
}

/// What a mailbox was called at the time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Whose {
    /// Of which kind.
    pub holder: Holder,
    /// Its address; may be empty.
    pub address: String,
    /// The name that is shown.
    pub name: String,
    /// Name of its domain; may be empty.
    pub domain: String,
}

impl Whose {
    /// For a report.
    pub(crate) fn shown(&self) -> &str {
        if self.address.is_empty() { &self.name } else { &self.address }
    }
}

/// A mailbox in a point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedMailbox {
    /// Its id, which is that of the account.
    pub id: MailboxId,
    /// What it was called.
    pub whose: Whose,
    /// Messages, events and contacts in it.
    pub messages: u64,
    /// Bytes of those.
    pub bytes: u64,
    pub(crate) state: MailboxState,
    /// Its [`MailboxList`].
    pub(crate) list: Address,
    /// Hash of what its store said of it; `None` if something was left out.
    pub(crate) print: Option<[u8; 32]>,
    /// All that it relies on, ascending.
    pub(crate) packs: Vec<PackId>,
}

/// What a mailbox consists of.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct MailboxList {
    pub(crate) folders: Vec<SavedFolder>,
    /// Who moved and deleted, the oldest first.
    pub(crate) trail: Vec<TrailPart>,
}

/// Some rows of a trail.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct TrailPart {
    pub(crate) list: Address,
    /// Number and time of the last one.
    pub(crate) last: (u64, Timestamp),
}

/// A folder, calendar or address book in a point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedFolder {
    /// Name, use and counters. What is left of a removed one is there too: see [`posthouse_store::Folder::is_there`].
    pub state: FolderState,
    /// What is said of a calendar or an address book.
    pub properties: Vec<Property>,
    /// Its items, in ascending order of uids.
    pub pieces: Vec<Piece>,
}

/// The items of a folder within one span of uids. Points share it as long as none of them changes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Piece {
    /// Which span: see [`Piece::of`].
    pub span: u32,
    /// How many items.
    pub count: u32,
    /// Their bytes.
    pub bytes: u64,
    pub(crate) list: Address,
    /// All that it relies on, ascending.
    pub(crate) packs: Vec<PackId>,
}

impl Piece {
    /// Uids in a span.
    pub const UIDS: u32 = 256;

    /// The span that a uid is in.
    pub fn of(uid: Uid) -> u32 {
        uid / Self::UIDS
    }
}

/// A message, event or contact in a point.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedItem {
    /// Uid, flags, dates, size and hash.
    pub item: MovedItem,
    /// Sender of a message, as `Name <address>`; decoded, and cut if long.
    pub from: String,
    /// Subject of a message, title of an event or name of a contact; likewise.
    pub subject: String,
    /// Name and facts of what is no mail.
    pub object: Option<ObjectRow>,
    pub(crate) email: Option<MovedEmail>,
    pub(crate) pack: PackId,
}

impl SavedItem {
    /// Where its bytes lie.
    pub fn address(&self) -> Address {
        Address { pack: self.pack, hash: self.item.body }
    }
}

/// Ascending.
pub(crate) fn each_once(packs: impl Iterator<Item = PackId>) -> Vec<PackId> {
    let mut packs: Vec<_> = packs.collect();
    packs.sort_unstable();
    packs.dedup();
    packs
}

/// The bytes of a list: equal for equal lists.
pub(crate) fn encode<T: Serialize + ?Sized>(list: &T) -> Result<Bytes> {
    let plain = postcard::to_stdvec(list).map_err(BackupError::storage)?;
    let mut packed = DeflateEncoder::new(vec![FORMAT], Compression::fast());
    packed.write_all(&plain)?;
    Ok(packed.finish()?.into())
}

/// The other way. Only for bytes that were authenticated.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let Some((&FORMAT, packed)) = bytes.split_first() else { return Err(BackupError::Newer) };
    let mut plain = Vec::new();
    DeflateDecoder::new(packed).take(MAX_LIST).read_to_end(&mut plain)?;
    postcard::from_bytes(&plain).map_err(|_| BackupError::Newer)
}
