//! The ids of folders and items, in postcard and base64. Clients store them, so their encoding must
//! never change and new variants go last.
//!
//! An id names its mailbox and grants nothing: `lookup` checks the user's rights on every use.

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::AccountId;
use posthouse_items::{MailFolder, ObjectFolder};
use posthouse_store::{FolderId, Uid};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    error::{Error, Result},
    xml::{Element, ElementExt},
};

/// A value that a client receives as an opaque string.
pub(crate) trait Opaque: Serialize + DeserializeOwned {
    /// The first byte, which keeps one kind of value from being read as another.
    const KIND: u8;

    fn encode(&self) -> String {
        STANDARD.encode(postcard::to_vec(&(Self::KIND, self)).unwrap_or_default())
    }

    fn decode(text: &str) -> Option<Self> {
        let bytes = STANDARD.decode(text.trim()).ok()?;
        let ((kind, value), rest) = postcard::take_from_bytes::<(u8, Self)>(&bytes).ok()?;
        (kind == Self::KIND && rest.is_empty()).then_some(value)
    }

    /// Reads the attribute `Id`.
    fn of(element: &Element) -> Result<Self> {
        element.attribute_named("Id").and_then(Self::decode).ok_or(Error::MALFORMED_ID)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct FolderRef {
    pub(crate) owner: AccountId,
    pub(crate) key: FolderKey,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum FolderKey {
    Mail(FolderId),
    Objects(FolderId),
    Virtual(VirtualFolder),
}

/// A folder that clients expect and that the store does not have. It contains no items.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum VirtualFolder {
    /// The parent of [`Self::MessageRoot`].
    Root,
    /// The parent of the top-level folders of a mailbox, or of the public folders.
    MessageRoot,
    Outbox,
    Journal,
    ConversationHistory,
    RecipientCache,
    QuickContacts,
}

impl Opaque for FolderRef {
    const KIND: u8 = 1;
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum ItemRef {
    /// A message gets a new id when it moves.
    Message { owner: AccountId, folder: FolderId, validity: u32, uid: Uid },
    /// An object is identified by its name, which is all that remains of a deleted one.
    Object {
        owner: AccountId,
        folder: FolderId,
        name: String,
        /// The original start of one occurrence of a series.
        occurrence: Option<i64>,
    },
}

impl Opaque for ItemRef {
    const KIND: u8 = 2;
}

impl ItemRef {
    pub(crate) fn message(folder: &MailFolder, uid: Uid) -> Self {
        let (owner, validity) = (folder.view.owner.id, folder.folder.uid_validity);
        Self::Message { owner, folder: folder.folder.id, validity, uid }
    }

    pub(crate) fn object(folder: &ObjectFolder, name: &str, occurrence: Option<i64>) -> Self {
        let (owner, folder) = (folder.view.owner, folder.view.folder.id);
        Self::Object { owner, folder, name: name.to_owned(), occurrence }
    }

    pub(crate) fn folder(&self) -> FolderRef {
        match *self {
            Self::Message { owner, folder, .. } => {
                FolderRef { owner, key: FolderKey::Mail(folder) }
            }
            Self::Object { owner, folder, .. } => {
                FolderRef { owner, key: FolderKey::Objects(folder) }
            }
        }
    }
}

/// The version of a folder or an item, which is its modseq.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChangeKey(pub(crate) u64);

impl Opaque for ChangeKey {
    const KIND: u8 = 3;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AttachmentRef {
    pub(crate) item: ItemRef,
    /// Identifies the attachment within the item, also after others have been removed.
    pub(crate) key: u64,
}

impl Opaque for AttachmentRef {
    const KIND: u8 = 4;
}

/// The values of [`Opaque::KIND`] for the types of other modules.
pub(crate) mod kind {
    pub(crate) const ITEM_SYNC_STATE: u8 = 5;
    pub(crate) const HIERARCHY_SYNC_STATE: u8 = 6;
    pub(crate) const SUBSCRIPTION: u8 = 7;
    pub(crate) const WATERMARK: u8 = 8;
    pub(crate) const PERSONA: u8 = 9;
}
